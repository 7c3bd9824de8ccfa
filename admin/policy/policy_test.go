package policy_test

import (
	"context"
	"sync"
	"testing"
	"time"

	"chancery/admin/policy"
	"chancery/audit"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
)

// slowStorage has no policies, and takes a while to say so.
type slowStorage struct{ policy.Storage }

func (slowStorage) ActivePolicies(context.Context) ([]policy.Document, error) {
	time.Sleep(20 * time.Millisecond)
	return nil, nil
}

type otherNode struct {
	policy.Ledger
	wrote func(uint64, audit.Leaf)
}

func (n *otherNode) OnForeign(f func(uint64, audit.Leaf)) { n.wrote = f }

// After a change nobody gets the earlier policies, not even while another caller is loading the new ones.
func TestInForceDuringReload(t *testing.T) {
	var node otherNode
	book, err := policy.NewBook(t.Context(), &node, slowStorage{}, nil)
	if err != nil {
		t.Fatal(err)
	}

	earlier, err := book.InForce(t.Context())
	if err != nil {
		t.Fatal(err)
	}

	node.wrote(1, audit.Leaf{Op: audit.OpPolicy})
	var callers sync.WaitGroup
	for range 8 {
		callers.Go(func() {
			if set, err := book.InForce(t.Context()); err != nil || set == earlier {
				t.Errorf("the earlier policies, or %v", err)
			}
		})
	}
	callers.Wait()
}

// hangingStorage answers once, for the start. Later reads say that they have begun, and hang.
type hangingStorage struct {
	policy.Storage
	started bool
	reading chan struct{}
}

func (s *hangingStorage) ActivePolicies(ctx context.Context) ([]policy.Document, error) {
	if !s.started {
		s.started = true
		return nil, nil
	}
	close(s.reading)
	<-ctx.Done()
	return nil, ctx.Err()
}

// A caller with a deadline does not wait beyond it for another caller's reload.
func TestInForceWhileAReloadHangs(t *testing.T) {
	var node otherNode
	storage := &hangingStorage{reading: make(chan struct{})}
	book, err := policy.NewBook(t.Context(), &node, storage, nil)
	if err != nil {
		t.Fatal(err)
	}

	node.wrote(1, audit.Leaf{Op: audit.OpPolicy})
	go func() { _, _ = book.InForce(t.Context()) }()
	await.Receive(t, "the reload", storage.reading)
	ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
	defer cancel()

	failed := make(chan error, 1)
	go func() { _, err := book.InForce(ctx); failed <- err }()
	expect.ErrorIs(t, "InForce while the reload hangs", await.Receive(t, "the second caller", failed), context.DeadlineExceeded)
}
