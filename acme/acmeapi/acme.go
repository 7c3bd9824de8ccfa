package acmeapi

import (
	"time"

	"chancery/acme"
	"chancery/acme/validation"
	"chancery/api"
)

// ACMEOrder is an order in a list.
type ACMEOrder struct {
	ID          string        `json:"id"`
	Account     string        `json:"account"`
	Provisioner string        `json:"provisioner"`
	Status      acme.Status   `json:"status"`
	Names       []api.Name    `json:"names"`
	Profile     string        `json:"profile,omitempty"` // if the client asked for one
	Created     time.Time     `json:"created"`
	Expires     time.Time     `json:"expires"`
	Serial      string        `json:"serial,omitempty"` // of the certificate
	Problem     *acme.Problem `json:"problem,omitempty"`
}

// ACMEOrderList is the response to GET /api/v1/acme/orders.
type ACMEOrderList struct {
	Orders []ACMEOrder `json:"orders"`
	Next   string      `json:"next,omitempty"`
}

// ACMETimeline is the response to GET /api/v1/acme/orders/{id}.
type ACMETimeline struct {
	Order   ACMEOrder           `json:"order"`
	Account ACMEAccount         `json:"account"`
	Authzs  []ACMEAuthorization `json:"authorizations"`
	Refused []ACMEIncident      `json:"refused"`
	Remedy  string              `json:"remedy"` // "": nothing is wrong
}

// ACMEAuthorization is the authorization of one name in an order.
type ACMEAuthorization struct {
	ID         string          `json:"id"`
	Name       api.Name        `json:"name"`
	Subdomains bool            `json:"subdomains"` // it also covers subdomains
	Approved   bool            `json:"approved"`   // pre-approved: it needs no challenge
	Status     acme.Status     `json:"status"`
	Expires    time.Time       `json:"expires"`
	Challenges []ACMEChallenge `json:"challenges"`
}

// ACMEChallenge is a challenge with the steps of its last validation.
type ACMEChallenge struct {
	ID        string            `json:"id"`
	Type      string            `json:"type"`
	Status    acme.Status       `json:"status"`
	Validated *time.Time        `json:"validated"` // null: not
	Problem   *acme.Problem     `json:"problem,omitempty"`
	Steps     []validation.Step `json:"steps"`
}

// ChallengeTest is the response to POST /api/v1/acme/challenges/{id}/test.
type ChallengeTest struct {
	Proved  bool              `json:"proved"`
	Problem string            `json:"problem,omitempty"`
	Remedy  string            `json:"remedy,omitempty"`
	Steps   []validation.Step `json:"steps"`
}

// ACMEAccount is the account of an ACME client.
type ACMEAccount struct {
	ID          string      `json:"id"`
	Provisioner string      `json:"provisioner"`
	Status      acme.Status `json:"status"`
	Contact     []string    `json:"contact"`
	Created     time.Time   `json:"created"`
	Binding     string      `json:"binding,omitempty"` // kid
	Group       string      `json:"group,omitempty"`
	Thumbprint  string      `json:"thumbprint"` // of its key (RFC 7638)
}

// ACMEAccountList is the response to GET /api/v1/acme/accounts.
type ACMEAccountList struct {
	Accounts []ACMEAccount `json:"accounts"`
	Next     string        `json:"next,omitempty"`
}

// ACMEAccountDetail is the response to GET /api/v1/acme/accounts/{id}.
type ACMEAccountDetail struct {
	Account ACMEAccount    `json:"account"`
	Refused []ACMEIncident `json:"refused"`
}

// ACMEIncident is a request that was refused.
type ACMEIncident struct {
	ID      string        `json:"id"`
	At      time.Time     `json:"at"`
	Account string        `json:"account,omitempty"`
	Order   string        `json:"order,omitempty"`
	Path    string        `json:"path"` // under /acme/
	Client  string        `json:"client"`
	Agent   string        `json:"agent"`
	Problem *acme.Problem `json:"problem"`
	Remedy  string        `json:"remedy"`
}

// Binding is an external account binding (RFC 8555 §7.3.4).
type Binding struct {
	KID         string     `json:"kid"`
	Provisioner string     `json:"provisioner"`
	Label       string     `json:"label"`
	Group       string     `json:"group,omitempty"`
	Reusable    bool       `json:"reusable"`
	Creator     string     `json:"creator"`
	Created     time.Time  `json:"created"`
	Expires     time.Time  `json:"expires"`
	Revoked     *time.Time `json:"revoked"`           // null: not
	Accounts    int        `json:"accounts"`          // number created with it
	Orphaned    bool       `json:"orphaned,omitzero"` // its creator's access has ended, so it creates no more accounts
	Key         string     `json:"hmac_key,omitempty"`
	Directory   string     `json:"directory"`
}

// BindingList is the response to GET /api/v1/acme/eab.
type BindingList struct {
	Bindings []Binding `json:"bindings"`
	Next     string    `json:"next,omitempty"`
}

// BindingRequest is the body of POST /api/v1/acme/eab.
type BindingRequest struct {
	Provisioner string `json:"provisioner"` // "": the default one
	Label       string `json:"label"`
	Group       string `json:"group"`
	Reusable    bool   `json:"reusable"`
	Lifetime    int64  `json:"lifetime"` // seconds
}
