package console_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"chancery/acme"
	"chancery/acme/validation"
	"chancery/audit"
	"chancery/ca/san"
)

var acmeID = strings.Repeat("a", 21) + "A"

// fakeOffice has one account with one order that failed; text appears wherever others write.
type fakeOffice struct {
	early   []string // waves of renewal
	text    string
	ended   []string
	filter  acme.OrderFilter
	refuses *acme.Problem
}

func (f *fakeOffice) problem() *acme.Problem {
	return &acme.Problem{
		Type: acme.Connection, Detail: "nobody answers " + f.text,
		Subproblems: []*acme.Problem{{Detail: f.text, Identifier: &acme.Identifier{Type: "dns", Value: f.text}}},
	}
}

func (f *fakeOffice) order() acme.Order {
	return acme.Order{
		ID: acmeID, Account: acmeID, Provisioner: "default", Status: acme.Invalid,
		Names: []san.Name{{Kind: san.DNS, Value: "a.lab" + f.text}}, Created: start.Add(-time.Hour), Expires: start.Add(time.Hour),
		Error: f.problem(),
	}
}

func (f *fakeOffice) known(id string) error {
	if id != acmeID {
		return audit.ErrNotFound
	}
	return nil
}

func (f *fakeOffice) ACMEIncident(_ context.Context, id string) (acme.Incident, error) {
	return acme.Incident{
		ID: acmeID, At: start, Account: acmeID, Order: acmeID, Path: f.text, Client: "192.0.2.7", Agent: f.text,
		Problem: &acme.Problem{Type: acme.RateLimited, Detail: "later " + f.text},
	}, f.known(id)
}

func (f *fakeOffice) ACMEIncidents(ctx context.Context, _, _ string, _ int) ([]acme.Incident, error) {
	i, err := f.ACMEIncident(ctx, acmeID)
	return []acme.Incident{i}, err
}

func (f *fakeOffice) ACMESearchOrders(
	_ context.Context, filter acme.OrderFilter, after acme.Cursor, limit int,
) (out []acme.Order, _ error) {
	f.filter = filter
	for range limit {
		if after.ID == "" && filter.Status != acme.Valid {
			out = append(out, f.order())
		}
	}
	return out, nil
}

func (f *fakeOffice) ACMEAccount(_ context.Context, id string) (acme.Account, error) {
	return acme.Account{
		ID: acmeID, Provisioner: "default", Group: f.text, Contact: []string{"mailto:" + f.text}, Status: acme.Valid, Created: start,
	}, f.known(id)
}

func (f *fakeOffice) ACMEAccounts(ctx context.Context, _ acme.Cursor, _ int) ([]acme.Account, error) {
	a, err := f.ACMEAccount(ctx, acmeID)
	return []acme.Account{a}, err
}

func (f *fakeOffice) ACMEBindings(context.Context, acme.Cursor, int) ([]acme.Binding, error) {
	return []acme.Binding{
		{ID: acmeID, Label: f.text, Creator: f.text, Key: []byte("secret"), Expires: start.Add(time.Hour)}, {ID: acmeID, Revoked: start},
	}, nil
}

func (f *fakeOffice) ACMEBinding(_ context.Context, id string) (acme.Binding, error) {
	return acme.Binding{ID: id, Label: f.text}, f.known(id)
}

func (f *fakeOffice) Inspect(ctx context.Context, id string) (*acme.Timeline, error) {
	a, err := f.ACMEAccount(ctx, id)
	refused, _ := f.ACMEIncidents(ctx, "", "", 0)
	return &acme.Timeline{
		Order: f.order(), Account: a, Incidents: refused, Remedy: acme.Remedy{Code: "connection", Text: acme.Remedies["connection"]},
		Authzs: []acme.Authz{{Name: san.Name{Value: f.text}, Status: acme.Invalid, Challenges: []acme.Challenge{
			{
				ID: acmeID, Type: "http-01", Status: acme.Invalid, Error: f.problem(), Steps: []validation.Step{
					{After: 1500, What: "dns", Target: "a.lab A @192.0.2.53:53", Result: "192.0.2.9"},
					{What: "answer", Target: f.text, Result: f.text},
				},
			}}}},
	}, err
}

func (f *fakeOffice) Try(_ context.Context, id string) (validation.Report, error) {
	return validation.Report{
		Failure: &validation.Failure{Kind: validation.DNS, Detail: "no such name " + f.text},
		Steps:   []validation.Step{{What: "dns", Target: f.text}},
	}, f.known(id)
}

func (f *fakeOffice) NewBinding(_ context.Context, b acme.Binding) (acme.Binding, error) {
	if f.refuses != nil {
		return b, f.refuses
	}
	b.ID, b.Key = acmeID, []byte("secret")
	return b, nil
}

func (f *fakeOffice) RevokeBinding(_ context.Context, id, by string) error {
	f.ended = append(f.ended, "binding "+id+" "+by)
	return nil
}

func (f *fakeOffice) Deactivate(_ context.Context, id, by string) error {
	f.ended = append(f.ended, "account "+id+" "+by)
	return nil
}

