package console_test

import (
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"chancery/admin"
	. "chancery/test/kit/consoletest"
	"chancery/web/console/kit"
)

func TestTokenNeedsItsKey(t *testing.T) {
	f := Busy(t)
	v := f.As(t, "ada")
	create := func(key string) *httptest.ResponseRecorder {
		return v.Post("/console/machines/new", "form_token", f.FormTokenOf(v), "name", "ci", "days", "7", "limited", "signer,key="+key)
	}
	Has(t, create("relaese"), 422, "Key relaese does not exist")
	Has(t, create("release-signing"), 200, "chancery-sign login", "--key release-signing")
}

func TestNewTokenAndHandOver(t *testing.T) {
	f := Filled(t)
	end := Start.AddDate(1, 0, 0)
	f.ServiceAccounts.Items = []admin.ServiceAccount{
		{ID: "a2", Account: "a1", Name: "shop", Owner: "officer:ada", Expires: end, TokenLife: time.Hour},
		{ID: "a1", Name: "shop", Owner: "officer:ada", Expires: end, Replaced: Start},
		{ID: "b1", Name: "bobs", Owner: "officer:bob", Expires: end},
		{ID: "c1", Name: "ours", Owner: "officer:bob", Expires: end, Adopted: Start},
	}
	ada := f.As(t, "ada")
	form := f.FormTokenOf(ada)
	list := Has(t, ada.Get("/console/machines"), 200, "Replaced", "Account expires", "Organisation (", "a1/rotate", "b1/adopt", "c1/rotate")
	Lacks(t, list, "a2/", "b1/rotate", "c1/adopt")
	Has(t, ada.Get("/console/machines/a1/revoke"), 200, `name="replaced"`)
	Has(t, ada.Post("/console/machines/a1/rotate", "form_token", form, "overlap", "999"), 422, "the overlap must be")
	Has(t, ada.Post("/console/machines/a1/rotate", "form_token", form, "overlap", "24"), 200, "chy_next_secret")
	Has(t, ada.Post("/console/machines/b1/adopt", "form_token", form), 200, "Transfer the service account bobs to the organisation")

	page := Has(t, ada.Post("/console/machines/c1/rotate", "form_token", form, "overlap", "2"), 200, "only after officers approve")
	digest := admin.TokenDigest(regexp.MustCompile(`chy_\w+`).FindString(page))
	if !strings.Contains(page, `value="`+digest+`"`) {
		t.Error("the form lacks the digest of the token that is shown")
	}
	Has(t, ada.Post("/console/machines/c1/rotate", "form_token", form, "overlap", "2", "token_digest", digest), 200,
		"new API token for the service account ours", digest, "7200")
}

func TestTickedServiceAccounts(t *testing.T) {
	f := Filled(t)
	for _, m := range [][2]string{{"a1", "bob"}, {"a2", "ada"}, {"a3", "bob"}, {"a4", "bob"}} {
		f.ServiceAccounts.Items = append(f.ServiceAccounts.Items,
			admin.ServiceAccount{ID: m[0], Name: "host-" + m[0], Owner: "officer:" + m[1], Expires: Start.AddDate(1, 0, 0)})
	}
	revoked := func(want ...string) {
		t.Helper()
		for _, m := range f.ServiceAccounts.Items {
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
	if back := f.Returns().Parse(unescaped(bob.Get(three).Header().Get("Location"))).Path(); back != three {
		t.Errorf("the step-up leads to %s", back)
	}
}
