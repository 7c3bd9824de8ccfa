package acme

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"runtime/debug"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"chancery/acme/validation"
	"chancery/audit"
	"chancery/internal/refusal"
)

// The pauses between attempts to finish what was left in processing.
const (
	firstPause = time.Second
	longPause  = 30 * time.Second
	resumePage = 1000
	// rescanInterval is how often a node looks for work left by a node that has stopped.
	rescanInterval = 15 * time.Second
)

// Run runs the validations, resumes the challenges and orders that a crash or a fault has left in processing, and purges old
// orders. When ctx is done it finishes what it has started and returns nil.
func (s *Server) Run(ctx context.Context) error {
	s.validations.open(ctx)
	defer s.validations.drain()

	var purging sync.WaitGroup
	defer purging.Wait()
	purging.Go(func() { s.purger.run(ctx) })

	pause := firstPause
	rescan := time.NewTicker(rescanInterval)
	defer rescan.Stop()

	for {
		more, err := s.resume(ctx)
		switch {
		case ctx.Err() != nil:
			return nil
		case err != nil:
			s.cfg.Log.Error("acme: unfinished orders and challenges must wait", "err", err, "pause", pause)
			more = true
		default:
			pause = firstPause
		}

		// While work remains, the loop backs off exponentially and ignores wake-ups. Otherwise each request that hits a broken
		// database would cause another attempt.
		var timer <-chan time.Time
		wake := s.wake
		if more {
			timer = time.After(pause)
			wake = nil
			pause = min(2*pause, longPause)
		}

		select {
		case <-timer:
		case <-wake:
		case <-rescan.C:
			s.leftovers.listed = false
		case <-ctx.Done():
			return nil
		}

		if ctx.Err() != nil {
			return nil
		}
	}
}

// leftovers are the orders that this process knows to be left in processing, and means to resume. Each has the serial of the
// attempt that ended, or "" if that is not known. If the order has another serial by now, another node has resumed it.
type leftovers struct {
	mu     sync.Mutex
	orders map[string]string // the serial, by the order's ID
	listed bool              // false makes Run scan the database for more; only Run uses it
}

func (l *leftovers) add(id, serial string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.orders[id] = serial
}

func (l *leftovers) remove(id string) { l.mu.Lock(); defer l.mu.Unlock(); delete(l.orders, id) }

func (l *leftovers) all() map[string]string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return maps.Clone(l.orders)
}

// markLeftover tells Run of an order that was left in processing with a serial.
func (s *Server) markLeftover(id, serial string) {
	s.leftovers.add(id, serial)
	s.resumeSoon()
}

// resumeSoon makes Run look for what is in processing.
func (s *Server) resumeSoon() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// resume starts the validations and finishes the orders that were left in processing. more reports whether work remains.
func (s *Server) resume(ctx context.Context) (more bool, err error) {
	challenges, err := s.cfg.Storage.Backlog.ACMEProcessingChallenges(ctx, resumePage)
	if err != nil {
		return true, fmt.Errorf("listing challenges in processing: %w", err)
	}

	// Some of these are still being validated. The dispatcher drops the validations that run here; if one runs on another node, the result
	// that is stored first counts.
	more = len(challenges) == resumePage
	for _, v := range challenges {
		if !s.validations.reserve(v.Account, v.source) {
			more = true
			continue
		}
		s.validations.start(v)
	}

	// The storage leaves out orders whose serial has an open intent, so this scan takes none that a node is still signing. Orders
	// from markLeftover have not passed that filter; resumeOrder says why they cannot get two certificates either.
	if !s.leftovers.listed {
		orders, err := s.cfg.Storage.Backlog.ACMEProcessingOrders(ctx, resumePage)
		if err != nil {
			return true, fmt.Errorf("listing orders in processing: %w", err)
		}
		for _, o := range orders {
			s.leftovers.add(o.ID, o.Serial)
		}
		s.leftovers.listed = len(orders) < resumePage
	}

	var g errgroup.Group
	g.SetLimit(8)

	for id, serial := range s.leftovers.all() {
		g.Go(func() error {
			unlock, busy := s.issuing.tryLock(id)
			if busy != nil { // a finalize request has the order; it stays in the list for the next round
				return nil
			}
			defer unlock()

			err := s.resumeOrder(ctx, id, serial)
			if err == nil {
				s.leftovers.remove(id)
			}

			return err
		})
	}

	err = g.Wait()
	ordersRemain := !s.leftovers.listed || len(s.leftovers.all()) > 0
	return more || ordersRemain, err
}

