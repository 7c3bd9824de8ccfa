package adminapi

import "chancery/admin/workload"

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
