package adminapi

import (
	"chancery/admin/workload"
	"chancery/api"
	"chancery/api/rbac"
)

// The operations on workload logins.
var (
	// ListAuth lists the workload logins, and the mounts of Vault's API.
	ListAuth = api.Get[Auth]("/api/v1/auth", rbac.ReadPolicies)
	// ListRefusals lists the newest refusals of logins, tokens, requests to PKI mounts and devices, with their causes.
	ListRefusals = api.Get[RefusalList]("/api/v1/auth/refusals", rbac.ReadServiceAccounts)
	// ListDeviceRefusals lists the newest refusals of devices by EST and SCEP.
	ListDeviceRefusals = api.Get[RefusalList]("/api/v1/enrol/refusals", rbac.ReadCertificates, api.Unscoped)
	// RevokeShortTokens revokes the short-lived tokens of a login, a role or a requester; their holders can log in again.
	RevokeShortTokens = api.Post[RevokeTokens, api.Empty]("/api/v1/auth/revoke", rbac.ManageServiceAccounts)
)

// ProgramLogin is a way for programs to log in.
type ProgramLogin struct {
	Name    string          `json:"name"`
	Path    string          `json:"path"`
	Method  workload.Method `json:"method"`
	Issuer  string          `json:"issuer"`
	Roles   []string        `json:"roles"`
	BuiltIn bool            `json:"built_in"`
}

// Mount is a path of Vault's API.
type Mount struct {
	Name         string   `json:"name"`
	Path         string   `json:"path"`
	Type         string   `json:"type"`
	Issuer       string   `json:"issuer"`
	Roles        []string `json:"roles"`
	Intermediate bool     `json:"intermediate"`
	BuiltIn      bool     `json:"built_in"`
}

// Auth is the answer of GET /api/v1/auth.
type Auth struct {
	Logins []ProgramLogin `json:"logins"`
	Mounts []Mount        `json:"mounts"`
}

// RefusalList is the answer of GET /api/v1/auth/refusals.
type RefusalList struct {
	Refusals []workload.Refusal `json:"refusals"`
}

// RevokeTokens is the body of POST /api/v1/auth/revoke.
type RevokeTokens struct {
	Scope  string `json:"scope"`
	Reason string `json:"reason"`
}
