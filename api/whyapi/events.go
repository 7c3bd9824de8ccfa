package whyapi

import (
	"encoding/json/jsontext"
	"time"

	"chancery/api"
	"chancery/api/rbac"
)

// ListEvents searches or follows the audit log, and returns its entries with the names of keys, certificates and users.
var ListEvents = api.Post[EventQuery, EventPage]("/api/v1/ledger/events", rbac.ReadAuditLog, api.ReadOnly)

// EventQuery asks for a page of events. Zero filters are ignored.
type EventQuery struct {
	Since time.Time `json:"since,omitzero"`
	Until time.Time `json:"until,omitzero"`
	Op    string    `json:"op,omitzero"`
	Actor string    `json:"actor,omitzero"` // a substring of a requester or officer
	Key   string    `json:"key,omitzero"`   // the name of a key with all its versions, or of one version
	Name  string    `json:"name,omitzero"`  // a substring of a certificate's name

	PersonalData bool `json:"personal_data,omitzero"`

	// Without Follow, the page has one event for each operation, newest first.
	Before uint64 `json:"before,omitzero"` // from the previous page
	Limit  int    `json:"limit,omitzero"`

	// With Follow, the page has every entry from Cursor on, oldest first. Without a cursor it begins at Since, or else at the log's end.
	Follow bool    `json:"follow,omitzero"`
	Cursor *Cursor `json:"cursor,omitzero"`
}

// Cursor is the position of a reader in the audit log.
type Cursor struct {
	Next     uint64 `json:"next"`               // the index of the first entry that the reader lacks
	LeafHash string `json:"leaf_hash,omitzero"` // of the entry before Next, so that a rollback is noticed
}

// EventPage answers an [EventQuery]. A page can be empty although more follows.
type EventPage struct {
	Events []Event `json:"events"`
	More   bool    `json:"more"`
	Before uint64  `json:"before,omitzero"` // where a search continues
	Cursor *Cursor `json:"cursor,omitzero"` // where a follower continues
	// Diverged explains that the log does not continue the query's cursor. Cursor then follows the entries that are known to be unchanged.
	Diverged string `json:"diverged,omitzero"`
}

// Event is an entry for a log system. The members up to Stated are a released format of chancery audit export.
type Event struct {
	Index    uint64         `json:"index"`
	TreeSize uint64         `json:"tree_size"` // of the log when the entry was read; in an export, of its checkpoint
	Origin   string         `json:"origin"`
	Time     string         `json:"time"`
	Kind     string         `json:"kind"`
	Op       string         `json:"op"`
	OpID     string         `json:"op_id"`
	Closes   *uint64        `json:"closes,omitempty"`
	LeafHash string         `json:"leaf_hash"`
	Fields   jsontext.Value `json:"fields"`
	Stated   []string       `json:"stated,omitempty"` // the fields that are only the requester's statement

	Outcome  string              `json:"outcome,omitzero"` // of an intent in a search: the kind of its closing entry
	Names    Names               `json:"names,omitzero"`
	Personal map[string][]string `json:"personal,omitzero"` // by field; an erased value is left out
}

// Names are what the hashes and numbers of an entry stand for. A closing entry also has the names of its intent.
type Names struct {
	Actors      []string `json:"actors,omitzero"`
	Key         string   `json:"key,omitzero"`
	Purpose     string   `json:"purpose,omitzero"`
	Algorithm   string   `json:"algorithm,omitzero"`
	HSMs        []string `json:"hsms,omitzero"`
	Issuer      string   `json:"issuer,omitzero"`
	Profile     string   `json:"profile,omitzero"` // or the role of an SSH certificate
	Serial      string   `json:"serial,omitzero"`
	Certificate []string `json:"certificate,omitzero"` // alternative names, or else the common name; or SSH principals

	Erased     bool `json:"erased,omitzero"`     // the certificate's names are withheld, because the requested names were erased
	Incomplete bool `json:"incomplete,omitzero"` // a table or an archive file could not be read
}
