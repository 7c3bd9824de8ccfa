package acme

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"chancery/acme/validation"
	"chancery/audit"
	"chancery/ca/san"
)

// authzObject is the object of RFC 8555 §7.1.4.
type authzObject struct {
	Identifier Identifier        `json:"identifier"`
	Status     Status            `json:"status"`
	Expires    string            `json:"expires"`
	Challenges []challengeObject `json:"challenges"`
	Wildcard   bool              `json:"wildcard,omitzero"`
	Subdomains bool              `json:"subdomainAuthAllowed,omitzero"` // RFC 9444 §4.1
}

func (s *Server) authzReply(dir directory, a Authz) *reply {
	obj := authzObject{
		Identifier: identifier(san.Name{Kind: a.Name.Kind, Value: host(a.Name)}),
		Status:     a.At(s.cfg.Now()),
		Expires:    timestamp(a.Expires),
		Wildcard:   a.Name.Wildcard(),
		Subdomains: a.Subdomains,
	}

	slices.SortFunc(a.Challenges, func(b, c Challenge) int { return challengeRank(b) - challengeRank(c) })

	// Once a challenge has decided the authorization, only that challenge is shown (RFC 8555 §7.1.4).
	decided := a.Status != Pending && a.Status != Deactivated
	for _, c := range a.Challenges {
		if decided && c.Status == Pending {
			continue
		}
		obj.Challenges = append(obj.Challenges, challengeObjectOf(dir, c))
	}

	rep := &reply{body: obj}
	if obj.Status == Pending && slices.ContainsFunc(a.Challenges, func(c Challenge) bool { return c.Status == Processing }) {
		rep.retryAfter = time.Second // RFC 8555 §7.5.1
	}

	return rep
}

// challengeRank puts the challenges into the order in which clients should try them.
func challengeRank(c Challenge) int {
	return slices.Index(supportedChallenges, validation.Method(c.Type))
}

// authz implements RFC 8555 §7.5 (POST-as-GET) and §7.5.2 (deactivation).
func (s *Server) authz(ctx context.Context, req *request) (*reply, error) {
	a, err := s.ownAuthz(ctx, req)
	if err != nil {
		return nil, err
	}
	if req.isPostAsGet() {
		return s.authzReply(req.dir, a), nil
	}

	var in struct {
		Status Status `json:"status"`
	}
	if err := req.env.decodeObject(&in); err != nil {
		return nil, err
	}
	if in.Status != Deactivated {
		return nil, malformed("the status of an authorization can only be set to deactivated (RFC 8555 §7.5.2)")
	}
	if now := a.At(s.cfg.Now()); now != Pending && now != Valid {
		return nil, notDeactivatable(now)
	}

	// The same transaction fails the open orders that need the authorization, with this problem as their error.
	id := identifier(a.Name)
	why := problem(http.StatusForbidden, Unauthorized, "the authorization for a name of the order was deactivated; make a new order")
	why.Subproblems = []*Problem{{Type: Unauthorized, Detail: "the authorization was deactivated", Identifier: &id}}

	// The expiry that was read is no bound: it may come from an older copy of the row, or a validation may be about to extend it.
	now := s.cfg.Now()
	until := now.Add(s.cfg.OrderLifetime + s.cfg.AuthzLifetime)
	if err := s.cfg.Ledger.Write(ctx, DeactivateAuthz{ID: a.ID, Account: a.Account, Error: why, Now: now, Until: until}); err != nil {
		return nil, fmt.Errorf("deactivating authorization: %w", err)
	}
	if a, err = s.ownAuthz(ctx, req); err != nil {
		return nil, err
	}

	return s.authzReply(req.dir, a), nil
}

// ownAuthz reads the authorization in the URL. An authorization of another account is treated as if it did not exist.
func (s *Server) ownAuthz(ctx context.Context, req *request) (Authz, error) {
	a, err := earlyOr(&req.earlyAuthz, func() (Authz, error) { return s.readAuthz(ctx, req.id) })
	if errors.Is(err, audit.ErrNotFound) {
		return Authz{}, noSuch("authorization")
	}
	if err != nil {
		return Authz{}, fmt.Errorf("reading authorization: %w", err)
	}
	if a.Account != req.account.ID {
		return Authz{}, noSuch("authorization")
	}
	return a, nil
}

func (s *Server) readAuthz(ctx context.Context, id string) (Authz, error) {
	list, err := s.cfg.Storage.Orders.ACMEAuthzs(ctx, id)
	if err != nil {
		return Authz{}, err
	}
	return list[0], nil
}

func notDeactivatable(now Status) *Problem {
	return malformed("the authorization is %s; only a pending or valid one can be deactivated", now)
}

// IsFollowUp reports whether the request only tried to deactivate an authorization that had failed, as lego does for each name of a failed
// order. Such a refusal says nothing about the cause.
func (i Incident) IsFollowUp() bool {
	return i.Problem != nil && i.Problem.Detail == notDeactivatable(Invalid).Detail
}
