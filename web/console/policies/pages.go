// Package policies is the console's view of profiles, provisioners and other policies: their versions and differences, and an
// editor with a preview. A draft has no effect until the officers activate it.
package policies

import (
	"context"
	"embed"

	"chancery/admin"
	"chancery/admin/policy"
	"chancery/ca"
	"chancery/web/console/approvals"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

//go:embed *.html texts.*.json
var files embed.FS

var bundle = kit.NewBundle(files)

// Book keeps the policies; *policy.Book is one. Errors are refusals and those of the ledger.
type Book interface {
	InForce(ctx context.Context) (*policy.Set, error)
	// Versions lists those of one document, newest first; with name "", the newest of each.
	Versions(ctx context.Context, kind, name string) ([]policy.Document, error)
	// Write keeps a draft.
	Write(ctx context.Context, kind, name string, json []byte, author string) (policy.Document, error)
	// Canonical checks a document and gives its canonical JSON.
	Canonical(kind, name string, json []byte) ([]byte, error)
}

// Pages is this face of the console.
type Pages struct {
	Policies Book
	// Preview returns what a profile would make of a request, and stores nothing.
	Preview func(ctx context.Context, profile string, json []byte, r ca.Request) (*ca.Preview, error)
	// Plan checks changes as a request for them would be checked, and says whom they affect.
	Plan   func(ctx context.Context, by admin.Principal, changes []policy.Change) (warnings []string, err error)
	Drafts *approvals.Drafts
}

// Table returns what the face adds to the console.
func (pg *Pages) Table() kit.Table {
	return kit.Table{
		Bundle: bundle,
		Routes: []kit.Route{
			{Path: "/console/policies", Permission: admin.ReadPolicies, Get: pg.list},
			{Path: "/console/policies/new", Permission: admin.WritePolicies, Get: pg.newPolicyPage},
			{Path: "/console/policies/{kind}/{name}", Permission: admin.ReadPolicies, Get: pg.policyPage},
			{
				Path: "/console/policies/{kind}/{name}/ask", Permission: admin.Propose,
				Post: pg.askPolicy, Fields: []string{"version", "act", "reason"},
			},
			{
				Path: "/console/policies/{kind}/{name}/edit", Permission: admin.WritePolicies,
				Get: pg.editPolicyPage, Post: pg.editPolicy, MaxForm: kit.LongForm, Fields: policyFields,
			},
			{
				Path: "/console/policies/{kind}/{name}/preview", Permission: admin.WritePolicies,
				Post: pg.previewPolicy, MaxForm: kit.LongForm, Fields: policyFields,
			},
		},
		Menu: []kit.MenuItem{{
			Page: "policies", Text: "nav.policies", Icon: "policy", Shortcut: "p",
			AnyOf: []admin.Permission{admin.ReadPolicies}, To: urls.Policies.List(),
		}},
		Unlisted: []kit.MenuItem{
			{Text: "newpolicy.title", AnyOf: []admin.Permission{admin.WritePolicies}, To: urls.Policies.New()},
		},
		FindByName: pg.findByName,
		Explainers: map[string]kit.Explainer{admin.ChangePolicy: pg.explainRequest, admin.RotateIssuer: pg.explainChange},
	}
}
