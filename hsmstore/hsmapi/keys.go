package hsmapi

import (
	"time"

	"chancery/admin/adminapi"
	"chancery/api"
	"chancery/api/rbac"
	"chancery/hsmstore"
	"chancery/internal/dn"
)

// The operations on keys.
var (
	// ListKeys lists the keys of the cluster.
	ListKeys = api.Get[KeyList]("/api/v1/keys", rbac.ReadKeys)
	// ShowKey shows one key, with the attributes that the HSMs report now.
	ShowKey = api.Get[Key]("/api/v1/keys/{name}", rbac.ReadKeys)
	// ProposeKey requests approval for a new key.
	ProposeKey = api.Post[KeyRequest, adminapi.Approval]("/api/v1/keys", rbac.Propose, api.Accepted)
	// ProposeRotation requests approval for the next version of a key, now or on a schedule.
	ProposeRotation = api.Post[RotateRequest, adminapi.Approval]("/api/v1/keys/{name}/rotate", rbac.Propose, api.Accepted)
	// DisableKey disables a key.
	DisableKey = api.Post[api.ReasonRequest, api.Empty]("/api/v1/keys/{name}/disable", rbac.ManageKeys)
	// EnableKey enables a disabled key.
	EnableKey = api.Post[api.ReasonRequest, api.Empty]("/api/v1/keys/{name}/enable", rbac.ManageKeys)
	// DescribeKey sets the description of a key to the text in the field reason.
	DescribeKey = api.Post[api.ReasonRequest, api.Empty]("/api/v1/keys/{name}/describe", rbac.ManageKeys)
	// CreateCSR creates a CSR with which another CA can certify a key.
	CreateCSR = api.Post[CSRRequest, CSR]("/api/v1/keys/{name}/certificate-request", rbac.ManageKeys)
	// InspectKey inspects an existing key on a token for weak attributes.
	InspectKey = api.Post[InspectRequest, hsmstore.AdoptReport]("/api/v1/keys/inspect", rbac.ManageHSM, api.Cancellable)
	// OpenImport creates a one-time key for wrapping a private key; the import itself needs approval.
	OpenImport = api.Post[ImportRequest, hsmstore.ImportTerms]("/api/v1/keys/import-sessions", rbac.ManageHSM, api.Cancellable)
	// CloseImport closes the open import session, if any, and destroys its one-time key.
	CloseImport = api.Post[api.Empty, api.Empty]("/api/v1/keys/import-sessions/close", rbac.ManageHSM, api.OptionalBody)
)

// Key is a key in responses.
type Key struct {
	Name        string                   `json:"name"`
	ID          string                   `json:"id"` // CKA_ID, hex
	Purpose     string                   `json:"purpose"`
	Algorithm   string                   `json:"algorithm"`
	State       hsmstore.KeyState        `json:"state"`
	SPKI        string                   `json:"spki_sha256"` // hex
	Origin      string                   `json:"origin"`      // HSM
	HSMs        []string                 `json:"members"`
	Ready       []string                 `json:"ready"`
	Birth       uint64                   `json:"birth"` // audit log entry
	Adopted     bool                     `json:"adopted"`
	Description string                   `json:"description"`
	Uses        uint64                   `json:"uses"`                 // by this node since its start
	LastUse     time.Time                `json:"last_use,omitzero"`    // of these
	Of          KeyVersion               `json:"version_of,omitzero"`  // in lists
	PublicKey   []byte                   `json:"public_key,omitempty"` // SPKI DER; of one key
	Attributes  []hsmstore.HSMAttributes `json:"attributes,omitempty"` // of one key, as the tokens show it now
	Witnesses   KeyWitnesses             `json:"witnesses,omitzero"`
}

// KeyWitnesses are the witnesses that must have seen the intent before a key signs.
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
	HSMs      []string `json:"members"`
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
	Purpose   string   `json:"purpose"`   // as in the audit log: code, document, …
	Algorithm string   `json:"algorithm"` // e.g. P-256
	HSMs      []string `json:"members"`   // the HSMs that should hold the key; absent: all
	adminapi.AskedBy
}

// InspectRequest is the body of POST /api/v1/keys/inspect.
type InspectRequest struct {
	HSM   string `json:"member"`
	CKAID string `json:"cka_id"` // hex; or
	Label string `json:"label"`  // CKA_LABEL
}

// ImportRequest is the body of POST /api/v1/keys/import-sessions.
type ImportRequest struct {
	HSM string `json:"member"` // whose token unwraps the key
}

// CSRRequest is the body of POST /api/v1/keys/{name}/certificate-request.
type CSRRequest struct {
	Subject dn.Name `json:"subject"`
}

// CSR is the response to POST /api/v1/keys/{name}/certificate-request.
type CSR struct {
	CSR []byte `json:"csr"` // DER
}
