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

// challengeObject is the object of RFC 8555 §7.1.5 and §8. Every challenge has a token: some clients abandon an order at the first
// challenge without a token.
type challengeObject struct {
	Type      string   `json:"type"`
	URL       string   `json:"url"`
	Status    Status   `json:"status"`
	Token     string   `json:"token"`
	Validated string   `json:"validated,omitempty"`
	Error     *Problem `json:"error,omitzero"`
}

func challengeObjectOf(dir directory, c Challenge) challengeObject {
	obj := challengeObject{Type: c.Type, URL: dir.url("/challenge/%s", c.ID), Status: c.Status, Token: c.Token, Error: c.Error}
	if !c.Validated.IsZero() {
		obj.Validated = timestamp(c.Validated)
	}
	return obj
}

func challengeReply(dir directory, c Challenge) *reply {
	rep := &reply{
		location: dir.url("/challenge/%s", c.ID),
		links:    []string{"<" + dir.url("/authz/%s", c.Authz) + `>;rel="up"`},
		body:     challengeObjectOf(dir, c),
	}
	if c.Status == Processing {
		rep.retryAfter = time.Second
	}
	return rep
}

// settleTime is how long the response to a challenge waits for the validation, which continues in the background: most finish
// sooner, and the client then needs no second poll.
const settleTime = 400 * time.Millisecond

// challenge implements RFC 8555 §7.5.1, step 3 of the package comment. With any JSON object as its payload, the client says that
// its response is in place. A POST-as-GET only reads.
func (s *Server) challenge(ctx context.Context, req *request) (*reply, error) {
	a, c, err := s.ownChallenge(ctx, req)
	if err != nil {
		return nil, err
	}
	if req.isPostAsGet() || c.Status != Pending {
		return challengeReply(req.dir, c), nil
	}

	if err := req.env.decodeObject(&struct{}{}); err != nil {
		return nil, err
	}
	if now := a.At(s.cfg.Now()); now != Pending {
		return nil, malformed("the authorization is %s; create a new order", now)
	}

	// The first challenge that is answered decides the authorization. Answering another challenge starts nothing.
	if !a.isDecidableBy(c.ID) {
		return challengeReply(req.dir, c), nil
	}
	if a.Name.Kind == san.Device { // device-attest-01 is its only challenge
		return s.answerAttestation(ctx, req, a, c)
	}

	// If the queue is full, nothing is stored, and the challenge stays pending for the client's next try.
	source := sourceOf(req.http)
	if !s.validations.reserve(a.Account, source) {
		p := problem(http.StatusServiceUnavailable, RateLimited, "too many validations are queued; try again later")
		p.retryAfter = retrySoon
		return nil, p
	}

	// The validation starts before the challenge is stored as processing, so that a quick validation needs only one commit.
	deferred := &deferredStart{change: ChallengeProcessing{ID: c.ID, Authz: a.ID, Now: s.cfg.Now()}}
	finished, taken := s.validations.start(PendingValidation{
		Challenge:   c,
		Account:     a.Account,
		Provisioner: req.dir.name,
		Thumbprint:  req.account.Thumbprint,
		Name:        a.Name,
		source:      source,
		start:       deferred,
	})

	select {
	case <-finished:
	case <-time.After(settleTime):
	case <-ctx.Done():
	}

	// If the validation has not stored its result yet, its start is stored now, before the client hears of it. From then on Run
	// repeats it after a crash. A conflict means that another request was first, or that the authorization has ended.
	if taken {
		if err := deferred.write(ctx, s.cfg.Ledger); err != nil && !errors.Is(err, audit.ErrConflict) {
			return nil, fmt.Errorf("storing the start of a validation: %w", err)
		}
	}

	// The response shows what is stored, whichever request or node stored it. After this request's own success, that needs no read.
	if validated, ok := deferred.validated(); ok {
		c.Status = Proved.Challenge.To
		c.Validated = validated
		return challengeReply(req.dir, c), nil
	}
	if _, c, err = s.ownChallenge(ctx, req); err != nil {
		return nil, err
	}

	return challengeReply(req.dir, c), nil
}

// ownChallenge reads the challenge in the URL, with its authorization. A challenge of another account is treated as if it did not exist.
func (s *Server) ownChallenge(ctx context.Context, req *request) (Authz, Challenge, error) {
	a, err := earlyOr(&req.earlyAuthz, func() (Authz, error) { return s.cfg.Storage.Orders.ACMEAuthzByChallenge(ctx, req.id) })
	if err != nil && !errors.Is(err, audit.ErrNotFound) {
		return Authz{}, Challenge{}, fmt.Errorf("reading challenge: %w", err)
	}
	if err == nil && a.Account == req.account.ID {
		for _, c := range a.Challenges {
			if c.ID == req.id {
				return a, c, nil
			}
		}
	}

	return Authz{}, Challenge{}, noSuch("challenge")
}

// isDecidableBy reports whether a challenge can still decide the authorization: the authorization is pending, and no other challenge was
// answered.
func (a Authz) isDecidableBy(challenge string) bool {
	return a.Status == Pending &&
		!slices.ContainsFunc(a.Challenges, func(c Challenge) bool { return c.ID != challenge && c.Status != Pending })
}
