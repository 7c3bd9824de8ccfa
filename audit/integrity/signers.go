package integrity

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"errors"
	"slices"

	"golang.org/x/mod/sumdb/note"
	"golang.org/x/mod/sumdb/tlog"

	"chancery/audit"
)

// signers follows which keys may sign checkpoints, and collects the signed notes until they can be evaluated.
//
// A key of entry 0 is bound to the ledger ID. A later key counts only from the first checkpoint that covers its generation and is signed by
// a key that already counted; the package comment says why. The key of a replacement counts at once, because the officers signed the key
// itself, and the tree that it continues.
type signers struct {
	origin string
	keys   []signerKey         // the keys of entry 0 first
	ended  map[[32]byte]uint64 // by SHA-256 of the SPKI: index of the entry that destroyed or quarantined the key
	notes  []seenNote          // not evaluated yet
	lost   map[lostNote]bool   // notes about entries that a recovery abandoned, which vouch for no key
}

type lostNote struct {
	size uint64
	root tlog.Hash
}

type signerKey struct {
	spki        []byte
	generatedAt uint64 // index of the entry that generated it; 0 if entry 0 names it
	vouchedAt   uint64 // size of the first trusted checkpoint that covers that entry; 0 if there is none yet
}

// seenNote is a signed note that waits to be evaluated. by are the IDs of the keys whose signatures have been verified. text is kept only
// if the note has signatures of keys that are not known yet.
type seenNote struct {
	size uint64
	root tlog.Hash
	by   []uint32
	text string
}

func newSigners(origin string, spkis [][]byte) signers {
	s := signers{origin: origin, ended: map[[32]byte]uint64{}, lost: map[lostNote]bool{}}
	for _, k := range spkis {
		s.keys = append(s.keys, signerKey{spki: k})
	}
	return s
}

// keysAt returns the SPKIs of the keys that the first size entries name.
func (s *signers) keysAt(size uint64) (out [][]byte) {
	for _, k := range s.keys {
		if k.generatedAt == 0 || k.generatedAt < size {
			out = append(out, k.spki)
		}
	}
	return out
}

// add verifies a note with the keys of entry 0, and queues it for [signers.checkNotes]. A note that only later keys have signed
// is returned unverified for now.
func (s *signers) add(text string) (audit.Checkpoint, error) {
	c, n, err := audit.OpenNote(text, s.origin, s.keysAt(0))
	var unsigned *note.UnverifiedNoteError
	if errors.As(err, &unsigned) {
		n = unsigned.Note
		c, err = audit.ParseCheckpointOf(n.Text, s.origin)
	}
	if err != nil {
		return c, err
	}

	seen := seenNote{size: c.Size, root: c.Root, by: verifiedBy(n)}

	// An unknown signature in this audit log's name may be by a key that a later entry generates.
	if slices.ContainsFunc(n.UnverifiedSigs, func(sig note.Signature) bool { return sig.Name == s.origin }) {
		seen.text = text
	} else if unsigned != nil {
		return c, unsigned
	}

	s.notes = append(s.notes, seen)
	return c, nil
}

// forget drops a note about entries that a recovery abandoned, since it says nothing about the present ones.
func (s *signers) forget(c audit.Checkpoint) { s.lost[lostNote{c.Size, c.Root}] = true }

func verifiedBy(n *note.Note) (out []uint32) {
	for _, sig := range n.Sigs {
		out = append(out, sig.Hash)
	}
	return out
}

