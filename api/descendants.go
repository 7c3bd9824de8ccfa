package api

import "time"

// DescendantKind is a kind of thing that a credential can obtain, and that gives access or an identity of its own.
type DescendantKind string

// The kinds, in the order in which they are listed and revoked: what can still create others comes first.
const (
	ServiceAccountKind DescendantKind = "service-account"
	RequestKind        DescendantKind = "request" // that waits for the officers
	InvitationKind     DescendantKind = "invitation"
	AccountKeyKind     DescendantKind = "external-account-key"
	ACMEAccountKind    DescendantKind = "acme-account"
	CertificateKind    DescendantKind = "certificate"
	SSHCertificateKind DescendantKind = "ssh-certificate"
)

// Descendant is something that still works, and was obtained with a credential or with one of its other descendants.
type Descendant struct {
	Kind    DescendantKind `json:"kind"`
	ID      string         `json:"id"`      // as the route that revokes it takes it
	Names   []string       `json:"names"`   // what it is for
	Through string         `json:"through"` // the requester, invitation, key or certificate with which it was obtained
	Expires time.Time      `json:"expires,omitzero"`
}

// Descendants is the response to GET /api/v1/descendants.
type Descendants struct {
	Descendants []Descendant `json:"descendants"`

	// Untraced need a person's decision: they may or may not be descendants, or their revocation would stop another service account.
	Untraced []Descendant `json:"untraced,omitempty"`
	// HiddenAccounts counts the service accounts that are left out because the caller may not read them.
	HiddenAccounts int `json:"hidden_accounts,omitzero"`
}
