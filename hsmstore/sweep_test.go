package hsmstore_test

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp/cmpopts"

	"chancery/hsmstore"
	"chancery/hsmstore/internal/storetest"
	"chancery/hsmstore/protocol"
	"chancery/test/kit/expect"
)

// faultSweep checks that an operation reports the failure of each of its steps, and leaves the store in order. It runs the operation once
// to find the steps, and then once for each step on a new store. A new request to an HSM or to the database is covered without a change.
type faultSweep struct {
	// prepare returns a store and the operation on it.
	prepare func(*testing.T) (*simulated, func() error)

	logged  []string // the steps whose failure the operation only logs
	ignored []string // the steps whose failure it does not notice, or hides behind another error

	// aheadOfRows is for an operation after whose failure memory and database may differ until a restart.
	aheadOfRows bool
}

func (w faultSweep) run(t *testing.T) {
	t.Parallel()

	s, operation := w.prepare(t)
	s.Reset()
	if err := operation(); err != nil {
		t.Fatalf("without a fault: %v", err)
	}
	steps := s.Taken()
	s.expectInOrder()
	s.expectSameAsRows()
	s.stop()

	for _, step := range steps {
		if !slices.Contains(w.ignored, step.Name) {
			t.Run(fmt.Sprint(step.Name, " ", step.Nth), func(t *testing.T) { w.failAt(t, step) })
		}
	}
}

// failedDelivery matches the warning of a store whose injected fault came while it brought the signer up to date for a worker.
var failedDelivery = regexp.MustCompile("the signer could not be told of the officers' decisions.*" + injected)

func (w faultSweep) failAt(t *testing.T, step storetest.Step) {
	s, operation := w.prepare(t)
	s.Reset()
	s.At(step, storetest.Failing)
	err := operation()

	switch {
	case err == nil && slices.Contains(w.logged, step.Name):
		s.expectLog(injected)
	case err == nil && failedDelivery.MatchString(s.Log.String()):
		// The workers go on with what the signer knows.
	default:
		expect.Error(t, "the operation", err, injected)
	}

	s.expectInOrder()
	if !w.aheadOfRows {
		s.expectSameAsRows()
	}
}

// expectInOrder checks that an operation has left nothing behind: no process, no slot of the queue, and no open intent.
func (s *simulated) expectInOrder() {
	s.t.Helper()

	for _, m := range s.Store.HSMs() {
		workers := 0
		if m.State == hsmstore.Up {
			workers = 1
		}
		expect.Equal(s.t, "the workers of "+m.Name+", which is "+string(m.State), s.Running(m.Name, protocol.WorkerCommand), workers)
		expect.Equal(s.t, "whether "+m.Name+" is supervised", s.hooks().Supervised(m.Name), m.State == hsmstore.Up)
		expect.Equal(s.t, "the outstanding requests of "+m.Name, m.Outstanding, 0)
	}

	keepers := 0
	workers := 0
	for _, m := range s.Store.HSMs() {
		if !m.Until.IsZero() {
			keepers++
		}
		if m.State == hsmstore.Up {
			workers++
		}
	}
	expect.Equal(s.t, "the ceremony processes", s.Running("", protocol.CeremonyCommand), keepers)
	expect.Equal(s.t, "the workers", s.Running("", protocol.WorkerCommand), workers)

	begun, running := s.hooks().Waiting()
	expect.Equal(s.t, "the operations that have begun", begun, 0)
	expect.Equal(s.t, "the signatures in progress", running, 0)
	expect.Equal(s.t, "the intents that the store means to close", s.hooks().OwnIntents(), 0)

	open, err := s.Ledger.OpenIntents(s.ctx)
	expect.ErrorIs(s.t, "OpenIntents", err, nil)
	expect.Equal(s.t, "the open intents", len(open), 0)
}

// expectSameAsRows checks that a restart would find the keys and HSMs as the store has them now.
func (s *simulated) expectSameAsRows() {
	s.t.Helper()

	stored := s.DB.Keys()
	slices.SortFunc(stored, func(a, b hsmstore.KeyRecord) int { return strings.Compare(a.Name, b.Name) })
	var loaded []hsmstore.KeyRecord
	for _, k := range s.Store.Keys() {
		loaded = append(loaded, k.KeyRecord)
	}
	expect.Equal(s.t, "the keys in memory", loaded, stored, cmpopts.EquateEmpty())

	standings := map[hsmstore.State]hsmstore.Standing{
		hsmstore.Up: hsmstore.StandingActive, hsmstore.Inactive: hsmstore.StandingActive, hsmstore.Out: hsmstore.StandingDrained,
		hsmstore.Fenced: hsmstore.StandingFenced,
	}
	got := map[string]hsmstore.Standing{}
	for _, m := range s.Store.HSMs() {
		got[m.Name] = standings[m.State]
		if errors.Is(m.Err, protocol.ErrRetired) {
			got[m.Name] = hsmstore.StandingRetired
		}
	}

	want := map[string]hsmstore.Standing{}
	for _, m := range s.DB.HSMs() {
		if m.Standing != hsmstore.StandingRemoved {
			want[m.Name] = m.Standing
		}
	}
	expect.Equal(s.t, "the HSMs in memory", got, want)
}