// An order that failed is found first, and its page says what was done and what to do.
func TestOrderPages(t *testing.T) {
	f := newFixture(t)
	v := f.signedIn(t)
	list := v.get("/console/acme/orders").Body.String()
	if f.office.filter.Status != acme.Invalid || !strings.Contains(list, "/console/acme/orders/"+acmeID) {
		t.Errorf("%+v\n%s", f.office.filter, list)
	}
	if v.get("/console/acme/orders?tab=all&name=A.lab&account=" + acmeID); f.office.filter.Status != "" ||
		f.office.filter.Name != "a.lab" || f.office.filter.Account != acmeID {
		t.Errorf("%+v", f.office.filter)
	}
	page := v.get("/console/acme/orders/" + acmeID).Body.String()
	for _, want := range []string{
		"nobody answers", acme.Remedies["connection"][:40], "DNS lookup for", "a.lab A @192.0.2.53:53", "192.0.2.9", "1.5ms", "192.0.2.7",
		"/console/acme/accounts/" + acmeID,
	} {
		if !strings.Contains(page, want) {
			t.Errorf("no %q in\n%s", want, page)
		}
	}
	test := v.post("/console/acme/challenges/"+acmeID+"/test", "form_token", fields(page)["form_token"], "order", acmeID)
	if body := test.Body.String(); test.Code != 200 || !strings.Contains(body, "no such name") ||
		!strings.Contains(body, "/console/acme/orders/"+acmeID) {
		t.Errorf("%d\n%s", test.Code, body)
	}
	if body := f.as(t, "cyd").get("/console/acme/orders/" + acmeID).Body.String(); strings.Contains(body, `class="test"`) ||
		!strings.Contains(body, "192.0.2.9") {
		t.Errorf("an auditor may test, or does not see the steps\n%s", body)
	}
	// The problem's own URL, and what is said when nothing was kept.
	problem := "/console/acme/problems/"
	if body := v.get(problem + acmeID).Body.String(); !strings.Contains(body, "/console/acme/orders/"+acmeID) ||
		!strings.Contains(body, "later") {
		t.Errorf("%s", body)
	}
	if w := v.get(problem + "x"); w.Code != 404 || !strings.Contains(w.Body.String(), "badNonce") {
		t.Errorf("%d %s", w.Code, w.Body)
	}
	if w := f.visitor().get(problem + acmeID); w.Header().Get("Location") != "/console/sign-in?to=problem%3A"+acmeID {
		t.Errorf("sign-in does not lead back: %s", w.Header().Get("Location"))
	}
}

// An external account key is shown once; what is refused is shown on the form.
func TestBindingPages(t *testing.T) {
	f := newFixture(t)
	v := f.signedIn(t)
	const path = "/console/acme/bindings"
	token := fields(v.get(path + "/new").Body.String())["form_token"]
	make := func(days string) (int, string) {
		w := v.post(path+"/new", "form_token", token, "label", "web", "provisioner", "inner", "days", days)
		return w.Code, w.Body.String()
	}
	if code, body := make("7"); code != 200 || !strings.Contains(body, "c2VjcmV0") ||
		!strings.Contains(body, "--server https://ca.example:8443/acme/inner/directory -d app.localhost --eab-kid="+acmeID) {
		t.Errorf("%d %s", code, body)
	}
	if body := v.get(path).Body.String(); strings.Contains(body, "c2VjcmV0") || !strings.Contains(body, path+"/"+acmeID+"/revoke") {
		t.Errorf("%s", body)
	}
	f.office.refuses = &acme.Problem{Detail: "there is no such group"}
	if code, body := make("7"); code != 422 || !strings.Contains(body, "there is no such group") {
		t.Errorf("%d %s", code, body)
	}
	if code, _ := make("0"); code != 422 {
		t.Errorf("no days: %d", code)
	}
	for from, to := range map[string]string{
		path + "/" + acmeID + "/revoke": path, "/console/acme/accounts/" + acmeID + "/deactivate": "/console/acme/accounts/" + acmeID,
	} {
		if w := v.get(from); w.Code != 200 || !strings.Contains(w.Body.String(), acmeID) {
			t.Errorf("%s: %d %s", from, w.Code, w.Body)
		}
		if w := v.post(from, "form_token", token); w.Code != 303 || w.Header().Get("Location") != to {
			t.Errorf("%s: %d %s", from, w.Code, w.Header().Get("Location"))
		}
	}
	if len(f.office.ended) != 2 || !strings.HasSuffix(f.office.ended[0], " officer:ada") {
		t.Errorf("%q", f.office.ended)
	}
}

// WEB-03, WEB-19: what clients and hosts wrote is shown for what it is.
func TestAttack_WEB_19_ACME(t *testing.T) {
	for _, s := range append([]string{"ada\u202egnp", "a\u200b"}, evil...) {
		f := newFixture(t)
		f.office.text = s
		v := f.signedIn(t)
		for _, path := range []string{
			"orders", "orders?" + form("name", s, "account", s), "orders/" + acmeID, "accounts", "accounts/" + acmeID,
			"accounts/" + acmeID + "/deactivate", "bindings", "problems/" + acmeID,
		} {
			body := v.get("/console/acme/" + path).Body.String()
			if strings.ContainsAny(body, "\u202e\u200b") {
				t.Errorf("%q on %s: bidi controls as they are", s, path)
			}
			for _, tag := range skeleton(body) {
				if strings.Contains(tag, "onerror") || strings.Contains(tag, "onload") || strings.Contains(tag, "onfocus") ||
					strings.HasPrefix(tag, "img") || strings.Contains(tag, "evil") {
					t.Errorf("%q on %s: %s", s, path, tag)
				}
			}
		}
	}
}
