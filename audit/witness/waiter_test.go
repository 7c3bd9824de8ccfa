package witness_test

import (
	"context"
	"fmt"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/mod/sumdb/tlog"

	"chancery/audit/cosign"
	"chancery/audit/witness"
	"chancery/test/fake/fakewitness"
	"chancery/test/kit/expect"
)

func (s *scene) waiter() witness.Waiter {
	prove := func(_ context.Context, index, size uint64) (tlog.RecordProof, error) {
		s.log.mu.Lock()
		defer s.log.mu.Unlock()
		return tlog.ProveRecord(int64(size), int64(index), s.log)
	}
	return witness.Waiter{Submitter: s.submitter, Storage: s.log, Prove: prove, Expedite: func() { s.expedited.Add(1) }}
}

func (s *scene) quorum(need int) *cosign.Quorum {
	return must(cosign.NewQuorum([]string{s.one.Key(), s.two.Key()}, need))
}

// await appends an entry and begins to wait for it. The result is that of the signer's check.
func (s *scene) await(q *cosign.Quorum) <-chan error {
	index := s.log.grow(1).N - 1
	entry := cosign.Entry{Origin: origin, Index: uint64(index), Leaf: fmt.Append(nil, index)}

	result := make(chan error, 1)
	go func() {
		sightings, err := s.waiter().Await(s.t.Context(), q, entry)
		if err == nil {
			err = q.Check(sightings, entry, time.Time{})
		}
		result <- err
	}()

	synctest.Wait()
	return result
}

func TestEntryWaitsForACheckpointThatCoversIt(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		s.checkpoint(3)
		result := s.await(s.quorum(2))
		expect.Equal(t, "the results before the next checkpoint", len(result), 0)

		s.pass(time.Second)
		expect.Equal(t, "the requests for a checkpoint", s.expedited.Load(), 1)

		s.checkpoint(2)
		expect.Equal(t, "the results right after it", len(result), 1)
		expect.ErrorIs(t, "Await", <-result, nil)
	})
}

func TestWitnessesMayHaveSeenAnEntryInDifferentCheckpoints(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		s.hosts.Store("two.example", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			time.Sleep(3 * time.Second)
			s.two.ServeHTTP(w, r)
		}))
		s.checkpoint(1)

		result := s.await(s.quorum(2))
		for range 10 {
			s.checkpoint(1)
			s.pass(700 * time.Millisecond)
		}
		expect.ErrorIs(t, "Await", <-result, nil)
		s.pass(witness.Timeout)
	})
}

func TestWaitingEndsWhenTheQuorumCannotBeMet(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		s.two.Fail(http.StatusBadGateway)
		both, either := s.await(s.quorum(2)), s.await(s.quorum(1))
		s.checkpoint(0)

		expect.Error(t, "Await for both", <-both, "witness two.example: it answers with status 502")
		expect.ErrorIs(t, "Await for either", <-either, nil)
		expect.Error(t, "Ready for both", s.waiter().Ready(s.quorum(2)), "two.example")
		expect.ErrorIs(t, "Ready for either", s.waiter().Ready(s.quorum(1)), nil)

		s.two.Fail(0)
		s.pass(witness.Timeout)
		expect.ErrorIs(t, "Ready once it is back", s.waiter().Ready(s.quorum(2)), nil)
	})
}

func TestWaitingIsBounded(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		expect.Error(t, "Await without a checkpoint", <-s.await(s.quorum(1)), "no cosignature of one.example, two.example came within 15s")
	})
}

func TestWitnessThatIsNotInTheSettingsIsNamed(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		q := must(cosign.NewQuorum([]string{fakewitness.New("three.example").Key()}, 1))
		expect.Error(t, "Ready", s.waiter().Ready(q), "witness three.example: it is not in ledger.witnesses")
	})
}

func TestWaiterTriesAgainAfterAFailedProof(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		s.checkpoint(3)
		w := s.waiter()
		works := time.Now().Add(time.Second)
		w.Prove = func(ctx context.Context, index, size uint64) (tlog.RecordProof, error) {
			if time.Now().Before(works) {
				return nil, errDatabase
			}
			return s.waiter().Prove(ctx, index, size)
		}

		_, err := w.Await(t.Context(), s.quorum(2), cosign.Entry{Origin: origin, Index: 1, Leaf: []byte("1")})
		expect.Outcome(t, "Await", err, "")
	})
}
