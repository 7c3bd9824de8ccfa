package protocol

import (
	"chancery/admin/quorum"
	"chancery/audit/logformat"
)

// Entries are the next entries of the audit log, as the server shows them to a signer. Package follower checks them.
type Entries struct {
	// Round is the signer's count of rounds, as the server has read it before it chose the entries.
	Round  uint64 `json:"round"`
	Leaves []byte `json:"leaves,omitempty"` // a list of the entries, as [JoinItems] writes it

	// Complete says that the entries reach the end of the audit log.
	Complete bool `json:"complete,omitzero"`

	// Entries have only the hashes of decisions. These maps have the decisions themselves, by the index of their entry.
	Grants    map[uint64]quorum.Resolution `json:"grants,omitempty"`
	UserLists map[uint64]UserListChain     `json:"rosters,omitempty"` // each chain ends with the user list of its entry

	// Checkpoint is the tree that workers are about to sign, with the proof that these entries continue it. It may be nil.
	Checkpoint *Continuation `json:"checkpoint,omitempty"`
}

// Start is where a signer begins to follow an audit log that has entries already.
type Start struct {
	Delivery

	// Tree ends before every open intent and every request that can still be used, so the signer reads their entries itself.
	Tree logformat.Tree `json:"tree"`
	Size uint64         `json:"size"` // of the audit log; the delivery has all decisions up to there

	Lost        uint64       `json:"-"`                     // the first entry that a recovery has given up; 0: none
	Roots       [][32]byte   `json:"roots"`                 // SHA-256 of the SPKI of each
	Revocations []Revocation `json:"revocations,omitempty"` // of the roots
}

// Revocation is what an audit log says about a serial number.
type Revocation struct {
	Issuer [32]byte `json:"issuer"` // SHA-256 of the SPKI
	Serial []byte   `json:"serial"`
	Shard  uint64   `json:"shard,omitzero"`
	Until  int64    `json:"until,omitzero"` // CRLs must list it until then, in seconds since 1970; 0: unknown
	Reason string   `json:"reason"`         // as RFC 5280 §5.3.1 names it; removeFromCRL ends a hold
	At     int64    `json:"-"`              // in seconds since 1970
	Entry  uint64   `json:"-"`              // the index of its entry; 0: it is from before the start, or of an orphan

	Blocked []byte `json:"-"` // SHA-256 of the SPKI that the revocation has blocked, or nil
}
