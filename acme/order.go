package acme

import (
	"context"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"chancery/audit"
	"chancery/ca/san"
)

// orderObject is the object of RFC 8555 §7.1.3.
type orderObject struct {
	Status         Status       `json:"status"`
	Expires        string       `json:"expires"`
	Identifiers    []Identifier `json:"identifiers"`
	Profile        string       `json:"profile,omitempty"`
	NotBefore      string       `json:"notBefore,omitempty"`
	NotAfter       string       `json:"notAfter,omitempty"`
	Replaces       string       `json:"replaces,omitempty"`
	Authorizations []string     `json:"authorizations"`
	Finalize       string       `json:"finalize"`
	Certificate    string       `json:"certificate,omitempty"`
	Error          *Problem     `json:"error,omitzero"`
}

// timestamp formats a time as RFC 3339 in whole seconds, as clients parse it with regular expressions.
func timestamp(t time.Time) string { return t.UTC().Truncate(time.Second).Format(time.RFC3339) }

// optionalTimestamp formats an optional time.
func optionalTimestamp(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return timestamp(t)
}

func (s *Server) orderReply(at directory, status int, o Order) *reply {
	obj := orderObject{Status: o.At(s.cfg.Now()), Expires: timestamp(o.Expires), Finalize: at.order(o.ID) + "/finalize", Error: o.Error,
		Profile: o.Profile, NotBefore: optionalTimestamp(o.NotBefore), NotAfter: optionalTimestamp(o.NotAfter), Replaces: o.Replaces}
	for _, n := range o.Names {
		obj.Identifiers = append(obj.Identifiers, identifier(n))
	}

	for i, a := range o.Authzs {
		if slices.Contains(o.Authzs[:i], a) {
			continue
		}
		obj.Authorizations = append(obj.Authorizations, at.url("/authz/%s", a))
	}

	rep := &reply{status: status, location: at.order(o.ID)}
	switch {
	case obj.Status == Valid:
		obj.Certificate = at.url("/certificate/%s", o.ID)
	case obj.Status == Processing:
		rep.retryAfter = time.Second
	case obj.Status == Invalid && o.Error == nil:
		obj.Error = problem(http.StatusForbidden, Malformed, "the order was not finalized before it expired; create a new one")
	}

	rep.body = obj
	return rep
}

// newOrder implements RFC 8555 §7.4. An authorization of the account that is still valid is reused, so that a renewal needs
// no new proof.
func (s *Server) newOrder(ctx context.Context, q *request) (*reply, error) {
	var in struct {
		Identifiers []wanted `json:"identifiers"`
		NotBefore   string   `json:"notBefore"`
		NotAfter    string   `json:"notAfter"`
		Profile     string   `json:"profile"`
		Replaces    string   `json:"replaces"`
	}
	if err := q.env.object(&in); err != nil {
		return nil, err
	}

	names, ancestors, err := s.prover.parseNames(q, in.Identifiers)
	if err != nil {
		return nil, err
	}

	wish := Order{Profile: in.Profile}
	if wish.NotBefore, wish.NotAfter, err = s.checkOrderOptions(ctx, q.at, in.Profile, in.NotBefore, in.NotAfter); err != nil {
		return nil, err
	}
	if err := s.admitAccount(ctx, []string{q.at.profile(in.Profile)}, q.account.ID); err != nil {
		return nil, err
	}
	if wish.Replaces, err = s.renewals.replaced(ctx, q, in.Replaces, names); err != nil {
		return nil, err
	}

	const tries = 3 // an authorization that was found may be deactivated before the order is stored
	for try := 1; ; try++ {
		p, err := s.composeOrder(ctx, q, wish, names, ancestors)
		if err != nil {
			return nil, err
		}

		err = s.cfg.Ledger.Write(ctx, p)
		if err == nil {
			return s.orderReply(q.at, http.StatusCreated, p.Order), nil
		}
		if errors.As(err, new(*Limited)) {
			s.limits.refused.Add(q.account.ID, struct{}{})
		}

		if many := (*TooManyOrders)(nil); errors.As(err, &many) {
			p := problem(http.StatusTooManyRequests, RateLimited,
				"the account has %d orders that are pending or ready, or more than %d names in them; "+
					"finalize them or deactivate their authorizations first", s.cfg.MaxOpenOrders, s.cfg.MaxOpenOrders*NamesPerOpen)
			p.retryAfter = s.retryDelay(many)
			return nil, p
		}
		if errors.Is(err, audit.ErrExists) { // it was created concurrently
			return nil, alreadyReplaced()
		}
		if !errors.Is(err, audit.ErrConflict) || try == tries {
			return nil, fmt.Errorf("storing order: %w", err)
		}
	}
}

