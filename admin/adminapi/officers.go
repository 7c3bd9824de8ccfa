package adminapi

import (
	"encoding/json/jsontext"
	"time"

	"chancery/admin/quorum"
	"chancery/api"
	"chancery/api/rbac"
)

// The operations on users.
var (
	// ListOfficers lists the users, and the enrolment links.
	ListOfficers = api.Get[OfficerList]("/api/v1/officers", rbac.ReadOfficers)
	// Invite creates a link with which a user enrols passkeys.
	Invite = api.Post[InviteRequest, Enrolment]("/api/v1/enrolments", rbac.ManageOfficers, api.Created)
	// ShowEnrolment shows one enrolment; once it is complete and until it is used, with the parameters of change-roster.
	ShowEnrolment = api.Get[Enrolment]("/api/v1/enrolments/{id}", rbac.ReadOfficers)
	// WithdrawEnrolment withdraws an unused link.
	WithdrawEnrolment = api.Post[api.ReasonRequest, Enrolment]("/api/v1/enrolments/{id}/withdraw", rbac.ManageOfficers, api.OptionalBody)
)

// OfficerList is the response to GET /api/v1/officers.
type OfficerList struct {
	Version        uint64          `json:"version"`
	Entry          uint64          `json:"entry"`         // the entry that put the user list into force
	UserListDigest string          `json:"roster_digest"` // hex
	UserList       quorum.UserList `json:"roster"`
	Enrolments     []Enrolment     `json:"enrolments"`
	// Earlier is the user list with the digest in the query's "earlier", if users were only added to that list since.
	Earlier *quorum.UserList `json:"earlier,omitzero"`
}

// Enrolment is a link as the API shows it.
type Enrolment struct {
	ID       string    `json:"id"`
	Name     string    `json:"name"`
	Roles    []string  `json:"roles"`
	By       string    `json:"by"`
	Created  time.Time `json:"created"`
	Expires  time.Time `json:"expires"`
	Passkeys int       `json:"passkeys"`
	State    string    `json:"state"`
	Link     string    `json:"link,omitempty"` // only when created
	// the parameters of the action change-roster, once the enrolment is done and until it is used
	Parameters jsontext.Value `json:"parameters,omitempty"`
}

// InviteRequest is the body of POST /api/v1/enrolments.
type InviteRequest struct {
	Name     string   `json:"name"`     // of the officer
	Roles    []string `json:"roles"`    // e.g. "signer,key=release"; none: the roles that the officer has
	Lifetime int64    `json:"lifetime"` // seconds; 0: 24 h
}

// An officer can authenticate to the API with the CLI key alone: the whole request is signed and names its signer. So
// officers can decide when there is no token at all, as when all passkeys are lost.
//
//	Authorization: Officer BASE64URL({"officer": NAME, "time": SECONDS, "nonce": BASE64, "signature": BASE64})

// OfficerHeader is what follows the scheme.
type OfficerHeader struct {
	Officer   string `json:"officer"`
	Time      int64  `json:"time"`  // seconds since 1970
	Nonce     []byte `json:"nonce"` // 16 bytes, never used before
	Signature []byte `json:"signature"`

	// BodySHA256 is needed for a body above 64 KiB, which the server reads only after it has verified the signature.
	BodySHA256 []byte `json:"body_sha256,omitempty"`
}
