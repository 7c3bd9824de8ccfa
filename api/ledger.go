package api

import (
	"time"

	"chancery/api/rbac"
)

// The operations on the audit log.
var (
	// FindEntries lists the operations in the audit log with their outcomes, newest first.
	FindEntries = Get[EntryList]("/api/v1/ledger/entries", rbac.ReadAuditLog)
	// ErasePersonalData erases personal values.
	ErasePersonalData = Post[EraseRequest, Erased]("/api/v1/ledger/erase", rbac.EraseAuditLog, Slow)
	// ProveCertificate returns the proof that a certificate is in the audit log (C2SP tlog-proof).
	ProveCertificate = Get[Raw]("/api/v1/certificates/{serial}/proof", Public)
	// BundleCertificate returns the proof of a certificate together with entry 0, as one file for chancery-verify.
	BundleCertificate = Get[Raw]("/api/v1/certificates/{serial}/proof.json", Public)
	// Checkpoint returns the newest signed checkpoint (C2SP tlog-checkpoint).
	Checkpoint = Get[Raw]("/ledger/checkpoint", Public)
	// Tile returns hashes or entries of the newest checkpoint's tree (C2SP tlog-tiles).
	Tile = Get[Raw]("/ledger/tile/{path}", rbac.ReadAuditLog)
	// ProveEntry returns the proof that an entry is in the audit log (C2SP tlog-proof).
	ProveEntry = Get[Raw]("/ledger/proof/{index}", rbac.ReadAuditLog)
	// BundleEntry returns the proof of an entry together with entry 0, as one file for chancery-verify.
	BundleEntry = Get[Raw]("/ledger/bundle/{index}", rbac.ReadAuditLog)
	// BundleUse returns the proof of one use in a batch, as one file for chancery-verify.
	BundleUse = Get[Raw]("/ledger/bundle/{index}/{use}", rbac.ReadAuditLog)
	// LedgerRecords returns the certificates, evidence and checkpoints of up to 1,024 entries, for chancery-verify watch.
	LedgerRecords = Get[Raw]("/ledger/records", rbac.ReadAuditLog)
	// LedgerAuthorities returns the certificates of the CAs and all lists of users, for chancery-verify watch.
	LedgerAuthorities = Get[Raw]("/ledger/authorities", rbac.ReadAuditLog)
)

// Entry is an operation of the audit log in responses: an intent with its closing entry, or an event.
type Entry struct {
	Index    uint64         `json:"index"`
	Time     time.Time      `json:"time"`
	Kind     string         `json:"kind"`
	Op       string         `json:"op"`
	LeafHash string         `json:"leaf_hash"`
	Fields   map[string]any `json:"fields"`
	Stated   []string       `json:"stated,omitempty"` // the fields that are only the requester's statement
	End      *EntryEnd      `json:"end,omitempty"`    // what became of an intent
}

// EntryEnd is the entry that closed an intent.
type EntryEnd struct {
	Index uint64 `json:"index"`
	Kind  string `json:"kind"`
}

// EntryList is one page of a search in the audit log.
type EntryList struct {
	Entries []Entry `json:"entries"`
	Looked  uint64  `json:"looked"`
	Next    string  `json:"next,omitempty"`
}

// EraseRequest is the body of POST /api/v1/ledger/erase: entry or value.
type EraseRequest struct {
	Entry  *uint64 `json:"entry,omitzero"` // all personal values of one entry
	Value  string  `json:"value,omitzero"` // the personal values of all entries that hold it
	Reason string  `json:"reason"`         // appears in the audit log forever
}

// Erased is the response to POST /api/v1/ledger/erase.
type Erased struct {
	Erased int `json:"erased"` // personal values
}
