package acme

import (
	"context"
	"sync"
)

// A read from a distant database takes a round trip. So a request begins its reads together, as soon as it knows what it will need.

// earlyReads are the reads that one request has begun.
type earlyReads struct {
	allowed int // how many more may begin at once; the others wait until their result is needed
	running sync.WaitGroup
}

// mostEarlyReads keeps an order with many names from taking all connections.
const mostEarlyReads = 8

func (s *Server) newEarlyReads() *earlyReads {
	if !s.cfg.Storage.Remote {
		return &earlyReads{}
	}
	return &earlyReads{allowed: mostEarlyReads}
}

// wait must be called before the context of the reads ends, which would break their connections.
func (e *earlyReads) wait() { e.running.Wait() }

// readEarly begins a read, and returns the function that waits for its result.
func readEarly[T any](e *earlyReads, read func() (T, error)) func() (T, error) {
	result := sync.OnceValues(read)
	if e.allowed > 0 {
		e.allowed--
		e.running.Go(func() {
			defer func() { _ = recover() }() // result panics again in the request's own goroutine
			_, _ = result()
		})
	}
	return result
}

// checkEarly is [readEarly] for a read without a value.
func checkEarly(e *earlyReads, check func() error) func() error {
	result := readEarly(e, func() (struct{}, error) { return struct{}{}, check() })
	return func() error {
		_, err := result()
		return err
	}
}

// objectKind is what the ID in the URL of an endpoint names.
type objectKind int

const (
	noObject objectKind = iota
	anOrder
	anAuthz
	aChallenge
)

// beginReads begins what a request needs besides its account. Nothing of it may be used before the request is authenticated.
func (s *Server) beginReads(ctx context.Context, req *request, object objectKind) {
	orders := s.cfg.Storage.Orders
	switch object {
	case anOrder:
		req.earlyOrder = readEarly(req.reads, func() (Order, error) { return orders.ACMEOrder(ctx, req.id) })
	case anAuthz:
		req.earlyAuthz = readEarly(req.reads, func() (Authz, error) { return s.readAuthz(ctx, req.id) })
	case aChallenge:
		req.earlyAuthz = readEarly(req.reads, func() (Authz, error) { return orders.ACMEAuthzByChallenge(ctx, req.id) })
	}
}

// earlyOr returns the result of an early read the first time, and reads again from then on.
func earlyOr[T any](early *func() (T, error), read func() (T, error)) (T, error) {
	if *early != nil {
		read = *early
		*early = nil
	}
	return read()
}
