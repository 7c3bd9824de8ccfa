// Package protection has the two small values on which the protection of a database rests: the [State] in its head row, which a MAC
// makes authentic, and the [Mark] in a node's own file, which shows that it is the newest. Package dbstore explains the whole.
package protection

import (
	"bytes"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"

	"chancery/audit"
	"chancery/dbstore/dbkey"
)

var (
	// ErrOtherSecret means that the database is protected, but not by the secret that was given.
	ErrOtherSecret = errors.New("the table ledger_head says that the database is protected by a secret which this node does not have")
	// ErrForged means that the head row was not written by a holder of the secret.
	ErrForged = fmt.Errorf("%w: the table ledger_head was not written with the database secret", audit.ErrTampered)
	// ErrRolledBack means that the database lacks changes that this node has seen.
	ErrRolledBack = fmt.Errorf("%w: the table ledger_head lacks changes of access that this node has seen: it was rolled back",
		audit.ErrTampered)
)

// Position names the log of changes up to some record. The zero value stands for a database that is not protected.
type Position struct {
	Epoch      [16]byte // random, and new each time that the rows are taken as they are
	Generation uint64   // one more than the generation of the epoch which the operator has thereby replaced
	Next       uint64   // number of the next record
	Chain      [32]byte // hash chain over all records of the epoch
}

// Protected reports whether there is a log.
func (p Position) Protected() bool { return p.Generation > 0 }

// After returns the position after one more record.
func (p Position) After(record []byte) Position {
	h := sha256.New()
	h.Write(p.Chain[:])
	h.Write(record)
	h.Sum(p.Chain[:0])
	p.Next++
	return p
}

// MayFollow reports whether p can be the same as an earlier position or later. Only the records in between show that it continues it.
func (p Position) MayFollow(earlier Position) bool {
	if p.Epoch != earlier.Epoch {
		return p.Generation > earlier.Generation
	}
	return p == earlier || p.Next > earlier.Next
}

// State is what the head row has besides the audit log.
type State struct {
	Log
	Receipts Receipts // the newest, which are not in the log yet
}

// Log says which records of the log give the protected tables.
type Log struct {
	Position
	First      uint64   // the records from this one on begin with empty tables
	FirstChain [32]byte // the chain before it
	Kept       uint64   // the previous First; the records since then show a node that the log continues what it knows
	Logged     int64    // bytes of the records from First on
	Live       int64    // bytes that the present rows alone would take
	Adopted    int64    // when existing rows were taken as they were, in seconds since 1970; 0: there were none

	LastDecision int64 // index of the newest decision record, or 0; each record names its predecessor
}

// NewEpoch returns the state of an empty log that replaces another.
func NewEpoch(replaced Position) State {
	var s State
	rand.Read(s.Epoch[:])
	s.Generation = replaced.Generation + 1
	return s
}

// Start returns the position before the first record that is still needed.
func (s State) Start() Position {
	p := s.Position
	p.Next = s.First
	p.Chain = s.FirstChain
	return p
}

// Restarted returns the state in which no record so far is needed.
func (s State) Restarted() State {
	s.Kept = s.First
	s.First = s.Next
	s.FirstChain = s.Chain
	s.Logged = 0
	s.Live = 0
	return s
}

// slack spares a small log from being rewritten often.
const slack = 1 << 20

// NeedsCompaction reports whether most of the log is about rows that have changed since.
func (s State) NeedsCompaction() bool { return s.Logged > 2*s.Live+slack }

// Head is the head row of the audit log.
type Head struct {
	Size       int64
	Nodes      []byte
	Protection []byte // from [Secret.Authenticate], or empty
}

// Secret is the database secret.
type Secret struct {
	key *dbkey.Key
	id  []byte
}

// NewSecret returns nil for an empty value.
func NewSecret(value []byte) *Secret {
	if len(value) == 0 {
		return nil
	}
	key := dbkey.New(value)
	return &Secret{key: key, id: key.Tag("id")}
}

// Fingerprint returns a positive number by which nodes can tell that they have the same secret.
func (s *Secret) Fingerprint() int32 { return int32(binary.BigEndian.Uint32(s.id) >> 1) }

// EpochKey returns the key of the records and of the tags of rows.
func (s *Secret) EpochKey(p Position) *dbkey.Key { return s.key.Derive("epoch", p.Epoch[:]) }

// WrappingKey returns the key that encrypts stored keys, which is the same in every epoch. It is nil if s is.
func (s *Secret) WrappingKey() *dbkey.Key {
	if s == nil {
		return nil
	}
	return s.key.Derive("wrapping")
}

// Authenticate returns the ID of the secret, the state, and a MAC over that and the audit log's head. The head commits to all entries.
func (s *Secret) Authenticate(size int64, nodes []byte, state State) []byte {
	body, _ := binary.Append(bytes.Clone(s.id), binary.BigEndian, &state.Log) // Append fails only for types without a fixed size
	body = state.Receipts.appendTo(body)
	return append(body, s.key.Tag("head", size, nodes, body)...)
}

// Open returns the state in a head row, which is zero if the row claims no protection. s may be nil.
func (s *Secret) Open(h Head) (State, error) {
	var state State
	if len(h.Protection) == 0 {
		return state, nil
	}
	endOfLog := dbkey.TagSize + binary.Size(&state.Log)
	if len(h.Protection) < endOfLog+dbkey.TagSize {
		return state, ErrForged
	}
	if s == nil || !bytes.HasPrefix(h.Protection, s.id) {
		return state, ErrOtherSecret
	}

	body := h.Protection[:len(h.Protection)-dbkey.TagSize]
	if !s.key.Authentic(h.Protection[len(body):], "head", h.Size, h.Nodes, body) {
		return state, ErrForged
	}

	state.Receipts = decodeReceipts(body[endOfLog:])
	_, err := binary.Decode(body[len(s.id):endOfLog], binary.BigEndian, &state.Log)
	return state, err
}
