package api

import (
	"time"
)

// Entry is an operation of the ledger in responses: an intent with its closing entry, or an event.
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

// EntryList is one page of a search in the ledger.
type EntryList struct {
	Entries []Entry `json:"entries"`
	Looked  uint64  `json:"looked"`
	Next    string  `json:"next,omitempty"`
}

// EraseRequest is the body of POST /api/v1/ledger/erase: entry or value.
type EraseRequest struct {
	Entry  *uint64 `json:"entry"`  // all personal values of one entry
	Value  string  `json:"value"`  // the personal values of all entries that hold it
	Reason string  `json:"reason"` // appears in the ledger forever
}

// Erased is the response to POST /api/v1/ledger/erase.
type Erased struct {
	Erased int `json:"erased"` // personal values
}
