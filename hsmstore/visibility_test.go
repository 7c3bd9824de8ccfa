package hsmstore_test

import (
	"context"
	"testing"

	"chancery/hsmstore"
	"chancery/hsmstore/internal/storetest"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
)

// readingOnce returns a store whose HSM m1 shows a worker only the objects that were there at its start.
func readingOnce(t *testing.T, change ...func(*hsmstore.Config)) *simulated {
	s := copySimulated(t)
	s.Change("m1", func(token *storetest.Token) { token.ReadsOnce = true })
	s.open(change...)
	return s
}

func (s *simulated) starts() []uint64 { return []uint64{s.status("m1").Starts, s.status("m2").Starts} }

func TestOnlyAWorkerThatMissesAChangeOfItsTokenIsRestarted(t *testing.T) {
	t.Parallel()
	s := readingOnce(t)

	expect.ErrorIs(t, "GenerateKey", s.generateKey(documentKey("new")), nil)
	expect.Equal(t, "the starts after a generation", s.starts(), []uint64{2, 1})

	expect.ErrorIs(t, "Destroy", errorOf(s.destroy("new")), nil)
	expect.Equal(t, "the starts after a destruction", s.starts(), []uint64{3, 1})
	s.expectLog("hsm=m1 from=up to=starting")
}

func TestWorkerThatStillSeesAnUnrecordedCopyIsRestarted(t *testing.T) {
	t.Parallel()
	s := newSimulated(t)
	s.interruptGeneration()
	s.Change("m2", func(token *storetest.Token) { token.ReadsOnce = true })
	s.open()

	expect.ErrorIs(t, "Destroy", errorOf(s.destroy("new")), nil)
	expect.Equal(t, "the starts", s.starts(), []uint64{1, 2})
}

func TestNewKeyIsNotProvedWithoutTheWorkerThatWouldSeeIt(t *testing.T) {
	t.Parallel()

	for what, create := range map[string]func(*simulated) error{
		"a generation": func(s *simulated) error { return s.generateKey(documentKey("new", "m1")) },
		"an import":    func(s *simulated) error { return s.importKey(importSpec("m1")) },
	} {
		s := readingOnce(t)
		ctx, cancel := context.WithCancel(s.ctx)
		s.ctx = ctx
		s.Always("m1: start a worker", func() error {
			cancel()
			return storetest.ErrInjected
		})

		expect.Error(t, what, create(s), "HSM m1 did not come up again to read new keys")
	}
}

func TestVendorsClusterIsAskedAgainForANewKey(t *testing.T) {
	t.Parallel()
	const reason = "registering keys with HSM m1"

	t.Run("while the key is missing", func(t *testing.T) {
		t.Parallel()
		s := readingOnce(t, native("m1"))
		s.Reset()
		s.At(storetest.Step{Name: "m1: load", Nth: 2}, storetest.Failing)

		// On a busy machine the time for a restart may have come, whose worker then gets that load.
		if err := s.generateKey(documentKey("new", "m1")); s.status("m1").Starts == 1 {
			expect.Error(t, "GenerateKey", err, reason)
		}
	})

	t.Run("after a proof has failed", func(t *testing.T) {
		t.Parallel()
		s := newSimulated(t, native("m1"))
		s.Next("m1: sign", func() error {
			s.Fail("m1: load")
			return storetest.ErrInjected
		})

		expect.Error(t, "GenerateKey", s.generateKey(documentKey("new", "m1")), reason)
	})
}

func TestCardSignsNothingWhileItGeneratesAKey(t *testing.T) {
	t.Parallel()
	s := copySimulated(t)
	s.HSMs[0].Module = "opensc-pkcs11.so"
	s.open(native("m1"))

	must(s.generateKey(documentKey("elsewhere", "m2")))
	expect.Equal(t, "the starts after a generation on another HSM", s.starts(), []uint64{1, 1})

	s.drain("m2")
	op := s.beginPapers()
	release := s.hold("m1: generate")
	generated := inBackground(func() error { return s.generateKey(documentKey("new", "m1")) })
	s.awaitSteps("m1: generate", 1)

	expect.Equal(t, "whether the card is paused", s.status("m1").Paused, true)
	_, err := s.key("papers").Begin(cancelled(), digestRequest())
	expect.Error(t, "Begin at the start of the pause", err, "waiting for an HSM that holds key papers")

	// A generation that fails restarts no worker, so only the end of the pause can wake the signature.
	signed := s.waitForAnHSM(op)
	s.Fail("entry key-generate event")
	release()

	expect.Error(t, "GenerateKey", await.Receive(t, "the generation", generated), injected)
	expect.ErrorIs(t, "the signature", await.Receive(t, "the signature", signed), nil)
}

func TestBeginWaitsOnlyForAWorkerThatHasJustExited(t *testing.T) {
	t.Parallel()
	s := newSimulated(t, native("m1")) // which is waited for longer than this test can take
	s.drain("m2")
	s.takeDown("m1")

	_, err := s.key("papers").Begin(cancelled(), digestRequest())
	expect.Error(t, "Begin while the worker restarts", err, "waiting for an HSM that holds key papers")

	s.drain("m1")
	expect.Error(t, "Begin while all are drained", s.signPapers(), "no HSM that holds key papers is up")
	s.expectInOrder()
}