// retryDelay returns how long an account with too many open orders should wait.
func (s *Server) retryDelay(many *TooManyOrders) time.Duration {
	return min(max(many.Until.Sub(s.cfg.Now()), retrySoon), time.Hour)
}

// minReuse is the minimum time that an authorization must have left to be reused.
const minReuse = time.Hour

// checkOrderOptions checks what a client asks for besides names: a profile that the provisioner offers, and times that the profile
// allows.
func (s *Server) checkOrderOptions(
	ctx context.Context, at directory, profile, notBefore, notAfter string,
) (from, until time.Time, err error) {
	if _, ok := at.Profiles[profile]; profile != "" && !ok {
		return from, until, problem(http.StatusBadRequest, InvalidProfile,
			"there is no such profile; meta.profiles in the directory lists the available ones; omit it to let the CA choose")
	}

	for _, t := range []struct {
		name, text string
		at         *time.Time
	}{{"notBefore", notBefore, &from}, {"notAfter", notAfter, &until}} {
		if t.text == "" {
			continue
		}
		if *t.at, err = time.Parse(time.RFC3339, t.text); err != nil {
			return from, until, malformed("%s must be a time like 2027-01-31T12:00:00Z (RFC 3339)", t.name)
		}
		*t.at = t.at.Truncate(time.Second).UTC()
	}

	if from.IsZero() && until.IsZero() {
		return from, until, nil
	}

	return from, until, s.cfg.Authority.CheckValidity(ctx, at.profile(profile), from, until)
}

func (s *Server) composeOrder(
	ctx context.Context, q *request, o Order, names []san.Name, ancestors map[san.Name]string,
) (CreateOrder, error) {
	now := s.cfg.Now().UTC().Truncate(time.Second)
	o.ID, o.Account, o.Provisioner, o.Status, o.Names = newTimedID(), q.account.ID, q.at.name, Ready, names
	o.Created, o.Expires = s.cfg.Now().UTC(), now.Add(s.cfg.OrderLife)

	var fresh []Authz
	for _, n := range names {
		if q.at.preapproved(q.account, n) {
			a := Authz{
				ID:      newTimedID(),
				Account: q.account.ID,
				Name:    n,
				Granted: true,
				Status:  Valid,
				Created: now,
				Expires: now.Add(s.cfg.OrderLife),
			}

			fresh, o.Authzs = append(fresh, a), append(o.Authzs, a.ID)
			continue
		}

		a, err := s.validAuthz(ctx, q, n, now.Add(minReuse))
		switch {
		case err == nil:
			if a.Expires.Before(o.Expires) { // an order must not outlive its authorizations
				o.Expires = a.Expires.Add(-time.Second)
			}

		case errors.Is(err, audit.ErrNotFound):
			o.Status = Pending
			subdomains := q.at.Subdomains && ancestors[n] != "" && len(q.at.methods(n, true)) > 0
			if subdomains {
				n = san.Name{Kind: san.DNS, Value: ancestors[n]}
			}
			if i := slices.IndexFunc(fresh, func(a Authz) bool { return a.Name == n && a.Subdomains == subdomains }); i >= 0 {
				a = fresh[i] // it proves several names of the order
				break
			}
			a = q.at.newAuthz(q.account.ID, n, subdomains, now, now.Add(s.cfg.OrderLife))
			fresh = append(fresh, a)

		default:
			return CreateOrder{}, fmt.Errorf("looking for a valid authorization: %w", err)
		}

		o.Authzs = append(o.Authzs, a.ID)
	}

	cost := s.limits.orderCost(q, o, o.Status == Pending)
	return CreateOrder{Order: o, New: fresh, MaxOpen: s.cfg.MaxOpenOrders, Cost: cost}, s.limits.checkOrder(ctx, o.Account, cost)
}

