// Package acme serves the routes with which administrators look after ACME orders, accounts and external account keys.
package acme

import (
	"context"
	"encoding/base64"
	"net/url"
	"time"

	"chancery/acme"
	"chancery/acme/acmeapi"
	"chancery/acme/validation"
	"chancery/api"
	"chancery/ca/san"
	"chancery/web"
	"chancery/web/problem"
)

// Handlers holds what these routes need.
type Handlers struct {
	Records Records
	Office  Office

	site web.Site
}

// Routes implements [web.Handlers].
func (s *Handlers) Routes(site web.Site) []web.Route {
	s.site = site
	return []web.Route{
		web.Query(acmeapi.ListOrders, s.acmeOrders),
		web.Query(acmeapi.ShowOrder, s.acmeOrder),
		web.Action(acmeapi.TestChallenge, s.testChallenge),
		web.Query(acmeapi.ListAccounts, s.acmeAccounts).EvenIfOff(),
		web.Query(acmeapi.ShowAccount, s.acmeAccount).EvenIfOff(),
		web.Command(api.DeactivateACMEAccount, s.deactivate).EvenIfOff(),
		web.Query(acmeapi.ListBindings, s.bindings).EvenIfOff(),
		web.Action(acmeapi.CreateBinding, s.makeBinding),
		web.Command(api.RevokeACMEBinding, s.revokeBinding).EvenIfOff(),
		web.Query(acmeapi.ShowProblem, s.acmeProblem),
	}
}

// Records reads what ACME has stored. A missing object is audit.ErrNotFound.
type Records interface {
	// ACMESearchOrders, ACMEAccounts and ACMEBindings list the newest first.
	ACMESearchOrders(ctx context.Context, f acme.OrderFilter, after acme.Cursor, limit int) ([]acme.Order, error)
	ACMEAccounts(ctx context.Context, after acme.Cursor, limit int) ([]acme.Account, error)
	ACMEBindings(ctx context.Context, after acme.Cursor, limit int) ([]acme.Binding, error)
	ACMEAccount(ctx context.Context, id string) (acme.Account, error)
	ACMEIncident(ctx context.Context, id string) (acme.Incident, error)
	// ACMEIncidents lists the refused requests of an order or, if order is "", of an account.
	ACMEIncidents(ctx context.Context, account, order string, limit int) ([]acme.Incident, error)
}

// Office is the administrative side of ACME. Its refusals are *acme.Problem.
type Office interface {
	// Inspect reports what became of an order.
	Inspect(ctx context.Context, order string) (*acme.Timeline, error)
	// Try repeats a challenge and changes nothing.
	Try(ctx context.Context, challenge string) (validation.Report, error)
	// NewBinding returns the key, which is shown only now.
	NewBinding(ctx context.Context, b acme.Binding) (acme.Binding, error)
	IsOrphaned(ctx context.Context, b acme.Binding) (bool, error)
	RevokeBinding(ctx context.Context, id, by, reason string) error
	Deactivate(ctx context.Context, account, by, reason string) error
}

func acmeOrderOf(o acme.Order) acmeapi.Order {
	out := acmeapi.Order{
		ID:          o.ID,
		Account:     o.Account,
		Provisioner: o.Provisioner,
		Status:      o.At(time.Now()),
		Profile:     o.Profile,
		Names:       web.NamesOf(o.Names),
		Created:     o.Created.UTC(),
		Expires:     o.Expires.UTC(),
		Problem:     o.Error,
		Warning:     o.Warning,
	}

	if o.Status == acme.Valid {
		out.Serial = o.Serial
	}

	return out
}

func acmeAccountOf(a acme.Account) acmeapi.Account {
	return acmeapi.Account{
		ID:          a.ID,
		Provisioner: a.Provisioner,
		Status:      a.Status,
		Contact:     append([]string{}, a.Contact...),
		Created:     a.Created.UTC(),
		Binding:     a.Binding,
		Group:       a.Group,
		Thumbprint:  a.Thumbprint,
	}
}

func incidentOf(i acme.Incident) acmeapi.Incident {
	return acmeapi.Incident{
		ID:      i.ID,
		At:      i.At.UTC(),
		Account: i.Account,
		Order:   i.Order,
		Path:    i.Path,
		Client:  i.Client,
		Agent:   i.Agent,
		Problem: i.Problem,
		Remedy:  i.Remedy().Text,
	}
}

func incidentsOf(list []acme.Incident) []acmeapi.Incident {
	out := []acmeapi.Incident{}
	for _, i := range list {
		out = append(out, incidentOf(i))
	}
	return out
}

