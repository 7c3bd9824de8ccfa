package agent

import (
	"context"
	"errors"
	"sync"
	"time"
)

const (
	maxGroup = 32 // digests that the server takes in one request
	// A request that takes this long, as to a distant HSM, no longer holds up the next.
	overtakeAfter = 25 * time.Millisecond
)

// Groups sends concurrent digests of one key in one request, because a request costs more than a P-256 signature. Digests that arrive
// during a request form the next request, so a caller who is alone never waits.
type Groups struct {
	// Send returns the signatures of the digests in order, or of the first digests.
	Send func(ctx context.Context, digests [][]byte) ([][]byte, error)

	mu     sync.Mutex
	newest *group
}

type group struct {
	digests [][]byte
	sent    bool

	answered   chan struct{}
	signatures [][]byte
	err        error
}

// Sign returns the signature of one digest. Each request is made with the context of its first caller.
func (g *Groups) Sign(ctx context.Context, digest []byte) ([]byte, error) {
	for {
		ours, position, before := g.join(digest)
		if position == 0 {
			g.send(ctx, ours, before)
		}

		switch <-ours.answered; {
		case ours.err != nil:
			return nil, ours.err
		case position < len(ours.signatures):
			return ours.signatures[position], nil
		case len(ours.signatures) == 0:
			return nil, errors.New("the server's answer has no signature")
		}
	}
}

// join adds a digest to the group that is forming. If that takes a new group, it also returns the previous group.
func (g *Groups) join(digest []byte) (ours *group, position int, before *group) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.newest == nil || g.newest.sent || len(g.newest.digests) == maxGroup {
		before, g.newest = g.newest, &group{answered: make(chan struct{})}
	}
	g.newest.digests = append(g.newest.digests, digest)
	return g.newest, len(g.newest.digests) - 1, before
}

func (g *Groups) send(ctx context.Context, ours, before *group) {
	defer close(ours.answered)

	if before != nil {
		select {
		case <-before.answered:
		case <-time.After(overtakeAfter):
		}
	}

	g.mu.Lock()
	ours.sent = true
	g.mu.Unlock()
	ours.signatures, ours.err = g.Send(ctx, ours.digests)
}