// newAuthz returns a pending authorization with all challenges that can prove the name.
func (p *Provisioner) newAuthz(account string, n san.Name, subdomains bool, now, expires time.Time) Authz {
	a := Authz{ID: newTimedID(), Account: account, Name: n, Subdomains: subdomains, Status: Pending, Created: now, Expires: expires}
	for _, m := range p.methods(n, subdomains) {
		a.Challenges = append(a.Challenges, Challenge{ID: newTimedID(), Authz: a.ID, Type: string(m), Token: newToken(), Status: Pending})
	}
	return a
}

// validAuthz finds an authorization of the account that covers a name, by a proof that the provisioner still accepts.
func (s *Server) validAuthz(ctx context.Context, q *request, n san.Name, until time.Time) (Authz, error) {
	if n.Kind == san.Device { // an attestation is about one key, under the roots of one provisioner
		return Authz{}, audit.ErrNotFound
	}
	var above []string
	if q.at.Subdomains && n.Kind == san.DNS {
		for _, up, more := strings.Cut(n.Value, "."); more; _, up, more = strings.Cut(up, ".") {
			above = append(above, up)
		}
	}
	return s.cfg.Storage.Orders.ACMEValidAuthz(ctx, q.account.ID, n, above, q.at.allowed(), until)
}

// ownOrder reads an order of the requesting account.
func (s *Server) ownOrder(ctx context.Context, q *request) (Order, error) {
	o, err := s.cfg.Storage.Orders.ACMEOrder(ctx, q.id)
	if errors.Is(err, audit.ErrNotFound) || err == nil && o.Account != q.account.ID {
		return Order{}, noSuch("order")
	}
	if err != nil {
		return Order{}, fmt.Errorf("reading order: %w", err)
	}
	return o, nil
}

func mustBeGet(q *request) error {
	if !q.asGet() {
		return malformed("this URL accepts POST-as-GET only: the payload must be empty (RFC 8555 §6.3)")
	}
	return nil
}

// order handles a POST-as-GET of an order.
func (s *Server) order(ctx context.Context, q *request) (*reply, error) {
	if err := mustBeGet(q); err != nil {
		return nil, err
	}
	o, err := s.ownOrder(ctx, q)
	if err != nil {
		return nil, err
	}
	return s.orderReply(q.at, 0, o), nil
}

const ordersPage = 100

// orders serves the list of RFC 8555 §7.1.2.1, newest first.
func (s *Server) orders(ctx context.Context, q *request) (*reply, error) {
	if q.id != q.account.ID {
		return nil, noSuch("list of orders")
	}
	if err := mustBeGet(q); err != nil {
		return nil, err
	}

	after, err := ParseCursor(q.http.URL.Query().Get("cursor"))
	if err != nil {
		return nil, err
	}
	list, err := s.cfg.Storage.Orders.ACMEOrders(ctx, q.account.ID, after, ordersPage)
	if err != nil {
		return nil, fmt.Errorf("listing orders: %w", err)
	}

	body := struct {
		Orders []string `json:"orders"`
	}{Orders: []string{}}
	rep := &reply{}
	for _, o := range list {
		if o.At(s.cfg.Now()) != Invalid {
			body.Orders = append(body.Orders, q.at.order(o.ID))
		}
	}

	if len(list) == ordersPage {
		next := q.at.account(q.account.ID) + "/orders?cursor=" + list[len(list)-1].Cursor().String()
		rep.links = []string{"<" + next + `>;rel="next"`}
	}
	rep.body = body
	return rep, nil
}

// Cursor returns the order's position in a list.
func (o Order) Cursor() Cursor { return Cursor{o.Created, o.ID} }

// String encodes a position for [ParseCursor]; the beginning is "".
func (c Cursor) String() string {
	if c.ID == "" {
		return ""
	}
	b := binary.BigEndian.AppendUint64(nil, uint64(c.Created.UnixMicro()))
	return base64.RawURLEncoding.EncodeToString(append(b, c.ID...))
}

// ParseCursor parses a position in a list. Errors: a [*Problem].
func ParseCursor(s string) (Cursor, error) {
	if s == "" {
		return Cursor{}, nil
	}
	b, err := base64.RawURLEncoding.Strict().DecodeString(s)
	if err != nil || len(b) != 8+22 || !IsID(string(b[8:])) {
		return Cursor{}, malformed("the list cursor was not issued by this server; follow the link to the next page")
	}
	return Cursor{Created: time.UnixMicro(int64(binary.BigEndian.Uint64(b))), ID: string(b[8:])}, nil
}