func acmeAuthzOf(a acme.Authz) acmeapi.Authorization {
	out := acmeapi.Authorization{
		ID:         a.ID,
		Name:       web.NamesOf([]san.Name{a.Name})[0],
		Subdomains: a.Subdomains,
		Approved:   a.Granted,
		Status:     a.At(time.Now()),
		Expires:    a.Expires.UTC(),
		Challenges: []acmeapi.Challenge{},
	}

	for _, c := range a.Challenges {
		one := acmeapi.Challenge{ID: c.ID, Type: c.Type, Status: c.Status, Problem: c.Error, Steps: append([]validation.Step{}, c.Steps...)}
		if !c.Validated.IsZero() {
			at := c.Validated.UTC()
			one.Validated = &at
		}
		out.Challenges = append(out.Challenges, one)
	}

	return out
}

// list is a page of a list, and what else was asked for.
type list struct {
	after acme.Cursor
	limit int
	asked url.Values
}

func readList(c web.Context, allowed ...string) (l list, err error) {
	if l.asked, err = web.ReadQuery(c, append(allowed, "before", "limit")...); err != nil {
		return l, err
	}
	if l.limit, err = web.ReadLimit(l.asked); err != nil {
		return l, err
	}
	l.after, err = acme.ParseCursor(l.asked.Get("before"))
	return l, err
}

// nextLink returns the URL of the page after a cursor, if the page of n that ends there is full.
func (s *Handlers) nextLink(c web.Context, l list, n int, last acme.Cursor) string {
	if n < l.limit {
		return ""
	}
	l.asked.Set("before", last.String())
	next := s.site.Base + c.Request().URL.Path + "?" + l.asked.Encode()
	c.Response().Header().Set("Link", "<"+next+`>; rel="next"`)
	return next
}

// acmeOrders handles [acmeapi.ListOrders]: keyset pages, newest first.
func (s *Handlers) acmeOrders(ctx context.Context, c web.Context) (none acmeapi.OrderList, _ error) {
	l, err := readList(c, "status", "account", "name")
	if err != nil {
		return none, err
	}

	f := acme.OrderFilter{
		Account: l.asked.Get("account"),
		Status:  acme.Status(l.asked.Get("status")),
		Name:    l.asked.Get("name"),
		Now:     time.Now(),
	}

	switch f.Status {
	case "", acme.Pending, acme.Ready, acme.Processing, acme.Valid, acme.Invalid:
	default:
		return none, problem.New(problem.BadParameter, "status must be pending, ready, processing, valid or invalid").At("", "status")
	}

	found, err := s.Records.ACMESearchOrders(ctx, f, l.after, l.limit)
	if err != nil {
		return none, err
	}

	out := acmeapi.OrderList{Orders: []acmeapi.Order{}}
	var last acme.Cursor
	for _, o := range found {
		out.Orders = append(out.Orders, acmeOrderOf(o))
		last = o.Cursor()
	}

	out.Next = s.nextLink(c, l, len(found), last)
	return out, nil
}

// acmeOrder handles [acmeapi.ShowOrder]: what became of an order, and what to do.
func (s *Handlers) acmeOrder(ctx context.Context, c web.Context) (acmeapi.Timeline, error) {
	t, err := s.Office.Inspect(ctx, c.Param("id"))
	if err != nil {
		return acmeapi.Timeline{}, err
	}

	out := acmeapi.Timeline{
		Order:   acmeOrderOf(t.Order),
		Account: acmeAccountOf(t.Account),
		Authzs:  []acmeapi.Authorization{},
		Refused: incidentsOf(t.Incidents),
		Remedy:  t.Remedy.Text,
	}
	for _, a := range t.Authzs {
		out.Authzs = append(out.Authzs, acmeAuthzOf(a))
	}

	return out, nil
}

// testChallenge handles [acmeapi.TestChallenge]. It changes nothing.
func (s *Handlers) testChallenge(ctx context.Context, c web.Context, _ api.Empty) (acmeapi.ChallengeTest, error) {
	r, err := s.Office.Try(ctx, c.Param("id"))
	if err != nil {
		return acmeapi.ChallengeTest{}, err
	}

	out := acmeapi.ChallengeTest{
		Proved: r.Failure == nil,
		Remedy: acme.RemedyFor(r.Failure).Text,
		Steps:  append([]validation.Step{}, r.Steps...),
	}
	if r.Failure != nil {
		out.Problem = r.Failure.Detail
	}

	return out, nil
}

