package console_test

import (
	"net/http"
	"testing"

	"chancery/api/rbac"
	. "chancery/test/kit/consoletest"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

// One declaration gives a form its page, its button on the parent page, its entry in Ctrl-K and its return address.
func TestFormFollowsFromItsDeclaration(t *testing.T) {
	const path = "/console/machines/example"
	var reason string
	form := kit.Form{
		Path: path, Permission: rbac.ManageServiceAccounts, Page: "machines", Parent: urls.ServiceAccounts.List(), LinkID: "example",
		Title: "adoptmachine.title", Explanation: "adoptmachine.means", Inputs: []kit.Input{kit.RequestReason},
		Submit: func(w http.ResponseWriter, r *kit.Request) error {
			reason = r.Fields.Get("reason")
			return kit.Redirect(w, urls.ServiceAccounts.List())
		},
	}
	f := Filled(t)
	if err := f.Add(kit.Table{Routes: []kit.Route{form.Route()}}); err != nil {
		t.Fatal(err)
	}

	bob := f.As(t, "bob")
	wellFormed(t, path, Has(t, bob.Get(path), 200, "Transfer to organisation", `action="`+path+`"`, `name="reason"`))
	Has(t, bob.Get("/console/machines"), 200, `id="example" href="`+path+`"`)
	Lacks(t, Has(t, bob.Get("/console/keys"), 200), path)
	if found := bob.Get("/console/jump?q=transfer+to").Header().Get("Location"); found != path {
		t.Errorf("Ctrl-K leads to %q, want %s", found, path)
	}
	if back := f.Returns().Parse(unescaped(f.NewVisitor().Get(path).Header().Get("Location"))).Path(); back != path {
		t.Errorf("sign-in leads to %s, want %s", back, path)
	}

	token := f.FormTokenOf(bob)
	Has(t, bob.Post(path, "form_token", token, "undeclared", "x"), 400)
	Has(t, bob.Post(path, "form_token", token, "reason", "tidy"), 303)
	if reason != "tidy" {
		t.Errorf("Submit got the reason %q, want tidy", reason)
	}

	withoutPermission := f.As(t, "cyd")
	Has(t, withoutPermission.Get(path), 403)
	Lacks(t, Has(t, withoutPermission.Get("/console/machines"), 200), path)
	hits := withoutPermission.Get("/console/jump?q=transfer+to", Header("HX-Request-Type", "partial"))
	Lacks(t, hits.Body.String(), path)
}
