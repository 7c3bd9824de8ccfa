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

func (s *Server) authzReply(at directory, a Authz) *reply {
	obj := authzObject{
		Identifier: identifier(san.Name{Kind: a.Name.Kind, Value: host(a.Name)}),
		Status:     a.At(s.cfg.Now()),
		Expires:    timestamp(a.Expires),
		Wildcard:   a.Name.Wildcard(),
		Subdomains: a.Subdomains,
	}

	slices.SortFunc(a.Challenges, func(b, c Challenge) int { return rank(b) - rank(c) })
	for _, c := range a.Challenges {
		if c.Status == Pending && a.Status != Pending && a.Status != Deactivated { // only the attempted challenge is shown (§7.1.4)
			continue
		}
		obj.Challenges = append(obj.Challenges, challengeObjectOf(at, c))
	}

	rep := &reply{body: obj}
	if obj.Status == Pending && slices.ContainsFunc(a.Challenges, func(c Challenge) bool { return c.Status == Processing }) {
		rep.retryAfter = time.Second // RFC 8555 §7.5.1
	}

	return rep
}

// rank puts the challenges into the order in which clients should try them.
func rank(c Challenge) int { return slices.Index(offered, validation.Method(c.Type)) }

// authz implements RFC 8555 §7.5 (POST-as-GET) and §7.5.2 (deactivation).
func (s *Server) authz(ctx context.Context, q *request) (*reply, error) {
	a, err := s.ownAuthz(ctx, q)
	if err != nil {
		return nil, err
	}
	if q.asGet() {
		return s.authzReply(q.at, a), nil
	}

	var in struct {
		Status Status `json:"status"`
	}
	if err := q.env.object(&in); err != nil {
		return nil, err
	}
	if in.Status != Deactivated {
		return nil, malformed("the status of an authorization can only be set to deactivated (RFC 8555 §7.5.2)")
	}
	if now := a.At(s.cfg.Now()); now != Pending && now != Valid {
		return nil, malformed("the authorization is %s; only a pending or valid one can be deactivated", now)
	}

	id := identifier(a.Name)
	why := problem(http.StatusForbidden, Unauthorized, "the authorization for a name of the order was deactivated; make a new order")
	why.Subproblems = []*Problem{{Type: Unauthorized, Detail: "the authorization was deactivated", Identifier: &id}}
	if err := s.cfg.Ledger.Write(ctx, DeactivateAuthz{ID: a.ID, Account: a.Account, Error: why}); err != nil {
		return nil, fmt.Errorf("deactivating authorization: %w", err)
	}
	if a, err = s.ownAuthz(ctx, q); err != nil {
		return nil, err
	}

	return s.authzReply(q.at, a), nil
}

func (s *Server) ownAuthz(ctx context.Context, q *request) (Authz, error) {
	list, err := s.cfg.Storage.Orders.ACMEAuthzs(ctx, q.id)
	if errors.Is(err, audit.ErrNotFound) ||
		err == nil && !slices.ContainsFunc(list, func(a Authz) bool { return a.Account == q.account.ID }) {
		return Authz{}, noSuch("authorization")
	}
	if err != nil {
		return Authz{}, fmt.Errorf("reading authorization: %w", err)
	}
	return list[0], nil
}
