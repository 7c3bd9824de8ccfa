package api

import (
	"chancery/api/rbac"
	"time"
)

// The operations on the caller's own identity.
var (
	// ShowCaller shows the identity and permissions of the caller.
	ShowCaller = Get[Whoami]("/api/v1/whoami", Authenticated)
	// ExchangeToken exchanges the ID token of a CI system for a short-lived token.
	ExchangeToken = Post[TokenRequest, Token]("/api/v1/token", Public)
)

// Whoami is the response to GET /api/v1/whoami.
type Whoami struct {
	Kind        string            `json:"kind"`
	Name        string            `json:"name"`
	Requester   string            `json:"requester"` // as the audit log names the caller
	Roles       []string          `json:"roles"`
	Permissions []rbac.Permission `json:"permissions"`      // on at least one resource
	Expires     time.Time         `json:"expires,omitzero"` // of the credential
	Login       string            `json:"login,omitempty"`  // the ID of a person's login at the command line
}

// TokenRequest is the body of POST /api/v1/token, as a form or as JSON.
type TokenRequest struct {
	GrantType        string `json:"grant_type"`
	SubjectToken     string `json:"subject_token"`
	SubjectTokenType string `json:"subject_token_type"`
	Login            string `json:"login,omitzero"` // LOGIN or LOGIN/ROLE; "": the login that admits the job
}

// Token is the response to POST /api/v1/token.
type Token struct {
	AccessToken string `json:"access_token"`
	IssuedType  string `json:"issued_token_type"`
	Type        string `json:"token_type"`
	ExpiresIn   int64  `json:"expires_in"` // seconds
}
