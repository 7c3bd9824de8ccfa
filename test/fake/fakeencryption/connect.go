package fakeencryption

import (
	"cmp"
	"context"
	"time"

	"chancery/admin"
	"chancery/admin/policy"
	"chancery/admin/quorum"
	"chancery/feature/connect"
	"chancery/internal/refusal"
	"chancery/ops/setup"
)

// Planner grants every request that has a name, on a server without keys and policies.
type Planner struct{}

func (Planner) Plan(_ context.Context, requester string, w connect.Options) (connect.Parameters, error) {
	if w.Name == "" {
		return connect.Parameters{}, refusal.New(refusal.BadProposal, "name", "the name is missing")
	}
	w.Key = cmp.Or(w.Key, w.Name)
	return connect.Parameters{Options: w, Owner: requester}, nil
}

func (Planner) HasBackupToken(context.Context) (bool, error) { return false, nil }

func (Planner) Collect(context.Context, connect.Site, connect.Parameters, connect.Result) ([]connect.Snippet, error) {
	return nil, nil
}

// Arrival has a refusal for a request that is done.
func (Planner) Arrival(_ context.Context, c setup.Connection) (*connect.Arrival, error) {
	if c.Result == (connect.Result{}) {
		return nil, nil
	}
	return &connect.Arrival{Progress: connect.Refused, Requester: "login:k8s/web/blog/api", Reason: "namespace blog is not authorized"}, nil
}

// Connection returns a pending request of the admin token, under any ID.
func Connection(_ context.Context, id string) (*admin.Approval, error) {
	a := &admin.Approval{ID: id, Asked: quorum.Proposal{Action: admin.ConnectProgram}}
	a.State, a.Parameters = admin.Pending, []byte(`{"name": "shop", "use": "encryption", "key": "orders", "owner": "admin-token"}`)
	return a, nil
}

// Status says that each connection lasts until the policy of its name is retired.
func (Planner) Status(_ context.Context, c setup.Connection) (setup.Status, error) {
	return setup.Status{State: setup.Connected, Changes: []policy.Change{{Kind: c.Template.PolicyKind, Name: c.Name}}}, nil
}

// LastUse says that each connection was used when it was made.
func (Planner) LastUse(_ context.Context, c setup.Connection) (time.Time, error) {
	return c.Since.Time, nil
}
