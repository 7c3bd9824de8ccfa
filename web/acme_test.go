package web_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"chancery/acme"
	"chancery/acme/validation"
	"chancery/audit"
	"chancery/ca"
	"chancery/ca/san"
)

// fakeOffice has one account with one order that failed.
type fakeOffice struct {
	fail  *error
	after acme.Cursor
	early []string // serials, or the issuer
}

var acmeID = strings.Repeat("a", 21) + "A"

func (f *fakeOffice) order() acme.Order {
	at := time.Unix(1790000000, 0)
	return acme.Order{
		ID: acmeID, Account: acmeID, Provisioner: "default", Status: acme.Invalid, Names: []san.Name{{Kind: san.DNS, Value: "a.lab"}},
		Authzs: []string{"z"}, Created: at, Expires: at.Add(time.Hour), Error: f.incident().Problem,
	}
}

func (f *fakeOffice) incident() acme.Incident {
	return acme.Incident{
		ID: acmeID, At: time.Unix(1790000000, 0), Account: acmeID, Order: acmeID, Path: "order/x/finalize", Client: "192.0.2.7",
		Agent: "certbot", Problem: &acme.Problem{Type: acme.OrderNotReady, Detail: "the order is pending", Status: 403},
	}
}

func (f *fakeOffice) known(id string) error {
	if *f.fail == nil && id != acmeID && id != approvalID {
		return audit.ErrNotFound
	}
	return *f.fail
}

func (f *fakeOffice) ACMEIncident(_ context.Context, id string) (acme.Incident, error) {
	return f.incident(), f.known(id)
}

func (f *fakeOffice) ACMEIncidents(context.Context, string, string, int) ([]acme.Incident, error) {
	return []acme.Incident{f.incident()}, *f.fail
}

func (f *fakeOffice) ACMESearchOrders(_ context.Context, _ acme.OrderFilter, after acme.Cursor, limit int) ([]acme.Order, error) {
	f.after = after
	return slices.Repeat([]acme.Order{f.order()}, min(limit, 3)), *f.fail
}

func (f *fakeOffice) ACMEAccount(_ context.Context, id string) (acme.Account, error) {
	return acme.Account{
		ID: acmeID, Provisioner: "default", Status: acme.Valid, Thumbprint: "t", Created: time.Unix(1790000000, 0),
	}, f.known(id)
}

func (f *fakeOffice) ACMEAccounts(ctx context.Context, _ acme.Cursor, _ int) ([]acme.Account, error) {
	a, err := f.ACMEAccount(ctx, acmeID)
	return []acme.Account{a}, err
}

func (f *fakeOffice) ACMEBindings(context.Context, acme.Cursor, int) ([]acme.Binding, error) {
	return []acme.Binding{{ID: acmeID, Provisioner: "inner", Key: []byte("secret"), Revoked: time.Unix(1790000000, 0)}}, *f.fail
}

func (f *fakeOffice) Inspect(ctx context.Context, id string) (*acme.Timeline, error) {
	a, err := f.ACMEAccount(ctx, id)
	return &acme.Timeline{Order: f.order(), Account: a, Incidents: []acme.Incident{f.incident()}, Remedy: acme.Remedy{Text: "do this"},
		Authzs: []acme.Authz{
			{
				ID: "z", Name: san.Name{Kind: san.DNS, Value: "a.lab"}, Status: acme.Invalid, Challenges: []acme.Challenge{
					{ID: acmeID, Type: "http-01", Status: acme.Invalid, Steps: []validation.Step{{What: "dns", Target: "a.lab A"}}},
				},
			},
		}}, err
}

func (f *fakeOffice) Try(_ context.Context, id string) (validation.Report, error) {
	return validation.Report{Failure: &validation.Failure{Kind: validation.Connection, Detail: "nobody answers"}}, f.known(id)
}

