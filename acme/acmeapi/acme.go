package acmeapi

import (
	"time"

	"chancery/acme"
	"chancery/acme/validation"
	"chancery/api"
	"chancery/api/rbac"
)

// The operations.
var (
	// ListOrders lists the orders of ACME clients, newest first.
	ListOrders = api.Get[OrderList]("/api/v1/acme/orders", rbac.ReadCertificates, api.Unscoped)
	// ShowOrder shows the history of an order, and the remedy if it failed.
	ShowOrder = api.Get[Timeline]("/api/v1/acme/orders/{id}", rbac.ReadCertificates, api.Unscoped)
	// TestChallenge validates a challenge again, without changing it.
	TestChallenge = api.Post[api.Empty, ChallengeTest]("/api/v1/acme/challenges/{id}/test", rbac.IssueCertificates, api.Unscoped, api.Slow)
	// ListAccounts lists the accounts of ACME clients, newest first.
	ListAccounts = api.Get[AccountList]("/api/v1/acme/accounts", rbac.ReadCertificates, api.Unscoped)
	// ShowAccount shows an account with its refused requests.
	ShowAccount = api.Get[AccountDetail]("/api/v1/acme/accounts/{id}", rbac.ReadCertificates, api.Unscoped)
	// ListBindings lists the external account keys, newest first.
	ListBindings = api.Get[BindingList]("/api/v1/acme/eab", rbac.ReadCertificates, api.Unscoped)
	// CreateBinding creates an external account key (RFC 8555 §7.3.4).
	CreateBinding = api.Post[BindingRequest, Binding]("/api/v1/acme/eab", rbac.IssueCertificates, api.Unscoped, api.Created)
	// ShowProblem shows a refused request of an ACME client.
	ShowProblem = api.Get[Incident]("/api/v1/acme/problems/{id}", rbac.ReadCertificates, api.Unscoped)
)

// Order is an order in a list.
type Order struct {
	ID          string        `json:"id"`
	Account     string        `json:"account"`
	Provisioner string        `json:"provisioner"`
	Status      acme.Status   `json:"status"`
	Names       []api.Name    `json:"names"`
	Profile     string        `json:"profile,omitempty"` // if the client asked for one
	Created     time.Time     `json:"created"`
	Expires     time.Time     `json:"expires"`
	Serial      string        `json:"serial,omitempty"`  // of the certificate
	Warning     string        `json:"warning,omitempty"` // what the CSR asked for and the certificate lacks
	Problem     *acme.Problem `json:"problem,omitempty"`
}

// OrderList is the response to GET /api/v1/acme/orders.
type OrderList struct {
	Orders []Order `json:"orders"`
	Next   string  `json:"next,omitempty"`
}

// Timeline is the response to GET /api/v1/acme/orders/{id}.
type Timeline struct {
	Order   Order           `json:"order"`
	Account Account         `json:"account"`
	Authzs  []Authorization `json:"authorizations"`
	Refused []Incident      `json:"refused"`
	Remedy  string          `json:"remedy"` // "": nothing is wrong
}

// Authorization is the authorization of one name in an order.
type Authorization struct {
	ID         string      `json:"id"`
	Name       api.Name    `json:"name"`
	Subdomains bool        `json:"subdomains"` // the authorization also covers subdomains
	Approved   bool        `json:"approved"`   // pre-approved: it needs no challenge
	Status     acme.Status `json:"status"`
	Expires    time.Time   `json:"expires"`
	Challenges []Challenge `json:"challenges"`
}

// Challenge is a challenge with the steps of its last validation.
type Challenge struct {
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

// Account is the account of an ACME client.
type Account struct {
	ID          string      `json:"id"`
	Provisioner string      `json:"provisioner"`
	Status      acme.Status `json:"status"`
	Contact     []string    `json:"contact"`
	Created     time.Time   `json:"created"`
	Binding     string      `json:"binding,omitempty"` // kid
	Group       string      `json:"group,omitempty"`
	Thumbprint  string      `json:"thumbprint"` // of its key (RFC 7638)
}

// AccountList is the response to GET /api/v1/acme/accounts.
type AccountList struct {
	Accounts []Account `json:"accounts"`
	Next     string    `json:"next,omitempty"`
}

// AccountDetail is the response to GET /api/v1/acme/accounts/{id}.
type AccountDetail struct {
	Account Account    `json:"account"`
	Refused []Incident `json:"refused"`
}

// Incident is a request that was refused.
type Incident struct {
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
	Orphaned    bool       `json:"orphaned,omitzero"` // its creator's access has ended, so the key creates no more accounts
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
