package audit

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"
)

// resolveCommitFor is how long the head is polled after a COMMIT without a clear answer.
const resolveCommitFor = 5 * time.Second

// resolveCommit finds out whether a COMMIT that gave no clear answer took effect, and returns nil if it did. Writing the batch
// again could duplicate it, so it reads the head instead. If that stays unreadable, the error wraps ErrDisk.
func (l *Ledger) resolveCommit(w *pendingBatch, cause error) error {
	// Rows without an entry leave no trace in the head. Their writer is told that it failed, and finds them when it retries.
	if w == nil || w.first == nil {
		return fmt.Errorf("%w: %w", ErrUnavailable, cause)
	}

	if err := l.awaitDatabase(); err != nil {
		return fmt.Errorf("%w: %w; reconnecting: %v", ErrDisk, cause, err)
	}

	for began := time.Now(); ; time.Sleep(50 * time.Millisecond) {
		head, err := l.st.Head(context.Background())
		switch {
		case err != nil: // try again
		case w.next.Equal(head):
			return nil
		case l.edge.Equal(head):
			return notCommitted(cause)
		case l.opt.Shared && head.Size > l.edge.Size():
			// Other nodes have written since. The batch was committed if its first entry is in its place.
			var next []byte
			next, err = l.nextEntryUnder(head)
			switch {
			case errors.Is(err, ErrTampered):
				return err
			case err != nil: // try again
			case bytes.Equal(next, w.first):
				return nil
			default:
				return notCommitted(cause)
			}
		default:
			return otherHead(head.Size, l.edge.Size())
		}

		if time.Since(began) > resolveCommitFor {
			return fmt.Errorf("%w: %w; reading the head: %v", ErrDisk, cause, err)
		}
	}
}

// notCommitted is the error for a COMMIT whose outcome was in doubt, and is now known.
func notCommitted(cause error) error {
	text := strings.TrimPrefix(cause.Error(), ErrUncertain.Error()+": ")
	return fmt.Errorf("%w: COMMIT did not take effect: %s", ErrUnavailable, text)
}

// nextEntryUnder returns the first entry that this node does not have yet. Only the head is authentic, so all new entries must produce it.
func (l *Ledger) nextEntryUnder(head Head) (next []byte, err error) {
	tree := l.edge.clone()
	err = l.st.Leaves(context.Background(), l.edge.Size(), head.Size, func(index uint64, leaf []byte) error {
		if index == l.edge.Size() {
			next = bytes.Clone(leaf)
		}
		tree.Add(LeafHash(leaf))
		return nil
	})
	if err != nil {
		return nil, err
	}

	if !tree.Equal(head) {
		return nil, otherEntries(l.edge.Size(), head.Size)
	}
	return next, nil
}

// awaitDatabase waits for the end of an outage. The callers of the batch in doubt must wait too, but all others are refused meanwhile.
func (l *Ledger) awaitDatabase() error {
	for pause := 10 * time.Millisecond; ; pause = min(2*pause, time.Second) {
		outage := l.st.Reconnect(context.Background())
		if !errors.Is(outage, ErrUnavailable) {
			return outage
		}

		for over := time.After(pause); over != nil; {
			select {
			case it := <-l.queue:
				if it.claim() {
					it.fail(outage)
				}
			case <-over:
				over = nil
			}
		}
	}
}
