package audit

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"math/bits"
	"slices"
	"strings"
	"time"

	"golang.org/x/mod/sumdb/tlog"

	"chancery/audit/logformat"
	"chancery/internal/plaintext"
)

// Frequent uses of a key, such as encryptions, timestamps and OCSP responses, do not get two entries each. One intent stands for
// many uses by different callers. It lists them compactly, and its TBSHash is the root of a Merkle tree over their records. The
// done entry repeats only the root, so one use can be proved without showing the others.
//
// The tags are optional ones: a node of an earlier version skips them, and so keeps running beside a newer one.

// MaxUses is how many uses one intent can list: a position is one byte.
const MaxUses = 256

// batchOps maps each operation whose intents list uses to the operation for one such use alone, if such an operation exists.
var batchOps = map[Op]Op{
	OpSeal: 0, OpDecrypt: 0, OpEnvelope: 0, OpDigestBatch: OpDigest, OpTimestampBatch: OpTimestamp, OpOCSPBatch: OpOCSP,
}

// ListsUses reports whether the intents of an operation list uses.
func (o Op) ListsUses() bool { _, ok := batchOps[o]; return ok }

// Confidential reports whether the results of an operation are secrets. Not even their hashes are recorded, and the uses are
// indexed by subject instead.
func (o Op) Confidential() bool {
	switch o {
	case OpSeal, OpDecrypt, OpEnvelope:
		return true
	}
	return false
}

// SubjectSize returns the length of [Use.Subject] in bytes.
func (o Op) SubjectSize() int {
	if o == OpSeal {
		return 16
	}
	return 32
}

// Use is one use of a key in a batch.
type Use struct {
	Action    string // one word, such as "open"
	Requester string
	Subject   []byte // identifies the message; see docs/reference/encodings.md
	Note      Note   // known to the writer, and to readers through [Uses.OpenNotes]
}

// Uses are the uses of one key under one intent.
type Uses struct {
	Key       [32]byte // SHA-256 of the SPKI
	List      []Use
	NotesRoot [32]byte
	notes     Notes // nil if they have not been opened
}

// TagUses is delta-encoded: each use begins with flags that say which parts differ from the previous use, and so are present.
const (
	newCaller = 1
	newPrefix = 2

	prefixSize = 4 // the prefix of a subject; for encryption, the second in which the ciphertext was made
)

// Encode returns the fields that list 1 to MaxUses uses in their intent, and the personal value that holds their notes. It also
// salts the notes and sets u.NotesRoot.
func (u *Uses) Encode() (Fields, Private) {
	callerAt := map[[2]string]byte{}
	var callers [][]byte
	var list []byte

	var previous Use
	for i := range u.List {
		use := &u.List[i]
		use.Requester = Text(use.Requester, 1024)
		flagsAt := len(list)
		list = append(list, 0)

		// Each caller is spelled out once, in TagCallers, and a use refers to it by number.
		if caller := [2]string{use.Action, use.Requester}; i == 0 || caller != [2]string{previous.Action, previous.Requester} {
			if _, seen := callerAt[caller]; !seen {
				callerAt[caller] = byte(len(callers))
				callers = append(callers, []byte(use.Action+" "+use.Requester))
			}
			list = append(list, callerAt[caller])
			list[flagsAt] |= newCaller
		}

		if prefix := use.Subject[:prefixSize]; !bytes.HasPrefix(previous.Subject, prefix) {
			list = append(list, prefix...)
			list[flagsAt] |= newPrefix
		}
		list = append(list, use.Subject[prefixSize:]...)
		previous = *use
	}

	notes, private := saltNotes(u.List)
	u.notes = notes
	u.NotesRoot = notes.Root()
	var f Fields
	f.Bytes(TagUses, list)
	f.List(TagCallers, callers...)
	f.Hash(TagNotesRoot, u.NotesRoot)
	return f, private
}

