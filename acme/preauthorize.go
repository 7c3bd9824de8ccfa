package acme

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"chancery/audit"
	"chancery/ca/san"
)

// CreateAuthz stores an authorization that no order asked for, for a valid account. If the account already has Max of these
// that have not expired, the error is a [*TooManyOrders].
type CreateAuthz struct {
	Authz Authz
	Max   int // 0: any number
}

// RowChange marks the change as one that package audit commits.
func (CreateAuthz) RowChange() {}

// newAuthz implements RFC 8555 §7.4.1: a name is proved before there is an order; with subdomainAuthAllowed its subdomains
// are too (RFC 9444 §4.2).
func (s *Server) newAuthz(ctx context.Context, req *request) (*reply, error) {
	var in struct {
		Identifier requestedIdentifier `json:"identifier"`
		Subdomains bool                `json:"subdomainAuthAllowed"` // some clients write it here
	}
	if err := req.env.decodeObject(&in); err != nil {
		return nil, err
	}
	if err := s.admitAccount(ctx, req.dir.Offered(), req.account.ID); err != nil {
		return nil, err
	}

	names, _, err := s.prover.parseNames(req, []requestedIdentifier{in.Identifier})
	if p := (*Problem)(nil); errors.As(err, &p) {
		p.Status = http.StatusForbidden // §7.4.1
	}
	if err != nil {
		return nil, err
	}
	n := names[0]

	// A client that may not have subdomains gets the name only; the object says which (RFC 9444 §4.2).
	wantsSubdomains := in.Subdomains || in.Identifier.Subdomains
	mayHaveSubdomains := req.dir.canProveSubdomains(n) && !req.dir.Names.isPublicSuffix(n.Value)
	subdomains := wantsSubdomains && mayHaveSubdomains
	switch {
	case n.Wildcard():
		return nil, malformed(
			"a wildcard cannot be authorized before its order (RFC 8555 §7.4.1); with subdomainAuthAllowed its domain can")
	case n.Kind == san.Device:
		return nil, problem(http.StatusForbidden, Malformed, "a device is attested for one order only; order the certificate")
	case req.dir.preapproved(req.account, n):
		return nil, problem(http.StatusForbidden, Malformed, "the account needs no authorization for this name; order the certificate")
	}

	// An account with too many failed validations may not prepare another. This only reads the limit.
	if err := s.limits.check(ctx, s.limits.failureCost(req.dir, req.account.ID)); err != nil {
		return nil, err
	}

	now := s.cfg.Now().UTC()
	a := req.dir.newAuthz(req.account.ID, n, subdomains, now, now.Add(s.cfg.OrderLifetime))
	err = s.cfg.Ledger.Write(ctx, CreateAuthz{Authz: a, Max: s.cfg.MaxOpenOrders})
	if many := (*TooManyOrders)(nil); errors.As(err, &many) {
		p := problem(http.StatusTooManyRequests, RateLimited,
			"the account has %d authorizations that no order asked for; try again when one has expired", s.cfg.MaxOpenOrders)
		p.retryAfter = s.retryDelay(many)
		return nil, p
	}
	if errors.Is(err, audit.ErrConflict) {
		return nil, problem(http.StatusUnauthorized, Unauthorized, "the account is no longer valid; register another key")
	}
	if err != nil {
		return nil, fmt.Errorf("storing authorization: %w", err)
	}

	rep := s.authzReply(req.dir, a)
	rep.status = http.StatusCreated
	rep.location = req.dir.url("/authz/%s", a.ID)
	return rep, nil
}
