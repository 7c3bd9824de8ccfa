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

func (s *Server) orderReply(dir directory, status int, o Order) *reply {
	obj := orderObject{Status: o.At(s.cfg.Now()), Expires: timestamp(o.Expires), Finalize: dir.order(o.ID) + "/finalize", Error: o.Error,
		Profile: o.Profile, NotBefore: optionalTimestamp(o.NotBefore), NotAfter: optionalTimestamp(o.NotAfter), Replaces: o.Replaces}
	for _, n := range o.Names {
		obj.Identifiers = append(obj.Identifiers, identifier(n))
	}

	for i, a := range o.Authzs {
		// One authorization with subdomains can serve several names, and is listed once.
		if slices.Contains(o.Authzs[:i], a) {
			continue
		}
		obj.Authorizations = append(obj.Authorizations, dir.url("/authz/%s", a))
	}

	rep := &reply{status: status, location: dir.order(o.ID)}
	switch {
	case obj.Status == Valid:
		obj.Certificate = dir.url("/certificate/%s", o.ID)
	case obj.Status == Processing:
		rep.retryAfter = time.Second
	case obj.Status == Invalid && o.Error == nil:
		obj.Error = problem(http.StatusForbidden, Malformed, "the order was not finalized before it expired; create a new one")
	}

	rep.body = obj
	return rep
}

