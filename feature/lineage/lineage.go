// Package lineage defines the types for credential lineage, with which a feature says how its objects descend from a credential.
//
// Package ops/descendants leads the search for all that a leaked credential has obtained. It knows users, service accounts and X.509
// certificates, and decides whether a requester descends from the credential. A feature's [Tracer] goes through its own objects, asks the
// [Search] about each, and adds the objects that still work. Its [Ending] tells the command line how each is revoked.
package lineage

import (
	"context"
	"time"

	"chancery/api"
	"chancery/ca/credential"
)

// Kind is a kind of object that a credential can obtain, and that gives access or an identity of its own.
type Kind string

// The kinds that every CA has.
const (
	ServiceAccountKind Kind = "service-account"
	RequestKind        Kind = "request" // a request that waits for the officers
	CertificateKind    Kind = "certificate"
)

// Descendant is something that still works, and was obtained with a credential or with one of its other descendants. The REST API
// returns it as it is.
type Descendant struct {
	Kind    Kind      `json:"kind"`
	ID      string    `json:"id"`      // in the form that the revocation route takes
	Names   []string  `json:"names"`   // what the descendant is for
	Through string    `json:"through"` // the requester, invitation, key or certificate with which it was obtained
	Expires time.Time `json:"expires,omitzero"`
}

// Through says how the first certificate of a renewal chain was obtained, or which certificate a later certificate renews.
func Through(serial string, origin credential.Origin) string {
	switch {
	case origin.Invitation != "":
		return "invitation:" + origin.Invitation
	case serial != origin.Serial:
		return "renewal of " + origin.Serial
	}
	return origin.Requester
}

// Ending is the POST to the REST API that revokes a descendant of one kind.
type Ending struct {
	Kind      Kind
	Operation api.Operation // whose path has the descendant's ID as its parameter, unless Body is set
	// Body returns the request that names the descendant. If it is nil, the request is an empty object.
	Body func(id, reason string) any
}

// Tracer is a feature's part of a search. The zero value has none.
type Tracer struct {
	Stage Stage
	// Forms are the ways in which a user names its credentials.
	Forms []Form
	// Indirect are patterns for the requesters of its X.509 certificates, if they do not say who is behind a certificate.
	Indirect []string
	// Find adds its descendants to a search.
	Find func(ctx context.Context, s Search) error
}

// Stage says when a tracer runs. Descendants are listed and revoked in this order, so what can still create others comes first.
type Stage uint8

// The stages. Service accounts and requests come before the first, and X.509 certificates before the last.
const (
	Invitations Stage = iota + 1
	Accounts
	Certificates
)

// Form is a way to name a credential, such as eab:KID.
type Form struct {
	Prefix      string // before the colon
	Placeholder string // what follows it, for the message that lists all forms
	// Read finds the credential. exists is false if there never was a credential of that name.
	Read func(ctx context.Context, name string) (from Start, exists bool, err error)
}

// Start is where a search begins. One of its first four fields is set.
type Start struct {
	Requester  string // with all requesters whose names continue it after a slash
	Invitation string // its ID
	AccountKey string // the ID of a secret with which accounts are registered
	Line       string // the serial of the first certificate of a line of renewals, whose kind is Only

	Names []string // of a line, which all its certificates share
	Only  Kind     // the one kind of certificate that can descend from the credential; "": any

	// CheckExists is called if nothing was found, and may refuse the name then. It is for a credential whose record is removed while
	// its descendants still work, and nil for others.
	CheckExists func(context.Context) error
}

// CanLeadTo reports whether certificates of a kind can descend from the credential.
func (s Start) CanLeadTo(certificates Kind) bool { return s.Only == "" || s.Only == certificates }

// Certainty is how sure the search is that something descends from the credential. Only what is certain is revoked.
type Certainty int

// The degrees of certainty.
const (
	Possible Certainty = iota + 1
	Certain
)

// Finding is the judgement on one candidate. The zero value says that it does not descend from the credential.
type Finding struct {
	Sure  Certainty
	Doubt string // for the person who decides on what is only possible; it may be ""
}

// Search is a tracer's view of a search in progress.
type Search struct {
	Start
	Since time.Time // what the credential had obtained before is left out; it may be zero
	Now   time.Time

	// ObtainedBy says whether what a requester obtained at a time descends from the credential. It does not apply Since.
	ObtainedBy func(requester string, at time.Time) Finding
	// Evaluate says whether the renewal chain of a certificate began with the credential or one of its descendants.
	Evaluate func(ctx context.Context, d Descendant, origin credential.Origin) (Finding, error)
	// Add lists a candidate for revocation, apart, or not at all.
	Add func(Finding, Descendant)
	// AddRequester makes all X.509 certificates of a requester descendants. It is for the stages before them.
	AddRequester func(requester string)
}
