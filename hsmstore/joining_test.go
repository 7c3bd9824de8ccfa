package hsmstore_test

import (
	"context"
	"errors"
	"testing"

	"chancery/hsmstore"
	"chancery/hsmstore/internal/storetest"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
)

func TestJoiningHSMGetsNoWorkerAfterItsStartHasFailed(t *testing.T) {
	t.Parallel()
	s := newSimulated(t)
	s.Fail("m3: unwrap")
	expect.Error(t, "the first AddHSM", s.addHSM(s.HSM("m3"), nil), injected)

	s.Always("m3: start a worker", storetest.Failing)
	expect.Error(t, "the second AddHSM", s.addHSM(s.HSM("m3"), nil), "HSM m3 failed to start")
	expect.Equal(t, "whether m3 is supervised", s.hooks().Supervised("m3"), false)
}

func TestJoiningHSMGetsNoWorkerAfterItsCallerHasLeft(t *testing.T) {
	t.Parallel()
	s := newSimulated(t)
	s.Fail("m3: unwrap")
	expect.Error(t, "the first AddHSM", s.addHSM(s.HSM("m3"), nil), injected)

	s.cancelAt("m3: load")
	expect.ErrorIs(t, "the second AddHSM", s.addHSM(s.HSM("m3"), nil), context.Canceled)
	expect.Equal(t, "whether m3 is supervised", s.hooks().Supervised("m3"), false)
}

// cancelAt has the caller give up at the next request of a name to a worker, which never answers it.
func (s *simulated) cancelAt(step string) {
	ctx, cancel := context.WithCancel(s.ctx)
	s.ctx = ctx
	s.Next(step, func() error {
		cancel()
		<-s.t.Context().Done()
		return nil
	})
}

func TestJoiningReportsItsProgressAndServesNobodyBeforeItsEnd(t *testing.T) {
	t.Parallel()

	for _, attempt := range []string{"first", "repeated"} {
		s := newSimulated(t)
		if attempt == "repeated" {
			s.Fail("m3: unwrap")
			expect.Error(t, "the first AddHSM", s.addHSM(s.HSM("m3"), nil), injected)
			s.open(func(cfg *hsmstore.Config) { cfg.HSMs = append(cfg.HSMs, s.HSM("m3")) })
		}

		var got []string
		must(s.addHSM(s.HSM("m3"), func(step string) { got = append(got, step+" | "+string(s.status("m3").State)) }))

		expect.Equal(t, "the steps of the "+attempt+" attempt, with the state of the HSM", got[1:], []string{
			"worker is up, HSM is enrolled and still drained | joining",
			"key papers is copied | joining",
			"key issuing is copied | joining",
			"key papers passed its key proof | joining",
			"key issuing passed its key proof | joining",
			"every copy passed its key proof; the HSM now receives requests | up",
		})
		expect.Contains(t, "the first step", got[0], "token serial-m3 (Test simulated) found")
	}
}

func TestJoiningOfAnOfflineHSMReportsItsProgress(t *testing.T) {
	t.Parallel()
	s := newSimulated(t)

	var got []string
	must(s.addHSM(s.vault(), func(step string) { got = append(got, step) }))

	expect.Equal(t, "the steps", got, []string{
		"token serial-vault (Test simulated) found",
		"a new random user PIN is split among the officers",
		"worker is up, HSM is enrolled and still drained",
		"the HSM is offline and inactive; to use it: chancery hsm activate vault",
	})
}

// waitForAnHSM signs under an intent that was committed earlier, and returns once the signature has its slot.
func (s *simulated) waitForAnHSM(op *hsmstore.Operation) <-chan error {
	signed := inBackground(func() error { return errorOf(op.SignMessage(nil, op.Message(), nil)) })
	await.Until(s.t, "the signature waits", func() bool { return s.Store.Stats().Running == 1 })
	return signed
}

func (s *simulated) beginPapers() *hsmstore.Operation {
	op, err := s.key("papers").Begin(s.ctx, digestRequest())
	must(err)
	s.t.Cleanup(func() { op.Close() })
	return op
}

func TestSignatureThatWaitsGoesToTheNextHSMThatServes(t *testing.T) {
	t.Parallel()

	t.Run("after Admit", func(t *testing.T) {
		s := newSimulated(t)
		op := s.beginPapers()
		s.drain("m1", "m2")
		signed := s.waitForAnHSM(op)

		s.Next("entry member-state event", func() error {
			expect.Equal(t, "the state until the decision is recorded", s.status("m2").State, hsmstore.Joining)
			return nil
		})
		must(s.Store.Membership.Admit(s.ctx, "m2", "a test"))
		expect.ErrorIs(t, "the signature", await.Receive(t, "the signature", signed), nil)
	})

	t.Run("after AddHSM", func(t *testing.T) {
		s := newSimulated(t)
		op := s.beginPapers()

		var signed <-chan error
		must(s.addHSM(s.HSM("m3"), func(step string) {
			if step == "key issuing is copied" {
				must(errors.Join(s.Store.Membership.Fence(s.ctx, "m1", "a test"), s.Store.Membership.Fence(s.ctx, "m2", "a test")))
				signed = s.waitForAnHSM(op)
			}
		}))
		expect.ErrorIs(t, "the signature", await.Receive(t, "the signature", signed), nil)
	})
}
