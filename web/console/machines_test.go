package console_test

import (
	"net/http/httptest"
	"slices"
	"testing"

	"chancery/admin"
	. "chancery/test/kit/consoletest"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

func TestTokenNeedsItsKey(t *testing.T) {
	f := Busy(t)
	v := f.As(t, "ada")
	create := func(key string) *httptest.ResponseRecorder {
		return v.Post("/console/machines/new", "form_token", f.FormTokenOf(v), "name", "ci", "days", "7", "limited", "signer,key="+key)
	}
	Has(t, create("relaese"), 422, "There is no key relaese")
	Has(t, create("release-signing"), 200, "chancery-sign login", "--key release-signing")
}

func TestTickedMachines(t *testing.T) {
	f := Filled(t)
	for _, m := range [][2]string{{"a1", "bob"}, {"a2", "ada"}, {"a3", "bob"}, {"a4", "bob"}} {
		f.Machines.Items = append(f.Machines.Items,
			admin.Machine{ID: m[0], Name: "host-" + m[0], Owner: "officer:" + m[1], Expires: Start.AddDate(1, 0, 0)})
	}
	revoked := func(want ...string) {
		t.Helper()
		for _, m := range f.Machines.Items {
			if m.Revoked.IsZero() == slices.Contains(want, m.ID) {
				t.Errorf("%s: revoked at %v", m.ID, m.Revoked)
			}
		}
	}
	const three = "/console/machines/revoke?id=a1&id=a2&id=a3"
	bob := f.As(t, "bob")
	token := f.FormTokenOf(bob)
	Lacks(t, Has(t, bob.Get("/console/machines"), 200, `name="id" value="a1"`), `value="a2"`, "a2/revoke")
	Lacks(t, Has(t, f.As(t, "cyd").Get("/console/machines"), 200), "checkbox")
	Lacks(t, Has(t, bob.Get(three), 200, "Selected: 3", "host-a3"), "host-a4")
	Has(t, bob.Post(three+"&id=none", "form_token", token, "reason", "leaked"), 404)
	revoked()
	Has(t, bob.Post(three, "form_token", token, "reason", "leaked"), 409, "it belongs to another", " Done<")
	revoked("a1", "a3")

	f.Advance(kit.FreshTime)
	if back := urls.ParseReturn(unescaped(bob.Get(three).Header().Get("Location"))).Path(); back != three {
		t.Errorf("the step-up leads to %s", back)
	}
}