func (s *Handlers) acmeAccounts(ctx context.Context, c web.Context) (acmeapi.AccountList, error) {
	l, err := readList(c)
	if err != nil {
		return acmeapi.AccountList{}, err
	}
	found, err := s.Records.ACMEAccounts(ctx, l.after, l.limit)
	if err != nil {
		return acmeapi.AccountList{}, err
	}

	out := acmeapi.AccountList{Accounts: []acmeapi.Account{}}
	var last acme.Cursor
	for _, a := range found {
		out.Accounts = append(out.Accounts, acmeAccountOf(a))
		last = acme.Cursor{Created: a.Created, ID: a.ID}
	}

	out.Next = s.nextLink(c, l, len(found), last)
	return out, nil
}

func (s *Handlers) acmeAccount(ctx context.Context, c web.Context) (acmeapi.AccountDetail, error) {
	a, err := s.Records.ACMEAccount(ctx, c.Param("id"))
	if err != nil {
		return acmeapi.AccountDetail{}, err
	}
	refused, err := s.Records.ACMEIncidents(ctx, a.ID, "", web.DefaultLimit)
	if err != nil {
		return acmeapi.AccountDetail{}, err
	}
	return acmeapi.AccountDetail{Account: acmeAccountOf(a), Refused: incidentsOf(refused)}, nil
}

func (s *Handlers) deactivate(ctx context.Context, c web.Context, body api.ReasonRequest) error {
	if err := web.CheckReason("reason", body.Reason); err != nil {
		return err
	}
	return s.Office.Deactivate(ctx, c.Param("id"), web.Requester(c), body.Reason)
}

func (s *Handlers) revokeBinding(ctx context.Context, c web.Context, body api.ReasonRequest) error {
	if err := web.CheckReason("reason", body.Reason); err != nil {
		return err
	}
	return s.Office.RevokeBinding(ctx, c.Param("id"), web.Requester(c), body.Reason)
}

// acmeProblem handles [acmeapi.ShowProblem]: where the instance of a problem document leads.
func (s *Handlers) acmeProblem(ctx context.Context, c web.Context) (acmeapi.Incident, error) {
	i, err := s.Records.ACMEIncident(ctx, c.Param("id"))
	if err != nil {
		return acmeapi.Incident{}, err
	}
	return incidentOf(i), nil
}

func (s *Handlers) bindingOf(b acme.Binding) acmeapi.Binding {
	out := acmeapi.Binding{
		KID:         b.ID,
		Provisioner: b.Provisioner,
		Label:       b.Label,
		Group:       b.Group,
		Reusable:    b.Reusable,
		Creator:     b.Creator,
		Created:     b.Created.UTC(),
		Expires:     b.Expires.UTC(),
		Accounts:    b.Accounts,
		Directory:   acme.DirectoryURL(s.site.Base, b.Provisioner),
	}

	if !b.Revoked.IsZero() {
		at := b.Revoked.UTC()
		out.Revoked = &at
	}

	return out
}

func (s *Handlers) bindings(ctx context.Context, c web.Context) (none acmeapi.BindingList, _ error) {
	l, err := readList(c)
	if err != nil {
		return none, err
	}
	found, err := s.Records.ACMEBindings(ctx, l.after, l.limit)
	if err != nil {
		return none, err
	}

	out := acmeapi.BindingList{Bindings: []acmeapi.Binding{}}
	var last acme.Cursor
	for _, b := range found {
		one := s.bindingOf(b)
		if one.Orphaned, err = s.Office.IsOrphaned(ctx, b); err != nil {
			return none, err
		}
		out.Bindings = append(out.Bindings, one)
		last = acme.Cursor{Created: b.Created, ID: b.ID}
	}

	out.Next = s.nextLink(c, l, len(found), last)
	return out, nil
}

// makeBinding handles [acmeapi.CreateBinding]. The key is only in this response.
func (s *Handlers) makeBinding(ctx context.Context, c web.Context, body acmeapi.BindingRequest) (acmeapi.Binding, error) {
	if body.Lifetime < 60 || body.Lifetime > int64(acme.MaxBindingLifetime/time.Second) {
		return acmeapi.Binding{}, problem.New(problem.BadParameter, "lifetime is in seconds, 60 to %d",
			int64(acme.MaxBindingLifetime/time.Second)).
			At("/lifetime", "")
	}

	b, err := s.Office.NewBinding(ctx, acme.Binding{
		Provisioner: body.Provisioner,
		Label:       body.Label,
		Group:       body.Group,
		Reusable:    body.Reusable,
		Creator:     web.Requester(c),
		Origin:      web.Principal(c).Origin(),
		Expires:     time.Now().Add(time.Duration(body.Lifetime) * time.Second),
	})
	if err != nil {
		return acmeapi.Binding{}, err
	}

	out := s.bindingOf(b)
	out.Key = base64.RawURLEncoding.EncodeToString(b.Key)
	return out, nil
}