// eachUse visits the uses in TagUses and returns their number, or 0 if the list is malformed.
func (l Leaf) eachUse(visit func(caller byte, prefix, rest []byte)) (n int) {
	list, _ := l.Get(TagUses)
	var caller byte
	var prefix []byte
	for restSize := l.Op.SubjectSize() - prefixSize; len(list) > 0; n++ {
		flags := int(list[0])
		unknownFlags := flags > newCaller|newPrefix
		firstIsPartial := n == 0 && flags != newCaller|newPrefix // the first use has no previous use to inherit from
		if unknownFlags || firstIsPartial {
			return 0
		}

		// The rest of the subject follows the flags, the caller if present, and the prefix if present.
		restAt := 1 + flags&newCaller + flags/newPrefix*prefixSize
		if n == MaxUses || len(list) < restAt+restSize {
			return 0
		}

		if flags&newCaller != 0 {
			caller = list[1]
		}
		if flags&newPrefix != 0 {
			prefix = list[restAt-prefixSize : restAt]
		}

		visit(caller, prefix, list[restAt:restAt+restSize])
		list = list[restAt+restSize:]
	}

	return n
}

// Uses reads the uses that an intent lists. Errors wrap [ErrLeaf].
func (l Leaf) Uses() (u Uses, err error) {
	packed, _ := l.Get(TagCallers)
	texts, err := ParseList(packed)
	n := l.eachUse(func(byte, []byte, []byte) {})
	wellFormed := err == nil && n > 0
	if !l.Op.ListsUses() || !wellFormed {
		return u, fmt.Errorf("%w: it does not list 1 to %d uses", ErrLeaf, MaxUses)
	}

	// Each caller is a template for the uses that refer to it by number.
	callers := make([]Use, len(texts))
	var ok bool
	for i, text := range texts {
		if callers[i].Action, callers[i].Requester, ok = strings.Cut(string(text), " "); !ok || plaintext.CheckNormalized(text) != nil {
			return u, fmt.Errorf("%w: a caller is not an action and a requester", ErrLeaf)
		}
	}

	u.Key, _ = l.Hash(TagKey)
	u.NotesRoot, ok = l.Hash(TagNotesRoot)
	u.List = make([]Use, 0, n)

	l.eachUse(func(caller byte, prefix, rest []byte) {
		if int(caller) < len(callers) {
			use := callers[caller]
			use.Subject = slices.Concat(prefix, rest)
			u.List = append(u.List, use)
		}
	})
	if !ok || len(u.List) < n {
		return Uses{}, fmt.Errorf("%w: a use has a caller or note that is not listed", ErrLeaf)
	}

	return u, nil
}

// OpenNotes fills in the notes from an opening of TagNotes, and reports whether they belong to the uses.
func (u *Uses) OpenNotes(opening []byte) bool {
	notes, err := ReadNotes(opening)
	if err != nil {
		return false
	}
	if len(notes) != len(u.List) || notes.Root() != u.NotesRoot {
		return false
	}
	for i, n := range notes {
		u.List[i].Note = n.Note
	}
	u.notes = notes
	return true
}

// HasNote reports whether the note of a use is known.
func (u Uses) HasNote(position int) bool { return u.notes != nil && u.notes[position].Known() }

// Record returns the item of the batch's tree for one use.
func (u Uses) Record(position int) []byte {
	use := &u.List[position]
	b := make([]byte, 0, 66+len(use.Subject)+len(use.Action)+len(use.Requester))
	b = append(append(b, u.Key[:]...), byte(position))
	b = append(append(b, u.NotesRoot[:]...), use.Subject...)
	return append(append(append(b, use.Action...), ' '), use.Requester...)
}

func (u Uses) hashes() []tlog.Hash {
	hs := make([]tlog.Hash, len(u.List))
	for i := range hs {
		hs[i] = logformat.BatchItemHash(u.Record(i))
	}
	return hs
}

