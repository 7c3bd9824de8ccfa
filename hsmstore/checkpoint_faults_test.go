package hsmstore_test

import (
	"errors"
	"testing"

	"chancery/audit"
	"chancery/hsmstore"
	"chancery/hsmstore/internal/storetest"
	"chancery/hsmstore/protocol"
	"chancery/test/kit/expect"
)

func (s *simulated) signCheckpoint(signer audit.CheckpointSigner) ([]audit.CheckpointLine, error) {
	return signer.SignCheckpoint(s.ctx, s.Ledger.Head().Body(s.Ledger.Origin()))
}

func TestWorkerIsAskedForItsLastCheckpointOnlyWhenThatIsUnknown(t *testing.T) {
	t.Parallel()
	s := onOneHSM(t)
	signer := s.Store.CheckpointSigner()

	for range 2 {
		expect.ErrorIs(t, "SignCheckpoint", errorOf(s.signCheckpoint(signer)), nil)
	}
	expect.Equal(t, "the questions for two checkpoints", s.Count("m1: last checkpoint"), 1)
	expect.Equal(t, "the searches for a recovery", s.Count("read the recoveries"), 0)

	// The only key that can sign gets further attempts.
	s.Fail("m1: sign a checkpoint")
	expect.ErrorIs(t, "SignCheckpoint with a failure", errorOf(s.signCheckpoint(signer)), nil)
	expect.Equal(t, "the questions after a failure", s.Count("m1: last checkpoint"), 2)
}

func TestCheckpointGoesOnWithoutAKeyThatFails(t *testing.T) {
	t.Parallel()
	lastSigned := func(size uint64) func() error {
		return storetest.Replying(protocol.LastCheckpoint{Size: size, Body: [32]byte{1}})
	}

	for reason, prepare := range map[string]func(*simulated){
		"token refused this key: " + injected: func(s *simulated) { s.Fail("m2: last checkpoint") },
		"HSM is throttled: " + injected:       func(s *simulated) { s.Fail("m2: sign a checkpoint") },
		"the module has crashed": func(s *simulated) {
			s.Next("m2: last checkpoint", func() error { return errors.New("the module has crashed") })
		},
		"reading recoveries": func(s *simulated) {
			s.Next("m2: last checkpoint", lastSigned(1<<20))
			s.Fail("read the recoveries")
		},
	} {
		s := newSimulated(t)
		prepare(s)

		lines, err := s.signCheckpoint(s.Store.CheckpointSigner())
		if err != nil {
			t.Fatalf("SignCheckpoint: %v", err)
		}
		expect.ErrorIs(t, "the line of m1", lines[0].Err, nil)
		expect.Error(t, "the line of m2", lines[1].Err, reason)
	}
}

func TestCheckpointThatCannotBeProvedReachesNoWorker(t *testing.T) {
	t.Parallel()
	s := onOneHSM(t)
	signer := s.Store.CheckpointSigner()
	must(errorOf(s.signCheckpoint(signer)))
	s.grow(t, 1)

	_, err := signer.SignCheckpoint(s.ctx, checkpoint(s.Ledger.Origin(), s.Ledger.Head().Size, 1))
	expect.Error(t, "a checkpoint with another root", err, "the proof for a checkpoint cannot be made")

	_, err = signer.SignCheckpoint(s.ctx, checkpoint("other.example", 1, 1))
	expect.Error(t, "a checkpoint of another origin", err, "origin is not that of this audit log")
	expect.Equal(t, "the checkpoints that the worker was asked for", s.Count("m1: sign a checkpoint"), 1)
}

func TestCheckpointWaitsIfNoHSMIsUp(t *testing.T) {
	t.Parallel()
	s := newSimulated(t)
	s.drain("m1", "m2")
	s.ctx = cancelled()

	expect.Error(t, "SignCheckpoint", errorOf(s.signCheckpoint(s.Store.CheckpointSigner())), "waiting to sign a checkpoint")
}

func TestLinesOfACheckpointAreInTheOrderOfTheirKeysGeneration(t *testing.T) {
	t.Parallel()
	s := newSimulated(t)
	must(s.addHSM(s.HSM("a"), nil))

	expect.Equal(t, "the signers", s.signNextCheckpoint(t), []string{"checkpoint-m1", "checkpoint-m2", "checkpoint-a"})
}

func TestCheckpointIsReleasedOnlyAfterItsNonceIsStored(t *testing.T) {
	t.Parallel()
	const storing = "row record.SeenNonce"
	reused := func() error { return hsmstore.ErrNonceReused }

	t.Run("the database fails", func(t *testing.T) {
		s := onOneHSM(t)
		s.Fail(storing)

		expect.Error(t, "SignCheckpoint", errorOf(s.signCheckpoint(s.Store.CheckpointSigner())), "releasing a checkpoint: "+injected)
		expect.Equal(t, "the state of the key", s.key("checkpoint-m1").State(), hsmstore.KeyUsable)
	})

	t.Run("the nonce was used", func(t *testing.T) {
		s := onOneHSM(t)
		s.Next(storing, reused)

		expect.ErrorIs(t, "SignCheckpoint", errorOf(s.signCheckpoint(s.Store.CheckpointSigner())), hsmstore.ErrNonceReused)
		s.expectEntries(audit.OpKeyState, fields{
			audit.TagKey: hashField(s.key("checkpoint-m1").SPKIHash()), audit.TagKeyName: "checkpoint-m1",
			audit.TagState: "quarantined", audit.TagReason: "an ECDSA nonce served two messages",
		})
		s.expectSameAsRows()
	})

	t.Run("and the quarantine cannot be recorded", func(t *testing.T) {
		s := onOneHSM(t)
		s.Next(storing, reused)
		s.Fail("entry key-state event")

		expect.ErrorIs(t, "SignCheckpoint", errorOf(s.signCheckpoint(s.Store.CheckpointSigner())), hsmstore.ErrNonceReused)
		expect.Equal(t, "the state of the key", s.key("checkpoint-m1").State(), hsmstore.KeyQuarantined)
		s.expectLog("quarantine could not be recorded")
	})
}