// newOrder implements RFC 8555 §7.4, step 2 of the package comment. An authorization of the account that is still valid is
// reused, so that a renewal needs no new proof.
func (s *Server) newOrder(ctx context.Context, req *request) (*reply, error) {
	var in struct {
		Identifiers []requestedIdentifier `json:"identifiers"`
		NotBefore   string                `json:"notBefore"`
		NotAfter    string                `json:"notAfter"`
		Profile     string                `json:"profile"`
		Replaces    string                `json:"replaces"`
	}
	if err := req.env.decodeObject(&in); err != nil {
		return nil, err
	}

	names, ancestors, err := s.prover.parseNames(req, in.Identifiers)
	if err != nil {
		return nil, err
	}

	asked := Order{Profile: in.Profile}
	if asked.NotBefore, asked.NotAfter, err = s.checkOrderOptions(ctx, req.dir, in.Profile, in.NotBefore, in.NotAfter); err != nil {
		return nil, err
	}
	if err := s.admitAccount(ctx, []string{req.dir.profile(in.Profile)}, req.account.ID); err != nil {
		return nil, err
	}
	if err := s.cfg.Authority.CheckNames(ctx, req.dir.profile(in.Profile), req.dir.Issuer, names); err != nil {
		return nil, err
	}
	if asked.Replaces, err = s.renewals.replacedCertificate(ctx, req, in.Replaces, names); err != nil {
		return nil, err
	}

	// An authorization that composeOrder reuses may be deactivated before the order is stored. The write then reports a conflict,
	// and the order is composed again.
	const tries = 3
	firstRenewal := asked.Replaces != ""
	for try := 1; ; try++ {
		create, err := s.composeOrder(ctx, req, asked, names, ancestors)
		if err != nil {
			return nil, err
		}

		create.FirstRenewal = firstRenewal
		create.Cost = s.limits.orderCost(req, create)
		if err := s.limits.checkOrder(ctx, req.account.ID, create.Cost); err != nil {
			return nil, err
		}

		err = s.cfg.Ledger.Write(ctx, create)
		if err == nil {
			return s.orderReply(req.dir, http.StatusCreated, create.Order), nil
		}

		// This account's next orders are checked by a read first, so that refusing them costs no write.
		if errors.As(err, new(*Limited)) {
			s.limits.limitedAccounts.Add(req.account.ID, struct{}{})
		}

		if many := (*TooManyOrders)(nil); errors.As(err, &many) {
			p := problem(http.StatusTooManyRequests, RateLimited,
				"the account has %d orders that are pending or ready, or more than %d names in them; "+
					"finalize them or deactivate their authorizations first", s.cfg.MaxOpenOrders, s.cfg.MaxOpenOrders*NamesPerOpen)
			p.retryAfter = s.retryDelay(many)
			return nil, p
		}

		// An earlier renewal was interrupted, and its order is still open. RFC 9773 §5 recommends a refusal, which would stop clients
		// such as lego 4.22 until that order expires. The new order is accepted, but counts against the rate limits.
		if firstRenewal && errors.Is(err, audit.ErrExists) {
			firstRenewal = false
			continue
		}
		if !errors.Is(err, audit.ErrConflict) || try >= tries {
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
	ctx context.Context, dir directory, profile, notBefore, notAfter string,
) (from, until time.Time, err error) {
	if _, ok := dir.Profiles[profile]; profile != "" && !ok {
		return from, until, problem(http.StatusBadRequest, InvalidProfile,
			"there is no such profile; meta.profiles in the directory lists those that an administrator has added to this provisioner; "+
				"omit it to let the CA choose")
	}

	for _, t := range []struct {
		name, text string
		into       *time.Time
	}{{"notBefore", notBefore, &from}, {"notAfter", notAfter, &until}} {
		if t.text == "" {
			continue
		}
		if *t.into, err = time.Parse(time.RFC3339, t.text); err != nil {
			return from, until, malformed("%s must be a time like 2027-01-31T12:00:00Z (RFC 3339)", t.name)
		}
		*t.into = t.into.Truncate(time.Second).UTC()
	}

	if from.IsZero() && until.IsZero() {
		return from, until, nil
	}

	return from, until, s.cfg.Authority.CheckValidity(ctx, dir.profile(profile), from, until)
}

// composeOrder completes an order with an authorization for each name, and returns the row change that stores it. It writes nothing. The
// order is ready unless a name needs a challenge.
func (s *Server) composeOrder(
	ctx context.Context, req *request, o Order, names []san.Name, ancestors map[san.Name]string,
) (CreateOrder, error) {
	now := s.cfg.Now().UTC().Truncate(time.Second)
	o.ID = newTimedID()
	o.Account = req.account.ID
	o.Provisioner = req.dir.name
	o.Status = Ready
	o.Names = names
	o.Created = s.cfg.Now().UTC()
	o.Expires = now.Add(s.cfg.OrderLifetime)

	reusable := map[san.Name]func() (Authz, error){}
	for _, n := range names {
		if !req.dir.preapproved(req.account, n) {
			reusable[n] = readEarly(req.reads, func() (Authz, error) { return s.validAuthz(ctx, req, n, now.Add(minReuse)) })
		}
	}

	var fresh []Authz
	for _, n := range names {
		// A pre-approved name gets an authorization that is valid at once. No other order reuses it, so it does not outlive the
		// approval.
		if reusable[n] == nil {
			a := Authz{
				ID:      newTimedID(),
				Account: req.account.ID,
				Name:    n,
				Granted: true,
				Status:  Valid,
				Created: now,
				Expires: now.Add(s.cfg.OrderLifetime),
			}

			fresh = append(fresh, a)
			o.Authzs = append(o.Authzs, a.ID)
			continue
		}

		a, err := reusable[n]()
		switch {
		case err == nil:
			// An order must not outlive an authorization that it reuses.
			if a.Expires.Before(o.Expires) {
				o.Expires = a.Expires.Add(-time.Second)
			}

		case errors.Is(err, audit.ErrNotFound):
			o.Status = Pending

			// If the client offers to prove a parent domain with its subdomains, the authorization is for that domain (RFC 9444).
			subdomains := ancestors[n] != "" && req.dir.canProveSubdomains(n)
			if subdomains {
				n = san.Name{Kind: san.DNS, Value: ancestors[n]}
			}
			if i := slices.IndexFunc(fresh, func(a Authz) bool { return a.Name == n && a.Subdomains == subdomains }); i >= 0 {
				a = fresh[i] // the authorization proves several names of the order
				break
			}
			a = req.dir.newAuthz(req.account.ID, n, subdomains, now, now.Add(s.cfg.OrderLifetime))
			fresh = append(fresh, a)

		default:
			return CreateOrder{}, fmt.Errorf("looking for a valid authorization: %w", err)
		}

		o.Authzs = append(o.Authzs, a.ID)
	}

	return CreateOrder{Order: o, New: fresh, MaxOpen: s.cfg.MaxOpenOrders}, nil
}

// newAuthz returns a pending authorization with all challenges that can prove the name.
func (p *Provisioner) newAuthz(account string, n san.Name, subdomains bool, now, expires time.Time) Authz {
	a := Authz{ID: newTimedID(), Account: account, Name: n, Subdomains: subdomains, Status: Pending, Created: now, Expires: expires}
	for _, m := range p.challengesFor(n, subdomains) {
		a.Challenges = append(a.Challenges, Challenge{ID: newTimedID(), Authz: a.ID, Type: string(m), Token: newToken(), Status: Pending})
	}
	return a
}

// validAuthz finds an authorization of the account that covers a name until the given time, and was proved by a challenge that
// the provisioner still accepts. If there is none, the error wraps audit.ErrNotFound.
func (s *Server) validAuthz(ctx context.Context, req *request, n san.Name, until time.Time) (Authz, error) {
	// An attestation is never reused, because it is about one key, under the roots of one provisioner.
	if n.Kind == san.Device {
		return Authz{}, audit.ErrNotFound
	}

	var above []string
	if req.dir.Subdomains && n.Kind == san.DNS {
		for _, up, more := strings.Cut(n.Value, "."); more; _, up, more = strings.Cut(up, ".") {
			above = append(above, up)
		}
	}
	return s.cfg.Storage.Orders.ACMEValidAuthz(ctx, req.account.ID, n, above, req.dir.acceptedChallenges(), until)
}

// ownOrder reads the order in the URL. An order of another account is treated as if it did not exist.
func (s *Server) ownOrder(ctx context.Context, req *request) (Order, error) {
	o, err := earlyOr(&req.earlyOrder, func() (Order, error) { return s.cfg.Storage.Orders.ACMEOrder(ctx, req.id) })
	if errors.Is(err, audit.ErrNotFound) {
		return Order{}, noSuch("order")
	}
	if err != nil {
		return Order{}, fmt.Errorf("reading order: %w", err)
	}
	if o.Account != req.account.ID {
		return Order{}, noSuch("order")
	}
	return o, nil
}

func requirePostAsGet(req *request) error {
	if !req.isPostAsGet() {
		return malformed("this URL accepts POST-as-GET only: the payload must be empty (RFC 8555 §6.3)")
	}
	return nil
}

// order handles a POST-as-GET of an order.
func (s *Server) order(ctx context.Context, req *request) (*reply, error) {
	if err := requirePostAsGet(req); err != nil {
		return nil, err
	}
	o, err := s.ownOrder(ctx, req)
	if err != nil {
		return nil, err
	}
	return s.orderReply(req.dir, 0, o), nil
}

const ordersPage = 100

// orders serves the list of RFC 8555 §7.1.2.1, newest first.
func (s *Server) orders(ctx context.Context, req *request) (*reply, error) {
	if req.id != req.account.ID {
		return nil, noSuch("list of orders")
	}
	if err := requirePostAsGet(req); err != nil {
		return nil, err
	}

	after, err := ParseCursor(req.http.URL.Query().Get("cursor"))
	if err != nil {
		return nil, err
	}
	list, err := s.cfg.Storage.Orders.ACMEOrders(ctx, req.account.ID, after, ordersPage)
	if err != nil {
		return nil, fmt.Errorf("listing orders: %w", err)
	}

	body := struct {
		Orders []string `json:"orders"`
	}{Orders: []string{}}
	rep := &reply{}
	for _, o := range list {
		if o.At(s.cfg.Now()) != Invalid {
			body.Orders = append(body.Orders, req.dir.order(o.ID))
		}
	}

	if len(list) == ordersPage {
		next := req.dir.account(req.account.ID) + "/orders?cursor=" + list[len(list)-1].Cursor().String()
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

	const foreign = "the list cursor was not issued by this server; follow the link to the next page"
	b, err := base64.RawURLEncoding.Strict().DecodeString(s)
	if err != nil {
		return Cursor{}, malformed(foreign)
	}
	if len(b) != 8+22 || !IsID(string(b[8:])) {
		return Cursor{}, malformed(foreign)
	}
	return Cursor{Created: time.UnixMicro(int64(binary.BigEndian.Uint64(b))), ID: string(b[8:])}, nil
}