// resumeOrder issues the stored CSR of an order under a new serial, or fails the order if that can never succeed. serial is the serial of
// the attempt that ended, or "". It is never used again: its intent ends as failed or as an orphan.
//
// It returns nil if nothing is left for this node to do, and an error if the order must be tried again.
func (s *Server) resumeOrder(ctx context.Context, id, serial string) error {
	if err := ctx.Err(); err != nil {
		return err
	}

	// A shutdown does not interrupt an issuance that has begun, which would leave another orphan.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), issueTime)
	defer cancel()

	o, err := s.cfg.Storage.Orders.ACMEOrder(ctx, id)
	if err != nil {
		return fmt.Errorf("reading order: %w", err)
	}
	finished := o.Status != Processing
	takenOver := serial != "" && o.Serial != serial
	if finished || takenOver {
		return nil
	}

	// Several nodes may get here at once. OrderProcessing is a compare-and-swap on the old serial, so only one of them signs.
	//
	// If serial is "", as after a panic, o.Serial may belong to an attempt that another node is still signing, and this one takes
	// the order from it. OrderValid is a compare-and-swap on the serial too, so the other attempt cannot commit. Its certificate
	// is never released, and is revoked as an orphan.
	var tried string
	failed := s.recoverPanic("resuming order", func() (err error) { tried, err = s.issue(ctx, o, o.CSR, finalizer{}); return err })
	if failed == nil {
		s.cfg.Log.Info("acme order resumed", "order", id)
		return nil
	}

	// A failure that would recur makes the order invalid, for the reason in why. Any other is tried again later.
	var denial *refusal.Error
	var why *Problem
	switch {
	case errors.As(failed, &why): // e.g. CAA records that were changed meanwhile
	case errors.As(failed, &denial) && denial.Code != refusal.IssuerUnavailable:
		why = problemOfRefusal(denial)
	case errors.Is(failed, errPanic): // the order would fail in the same way forever
		why = problem(http.StatusInternalServerError, ServerInternal,
			"the server failed to issue the certificate; its log says why; create a new order")
	case errors.Is(failed, audit.ErrConflict):
		// The compare-and-swap failed. If the order is unchanged, the cause is its account or one of its authorizations.
		after, err := s.cfg.Storage.Orders.ACMEOrder(ctx, id)
		if err != nil {
			return fmt.Errorf("reading order: %w", err)
		}
		if after.Status != Processing || after.Serial != o.Serial {
			return nil // another node has the order
		}
		why = problem(http.StatusForbidden, Unauthorized,
			"the account or an authorization of the order is no longer valid; create a new order")
	default:
		// If this attempt committed its intent, the order has the new serial. The next round must not take that serial for another node's.
		if after, err := s.cfg.Storage.Orders.ACMEOrder(ctx, id); err == nil && after.Serial == tried {
			s.leftovers.add(id, tried)
		}
		return failed
	}

	// The order is failed under the serial that it has now, unless that belongs to another node's attempt.
	previous := o.Serial
	if o, err = s.cfg.Storage.Orders.ACMEOrder(ctx, id); err != nil {
		return fmt.Errorf("reading order: %w", err)
	}
	ours := o.Serial == previous || o.Serial == tried
	triedUnknown := errors.Is(failed, errPanic)
	if !ours && !triedUnknown {
		return nil
	}

	s.cfg.Log.Warn("acme order could not be resumed", "order", id, "err", failed)
	err = s.cfg.Ledger.Write(ctx, OrderInvalid{ID: id, Serial: o.Serial, Error: why})
	if err != nil && !errors.Is(err, audit.ErrConflict) {
		return fmt.Errorf("storing that order failed: %w", err)
	}

	return nil
}

