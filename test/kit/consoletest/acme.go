package consoletest

import (
	"context"
	"strings"
	"time"

	"chancery/acme"
	"chancery/acme/validation"
	"chancery/audit"
	"chancery/ca/san"
)

// ACMEID is the ID of every ACME object here.
var ACMEID = strings.Repeat("a", 21) + "A"

// fakeOffice has one account with one order that failed; text appears wherever others write.
type fakeOffice struct {
	Early   []string // waves of renewal
	Text    string
	Ended   []string
	Filter  acme.OrderFilter
	Refuses *acme.Problem

	FollowUp bool // the client has also tried to deactivate the failed authorization
	OneCause bool // the subproblem says what the problem says, as for an order of one name
}

func (f *fakeOffice) problem() *acme.Problem {
	p := &acme.Problem{
		Type: acme.Connection, Detail: "nobody answers " + f.Text,
		Subproblems: []*acme.Problem{{Detail: f.Text, Identifier: &acme.Identifier{Type: "dns", Value: f.Text}}},
	}
	if f.OneCause {
		p.Subproblems[0].Detail = p.Detail
	}
	return p
}

func (f *fakeOffice) order() acme.Order {
	return acme.Order{
		ID: ACMEID, Account: ACMEID, Provisioner: "default", Status: acme.Invalid,
		Names: []san.Name{{Kind: san.DNS, Value: "a.lab" + f.Text}}, Created: Start.Add(-time.Hour), Expires: Start.Add(time.Hour),
		Error: f.problem(),
	}
}

func (f *fakeOffice) known(id string) error {
	if id != ACMEID {
		return audit.ErrNotFound
	}
	return nil
}

func (f *fakeOffice) ACMEIncident(_ context.Context, id string) (acme.Incident, error) {
	return acme.Incident{
		ID: ACMEID, At: Start, Account: ACMEID, Order: ACMEID, Path: f.Text, Client: "192.0.2.7", Agent: f.Text,
		Problem: &acme.Problem{Type: acme.RateLimited, Detail: "later " + f.Text, Subproblems: []*acme.Problem{
			{Identifier: &acme.Identifier{Type: "permanent-identifier", Value: "LAB-0007"}},
		}},
	}, f.known(id)
}

func (f *fakeOffice) ACMEIncidents(ctx context.Context, _, _ string, _ int) ([]acme.Incident, error) {
	i, err := f.ACMEIncident(ctx, ACMEID)
	list := []acme.Incident{i}
	if f.FollowUp {
		const detail = "the authorization is invalid; only a pending or valid one can be deactivated"
		i.Problem = &acme.Problem{Type: acme.Malformed, Detail: detail}
		list = append(list, i)
	}
	return list, err
}

func (f *fakeOffice) ACMESearchOrders(
	_ context.Context, filter acme.OrderFilter, after acme.Cursor, limit int,
) (out []acme.Order, _ error) {
	f.Filter = filter
	for range limit {
		if after.ID == "" && filter.Status != acme.Valid {
			out = append(out, f.order())
		}
	}
	return out, nil
}

func (f *fakeOffice) ACMEAccount(_ context.Context, id string) (acme.Account, error) {
	return acme.Account{
		ID: ACMEID, Provisioner: "default", Group: f.Text, Contact: []string{"mailto:" + f.Text}, Status: acme.Valid, Created: Start,
	}, f.known(id)
}

func (f *fakeOffice) ACMEAccounts(ctx context.Context, _ acme.Cursor, _ int) ([]acme.Account, error) {
	a, err := f.ACMEAccount(ctx, ACMEID)
	return []acme.Account{a}, err
}

func (f *fakeOffice) ACMEBindings(context.Context, acme.Cursor, int) ([]acme.Binding, error) {
	return []acme.Binding{
		{ID: ACMEID, Label: f.Text, Creator: f.Text, Key: []byte("secret"), Expires: Start.Add(time.Hour)}, {ID: ACMEID, Revoked: Start},
	}, nil
}

func (f *fakeOffice) ACMEBinding(_ context.Context, id string) (acme.Binding, error) {
	return acme.Binding{ID: id, Label: f.Text}, f.known(id)
}

func (f *fakeOffice) Inspect(ctx context.Context, id string) (*acme.Timeline, error) {
	a, err := f.ACMEAccount(ctx, id)
	refused, _ := f.ACMEIncidents(ctx, "", "", 0)
	return &acme.Timeline{
		Order: f.order(), Account: a, Incidents: refused, Remedy: acme.Remedy{Code: "connection", Text: acme.Remedies["connection"]},
		Authzs: []acme.Authz{{Name: san.Name{Value: f.Text}, Status: acme.Invalid, Challenges: []acme.Challenge{
			{
				ID: ACMEID, Type: "http-01", Status: acme.Invalid, Error: f.problem(), Steps: []validation.Step{
					{After: 1500, What: "dns", Target: "a.lab A @192.0.2.53:53", Result: "192.0.2.9"},
					{What: "connect", Target: "192.0.2.9:5002", Result: "connection refused"},
					{What: "answer", Target: f.Text, Result: f.Text},
				},
			},
			{ID: ACMEID, Type: "dns-01", Status: acme.Pending},
		}}},
	}, err
}

func (f *fakeOffice) Try(_ context.Context, id string) (validation.Report, error) {
	return validation.Report{
		Failure: &validation.Failure{Kind: validation.DNS, Detail: "no such name " + f.Text},
		Steps:   []validation.Step{{What: "dns", Target: f.Text}},
	}, f.known(id)
}

func (f *fakeOffice) NewBinding(_ context.Context, b acme.Binding) (acme.Binding, error) {
	if f.Refuses != nil {
		return b, f.Refuses
	}
	b.ID, b.Key = ACMEID, []byte("secret")
	return b, nil
}

func (f *fakeOffice) RevokeBinding(_ context.Context, id, by, _ string) error {
	f.Ended = append(f.Ended, "binding "+id+" "+by)
	return nil
}

func (f *fakeOffice) Deactivate(_ context.Context, id, by, _ string) error {
	f.Ended = append(f.Ended, "account "+id+" "+by)
	return nil
}

func (f *fakeOffice) IsOrphaned(context.Context, acme.Binding) (bool, error) { return false, nil }
