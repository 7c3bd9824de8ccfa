// Package policies is the console's lists of profiles and provisioners, and the pages of any policy: its versions and
// differences, and an editor with a preview. Other faces lead to the policies of their things, and these pages lead back there.
// A draft has no effect until the officers activate it.
package policies

import (
	"context"
	"embed"

	"chancery/admin"
	"chancery/admin/policy"
	"chancery/api/rbac"
	"chancery/ca"
	"chancery/feature"
	"chancery/hsmstore"
	"chancery/ops/requests"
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
	Kinds    feature.PolicyKinds
	Withheld map[string]error // the built-in profiles of the features that are off
	// Preview returns what a profile would make of a request, and stores nothing.
	Preview func(ctx context.Context, profile string, json []byte, r ca.Request) (*ca.Preview, error)
	// Plan checks changes as a request for them would be checked, and says whom they affect.
	Plan    func(ctx context.Context, by admin.Principal, changes []policy.Change) (warnings []string, err error)
	Signers *requests.Describer
	Drafts  *approvals.Drafts

	// What forms offer to choose from:
	Issuers  func(ctx context.Context) ([]ca.IssuerInfo, error)
	Keys     func() []hsmstore.KeyInfo
	Machines func(ctx context.Context) ([]admin.Machine, error)
}

// Table returns what the face adds to the console.
func (pg *Pages) Table() kit.Table {
	policyFields, policyLists := editorFields(pg.Kinds)
	return kit.Table{
		Bundle: bundle,
		Routes: []kit.Route{
			{Path: "/console/policies", Permission: rbac.ReadPolicies, Get: toProfiles},
			{Path: "/console/profiles", Permission: rbac.ReadPolicies, Get: pg.profiles},
			{
				Path: "/console/acme/provisioners", Permission: rbac.ReadPolicies, Get: pg.provisioners,
				Feature: feature.ACME, EvenIfOff: true,
			},
			{Path: "/console/policies/new", Permission: rbac.WritePolicies, Get: pg.newPolicyPage},
			{Path: "/console/policies/{kind}/{name}", Permission: rbac.ReadPolicies, Get: pg.policyPage},
			{
				Path: "/console/policies/{kind}/{name}/ask", Permission: rbac.Propose,
				Post: pg.askPolicy, Fields: []string{"version", "act", "reason"},
			},
			{
				Path: "/console/policies/{kind}/{name}/edit", Permission: rbac.WritePolicies,
				Get: pg.editPolicyPage, Post: pg.editPolicy, MaxForm: kit.PolicyForm, Fields: policyFields, Lists: policyLists,
			},
			{
				Path: "/console/policies/{kind}/{name}/preview", Permission: rbac.WritePolicies,
				Post: pg.previewPolicy, MaxForm: kit.PolicyForm, Fields: policyFields, Lists: policyLists,
			},
		},
		Menu: []kit.MenuItem{{
			Page: "policies", Text: "nav.policies", Icon: "policy", Shortcut: "p",
			AnyOf: []rbac.Permission{rbac.ReadPolicies}, To: urls.Policies.Profiles(),
		}},
		Unlisted: []kit.MenuItem{
			{Text: "provisioners.title", AnyOf: []rbac.Permission{rbac.ReadPolicies}, To: urls.Policies.Provisioners()},
		},
		FindByName:      pg.findByName,
		ComparePolicies: pg.compare,
	}
}
