package auth_test

import (
	"testing"

	. "chancery/test/kit/consoletest"
)

func TestLoginsAndMountsAreInWords(t *testing.T) {
	ada := Filled(t).As(t, "ada")
	Has(t, ada.Get("/console/auth"), 200, "auth/k8s", "in the namespaces shop", "1h, renewable up to 32d", "auth/approle",
		"dns:*.{namespace}.svc", "may generate the key (P-256)", "not in the audit log")
	Lacks(t, Has(t, ada.Get("/console/policies/login/new/edit"), 200, "service_accounts"), `id="as-form"`)
}

func TestARefusalIsFoundByItsID(t *testing.T) {
	ada := Filled(t).As(t, "ada")
	Has(t, ada.Get("/console/auth/refusals?q=+A5FF3EBC"), 200, "namespace blog is not authorized", "the role is for the namespaces")
	Lacks(t, Has(t, ada.Get("/console/auth/refusals?q=%3Cb%3E"), 200, "No refusal was found", "&lt;b&gt;"), "namespace blog")
}

func TestRevokingTokens(t *testing.T) {
	f := Filled(t)
	ada := f.As(t, "ada")
	form := f.FormTokenOf(ada)
	Has(t, ada.Post("/console/auth/revoke", "form_token", form, "scope", "login:k9s", "reason", "leaked"), 422, "the spelling", "leaked")
	Has(t, ada.Post("/console/auth/revoke", "form_token", form, "scope", " login:k8s", "reason", "leaked"), 200, "login:k8s are revoked")
}
