// Package policies is the console's lists of profiles and provisioners, and the pages of any policy: its versions and differences, and an
// editor with a preview. Other handlers lead to the policies of their resources, and these pages lead back there. A draft has no effect
// until the officers activate it.
package policies

import (
	"embed"

	"chancery/api/rbac"
	"chancery/feature"
	"chancery/web/console/approvals"
	"chancery/web/console/kit"
	"chancery/web/console/services"
	"chancery/web/console/urls"
)

//go:embed *.html texts.*.json
var files embed.FS

var bundle = kit.NewBundle(files)

// Handlers holds the console handlers of this package.
type Handlers struct {
	*services.Core
	Kinds    feature.PolicyKinds
	Withheld map[string]error // the built-in profiles of the features that are off
	Drafts   *approvals.Drafts
}

// Table returns what these handlers add to the console.
func (h *Handlers) Table() kit.Table {
	policyFields, policyLists := editorFields(h.Kinds)
	return kit.Table{
		Bundle: bundle,
		Routes: []kit.Route{
			{Path: "/console/policies", Permission: rbac.ReadPolicies, Get: toProfiles},
			{Path: "/console/profiles", Permission: rbac.ReadPolicies, Get: h.profiles},
			{
				Path: "/console/acme/provisioners", Permission: rbac.ReadPolicies, Get: h.provisioners,
				Feature: feature.ACME, EvenIfOff: true,
			},
			{Path: "/console/policies/new", Permission: rbac.WritePolicies, Get: h.newPolicyPage},
			{Path: "/console/policies/{kind}/{name}", Permission: rbac.ReadPolicies, Get: h.policyPage},
			{
				Path: "/console/policies/{kind}/{name}/ask", Permission: rbac.Propose,
				Post: h.askPolicy, Fields: []string{"version", "act", "reason"},
			},
			{
				Path: "/console/policies/{kind}/{name}/edit", Permission: rbac.WritePolicies,
				Get: h.editPolicyPage, Post: h.editPolicy, MaxForm: kit.PolicyForm, Fields: policyFields, Lists: policyLists,
			},
			{
				Path: "/console/policies/{kind}/{name}/preview", Permission: rbac.WritePolicies,
				Post: h.previewPolicy, MaxForm: kit.PolicyForm, Fields: policyFields, Lists: policyLists,
			},
		},
		Menu: []kit.MenuItem{{
			Page: "policies", Text: "nav.policies", Icon: "policy", Shortcut: "p",
			AnyOf: []rbac.Permission{rbac.ReadPolicies}, To: urls.Policies.Profiles(),
		}},
		Unlisted: []kit.MenuItem{
			{Text: "newpolicy.profile", IsAction: true, AnyOf: []rbac.Permission{rbac.WritePolicies}, To: urls.Policies.New()},
			{Text: "provisioners.title", AnyOf: []rbac.Permission{rbac.ReadPolicies}, To: urls.Policies.Provisioners()},
		},
		FindByName:      h.findByName,
		ComparePolicies: h.compare,
	}
}
