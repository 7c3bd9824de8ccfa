package opsapi

import (
	"chancery/admin/adminapi"
	"chancery/api"
	"chancery/api/rbac"
	"chancery/feature/connect"
)

// The operations that connect a program.
var (
	// PlanConnection returns the request that would give a program a key, a policy and a credential.
	PlanConnection = api.Post[connect.Options, connect.Parameters](
		"/api/v1/connections/plan", rbac.Propose, api.ReadOnly).UpTo(adminapi.MaxPolicyBody)
	// ShowConnection returns the commands that set up the program of the caller's request.
	ShowConnection = api.Get[Connection]("/api/v1/connections/{id}", rbac.Propose)
)

// Connection is how a program that was connected is set up.
type Connection struct {
	Snippets []connect.Snippet `json:"recipes"`
	// FirstRequest is there if the query asks for it, from the end of the request for two weeks.
	FirstRequest *connect.Arrival `json:"first_request,omitzero"`
}
