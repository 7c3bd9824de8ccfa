package connect

import (
	"bytes"
	"context"
	"encoding/json/v2"
	"slices"

	"chancery/admin"
	"chancery/admin/policy"
	"chancery/hsmstore"
	"chancery/internal/refusal"
)

// Handler implements a feature's uses in a server.
type Handler struct {
	// Plan fills in what the options require. For a use that gives a [Token], key and service account are planned already, and the policy
	// of the key is left to plan. For a use that gives a [Login], the login is left to plan too.
	Plan func(ctx context.Context, p *Plan) error

	// Give makes the credential of a use that gives a [Secret], and spends its act.
	Give func(ctx context.Context, g *admin.Grant, p Parameters) (Result, error)
	// Collect returns the lines with that credential for its requester, or nil once it is of no more use.
	Collect func(ctx context.Context, s Site, p Parameters, r Result) ([]Snippet, error)

	// Arrival finds what has come of a connection, where its [Traces] do not show that. It may be nil, and may return nil.
	Arrival func(ctx context.Context, p Parameters, since Since) (*Arrival, error)
}

// Plan is a request while it is worked out.
type Plan struct {
	Parameters
	Template Template
	InForce  *policy.Set
	Server   Server
}

// Server holds the services of the CA that a plan may use.
type Server struct {
	Dev bool // development mode

	Canonical func(kind, name string, document []byte) ([]byte, error) // see [policy.Book.Canonical]
	// Key finds a key whose ceremony was finished.
	Key            func(name string) (hsmstore.KeyInfo, bool)
	HasBackupToken func(context.Context) (bool, error)
	// CheckKey and CheckPolicy refuse what a request for that alone would be refused for.
	CheckKey    func(context.Context, admin.KeyParameters) error
	CheckPolicy func(context.Context, policy.Parameters) error
}

// Refuse returns the refusal of the options; field is one of their members.
func Refuse(field, format string, args ...any) error {
	// The user has filled in a form and has seen no document, so the refusal of a policy loses its prefix "document: ".
	for i, arg := range args {
		if refused, ok := arg.(*refusal.Error); ok && refused.Field == "document" {
			args[i] = refused.Phrase()
		}
	}
	return refusal.New(refusal.BadProposal, field, format, args...)
}

// Account returns how policies name the program.
func (p *Plan) Account() string {
	return admin.Principal{Kind: admin.ByServiceAccount, Name: p.Name, Owner: p.Owner}.Requester()
}

// HasNewKey reports whether the request generates the program's key.
func (p *Plan) HasNewKey() bool { return slices.Contains(p.Generate, p.Key) }

// SetPolicy makes some rules the policy of the key, or of the new provisioner.
func (p *Plan) SetPolicy(rules any) error {
	text, err := json.Marshal(rules)
	if err != nil {
		return err
	}
	p.Policy, err = p.Server.Canonical(p.Template.PolicyKind, p.Template.policyName(p.Parameters), text)
	return err
}

// TakeProvisioner checks the policy of the options, and compares it with the policy in force.
func (p *Plan) TakeProvisioner() error {
	document, err := p.Server.Canonical(p.Template.PolicyKind, p.Name, p.Provisioner)
	switch refused := refusal.As(err); {
	case refused != nil && refused.Field == "name":
		return Refuse("name", "%v", err)
	case refused != nil:
		return Refuse("provisioner", "%s", refused.Phrase())
	case err != nil:
		return err
	}

	p.Provisioner = document
	if now, exists := p.InForce.Find(p.Template.PolicyKind, p.Name); exists {
		p.Replaces = now.Leaf
		p.Unchanged = bytes.Equal(now.JSON, document)
	}
	return nil
}

// CheckNewKeys refuses what requests for the keys alone would be refused for.
func (p *Plan) CheckNewKeys(ctx context.Context) error {
	keys, err := p.Template.NewKeys(p.Parameters)
	if err != nil {
		return err
	}
	for _, key := range keys {
		if err := p.Server.CheckKey(ctx, key); err != nil {
			return Refuse("key", "%v", err)
		}
	}
	return nil
}

// CheckPolicy refuses what a request for the policy alone would be refused for, and blames a member of the options.
func (p *Plan) CheckPolicy(ctx context.Context, field string) error {
	changes := p.Template.Changes(p.Parameters)
	if changes == nil {
		return nil
	}

	err := p.Server.CheckPolicy(ctx, policy.Parameters{Changes: changes})
	switch {
	case refusal.Is(err, refusal.FeatureOff):
		return refusal.As(err)
	case err != nil:
		return Refuse(field, "%v", err)
	}
	return nil
}
