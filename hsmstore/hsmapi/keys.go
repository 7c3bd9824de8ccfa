package hsmapi

import (
	"time"

	"chancery/admin/adminapi"
	"chancery/hsmstore"
	"chancery/internal/dn"
)

// Key is a key in responses.
type Key struct {
	Name        string                      `json:"name"`
	ID          string                      `json:"id"` // CKA_ID, hex
	Purpose     string                      `json:"purpose"`
	Algorithm   string                      `json:"algorithm"`
	State       hsmstore.KeyState           `json:"state"`
	SPKI        string                      `json:"spki_sha256"` // hex
	Origin      string                      `json:"origin"`      // member
	Members     []string                    `json:"members"`
	Ready       []string                    `json:"ready"`
	Birth       uint64                      `json:"birth"` // ledger entry
	Adopted     bool                        `json:"adopted"`
	Description string                      `json:"description"`
	Uses        uint64                      `json:"uses"`                 // by this node since its start
	LastUse     time.Time                   `json:"last_use,omitzero"`    // of these
	Of          KeyVersion                  `json:"version_of,omitzero"`  // in lists
	PublicKey   []byte                      `json:"public_key,omitempty"` // SPKI DER; of one key
	Attributes  []hsmstore.MemberAttributes `json:"attributes,omitempty"` // of one key, as the tokens show it now
	Witnesses   KeyWitnesses                `json:"witnesses,omitzero"`
}

// KeyWitnesses are those that must have seen the intent before a key signs.
type KeyWitnesses struct {
	Keys   []string `json:"keys"` // as NAME+ID
	Quorum int      `json:"quorum"`
}

// KeyVersion says which version of which key a [Key] is.
type KeyVersion struct {
	Key      string `json:"key"`
	KeyState string `json:"key_state"`
	Version  int    `json:"version"`
	State    string `json:"state"` // of this version
	Current  int    `json:"current_version"`
}

// RotateRequest is the body of POST /api/v1/keys/{name}/rotate. Without every_days and ahead, the key is rotated now.
type RotateRequest struct {
	Now       bool     `json:"now"`
	EveryDays *int     `json:"every_days"` // 0 ends the schedule
	Ahead     *int     `json:"ahead"`
	Members   []string `json:"members"`
	AllHSMs   bool     `json:"all_hsms"`
	Reason    string   `json:"reason"`
	Lifetime  int64    `json:"lifetime"` // as in [adminapi.AskedBy]
}

// KeyList is the response to GET /api/v1/keys.
type KeyList struct {
	Keys []Key `json:"keys"`
}

// KeyRequest is the body of POST /api/v1/keys.
type KeyRequest struct {
	Name      string   `json:"name"`
	Purpose   string   `json:"purpose"`   // as in the ledger: code, document, …
	Algorithm string   `json:"algorithm"` // e.g. P-256
	Members   []string `json:"members"`   // that should hold the key; absent: all
	adminapi.AskedBy
}

// InspectRequest is the body of POST /api/v1/keys/inspect.
type InspectRequest struct {
	Member string `json:"member"`
	CKAID  string `json:"cka_id"` // hex; or
	Label  string `json:"label"`  // CKA_LABEL
}

// ImportRequest is the body of POST /api/v1/keys/import-sessions.
type ImportRequest struct {
	Member string `json:"member"` // whose token unwraps the key
}

// CSRRequest is the body of POST /api/v1/keys/{name}/certificate-request.
type CSRRequest struct {
	Subject dn.Name `json:"subject"`
}

// CSR is the response to POST /api/v1/keys/{name}/certificate-request.
type CSR struct {
	CSR []byte `json:"csr"` // DER
}
