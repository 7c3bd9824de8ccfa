package opsapi

import (
	"chancery/api"
	"chancery/api/rbac"
	"chancery/feature/lineage"
)

// ListDescendants lists everything that was obtained with a credential and still works.
var ListDescendants = api.Get[Descendants]("/api/v1/descendants", rbac.ReadCertificates, api.Unscoped, api.Slow)

// Descendants is the response to GET /api/v1/descendants.
type Descendants struct {
	Descendants []lineage.Descendant `json:"descendants"`

	// Untraced need a person's decision: they may or may not be descendants, or their revocation would stop another service account.
	Untraced []lineage.Descendant `json:"untraced,omitempty"`
	// HiddenAccounts counts the service accounts that are left out because the caller may not read them.
	HiddenAccounts int `json:"hidden_accounts,omitzero"`
}
