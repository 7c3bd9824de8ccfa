package acme_test

import (
	"slices"
	"strings"
	"testing"

	"chancery/acme"
	. "chancery/test/kit/consoletest"
)

// An order that failed is found first, and its page says what was done and what to do.
func TestOrderPages(t *testing.T) {
	f := NewFixture(t)
	v := f.SignedIn(t)
	list := v.Get("/console/acme/orders").Body.String()
	if f.Office.Filter.Status != acme.Invalid || !strings.Contains(list, "/console/acme/orders/"+ACMEID) {
		t.Errorf("%+v\n%s", f.Office.Filter, list)
	}
	if v.Get("/console/acme/orders?tab=all&name=A.lab&account=" + ACMEID); f.Office.Filter.Status != "" ||
		f.Office.Filter.Name != "a.lab" || f.Office.Filter.Account != ACMEID {
		t.Errorf("%+v", f.Office.Filter)
	}

	page := v.Get("/console/acme/orders/" + ACMEID).Body.String()
	for _, want := range []string{
		"nobody answers", acme.Remedies["connection"][:40], "DNS lookup for", "a.lab A @192.0.2.53:53", "192.0.2.9", "1.5ms", "192.0.2.7",
		"/console/acme/accounts/" + ACMEID,
	} {
		if !strings.Contains(page, want) {
			t.Errorf("no %q in\n%s", want, page)
		}
	}

	test := v.Post("/console/acme/challenges/"+ACMEID+"/test", "form_token", HiddenFields(page)["form_token"], "order", ACMEID)
	if body := test.Body.String(); test.Code != 200 || !strings.Contains(body, "no such name") ||
		!strings.Contains(body, "/console/acme/orders/"+ACMEID) {
		t.Errorf("%d\n%s", test.Code, body)
	}
	if body := f.As(t, "cyd").Get("/console/acme/orders/" + ACMEID).Body.String(); strings.Contains(body, `class="test"`) ||
		!strings.Contains(body, "192.0.2.9") {
		t.Errorf("an auditor may test, or does not see the steps\n%s", body)
	}

	// The problem's own URL, and what is said when nothing was kept.
	problem := "/console/acme/problems/"
	if body := v.Get(problem + ACMEID).Body.String(); !strings.Contains(body, "/console/acme/orders/"+ACMEID) ||
		!strings.Contains(body, "later") {
		t.Errorf("%s", body)
	}
	if w := v.Get(problem + "x"); w.Code != 404 || !strings.Contains(w.Body.String(), "badNonce") {
		t.Errorf("%d %s", w.Code, w.Body)
	}
	if w := f.NewVisitor().Get(problem + ACMEID); w.Header().Get("Location") != "/console/sign-in?to=problem%3A"+ACMEID {
		t.Errorf("sign-in does not lead back: %s", w.Header().Get("Location"))
	}
}

// An external account key is shown once; what is refused is shown on the form.
func TestBindingPages(t *testing.T) {
	f := NewFixture(t)
	v := f.SignedIn(t)
	const path = "/console/acme/bindings"
	token := HiddenFields(v.Get(path + "/new").Body.String())["form_token"]
	make := func(days string) (int, string) {
		w := v.Post(path+"/new", "form_token", token, "label", "web", "provisioner", "inner", "days", days)
		return w.Code, w.Body.String()
	}
	if code, body := make("7"); code != 200 || !strings.Contains(body, "c2VjcmV0") ||
		!strings.Contains(body, "/acme/inner/directory&#39; --eab-kid="+ACMEID) || !strings.Contains(body, " -d lab.internal") {
		t.Errorf("%d %s", code, body)
	}
	if body := v.Get(path).Body.String(); strings.Contains(body, "c2VjcmV0") || !strings.Contains(body, path+"/"+ACMEID+"/revoke") {
		t.Errorf("%s", body)
	}

	f.Office.Refuses = &acme.Problem{Detail: "there is no such group"}
	if code, body := make("7"); code != 422 || !strings.Contains(body, "there is no such group") {
		t.Errorf("%d %s", code, body)
	}
	if code, _ := make("0"); code != 422 {
		t.Errorf("no days: %d", code)
	}

	for from, to := range map[string]string{
		path + "/" + ACMEID + "/revoke": path, "/console/acme/accounts/" + ACMEID + "/deactivate": "/console/acme/accounts/" + ACMEID,
	} {
		if w := v.Get(from); w.Code != 200 || !strings.Contains(w.Body.String(), ACMEID) {
			t.Errorf("%s: %d %s", from, w.Code, w.Body)
		}
		if w := v.Post(from, "form_token", token); w.Code != 303 || w.Header().Get("Location") != to {
			t.Errorf("%s: %d %s", from, w.Code, w.Header().Get("Location"))
		}
	}

	if len(f.Office.Ended) != 2 || !strings.HasSuffix(f.Office.Ended[0], " officer:ada") {
		t.Errorf("%q", f.Office.Ended)
	}
}

// WEB-03, WEB-19: what clients and hosts wrote is shown for what it is.
func TestAttack_WEB_19_ACME(t *testing.T) {
	for _, s := range append([]string{"ada\u202egnp", "a\u200b"}, HostileTexts...) {
		f := NewFixture(t)
		f.Office.Text = s
		v := f.SignedIn(t)
		for _, path := range []string{
			"orders", "orders?" + Form("name", s, "account", s), "orders/" + ACMEID, "accounts", "accounts/" + ACMEID,
			"accounts/" + ACMEID + "/deactivate", "bindings", "problems/" + ACMEID,
		} {
			body := v.Get("/console/acme/" + path).Body.String()
			if strings.ContainsAny(body, "\u202e\u200b") {
				t.Errorf("%q on %s: bidi controls as they are", s, path)
			}

			for _, tag := range Skeleton(body) {
				if strings.Contains(tag, "onerror") || strings.Contains(tag, "onload") || strings.Contains(tag, "onfocus") ||
					strings.HasPrefix(tag, "img") || strings.Contains(tag, "evil") {
					t.Errorf("%q on %s: %s", s, path, tag)
				}
			}
		}
	}
}

func TestTickedACME(t *testing.T) {
	f := Filled(t)
	v := f.SignedIn(t)
	for _, c := range [][2]string{{"/console/acme/accounts", "/deactivate"}, {"/console/acme/bindings", "/revoke"}} {
		Has(t, v.Get(c[0]), 200, `action="`+c[0]+c[1], `name="id" value="`+ACMEID)
		Has(t, v.Post(c[0]+c[1]+"?id="+ACMEID+"&id="+ACMEID, "form_token", f.FormTokenOf(v)), 303)
	}
	if want := []string{"account " + ACMEID + " officer:ada", "binding " + ACMEID + " officer:ada"}; !slices.Equal(f.Office.Ended, want) {
		t.Errorf("%q", f.Office.Ended)
	}
}

func TestRefusedRequestShowsItsIdentifier(t *testing.T) {
	Has(t, NewFixture(t).SignedIn(t).Get("/console/acme/orders"), 200, "<code>LAB-0007</code>")
}
