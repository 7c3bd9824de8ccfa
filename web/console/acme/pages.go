// Package acme is the console's view of ACME: orders with the steps of their validation and what to do about a failure,
// rejected requests, accounts, and external account keys. These belong to no single issuer or profile, so all routes need an
// unlimited role.
package acme

import (
	"context"
	"embed"

	"chancery/acme"
	"chancery/acme/validation"
	"chancery/api/rbac"
	"chancery/feature"
	"chancery/web/console/kit"
	"chancery/web/console/services"
	"chancery/web/console/urls"
)

//go:embed *.html texts.*.json
var files embed.FS

// Bundle has the tabs, which the list of provisioners shares.
var Bundle = kit.NewBundle(files)

// Records reads what the ACME server has stored.
type Records interface {
	acme.Inspector
	// ACMERefusals lists the newest refused requests that belong to no order; account and name may be "".
	ACMERefusals(ctx context.Context, account, name string, limit int) ([]acme.Incident, error)
	ACMEAccount(ctx context.Context, id string) (acme.Account, error)
	ACMEBinding(ctx context.Context, id string) (acme.Binding, error)
}

// Office is what administrators do with the ACME server. Errors: *acme.Problem, audit.ErrNotFound, and the errors of the audit log.
type Office interface {
	// Inspect returns the history of an order.
	Inspect(ctx context.Context, order string) (*acme.Timeline, error)
	// Try repeats the validation of a challenge and changes nothing.
	Try(ctx context.Context, challenge string) (validation.Report, error)
	// NewBinding returns the key, which is shown only once.
	IsOrphaned(ctx context.Context, b acme.Binding) (bool, error)
	NewBinding(ctx context.Context, b acme.Binding) (acme.Binding, error)
	Permitted(ctx context.Context, b acme.Binding) ([]string, error)
	RevokeBinding(ctx context.Context, id, by, reason string) error
	Deactivate(ctx context.Context, account, by, reason string) error
}

// Handlers holds the console handlers of this package.
type Handlers struct {
	*services.Core
	Records Records
	Office  Office
}

// Table returns what these handlers add to the console.
func (h *Handlers) Table() kit.Table {
	return kit.Table{
		Feature:             feature.ACME,
		Bundle:              Bundle,
		DescribeProvisioner: describeProvisioner,
		Routes: []kit.Route{
			{Path: "/console/acme/orders", Permission: rbac.ReadCertificates, Unscoped: true, Get: h.orders},
			{Path: "/console/acme/orders/{id}", Permission: rbac.ReadCertificates, Unscoped: true, Get: h.order},
			{
				Path: "/console/acme/challenges/{id}/test", Permission: rbac.IssueCertificates, Unscoped: true,
				Post: h.testChallenge, Fields: []string{"order"},
			},
			{Path: "/console/acme/problems/{id}", Permission: rbac.ReadCertificates, Unscoped: true, Get: h.problem},
			{Path: "/console/acme/accounts", Permission: rbac.ReadCertificates, Unscoped: true, Get: h.accounts, EvenIfOff: true},
			{Path: "/console/acme/accounts/{id}", Permission: rbac.ReadCertificates, Unscoped: true, Get: h.account, EvenIfOff: true},
			h.deactivateForm().Route(),
			{Path: "/console/acme/bindings", Permission: rbac.ReadCertificates, Unscoped: true, Get: h.bindings, EvenIfOff: true},
			{
				Path: "/console/acme/bindings/new", Permission: rbac.IssueCertificates, Unscoped: true, StepUp: true,
				Get: h.newBindingPage, Post: h.newBinding,
				Fields: []string{"label", "provisioner", "group", "reusable", "days"},
			},
			h.revokeBindingForm().Route(),
			{
				Path: "/console/acme/accounts/deactivate", Permission: rbac.RevokeCertificates, Unscoped: true, StepUp: true,
				Keeps: urls.KeepTicked, EvenIfOff: true,
				Get: h.deactivateMany, Post: h.deactivateMany,
			},
			{
				Path: "/console/acme/bindings/revoke", Permission: rbac.IssueCertificates, Unscoped: true, StepUp: true,
				Keeps: urls.KeepTicked, EvenIfOff: true,
				Get: h.revokeBindings, Post: h.revokeBindings,
			},
		},
		Menu: []kit.MenuItem{{
			Page: "acme", Text: "nav.acme", Icon: "acme", Shortcut: "e",
			AnyOf: []rbac.Permission{rbac.ReadCertificates}, Unscoped: true, To: urls.ACME.Orders("failed"),
		}},
		Unlisted: []kit.MenuItem{
			{Text: "accounts.title", AnyOf: []rbac.Permission{rbac.ReadCertificates}, Unscoped: true, To: urls.ACME.Accounts()},
			{
				Text: "newbinding.title", IsAction: true, AnyOf: []rbac.Permission{rbac.IssueCertificates}, Unscoped: true,
				To: urls.ACME.NewBinding(),
			},
			{Text: "bindings.title", AnyOf: []rbac.Permission{rbac.ReadCertificates}, Unscoped: true, To: urls.ACME.Bindings()},
		},
		FindByID: h.findByID,
		English:  remedyTexts(),
		PolicyHomes: map[string]kit.PolicyHome{
			acme.PolicyKind: {Page: "acme", Text: "provisioners.title", Permission: rbac.ReadPolicies, To: urls.Policies.Provisioners()},
		},
	}
}

func remedyTexts() map[string]string {
	texts := map[string]string{}
	for code, text := range acme.Remedies {
		texts["remedy."+code] = text
	}
	return texts
}
