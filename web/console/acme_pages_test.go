package console_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"chancery/acme"
	. "chancery/test/kit/consoletest"
	"chancery/test/kit/expect"
)

// An order that failed is found first, and its page says what was done and what to do.
func TestOrderPages(t *testing.T) {
	f := NewFixture(t)
	v := f.SignedIn(t)
	list := v.Get("/console/acme/orders").Body.String()
	expect.Equal(t, "the list of orders: the status that it asks for", f.Office.Filter.Status, acme.Invalid)
	expect.Contains(t, "the list of orders: page", list, "/console/acme/orders/"+ACMEID)

	v.Get("/console/acme/orders?tab=all&name=A.lab&account=" + ACMEID)
	expect.Equal(t, "the filter's status", f.Office.Filter.Status, "")
	expect.Equal(t, "the filter's name", f.Office.Filter.NamePart, "a.lab")
	expect.Equal(t, "the filter's account", f.Office.Filter.Account, ACMEID)

	page := v.Get("/console/acme/orders/" + ACMEID).Body.String()
	for _, want := range []string{
		"nobody answers", acme.Remedies["connection"][:40], "DNS lookup for", "a.lab A @192.0.2.53:53", "192.0.2.9", "1.5ms", "192.0.2.7",
		"/console/acme/accounts/" + ACMEID,
	} {
		expect.Contains(t, "the order: page", page, want)
	}

	test := v.Post("/console/acme/challenges/"+ACMEID+"/test", "form_token", HiddenFields(page)["form_token"], "order", ACMEID)
	Has(t, test, 200, "no such name", "/console/acme/orders/"+ACMEID)
	if body := f.As(t, "cyd").Get("/console/acme/orders/" + ACMEID).Body.String(); strings.Contains(body, `class="test"`) ||
		!strings.Contains(body, "192.0.2.9") {
		t.Errorf("an auditor may test, or does not see the steps\n%s", body)
	}

	// The problem's own URL, and what is said when nothing was kept.
	problem := "/console/acme/problems/"
	body := v.Get(problem + ACMEID).Body.String()
	expect.Contains(t, "the page of a problem: page", body, "/console/acme/orders/"+ACMEID)
	expect.Contains(t, "the page of a problem: page", body, "later")

	Has(t, v.Get(problem+"x"), 404, "badNonce")
	if w := f.NewVisitor().Get(problem + ACMEID); w.Header().Get("Location") != "/console/sign-in?to=acme%2Fproblems%2F"+ACMEID {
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

	code, body := make("7")
	expect.Equal(t, "creating a key: status", code, 200)
	expect.Contains(t, "creating a key: page", body, "c2VjcmV0")
	expect.Contains(t, "creating a key: page", body, "/acme/inner/directory&#39; --eab-kid="+ACMEID)
	expect.Contains(t, "creating a key: page", body, "name=lab.internal")

	list := v.Get(path).Body.String()
	expect.Lacks(t, "the list of keys: page", list, "c2VjcmV0")
	expect.Contains(t, "the list of keys: page", list, path+"/"+ACMEID+"/revoke")

	f.Office.Refuses = &acme.Problem{Detail: "there is no such group"}
	code, body = make("7")
	expect.Equal(t, "creating a key that the office refuses: status", code, 422)
	expect.Contains(t, "creating a key that the office refuses: page", body, "there is no such group")

	if code, _ := make("0"); code != 422 {
		t.Errorf("a key for no days: status %d, want 422", code)
	}

	for from, to := range map[string]string{
		path + "/" + ACMEID + "/revoke": path, "/console/acme/accounts/" + ACMEID + "/deactivate": "/console/acme/accounts/" + ACMEID,
	} {
		w := v.Get(from)
		expect.Equal(t, fmt.Sprintf("GET %v: status", from), w.Code, 200)
		expect.Contains(t, fmt.Sprintf("GET %v: page", from), w.Body.String(), ACMEID)

		posted := v.Post(from, "form_token", token)
		expect.Equal(t, fmt.Sprintf("POST %v: status", from), posted.Code, 303)
		expect.Equal(t, fmt.Sprintf("POST %v: Location", from), posted.Header().Get("Location"), to)
	}

	if len(f.Office.Ended) != 2 || !strings.HasSuffix(f.Office.Ended[0], " officer:ada") {
		t.Errorf("the office ended %q, want two things, for officer:ada", f.Office.Ended)
	}
}

// WEB-03, WEB-19: what clients and hosts wrote is shown for what it is.
//
// Threat WEB-19 (API and console): Deceptive Unicode. Defence: made visible. See also TestAttack_WEB_19*.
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
					t.Errorf("%q on %s became the tag %s, want it to stay text", s, path, tag)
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
		t.Errorf("the office ended %q, want %q", f.Office.Ended, want)
	}
}

func TestRefusedRequestShowsItsIdentifier(t *testing.T) {
	Has(t, NewFixture(t).SignedIn(t).Get("/console/acme/orders"), 200, "<code>LAB-0007</code>")
}

func TestAFailedOrderSaysItsProblemOnce(t *testing.T) {
	f := NewFixture(t)
	f.Office.Text = "web3.team.corp"
	f.Office.OneCause = true

	page := Has(t, f.SignedIn(t).Get("/console/acme/orders/"+ACMEID), 200, "Connection to", "connection refused", "Test again")
	Lacks(t, page, "Connected to", "port 80", "<h3>dns-01")
	expect.Equal(t, "how often the problem is told", strings.Count(page, "nobody answers"), 1)
	expect.Equal(t, "the buttons that test", strings.Count(page, `class="test"`), 1)
}