func (f *fakeOffice) NewBinding(_ context.Context, b acme.Binding) (acme.Binding, error) {
	if b.Group != "" {
		return b, &acme.Problem{Type: acme.Malformed, Status: 400, Detail: "there is no such group"}
	}
	b.ID, b.Provisioner, b.Key = acmeID, "default", []byte("secret")
	return b, *f.fail
}

func (f *fakeOffice) RevokeBinding(_ context.Context, id, _ string) error { return f.known(id) }

func (f *fakeOffice) Deactivate(_ context.Context, id, _ string) error {
	if id == "over" {
		return &acme.Problem{Type: acme.Malformed, Status: 409, Detail: "it is not valid any more"}
	}
	return f.known(id)
}

func (f *fakeOffice) RenewEarly(
	ctx context.Context, w acme.Window, _, issuer string, next func(context.Context) ([]string, error),
) (int, error) {
	if err := w.Check(time.Now()); err != nil {
		return 0, err
	}
	f.early = []string{issuer}
	if issuer != "" {
		return 0, *f.fail
	}
	f.early = nil
	for {
		s, err := next(ctx)
		if f.early = append(f.early, s...); err != nil || len(s) == 0 {
			return len(f.early), err
		}
	}
}

// The next page begins where the last ended; the key of a binding is shown once.
func TestACMEOffice(t *testing.T) {
	f := newFixture(t)
	office := f.cfg.Office.(*fakeOffice)
	next, _ := decode(t, f.do(call{path: "/api/v1/acme/orders?limit=2&status=invalid"}))["next"].(string)
	if !strings.Contains(next, "status=invalid") || !strings.Contains(next, "limit=2") {
		t.Fatalf("next page: %q", next)
	}
	if last := office.order(); f.do(call{path: strings.TrimPrefix(next, publicURL)}).Code != 200 || office.after.ID != last.ID ||
		!office.after.Created.Equal(last.Created) {
		t.Errorf("the next page begins at %+v", office.after)
	}
	if w := f.do(call{method: "POST", path: "/api/v1/acme/eab", body: `{"lifetime": 60}`}); !strings.Contains(w.Body.String(),
		`"hmac_key":"c2VjcmV0"`) {
		t.Errorf("%s", w.Body)
	}
	if w := f.do(call{path: "/api/v1/acme/eab"}); strings.Contains(w.Body.String(), "hmac_key") ||
		!strings.Contains(w.Body.String(), publicURL+"/acme/inner/directory") {
		t.Errorf("%s", w.Body)
	}
}

// Windows are set for what one may revoke, and for nothing that has expired.
func TestRenewEarly(t *testing.T) {
	f := newFixture(t)
	times := `"start": "2026-01-02T03:04:05Z", "end": "` + time.Now().Add(time.Hour).UTC().Format(time.RFC3339) + `"`
	f.ca.newest[1].Revoked = &ca.Revocation{}
	for _, c := range []struct {
		token, body string
		status      int
		want        []string
	}{
		{"role:registration-officer", `{"query": "www", ` + times + `}`, 200, []string{"4f2a", "51"}},
		{"role:registration-officer,issuer=issuing", `{"issuer": "issuing", ` + times + `}`, 200, []string{"issuing"}},
		{"role:registration-officer,issuer=other", `{"issuer": "issuing", ` + times + `}`, 403, nil},
		{"role:registration-officer,issuer=other", `{"serials": ["4f2a"], ` + times + `}`, 404, nil},
		{"role:registration-officer+auditor", `{"serials": ["4f2a"], ` + times + `}`, 200, []string{"4f2a"}},
		{"role:registration-officer", `{"issuer": "none", ` + times + `}`, 404, nil},
		{"role:registration-officer", `{"serials": ["4f2a"], "query": "www", ` + times + `}`, 400, nil},
	} {
		office := f.cfg.Office.(*fakeOffice)
		office.early = nil
		if status, problem := f.as(c.token, call{method: "POST", path: "/api/v1/renewals", body: c.body}); status != c.status ||
			!slices.Equal(office.early, c.want) {
			t.Errorf("%s %s: %d %s, told %v", c.token, c.body, status, problem, office.early)
		}
	}
}
