package api

import (
	"chancery/api/rbac"
)

// The operations that package acme names for revoking what a credential obtained. The others are in package acmeapi, which imports acme.
var (
	// DeactivateACMEAccount deactivates an account permanently (RFC 8555 §7.3.6).
	DeactivateACMEAccount = Post[ReasonRequest, Empty]("/api/v1/acme/accounts/{id}/deactivate", rbac.RevokeCertificates, Unscoped)
	// RevokeACMEBinding revokes an external account key; its accounts are unaffected.
	RevokeACMEBinding = Post[ReasonRequest, Empty]("/api/v1/acme/eab/{id}/revoke", rbac.IssueCertificates, Unscoped)
)