// event follows the generation and retirement of checkpoint keys. genesis is the grant of entry 0.
func (s *signers) event(index uint64, l audit.Leaf, genesis [32]byte) error {
	key, _ := l.Hash(audit.TagKey)
	state, _ := l.Get(audit.TagState)
	purpose, _ := l.Uint(audit.TagPurpose)
	finalState := string(state) == "destroyed" || string(state) == "quarantined"

	switch {
	case l.Op == audit.OpKeyDestroy, l.Op == audit.OpKeyState && finalState:
		if _, over := s.ended[key]; !over {
			s.ended[key] = index
		}

	case l.Op == audit.OpReplace:
		spki, _ := l.Get(audit.TagSPKI)
		if _, err := audit.NoteVerifier(s.origin, spki); err != nil {
			return violate(index, "its checkpoint key is invalid")
		}
		s.keys = append(s.keys, signerKey{spki: bytes.Clone(spki), generatedAt: index, vouchedAt: index + 1})

	case l.Op == audit.OpKeyGenerate && audit.Purpose(purpose) == audit.PurposeCheckpoint:
		spki, _ := l.Get(audit.TagSPKI)
		if slices.ContainsFunc(s.keys, func(k signerKey) bool { return bytes.Equal(k.spki, spki) }) {
			return nil // entry 0 or a replacement has named it already
		}

		// No officer signed the grant of genesis, so it cannot introduce a key that the ledger ID does not cover.
		grant, _ := l.Hash(audit.TagGrant)
		if grant == genesis {
			return violate(index, "genesis generated a checkpoint key that leaf 0 does not name")
		}

		_, err := audit.NoteVerifier(s.origin, spki)
		validKey := err == nil && sha256.Sum256(spki) == key
		if !validKey {
			return violate(index, "it records the generation of a checkpoint key, but its public key is invalid")
		}
		s.keys = append(s.keys, signerKey{spki: bytes.Clone(spki), generatedAt: index})
	}

	return nil
}

// checkNotes evaluates the notes that were added since the last call. Each must have a signature by a key that counts, and no invalid
// signature by a known key. All entries that the notes cover must have been read.
func (s *signers) checkNotes() error {
	if len(s.lost) > 0 {
		s.notes = slices.DeleteFunc(s.notes, func(n seenNote) bool { return s.lost[lostNote{n.size, n.root}] })
	}
	if len(s.notes) == 0 {
		return nil
	}

	type signer struct {
		*signerKey
		end uint64
	}
	byID := map[uint32]signer{}
	for i := range s.keys {
		k := &s.keys[i]
		v, err := audit.NoteVerifier(s.origin, k.spki)
		if err != nil {
			return violate(k.generatedAt, "%v", err)
		}

		end, over := s.ended[sha256.Sum256(k.spki)]
		if !over {
			end = audit.NoIndex
		}
		byID[v.KeyHash()] = signer{k, end}
	}

	// Verify the signatures that had to wait, each note with the keys that its own tree names.
	slices.SortStableFunc(s.notes, func(a, b seenNote) int { return cmp.Compare(a.size, b.size) })
	for i := range s.notes {
		if n := &s.notes[i]; n.text != "" {
			_, opened, err := audit.OpenNote(n.text, s.origin, s.keysAt(n.size))
			if err != nil {
				return violate(n.size, "its checkpoint is not signed by the audit log's key: %v", err)
			}
			n.by = verifiedBy(opened)
		}
	}

	counts := func(n seenNote) bool {
		return slices.ContainsFunc(n.by, func(id uint32) bool {
			k := byID[id]
			vouchedFor := k.vouchedAt > 0 && k.vouchedAt <= n.size
			trusted := k.generatedAt == 0 || vouchedFor
			retired := k.end < n.size
			return trusted && !retired
		})
	}

	// Trust spreads in order of size: a note that counts vouches for every key that was generated in its tree. Notes of one size
	// are taken together, since they are all about the same tree.
	for rest := s.notes; len(rest) > 0; {
		size := rest[0].size
		n := 1
		for n < len(rest) && rest[n].size == size {
			n++
		}

		if slices.ContainsFunc(rest[:n], counts) {
			for _, k := range byID {
				if k.generatedAt < size && k.vouchedAt == 0 {
					k.vouchedAt = size
				}
			}
		}

		if slices.ContainsFunc(rest[:n], func(n seenNote) bool { return !counts(n) }) {
			return violate(size,
				"its checkpoint is signed only by keys that had been retired, or whose generation no earlier checkpoint covers")
		}
		rest = rest[n:]
	}

	s.notes = nil
	return nil
}
