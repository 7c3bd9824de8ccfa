package opsapi

import "chancery/feature/tracing"

// Descendants is the response to GET /api/v1/descendants.
type Descendants struct {
	Descendants []tracing.Descendant `json:"descendants"`

	// Untraced need a person's decision: they may or may not be descendants, or their revocation would stop another service account.
	Untraced []tracing.Descendant `json:"untraced,omitempty"`
	// HiddenAccounts counts the service accounts that are left out because the caller may not read them.
	HiddenAccounts int `json:"hidden_accounts,omitzero"`
}
