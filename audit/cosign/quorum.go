// Package cosign verifies the cosignatures of witnesses (C2SP tlog-cosignature), and decides whether enough witnesses have seen an
// entry. It lies below package audit because the signer needs it too. Package witness gets the cosignatures.
package cosign

import (
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/mod/sumdb/note"
	"golang.org/x/mod/sumdb/tlog"

	"chancery/audit/logformat"
)

// MaxWitnesses keeps a checkpoint with cosignatures of ML-DSA below the 64 KiB that every release of chancery-verify reads.
const MaxWitnesses = 16

// Quorum is some witnesses, and how many of them are needed.
type Quorum struct {
	Keys []*Key
	Need int
}

// NewQuorum reads the keys of some witnesses. It refuses a quorum that needs nobody, that cannot be met, or that counts one key twice.
func NewQuorum(witnesses []string, need int) (*Quorum, error) {
	if len(witnesses) == 0 || len(witnesses) > MaxWitnesses {
		return nil, fmt.Errorf("witnesses: list the keys of 1 to %d witnesses", MaxWitnesses)
	}
	if need < 1 || need > len(witnesses) {
		return nil, fmt.Errorf("quorum: it must be between 1 and the number of witnesses, which is %d", len(witnesses))
	}

	q := &Quorum{Need: need}
	for i, text := range witnesses {
		key, err := ParseKey(text)
		if err != nil {
			return nil, fmt.Errorf("witnesses[%d]: %w", i, err)
		}
		if slices.ContainsFunc(q.Keys, key.SamePublicKey) {
			return nil, fmt.Errorf("witnesses[%d]: it is listed twice", i)
		}
		q.Keys = append(q.Keys, key)
	}
	return q, nil
}

// Names returns the witnesses as NAME+ID.
func (q *Quorum) Names() (names []string) {
	for _, key := range q.Keys {
		names = append(names, key.String())
	}
	return names
}

// Entry is an entry at its place in a log.
type Entry struct {
	Origin string
	Index  uint64
	Leaf   []byte
}

// Sighting shows that the witnesses who have cosigned a checkpoint have seen an entry.
type Sighting struct {
	Note  string           `json:"note"`  // the checkpoint with its cosignatures
	Proof tlog.RecordProof `json:"proof"` // of the entry's inclusion (RFC 6962 §2.1.1)
}

// Check refuses unless enough witnesses have cosigned a checkpoint with an entry, at or after a time. Each witness may have cosigned a
// different checkpoint, as they do while the log grows faster than they answer.
func (q *Quorum) Check(sightings []Sighting, e Entry, since time.Time) error {
	if len(sightings) > len(q.Keys) {
		return errors.New("there are more checkpoints than witnesses")
	}

	seen := map[*Key]bool{}
	for _, s := range sightings {
		witnesses, err := q.SeenBy(s, e, since)
		if err != nil {
			return err
		}
		for _, key := range witnesses {
			seen[key] = true
		}
	}

	if len(seen) < q.Need {
		return fmt.Errorf("%d of its witnesses have cosigned, and it needs %d", len(seen), q.Need)
	}
	return nil
}

// SeenBy returns the witnesses of the quorum that a sighting has, if it is a sighting of the entry.
//
// The log's own signatures are not checked. A witness has done that, and has made sure that the checkpoint continues all others of that
// origin which it has cosigned.
func (q *Quorum) SeenBy(s Sighting, e Entry, since time.Time) (witnesses []*Key, err error) {
	opened, err := Open(s.Note, q.Keys)
	if err != nil {
		return nil, errors.New("a checkpoint has a false cosignature, or none of its witnesses")
	}
	checkpoint, err := logformat.ParseCheckpoint(opened.Text)
	if err != nil {
		return nil, err
	}

	if checkpoint.Origin != e.Origin {
		return nil, fmt.Errorf("a checkpoint is of the log %.100q", checkpoint.Origin)
	}
	if tlog.CheckRecord(s.Proof, int64(checkpoint.Size), checkpoint.Root, int64(e.Index), tlog.RecordHash(e.Leaf)) != nil {
		return nil, fmt.Errorf("a checkpoint does not contain it as entry %d", e.Index)
	}

	// An old cosignature does not count. It spoils no other in the note, or one witness with a slow clock could stop a key.
	var tooOld error
	for _, signature := range opened.Sigs {
		if at := timeOf(signature); at.Before(since) {
			tooOld = fmt.Errorf("the cosignature of %s is too old, or its clock is behind: %s", signature.Name, at.Format(time.RFC3339))
			continue
		}

		isSigner := func(k *Key) bool { return k.name == signature.Name && k.id == signature.Hash }
		witnesses = append(witnesses, q.Keys[slices.IndexFunc(q.Keys, isSigner)])
	}

	if len(witnesses) == 0 {
		return nil, tooOld
	}
	return witnesses, nil
}

// Open verifies the cosignatures of some keys in a note. At least one must be there, and none may be false.
func Open(signed string, keys []*Key) (*note.Note, error) {
	verifiers := make([]note.Verifier, len(keys))
	for i, k := range keys {
		verifiers[i] = k
	}
	return note.Open([]byte(signed), note.VerifierList(verifiers...))
}

// timeOf returns the time in a verified cosignature, which follows the four bytes of the key's ID.
func timeOf(verified note.Signature) time.Time {
	raw, _ := base64.StdEncoding.DecodeString(verified.Base64)
	return time.Unix(int64(binary.BigEndian.Uint64(raw[4:])), 0).UTC()
}
