package adminapi

import (
	"time"

	"chancery/admin"
	"chancery/api"
	"chancery/api/rbac"
)

// The operations on service accounts.
var (
	// ListServiceAccounts lists the API tokens and client certificates, newest first.
	ListServiceAccounts = api.Get[ServiceAccountList]("/api/v1/machines", rbac.ReadServiceAccounts)
	// CreateServiceAccount gives a program access, by a token or by a client certificate.
	CreateServiceAccount = api.Post[ServiceAccountRequest, ServiceAccount]("/api/v1/machines", rbac.ManageServiceAccounts, api.Created)
	// RotateServiceAccount gives one of the caller's service accounts a new credential.
	RotateServiceAccount = api.Post[RotationRequest, ServiceAccount]("/api/v1/machines/{id}/rotate", rbac.ManageServiceAccounts,
		api.Created)
	// RevokeServiceAccount revokes all credentials of a service account immediately.
	RevokeServiceAccount = api.Post[ServiceAccountRevocation, api.Empty]("/api/v1/machines/{id}/revoke", rbac.ManageServiceAccounts)
	// RenewOwnToken exchanges the API token that authenticates this request for its successor.
	RenewOwnToken = api.Post[OwnTokenRequest, ServiceAccount]("/api/v1/token/renew", api.Authenticated, api.Created)
)

// ServiceAccount is a service account as the API shows it.
type ServiceAccount struct {
	ID       string                   `json:"id"`
	Name     string                   `json:"name"`
	Kind     admin.ServiceAccountKind `json:"kind"`
	Roles    []string                 `json:"roles"`
	Owner    string                   `json:"owner"`
	Created  time.Time                `json:"created"`
	Expires  time.Time                `json:"expires"`
	LastUsed *time.Time               `json:"last_used"` // to the minute; null: never
	Revoked  *time.Time               `json:"revoked"`   // null: not

	KeyProblem string `json:"key_problem,omitzero"` // in a list: why the key of its certificate gives no access
	Token      string `json:"token,omitempty"`      // only when created

	Account       string     `json:"account"`                 // the ID that stays when the credential is replaced
	AccountEnds   time.Time  `json:"account_ends"`            // Expires is the end of this credential
	TokenLifetime int64      `json:"token_lifetime,omitzero"` // seconds, if the account renews its own tokens
	Replaced      *time.Time `json:"replaced,omitempty"`
	Organisation  bool       `json:"organisation"`
}

// ServiceAccountList is the response to GET /api/v1/machines.
type ServiceAccountList struct {
	ServiceAccounts []ServiceAccount `json:"machines"`
}

// ServiceAccountRequest is the body of POST /api/v1/machines.
type ServiceAccountRequest struct {
	Name        string   `json:"name"`
	Roles       []string `json:"roles"`                // e.g. "signer,key=release"
	Lifetime    int64    `json:"lifetime"`             // seconds
	Certificate string   `json:"certificate,omitzero"` // PEM, or DER in base64: a client certificate of this CA; "": a token is made

	TokenLifetime int64 `json:"token_lifetime,omitzero"` // seconds; the account renews its own tokens, which last this long
}

// OwnTokenRequest is the body of POST /api/v1/token/renew.
type OwnTokenRequest struct {
	Overlap *int64 `json:"overlap,omitempty"` // seconds for which the old credential keeps working; nil: a day
}

// RotationRequest is the body of POST /api/v1/machines/{id}/rotate.
type RotationRequest struct {
	OwnTokenRequest
	TokenLifetime int64  `json:"token_lifetime,omitzero"` // as in [ServiceAccountRequest]; 0: as before
	Certificate   string `json:"certificate,omitempty"`   // as in [ServiceAccountRequest]
}

// ServiceAccountRevocation is the body of POST /api/v1/machines/{id}/revoke.
type ServiceAccountRevocation struct {
	Reason   string `json:"reason"`
	Replaced bool   `json:"replaced,omitzero"` // only the credential that was replaced
}
