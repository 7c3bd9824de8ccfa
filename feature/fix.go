package feature

import (
	"context"

	"chancery/admin/policy"
	"chancery/feature/healthcheck"
	"chancery/internal/phrase"
)

// Fix is a weakness that only the officers can end, typically a default of an earlier release. The server requests it by itself, until the
// officers have decided, and reports it meanwhile.
type Fix struct {
	Kind    *healthcheck.Kind
	Subject string
	Text    phrase.Phrase // of the finding
	Remedy  phrase.Phrase // the command, while no request is pending
	// Lasting is set if the weakness is still reported after the officers have rejected the request.
	Lasting bool

	// Action is the action of the request. If it is "", nothing is requested.
	Action string
	// Reason begins the reason of the request, and identifies it. It must differ between fixes, and stay the same in later releases.
	Reason string
	// Plan returns the parameters, and what the reason continues with. It is called only to make the request, so it may be slow.
	Plan func(ctx context.Context) (parameters any, details string, err error)
}

// Fixes lists the fixes that a CA needs under its policies. It is called every few seconds.
type Fixes func(ctx context.Context, inForce *policy.Set) ([]Fix, error)

// SetMember is the [Fix.Plan] of a request that sets one member of a policy in force to true.
func SetMember(d policy.Document, member string) func(context.Context) (any, string, error) {
	return func(context.Context) (any, string, error) {
		change, err := policy.Change{Kind: d.Kind, Name: d.Name, Document: d.JSON}.With(member, true)
		return policy.Parameters{Changes: []policy.Change{change}}, "", err
	}
}
