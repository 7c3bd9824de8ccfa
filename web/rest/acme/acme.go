// Package acme serves the routes with which administrators look after ACME orders, accounts and external account keys.
package acme

import (
	"context"
	"encoding/base64"
	"net/http"
	"net/url"
	"time"

	"chancery/acme"
	"chancery/acme/acmeapi"
	"chancery/acme/validation"
	"chancery/api/rbac"
	"chancery/ca/san"
	"chancery/web"
	"chancery/web/problem"
)

// Face holds what these routes need.
type Face struct {
	Records Records
	Office  Office

	site web.Site
}

// Routes implements [web.Face].
func (s *Face) Routes(site web.Site) []web.Route {
	s.site = site
	return []web.Route{
		web.Get("/api/v1/acme/orders", rbac.ReadCertificates, web.Unlimited(rbac.ReadCertificates, s.acmeOrders)),
		web.Get("/api/v1/acme/orders/{id}", rbac.ReadCertificates, web.Unlimited(rbac.ReadCertificates, s.acmeOrder)),
		web.Post("/api/v1/acme/challenges/{id}/test", rbac.IssueCertificates, web.Unlimited(rbac.IssueCertificates, s.testChallenge)),
		web.Get("/api/v1/acme/accounts", rbac.ReadCertificates, web.Unlimited(rbac.ReadCertificates, s.acmeAccounts)).EvenIfOff(),
		web.Get("/api/v1/acme/accounts/{id}", rbac.ReadCertificates,
			web.Unlimited(rbac.ReadCertificates, s.acmeAccount)).EvenIfOff(),
		web.Post("/api/v1/acme/accounts/{id}/deactivate", rbac.RevokeCertificates,
			web.Unlimited(rbac.RevokeCertificates, changeHandler(s.Office, Office.Deactivate))).EvenIfOff(),
		web.Get("/api/v1/acme/eab", rbac.ReadCertificates, web.Unlimited(rbac.ReadCertificates, s.bindings)).EvenIfOff(),
		web.Post("/api/v1/acme/eab", rbac.IssueCertificates, web.Unlimited(rbac.IssueCertificates, s.makeBinding)),
		web.Post("/api/v1/acme/eab/{id}/revoke", rbac.IssueCertificates,
			web.Unlimited(rbac.IssueCertificates, changeHandler(s.Office, Office.RevokeBinding))).EvenIfOff(),
		web.Get("/api/v1/acme/problems/{id}", rbac.ReadCertificates, web.Unlimited(rbac.ReadCertificates, s.acmeProblem)),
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
	RevokeBinding(ctx context.Context, id, by string) error
	Deactivate(ctx context.Context, account, by string) error
}

func acmeOrderOf(o acme.Order) acmeapi.ACMEOrder {
	out := acmeapi.ACMEOrder{
		ID:          o.ID,
		Account:     o.Account,
		Provisioner: o.Provisioner,
		Status:      o.At(time.Now()),
		Profile:     o.Profile,
		Names:       web.NamesOf(o.Names),
		Created:     o.Created.UTC(),
		Expires:     o.Expires.UTC(),
		Problem:     o.Error,
	}

	if o.Status == acme.Valid {
		out.Serial = o.Serial
	}

	return out
}

func acmeAccountOf(a acme.Account) acmeapi.ACMEAccount {
	return acmeapi.ACMEAccount{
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

func incidentOf(i acme.Incident) acmeapi.ACMEIncident {
	return acmeapi.ACMEIncident{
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

func incidentsOf(list []acme.Incident) []acmeapi.ACMEIncident {
	out := []acmeapi.ACMEIncident{}
	for _, i := range list {
		out = append(out, incidentOf(i))
	}
	return out
}

func acmeAuthzOf(a acme.Authz) acmeapi.ACMEAuthorization {
	out := acmeapi.ACMEAuthorization{
		ID:         a.ID,
		Name:       web.NamesOf([]san.Name{a.Name})[0],
		Subdomains: a.Subdomains,
		Approved:   a.Granted,
		Status:     a.At(time.Now()),
		Expires:    a.Expires.UTC(),
		Challenges: []acmeapi.ACMEChallenge{},
	}

	for _, c := range a.Challenges {
		one := acmeapi.ACMEChallenge{ID: c.ID, Type: c.Type, Status: c.Status, Problem: c.Error, Steps: append([]validation.Step{}, c.Steps...)}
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
func (s *Face) nextLink(c web.Context, l list, n int, last acme.Cursor) string {
	if n < l.limit {
		return ""
	}
	l.asked.Set("before", last.String())
	next := s.site.Base + c.Request().URL.Path + "?" + l.asked.Encode()
	c.Response().Header().Set("Link", "<"+next+`>; rel="next"`)
	return next
}

// acmeOrders handles GET /api/v1/acme/orders: keyset pages, newest first.
func (s *Face) acmeOrders(c web.Context) error {
	l, err := readList(c, "status", "account", "name")
	if err != nil {
		return err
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
		return problem.New(problem.BadParameter, "status must be pending, ready, processing, valid or invalid").At("", "status")
	}

	found, err := s.Records.ACMESearchOrders(c.Request().Context(), f, l.after, l.limit)
	if err != nil {
		return err
	}

	out := acmeapi.ACMEOrderList{Orders: []acmeapi.ACMEOrder{}}
	var last acme.Cursor
	for _, o := range found {
		out.Orders = append(out.Orders, acmeOrderOf(o))
		last = o.Cursor()
	}

	out.Next = s.nextLink(c, l, len(found), last)
	return web.WriteJSON(c, http.StatusOK, out)
}

// acmeOrder handles GET /api/v1/acme/orders/{id}: what became of an order, and what to do.
func (s *Face) acmeOrder(c web.Context) error {
	t, err := s.Office.Inspect(c.Request().Context(), web.Param(c, "id", ""))
	if err != nil {
		return err
	}

	out := acmeapi.ACMETimeline{
		Order:   acmeOrderOf(t.Order),
		Account: acmeAccountOf(t.Account),
		Authzs:  []acmeapi.ACMEAuthorization{},
		Refused: incidentsOf(t.Incidents),
		Remedy:  t.Remedy.Text,
	}
	for _, a := range t.Authzs {
		out.Authzs = append(out.Authzs, acmeAuthzOf(a))
	}

	return web.WriteJSON(c, http.StatusOK, out)
}

// testChallenge handles POST /api/v1/acme/challenges/{id}/test. It changes nothing.
func (s *Face) testChallenge(c web.Context) error {
	var body struct{}
	if err := web.ReadJSON(c, &body); err != nil {
		return err
	}

	ctx, cancel := web.DetachSlow(c)
	defer cancel()

	r, err := s.Office.Try(ctx, web.Param(c, "id", ""))
	if err != nil {
		return err
	}

	out := acmeapi.ChallengeTest{
		Proved: r.Failure == nil,
		Remedy: acme.RemedyFor(r.Failure).Text,
		Steps:  append([]validation.Step{}, r.Steps...),
	}
	if r.Failure != nil {
		out.Problem = r.Failure.Detail
	}

	return web.WriteJSON(c, http.StatusOK, out)
}

// acmeAccounts handles GET /api/v1/acme/accounts.
func (s *Face) acmeAccounts(c web.Context) error {
	l, err := readList(c)
	if err != nil {
		return err
	}
	found, err := s.Records.ACMEAccounts(c.Request().Context(), l.after, l.limit)
	if err != nil {
		return err
	}

	out := acmeapi.ACMEAccountList{Accounts: []acmeapi.ACMEAccount{}}
	var last acme.Cursor
	for _, a := range found {
		out.Accounts = append(out.Accounts, acmeAccountOf(a))
		last = acme.Cursor{Created: a.Created, ID: a.ID}
	}

	out.Next = s.nextLink(c, l, len(found), last)
	return web.WriteJSON(c, http.StatusOK, out)
}

// acmeAccount handles GET /api/v1/acme/accounts/{id}.
func (s *Face) acmeAccount(c web.Context) error {
	ctx := c.Request().Context()
	a, err := s.Records.ACMEAccount(ctx, web.Param(c, "id", ""))
	if err != nil {
		return err
	}
	refused, err := s.Records.ACMEIncidents(ctx, a.ID, "", web.DefaultLimit)
	if err != nil {
		return err
	}
	return web.WriteJSON(c, http.StatusOK, acmeapi.ACMEAccountDetail{Account: acmeAccountOf(a), Refused: incidentsOf(refused)})
}

// changeHandler handles a request without members that changes the object in the path.
func changeHandler(o Office, change func(o Office, ctx context.Context, id, by string) error) web.Handler {
	return func(c web.Context) error {
		var body struct{}
		if err := web.ReadJSON(c, &body); err != nil {
			return err
		}

		ctx, cancel := web.Detach(c)
		defer cancel()

		if err := change(o, ctx, web.Param(c, "id", ""), web.Requester(c)); err != nil {
			return err
		}

		return web.WriteJSON(c, http.StatusOK, struct{}{})
	}
}

// acmeProblem handles GET /api/v1/acme/problems/{id}: where the instance of a problem document leads.
func (s *Face) acmeProblem(c web.Context) error {
	i, err := s.Records.ACMEIncident(c.Request().Context(), web.Param(c, "id", ""))
	if err != nil {
		return err
	}
	return web.WriteJSON(c, http.StatusOK, incidentOf(i))
}

func (s *Face) bindingOf(b acme.Binding) acmeapi.Binding {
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

// bindings handles GET /api/v1/acme/eab.
func (s *Face) bindings(c web.Context) error {
	l, err := readList(c)
	if err != nil {
		return err
	}
	found, err := s.Records.ACMEBindings(c.Request().Context(), l.after, l.limit)
	if err != nil {
		return err
	}

	out := acmeapi.BindingList{Bindings: []acmeapi.Binding{}}
	var last acme.Cursor
	for _, b := range found {
		one := s.bindingOf(b)
		if one.Orphaned, err = s.Office.IsOrphaned(c.Request().Context(), b); err != nil {
			return err
		}
		out.Bindings = append(out.Bindings, one)
		last = acme.Cursor{Created: b.Created, ID: b.ID}
	}

	out.Next = s.nextLink(c, l, len(found), last)
	return web.WriteJSON(c, http.StatusOK, out)
}

// makeBinding handles POST /api/v1/acme/eab. The key is only in this response.
func (s *Face) makeBinding(c web.Context) error {
	var body acmeapi.BindingRequest
	if err := web.ReadJSON(c, &body); err != nil {
		return err
	}
	if body.Lifetime < 60 || body.Lifetime > int64(acme.MaxBindingLife/time.Second) {
		return problem.New(problem.BadParameter, "lifetime is in seconds, 60 to %d", int64(acme.MaxBindingLife/time.Second)).
			At("/lifetime", "")
	}

	ctx, cancel := web.Detach(c)
	defer cancel()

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
		return err
	}

	out := s.bindingOf(b)
	out.Key = base64.RawURLEncoding.EncodeToString(b.Key)
	return web.WriteJSON(c, http.StatusCreated, out)
}