// errPanic replaces a panic that was recovered and logged.
var errPanic = errors.New("panic")

// recoverPanic runs f, and turns a panic into errPanic. What Run works on is still in the database after a restart, so one object
// that makes it panic would otherwise cause a crash loop.
func (s *Server) recoverPanic(what string, f func() error) (err error) {
	defer func() {
		if v := recover(); v != nil {
			s.cfg.Log.Error("acme: panic", "at", what, "err", fmt.Sprint(v), "stack", string(debug.Stack()))
			err = errPanic
		}
	}()
	return f()
}

// failureCost returns what a failed validation takes from the account's rate limit. The charge never refuses, because the failure
// must be stored even if the limit is exhausted.
func (s *Server) failureCost(ctx context.Context, v PendingValidation) []Charge {
	dir, err := s.dirs.byName(ctx, v.Provisioner)
	if err != nil {
		return nil
	}
	cost := s.limits.failureCost(dir, v.Account)
	for i := range cost {
		cost[i].Always = true
	}
	return cost
}

// runValidation runs one validation and stores its result: step 4 of the package comment. It reports false if the server itself
// failed, so that the validation must be repeated.
func (s *Server) runValidation(ctx context.Context, v PendingValidation) bool {
	a, err := s.cfg.Storage.Orders.ACMEAuthzByChallenge(ctx, v.Challenge.ID)
	if err != nil {
		s.cfg.Log.Error("acme validation must wait", "challenge", v.Challenge.ID, "err", err)
		return false
	}
	if !a.isDecidableBy(v.Challenge.ID) { // the authorization was decided while this waited in the queue
		return true
	}

	var r validation.Report
	if a.At(s.cfg.Now()) == Pending {
		err = s.recoverPanic("validation", func() (err error) { r, err = s.prover.validate(ctx, v); return err })
	} else {
		// Otherwise old rows that are restored would turn a forgotten DNS record into a new proof.
		r.Failure = &validation.Failure{Kind: validation.Unauthorized, Detail: "the authorization has expired; create a new order"}
	}

	// A panic would recur, so it fails the challenge. An error, such as a policy that cannot be read, decides nothing.
	p := problemOfFailure(r.Failure)
	switch {
	case errors.Is(err, errPanic):
		p = problem(http.StatusInternalServerError, ServerInternal, "the server failed to validate the name; its log says why")
	case err != nil:
		s.cfg.Log.Error("acme validation must wait", "challenge", v.Challenge.ID, "err", err)
		return false
	}

	c := v.Challenge
	var result audit.RowChange = ChallengeValid{
		ID:        c.ID,
		Authz:     c.Authz,
		Steps:     r.Steps,
		Validated: s.cfg.Now(),
		Expires:   s.cfg.Now().Add(s.cfg.AuthzLifetime),
	}

	if p != nil {
		id := identifier(v.Name)
		p.Subproblems = []*Problem{{Type: p.Type, Detail: p.Detail, Identifier: &id}}
		result = ChallengeInvalid{ID: c.ID, Authz: c.Authz, Steps: r.Steps, Error: p, Cost: s.failureCost(ctx, v)}
	}

	// One transaction changes the challenge, its authorization and the order. A crash before it loses only the work of
	// validating.
	err = v.start.write(ctx, s.cfg.Ledger, result)
	switch {
	case err == nil:
		s.cfg.Log.Debug("acme validation", "challenge", c.ID, "name", v.Name, "ok", p == nil)
	case errors.Is(err, audit.ErrConflict): // deactivated in the meantime, or another node was faster
	default:
		s.cfg.Log.Error("acme validation could not be stored and will be repeated", "challenge", c.ID, "err", err)
		return false
	}

	return true
}
