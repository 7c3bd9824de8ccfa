package console_test

import (
	"slices"
	"testing"

	"chancery/admin"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

func TestTickedMachines(t *testing.T) {
	f := filled(t)
	for _, m := range [][2]string{{"a1", "bob"}, {"a2", "ada"}, {"a3", "bob"}, {"a4", "bob"}} {
		f.hosts.list = append(f.hosts.list,
			admin.Machine{ID: m[0], Name: "host-" + m[0], Owner: "officer:" + m[1], Expires: start.AddDate(1, 0, 0)})
	}
	revoked := func(want ...string) {
		t.Helper()
		for _, m := range f.hosts.list {
			if m.Revoked.IsZero() == slices.Contains(want, m.ID) {
				t.Errorf("%s: revoked at %v", m.ID, m.Revoked)
			}
		}
	}
	const three = "/console/machines/revoke?id=a1&id=a2&id=a3"
	bob := f.as(t, "bob")
	token := f.formTokenOf(bob)
	lacks(t, has(t, bob.get("/console/machines"), 200, `name="id" value="a1"`), `value="a2"`, "a2/revoke")
	lacks(t, has(t, f.as(t, "cyd").get("/console/machines"), 200), "checkbox")
	lacks(t, has(t, bob.get(three), 200, "Selected: 3", "host-a3"), "host-a4")
	has(t, bob.post(three+"&id=none", "form_token", token, "reason", "leaked"), 404)
	revoked()
	has(t, bob.post(three, "form_token", token, "reason", "leaked"), 409, "it belongs to another", " Done<")
	revoked("a1", "a3")

	f.pass(kit.FreshTime)
	if back := urls.ParseReturn(unescaped(bob.get(three).Header().Get("Location"))).Path(); back != three {
		t.Errorf("the step-up leads to %s", back)
	}
}

func TestTickedACME(t *testing.T) {
	f := filled(t)
	v := f.signedIn(t)
	for _, c := range [][2]string{{"/console/acme/accounts", "/deactivate"}, {"/console/acme/bindings", "/revoke"}} {
		has(t, v.get(c[0]), 200, `action="`+c[0]+c[1], `name="id" value="`+acmeID)
		has(t, v.post(c[0]+c[1]+"?id="+acmeID+"&id="+acmeID, "form_token", f.formTokenOf(v)), 303)
	}
	if want := []string{"account " + acmeID + " officer:ada", "binding " + acmeID + " officer:ada"}; !slices.Equal(f.office.ended, want) {
		t.Errorf("%q", f.office.ended)
	}
}