// Root returns the [BatchRoot] of the records.
func (u Uses) Root() [32]byte { return rootOf(u.hashes()) }

// UseProof is the inclusion proof of one use in the root that a done entry records.
type UseProof struct {
	Record []byte   `json:"record"`
	Count  int      `json:"count"` // uses in the batch
	Path   [][]byte `json:"path"`  // RFC 6962 §2.1.1
	Salt   []byte   `json:"salt,omitempty"`
	Note   Note     `json:"note,omitempty"`

	NotePath [][]byte `json:"note_path,omitempty"` // from the note to the root of the notes in Record
}

// Prove returns the proof of one use, with its note if that is known.
func (u Uses) Prove(position int) UseProof {
	p := UseProof{Record: u.Record(position), Count: len(u.List), Path: inclusionPath(u.hashes(), position)}
	if u.HasNote(position) {
		p.Salt = u.notes[position].Salt[:]
		p.Note = u.notes[position].Note
		p.NotePath = inclusionPath(u.notes.hashes(), position)
	}
	return p
}

// inclusionPath returns the Merkle audit path of one of the hashes, from the leaf up (RFC 6962 §2.1.1).
func inclusionPath(hs []tlog.Hash, position int) [][]byte {
	path := [][]byte{}
	for len(hs) > 1 { // from the root down
		half := 1 << (bits.Len(uint(len(hs)-1)) - 1)
		own, other := hs[:half], hs[half:]
		if position >= half {
			own, other = other, own
			position -= half
		}

		sibling := rootOf(other)
		path = append(path, sibling[:])
		hs = own
	}

	slices.Reverse(path)
	return path
}

// Withheld reports whether a done entry says that the result of a use was not released.
func (l Leaf) Withheld(position int) bool {
	list, _ := l.Get(TagWithheld)
	return slices.Contains(list, byte(position))
}

// Uses reads the uses of an intent, with the notes that have not been erased.
func (l *Ledger) Uses(ctx context.Context, index uint64, intent Leaf) (Uses, error) {
	u, err := intent.Uses()
	if err != nil {
		return u, err
	}

	err = l.st.Openings(ctx, OpeningsAt(index), func(s StoredOpenings) error {
		for _, o := range s.Openings {
			if o.Tag == TagNotes && !u.OpenNotes(o.Value) {
				return fmt.Errorf("%w: the notes of entry %d do not match it", ErrTampered, index)
			}
		}
		return nil
	})

	return u, err
}

// IndexUses commits with the intent of a confidential operation: its uses can then be found by subject, and are counted by hour.
type IndexUses struct {
	Uses
	At time.Time
}

// RowChange implements [RowChange].
func (IndexUses) RowChange() {}

// MakesCiphertext reports whether an action creates a ciphertext, and so is the first use of its subject.
func MakesCiphertext(action string) bool {
	switch action {
	case "seal", "data-key", "wrapped-key", "reseal-to":
		return true
	}
	return false
}

// SubjectNumber returns the number under which a subject is indexed. It is odd, so it never equals a [SecondNumber]. Different
// subjects can share a number, so readers compare the whole subject in the entry.
func SubjectNumber(subject []byte) int64 { return int64(binary.BigEndian.Uint64(subject)) | 1 }

// SecondNumber returns the even index number that all ciphertexts made in the same second share.
func SecondNumber(subject []byte) int64 { return SubjectNumber(subject) >> 32 << 32 }

// IndexNumbers returns the distinct numbers under which the intent is indexed, ascending. A large batch indexes its new
// ciphertexts only by their second: one row serves them all, and a second has few such batches to look through.
func (u Uses) IndexNumbers() []int64 {
	const large = 8
	out := make([]int64, len(u.List))
	for i, use := range u.List {
		out[i] = SubjectNumber(use.Subject)
		if len(out) >= large && MakesCiphertext(use.Action) {
			out[i] = SecondNumber(use.Subject)
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}
