package console_test

import (
	"testing"

	. "chancery/test/kit/consoletest"
)

func TestLoginsAndMountsAreInWords(t *testing.T) {
	ada := Filled(t).As(t, "ada")
	Has(t, ada.Get("/console/auth"), 200, "auth/k8s", "Any pod in namespace shop", "1h, renewable up to 32d", "auth/approle")

	paths := Has(t, ada.Get("/console/auth/paths"), 200, "dns:*.{namespace}.svc", "Server-side key generation allowed (P-256)",
		"not recorded in the audit log", "any pod or job with role web (login k8s)", "spire (service account)")
	Lacks(t, paths, "login:k8s", "machine:spire")
}

func TestALoginIsChangedFromItsRow(t *testing.T) {
	const edit, revoke = "/console/policies/login/k8s/edit", "/console/auth/revoke?scope=login%3Ak8s%2Fweb"
	f := Filled(t)
	ada := f.As(t, "ada")
	Has(t, ada.Get("/console/auth"), 200, `class="button main" id="connect" href="/console/connect"`, edit, revoke)
	Has(t, ada.Get(revoke), 200, `list="scopes" value="login:k8s/web"`)
	Lacks(t, Has(t, f.As(t, "cyd").Get("/console/auth"), 200), edit, revoke, `id="connect"`)
}

func TestRefusalsAreInWords(t *testing.T) {
	ada := Filled(t).As(t, "ada")
	Lacks(t, Has(t, ada.Get("/console/auth/refusals"), 200, "pod api in blog (login k8s)"), "login:k8s")

	// A reason is stored with its values filled in, so it stays in English.
	ada.Lang = "ja"
	Lacks(t, Has(t, ada.Get("/console/auth/refusals"), 200, "namespace blog is not authorized"), "pod api in blog", "login:k8s")
}

func TestARefusalIsFoundByItsID(t *testing.T) {
	ada := Filled(t).As(t, "ada")
	Has(t, ada.Get("/console/auth/refusals?q=+A5FF3EBC"), 200, "namespace blog is not authorized", "the role is for the namespaces")
	Lacks(t, Has(t, ada.Get("/console/auth/refusals?q=%3Cb%3E"), 200, "No refused requests found", "&lt;b&gt;"), "namespace blog")
}

func TestRevokingTokens(t *testing.T) {
	f := Filled(t)
	ada := f.As(t, "ada")
	form := f.FormTokenOf(ada)
	Has(t, ada.Post("/console/auth/revoke", "form_token", form, "scope", "login:k9s", "reason", "leaked"), 422, "the spelling", "leaked")
	Has(t, ada.Post("/console/auth/revoke", "form_token", form, "scope", " login:k8s", "reason", "leaked"), 200, "login:k8s were revoked")
}
