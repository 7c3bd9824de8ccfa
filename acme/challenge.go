package acme

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"chancery/audit"
	"chancery/ca/san"
)

// challengeObject is the object of RFC 8555 §7.1.5 and §8. Every one has a token: some clients abandon an order at the first
// challenge without one.
type challengeObject struct {
	Type      string   `json:"type"`
	URL       string   `json:"url"`
	Status    Status   `json:"status"`
	Token     string   `json:"token"`
	Validated string   `json:"validated,omitempty"`
	Error     *Problem `json:"error,omitzero"`
}

func challengeObjectOf(at directory, c Challenge) challengeObject {
	obj := challengeObject{Type: c.Type, URL: at.url("/challenge/%s", c.ID), Status: c.Status, Token: c.Token, Error: c.Error}
	if !c.Validated.IsZero() {
		obj.Validated = timestamp(c.Validated)
	}
	return obj
}

func challengeReply(at directory, c Challenge) *reply {
	rep := &reply{
		location: at.url("/challenge/%s", c.ID),
		links:    []string{"<" + at.url("/authz/%s", c.Authz) + `>;rel="up"`},
		body:     challengeObjectOf(at, c),
	}
	if c.Status == Processing {
		rep.retryAfter = time.Second
	}
	return rep
}

// settleTime is how long the response to a challenge waits for the validation, which continues in the background: most finish
// sooner, and the client then needs no second poll.
const settleTime = 400 * time.Millisecond

// challenge implements RFC 8555 §7.5.1: any JSON object says that the response is in place; a POST-as-GET only reads.
func (s *Server) challenge(ctx context.Context, q *request) (*reply, error) {
	a, c, err := s.ownChallenge(ctx, q)
	if err != nil {
		return nil, err
	}
	if q.asGet() || c.Status != Pending {
		return challengeReply(q.at, c), nil
	}

	if err := q.env.object(&struct{}{}); err != nil {
		return nil, err
	}
	if now := a.At(s.cfg.Now()); now != Pending {
		return nil, malformed("the authorization is %s; create a new order", now)
	}
	if !a.awaits(c.ID) {
		return challengeReply(q.at, c), nil
	}
	if a.Name.Kind == san.Device { // device-attest-01 is its only challenge
		return s.answerAttestation(ctx, q, a, c)
	}

	source := sourceOf(q.http)
	if !s.work.reserve(a.Account, source) {
		p := problem(http.StatusServiceUnavailable, RateLimited, "too many validations are queued; try again later")
		p.retryAfter = retrySoon
		return nil, p
	}

	late := &lateStart{start: ChallengeProcessing{ID: c.ID, Authz: a.ID, Now: s.cfg.Now()}}
	finished, taken := s.work.start(PendingValidation{
		Challenge:   c,
		Account:     a.Account,
		Provisioner: q.at.name,
		Thumbprint:  q.account.Thumbprint,
		Name:        a.Name,
		source:      source,
		late:        late,
	})

	select {
	case <-finished:
	case <-time.After(settleTime):
	case <-ctx.Done():
	}

	if taken {
		if err := late.write(ctx, s.cfg.Ledger); err != nil && !errors.Is(err, audit.ErrConflict) {
			return nil, fmt.Errorf("storing the start of a validation: %w", err)
		}
	}

	if _, c, err = s.ownChallenge(ctx, q); err != nil {
		return nil, err
	}

	return challengeReply(q.at, c), nil
}

func (s *Server) ownChallenge(ctx context.Context, q *request) (Authz, Challenge, error) {
	a, err := s.cfg.Storage.Orders.ACMEAuthzByChallenge(ctx, q.id)
	if err != nil && !errors.Is(err, audit.ErrNotFound) {
		return Authz{}, Challenge{}, fmt.Errorf("reading challenge: %w", err)
	}
	if err == nil && a.Account == q.account.ID {
		for _, c := range a.Challenges {
			if c.ID == q.id {
				return a, c, nil
			}
		}
	}

	return Authz{}, Challenge{}, noSuch("challenge")
}

// awaits reports whether a challenge can still decide the authorization: no other one was answered.
func (a Authz) awaits(challenge string) bool {
	return a.Status == Pending &&
		!slices.ContainsFunc(a.Challenges, func(c Challenge) bool { return c.ID != challenge && c.Status != Pending })
}
