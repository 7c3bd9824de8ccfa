package webtest

import (
	"context"
	"slices"
	"strings"
	"time"

	"chancery/acme"
	"chancery/acme/validation"
	"chancery/audit"
	"chancery/ca/renewal"
	"chancery/ca/san"
)

// FakeOffice has one account with one order that failed.
type FakeOffice struct {
	fail  *error
	After acme.Cursor
	Early []string // serials, or the issuer
}

// ACMEID is the ID of every ACME object here.
var ACMEID = strings.Repeat("a", 21) + "A"

// SampleOrder returns the one order of the office.
func (f *FakeOffice) SampleOrder() acme.Order {
	at := time.Unix(1790000000, 0)
	return acme.Order{
		ID: ACMEID, Account: ACMEID, Provisioner: "default", Status: acme.Invalid, Names: []san.Name{{Kind: san.DNS, Value: "a.lab"}},
		Authzs: []string{"z"}, Created: at, Expires: at.Add(time.Hour), Error: f.incident().Problem,
	}
}

func (f *FakeOffice) incident() acme.Incident {
	return acme.Incident{
		ID: ACMEID, At: time.Unix(1790000000, 0), Account: ACMEID, Order: ACMEID, Path: "order/x/finalize", Client: "192.0.2.7",
		Agent: "certbot", Problem: &acme.Problem{Type: acme.OrderNotReady, Detail: "the order is pending", Status: 403},
	}
}

func (f *FakeOffice) known(id string) error {
	if *f.fail == nil && id != ACMEID && id != ApprovalID {
		return audit.ErrNotFound
	}
	return *f.fail
}

func (f *FakeOffice) ACMEIncident(_ context.Context, id string) (acme.Incident, error) {
	return f.incident(), f.known(id)
}

func (f *FakeOffice) ACMEIncidents(context.Context, string, string, int) ([]acme.Incident, error) {
	return []acme.Incident{f.incident()}, *f.fail
}

func (f *FakeOffice) ACMESearchOrders(_ context.Context, _ acme.OrderFilter, after acme.Cursor, limit int) ([]acme.Order, error) {
	f.After = after
	return slices.Repeat([]acme.Order{f.SampleOrder()}, min(limit, 3)), *f.fail
}

func (f *FakeOffice) ACMEAccount(_ context.Context, id string) (acme.Account, error) {
	return acme.Account{
		ID: ACMEID, Provisioner: "default", Status: acme.Valid, Thumbprint: "t", Created: time.Unix(1790000000, 0),
	}, f.known(id)
}

func (f *FakeOffice) ACMEAccounts(ctx context.Context, _ acme.Cursor, _ int) ([]acme.Account, error) {
	a, err := f.ACMEAccount(ctx, ACMEID)
	return []acme.Account{a}, err
}

func (f *FakeOffice) ACMEBindings(context.Context, acme.Cursor, int) ([]acme.Binding, error) {
	return []acme.Binding{{ID: ACMEID, Provisioner: "inner", Key: []byte("secret"), Revoked: time.Unix(1790000000, 0)}}, *f.fail
}

func (f *FakeOffice) Inspect(ctx context.Context, id string) (*acme.Timeline, error) {
	a, err := f.ACMEAccount(ctx, id)
	return &acme.Timeline{Order: f.SampleOrder(), Account: a, Incidents: []acme.Incident{f.incident()},
		Remedy: acme.Remedy{Text: "do this"},
		Authzs: []acme.Authz{
			{
				ID: "z", Name: san.Name{Kind: san.DNS, Value: "a.lab"}, Status: acme.Invalid, Challenges: []acme.Challenge{
					{ID: ACMEID, Type: "http-01", Status: acme.Invalid, Steps: []validation.Step{{What: "dns", Target: "a.lab A"}}},
				},
			},
		}}, err
}

func (f *FakeOffice) Try(_ context.Context, id string) (validation.Report, error) {
	return validation.Report{Failure: &validation.Failure{Kind: validation.Connection, Detail: "nobody answers"}}, f.known(id)
}

func (f *FakeOffice) NewBinding(_ context.Context, b acme.Binding) (acme.Binding, error) {
	if b.Group != "" {
		return b, &acme.Problem{Type: acme.Malformed, Status: 400, Detail: "there is no such group"}
	}
	b.ID, b.Provisioner, b.Key = ACMEID, "default", []byte("secret")
	return b, *f.fail
}

func (f *FakeOffice) RevokeBinding(_ context.Context, id, _, _ string) error { return f.known(id) }

func (f *FakeOffice) Deactivate(_ context.Context, id, _, _ string) error {
	if id == "over" {
		return &acme.Problem{Type: acme.Malformed, Status: 409, Detail: "it is not valid any more"}
	}
	return f.known(id)
}

func (f *FakeOffice) RenewEarly(
	ctx context.Context, w renewal.Window, _, issuer string, next func(context.Context) ([]string, error),
) (int, error) {
	if err := acme.CheckWindow(w, time.Now()); err != nil {
		return 0, err
	}

	f.Early = []string{issuer}
	if issuer != "" {
		return 0, *f.fail
	}

	f.Early = nil
	for {
		s, err := next(ctx)
		if f.Early = append(f.Early, s...); err != nil || len(s) == 0 {
			return len(f.Early), err
		}
	}
}

// IsOrphaned reports false.
func (f *FakeOffice) IsOrphaned(context.Context, acme.Binding) (bool, error) { return false, nil }
