package witness_test

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/mod/sumdb/tlog"

	"chancery/audit/cosign"
	"chancery/audit/witness"
	"chancery/test/fake/fakewitness"
	"chancery/test/kit/expect"
)

func witnessAt(host string) witness.Witness {
	return witness.Witness{Key: must(cosign.ParseKey(fakewitness.New("one.example").Key())), URL: &url.URL{Scheme: "https", Host: host}}
}

// submitOnce runs a submitter until it is idle, and stops it. It returns the state of the witness, and what was logged.
func submitOnce(t *testing.T, ledger *memoryLog, w witness.Witness, transport http.RoundTripper) (state witness.State, logged string) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		ledger.signed = ledger.grow(3).N
		submitter := witness.NewSubmitter(ledger, []witness.Witness{w}, &http.Client{Transport: transport},
			slog.New(slog.NewTextHandler(&log, nil)))

		ctx, stop := context.WithCancel(t.Context())
		go func() {
			synctest.Wait()
			stop()
		}()
		expect.ErrorIs(t, "Run", submitter.Run(ctx), nil)
		state, logged = submitter.States()[0], log.String()
	})
	return state, logged
}

func TestInvalidURLIsTheWitnessesFailure(t *testing.T) {
	w := witnessAt("one example")

	state, _ := submitOnce(t, newLog(), w, answering{})
	expect.Error(t, "submitting", state.Failure, "invalid URL escape")
	_, _, err := w.LastCosigned(t.Context(), &http.Client{Transport: answering{}}, origin)
	expect.Error(t, "LastCosigned", err, "invalid URL escape")
}

func TestShutdownIsNoFailureOfAWitness(t *testing.T) {
	var hanging hosts
	hanging.Store("one.example", http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }))

	state, logged := submitOnce(t, newLog(), witnessAt("one.example"), &hanging)
	expect.ErrorIs(t, "the failure", state.Failure, nil)
	expect.Equal(t, "the log", logged, "")
}

func TestContradictionStandsIfRecoveriesCannotBeRead(t *testing.T) {
	ledger := newLog()
	ledger.failing = "RecoveryOf"
	ahead := answering{http.StatusConflict, func() io.Reader { return strings.NewReader("9\n") }}

	state, logged := submitOnce(t, ledger, witnessAt("one.example"), ahead)
	expect.Equal(t, "the contradiction", state.Contradiction, &witness.Contradiction{Size: 9, Later: true})
	expect.Contains(t, "the log", logged, "recoveries cannot be read")
}

func TestBestOfEqualCheckpointsIsThatOfTheFirstWitness(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		text := fmt.Sprintf("%s\n3\n%s\n", origin, tlog.Hash{})
		for i, w := range []*fakewitness.Witness{s.one, s.two} {
			s.log.change(func() { s.log.notes[s.notes.Keys[i].String()] = text + "\n" + w.Cosign(text, 1) })
		}
		expect.Contains(t, "the note", must(s.notes.Best(t.Context(), 3)).Note, "one.example")
	})
}

func TestNoProofIsAskedOfACheckpointThatEndsBeforeTheEntry(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		s.checkpoint(3)
		waiter := s.waiter()
		waiter.Prove = func(_ context.Context, index, size uint64) (tlog.RecordProof, error) {
			t.Errorf("a proof of entry %d in a tree of %d was asked for", index, size)
			return nil, errDatabase
		}

		_, err := waiter.Await(t.Context(), s.quorum(1), cosign.Entry{Origin: origin, Index: 3})
		expect.Error(t, "Await", err, "no cosignature")
	})
}

func TestUnchangedCheckpointTakesOneRequest(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		s.checkpoint(3)
		var requests atomic.Int32
		s.hosts.Store("one.example", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			requests.Add(1)
			s.one.ServeHTTP(w, r)
		}))

		s.pass(time.Minute)
		expect.Equal(t, "the requests in a minute", requests.Load(), 1)
	})
}

func TestRunEndsOnlyAfterItsRequests(t *testing.T) {
	var ended atomic.Bool
	var slow hosts
	slow.Store("one.example", http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		<-r.Context().Done()
		time.Sleep(time.Second)
		ended.Store(true)
	}))

	submitOnce(t, newLog(), witnessAt("one.example"), &slow)
	expect.Equal(t, "whether the request has ended", ended.Load(), true)
}
