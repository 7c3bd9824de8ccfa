package audit

import (
	"bytes"
	"compress/flate"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"io"
	"strconv"
	"strings"
	"sync"

	"golang.org/x/mod/sumdb/tlog"

	"chancery/audit/logformat"
)

// The notes in this file are the personal details of the uses in a batch. They have nothing to do with the signed notes that
// checkpoints come in.
//
// An intent has one hash for the notes of all its uses: the root of a tree over their salted hashes. The salts follow from one
// seed and the texts are compressed together, so a note costs little more than what is new in it.
//
// To erase one note the seed has to go, because with it the note could be guessed. The erasure's entry then keeps the other notes
// with their salts, and the bare hash of the erased one; see docs/reference/encodings.md.

// Note holds the personal details of a use, such as address and encryption context, as lines of name=value. The audit log only commits to
// it, so it can be erased.
type Note string

// With returns the note with one more line. A name or value that is not plain text is quoted.
func (n Note) With(name, value string) Note {
	plain := func(s string) bool { return Text(s, len(s)) == s && !strings.HasPrefix(s, `"`) }

	// Names and values can come from clients, who must not be able to forge a line or move its "=".
	if !plain(name) || strings.Contains(name, "=") {
		name = strings.ReplaceAll(strconv.QuoteToASCII(name), "=", `\x3d`)
	}
	if !plain(value) {
		value = strconv.QuoteToASCII(value)
	}

	if n == "" {
		return Note(name + "=" + value)
	}

	return n + Note("\n"+name+"="+value)
}

// AddressNote returns a note with a client's address, if that is known.
func AddressNote(client string) Note {
	if client == "" {
		return ""
	}
	return Note("").With("address", client)
}

// Get returns the value of the first line with a name, or "".
func (n Note) Get(name string) string {
	for line := range strings.SplitSeq(string(n), "\n") {
		if value, ok := strings.CutPrefix(line, name+"="); ok {
			return value
		}
	}
	return ""
}

// MaxNotes bounds the notes of one batch together, in bytes.
const MaxNotes = 256 << 10

// SaltedNote is a note with its commitment. Each has its own salt, so showing one reveals nothing of the others.
type SaltedNote struct {
	Note Note
	Salt [32]byte // zero: the note was erased
	Hash [32]byte
}

// Known reports whether the note has not been erased.
func (n SaltedNote) Known() bool { return n.Salt != [32]byte{} }

func saltNote(n Note, salt [32]byte) SaltedNote {
	return SaltedNote{n, salt, Digest("note", append(salt[:], n...))}
}

func noteSalt(seed string, position int) [32]byte {
	return Digest("note-salt", append([]byte(seed), byte(position)))
}

// Notes are the notes of a batch, by position.
type Notes []SaltedNote

func (ns Notes) hashes() []tlog.Hash {
	hs := make([]tlog.Hash, len(ns))
	for i := range ns {
		hs[i] = logformat.BatchItemHash(ns[i].Hash[:])
	}
	return hs
}

// Root returns the value of TagNotesRoot.
func (ns Notes) Root() [32]byte { return rootOf(ns.hashes()) }

// saltNotes salts the notes of new uses, and returns the value to which their intent commits.
func saltNotes(uses []Use) (Notes, Private) {
	seed := rand.Text()
	notes := make(Notes, len(uses))
	text := []byte(seed)
	for i := range uses {
		notes[i] = saltNote(uses[i].Note, noteSalt(seed, i))
		text = append(append(text, 0), uses[i].Note...)
	}
	return notes, Private{TagNotes, deflate(text)}
}

// without returns the personal value that replaces the notes when those containing erased are removed. left reports whether any
// text remains in it.
func (ns Notes) without(erased string) (_ Private, left bool) {
	var text []byte
	for _, n := range ns {
		if n.Known() && !hasValue(TagNotes, strings.Split(string(n.Note), "\n"), erased) {
			text = hex.AppendEncode(append(text, 0, '+'), n.Salt[:])
			text = append(text, n.Note...)
			left = left || n.Note != ""
		} else {
			// The hash of an erased note stays, so that the root of the notes can still be computed.
			text = hex.AppendEncode(append(text, 0, '-'), n.Hash[:])
		}
	}
	return Private{TagNotes, deflate(text)}, left
}

var deflaters = sync.Pool{New: func() any {
	w, _ := flate.NewWriter(nil, flate.BestSpeed) // fails only for an unknown level
	return w
}}

func deflate(text []byte) string {
	if len(text) < 128 { // not worth compressing: one stored block (RFC 1951 §3.2.4)
		n := byte(len(text))
		return string(append([]byte{1, n, 0, ^n, 0xff}, text...))
	}

	var out strings.Builder
	w := deflaters.Get().(*flate.Writer)
	defer deflaters.Put(w)

	w.Reset(&out)
	_, _ = w.Write(text) // a Builder does not fail
	_ = w.Close()
	return out.String()
}

var errNotes = errors.New("the notes cannot be read")

// ReadNotes reads the opening of a TagNotes.
func ReadNotes(opening []byte) (Notes, error) {
	const (
		maxText = 2 * MaxNotes
		textAt  = 1 + 64 // after a sign and 32 bytes in hex
	)

	// The limit guards against a decompression bomb.
	text, err := io.ReadAll(io.LimitReader(flate.NewReader(bytes.NewReader(opening)), maxText+1))
	if err != nil {
		return nil, errNotes
	}

	seed, rest, found := strings.Cut(string(text), "\x00")
	tooLarge := len(text) > maxText || strings.Count(rest, "\x00") >= MaxUses
	if !found || tooLarge {
		return nil, errNotes
	}

	var notes Notes
	for part := range strings.SplitSeq(rest, "\x00") {
		if seed != "" {
			notes = append(notes, saltNote(Note(part), noteSalt(seed, len(notes))))
			continue
		}

		// After an erasure there is no seed. A note is then "+" with its salt and text, or "-" with only its hash.
		if len(part) < textAt {
			return nil, errNotes
		}

		switch head, err := hex.DecodeString(part[1:textAt]); {
		case err != nil:
			return nil, errNotes
		case part[0] == '+':
			notes = append(notes, saltNote(Note(part[textAt:]), [32]byte(head)))
		case part[0] == '-' && len(part) == textAt:
			notes = append(notes, SaltedNote{Hash: [32]byte(head)})
		default:
			return nil, errNotes
		}
	}

	return notes, nil
}

// lines returns the distinct lines of the notes.
func (ns Notes) lines() []string {
	out := []string{}
	seen := map[string]bool{"": true}
	for _, n := range ns {
		for line := range strings.SplitSeq(string(n.Note), "\n") {
			if !seen[line] {
				seen[line] = true
				out = append(out, line)
			}
		}
	}
	return out
}

// KeepNotes commits with an erasure that keeps the remaining notes of an intent. See [OpeningsAt].
type KeepNotes struct{ Intent uint64 }

// RowChange implements [RowChange].
func (KeepNotes) RowChange() {}
