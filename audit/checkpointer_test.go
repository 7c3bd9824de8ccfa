package audit_test

import (
	"context"
	"errors"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"chancery/audit"
	"chancery/test/kit/expect"
	"chancery/test/kit/inject"
	"chancery/test/kit/inject/filefaults"
)

func TestMalformedCheckpointKeyIsRefused(t *testing.T) {
	s := newMemoryStorage(1)
	malformed := []byte("no key")

	expect.Error(t, "VerifierKey", errorOf(audit.VerifierKey(s.origin(), malformed)), "checkpoint key: asn1")
	_, err := audit.OpenCheckpoint(s.signed(), s.origin(), [][]byte{s.signer.spki(), malformed})
	expect.Error(t, "OpenCheckpoint", err, "checkpoint key: asn1")
}

func TestCheckpointIsAnchoredOnceTheDiskWorksAgain(t *testing.T) {
	s := newMemoryStorage(2)
	anchor := filepath.Join(t.TempDir(), "anchor")
	c := audit.NewCheckpointer(s.openNode(t, audit.Options{}).Ledger, s, s.signer, anchor)

	filefaults.EachFault(t, "Sign", func() error { return c.Sign(t.Context()) })
	expect.Contains(t, "the anchor", readFile(anchor), s.checkpoint+"\n")
}

func TestOnlyANewCheckpointIsAnnounced(t *testing.T) {
	s := newMemoryStorage(2)
	c := audit.NewCheckpointer(s.openNode(t, audit.Options{}).Ledger, s, s.signer, "")
	var announced int
	c.OnSigned = func() { announced++ }

	expect.ErrorIs(t, "signing twice", errors.Join(c.Sign(t.Context()), c.Sign(t.Context())), nil)
	expect.Equal(t, "the announcements", announced, 1)
}

func TestFailedDiskEndsTheCheckpointer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newMemoryStorage(2)
		n := s.openNode(t, audit.Options{})
		c := audit.NewCheckpointer(n.Ledger, s, s.signer, "")

		s.failOnce("PutCheckpoint", audit.ErrDisk)
		expect.ErrorIs(t, "Sign", c.Sign(t.Context()), audit.ErrDisk)
		expect.ErrorIs(t, "the next Sign", c.Sign(t.Context()), audit.ErrDisk)
		expect.ErrorIs(t, "Run", c.Run(t.Context()), audit.ErrDisk)
		expect.Equal(t, "the checkpoint", s.checkpoint, "")
	})
}

func TestCheckpointerOfAHaltedLogWaitsQuietly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newMemoryStorage(2)
		n := s.openNode(t, audit.Options{})
		n.Halt(audit.ErrTampered)

		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		expect.ErrorIs(t, "Run", audit.NewCheckpointer(n.Ledger, s, s.signer, "").Run(ctx), nil)
		expect.Equal(t, "the attempts to sign", n.log.count("checkpoint not signed"), 0)
	})
}

func TestFailedCheckpointIsRetriedWithoutANewEntry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newMemoryStorage(2)
		n := s.runNode(t, audit.Options{})
		c := audit.NewCheckpointer(n.Ledger, s, s.signer, "")
		ended := inBackground(func() error { return c.Run(t.Context()) })
		t.Cleanup(func() { <-ended })

		s.failOnce("PutCheckpoint", errStorage)
		expect.ErrorIs(t, "appending", n.appendEvent(), nil)
		time.Sleep(2 * time.Second)

		expect.Equal(t, "the size of the checkpoint", must(c.Newest(t.Context())).Size, 3)
	})
}

func TestNewKeyCountsOnceAnEarlierCheckpointCoversIt(t *testing.T) {
	const waits = "it waits for an older key"

	for name, c := range map[string]struct {
		covered  uint64 // the size of the checkpoint by the first key; the new key is entry 1 of 3
		reason   string
		signsNew bool
	}{
		"no checkpoint":             {0, waits, false},
		"a checkpoint before it":    {1, waits, false},
		"a checkpoint with it":      {2, "", true},
		"a checkpoint of this head": {3, "", false},
	} {
		s := newMemoryStorage(1)
		notes := []string{"", s.signed()}
		signer := s.addCheckpointKey()
		notes = append(notes, s.signed())
		s.grow(3)
		notes = append(notes, s.signed())

		n := s.openNode(t, audit.Options{CheckpointKeyEntries: []uint64{signer.index}})
		err := inject.EachFault(t, name, func() error {
			s.checkpoint = notes[c.covered]
			return audit.NewCheckpointer(n.Ledger, s, signer, "").Sign(t.Context())
		})

		expect.Outcome(t, name, err, c.reason)
		expect.Equal(t, name+": whether the new key has signed", s.checkpoint != notes[c.covered], c.signsNew)
	}
}

func TestOpenReadsLaterCheckpointKeys(t *testing.T) {
	s := newMemoryStorage(1)
	signer := s.addCheckpointKey()

	sweep(t, "Open", func() error {
		return errorOf(audit.Open(t.Context(), s, audit.Options{CheckpointKeyEntries: []uint64{0, signer.index}}))
	})
}

func TestCheckpointWithoutASignatureIsNotStored(t *testing.T) {
	s := newMemoryStorage(2)
	unavailable := &lineSigner{line: func([]byte) audit.CheckpointLine { return audit.CheckpointLine{Err: errStorage} }}

	err := audit.NewCheckpointer(s.openNode(t, audit.Options{}).Ledger, s, unavailable, "").Sign(t.Context())

	expect.Error(t, "Sign", err, "checkpoint: malformed note")
	expect.Equal(t, "the checkpoint", s.checkpoint, "")
}

func TestCheckpointOfAnUnknownKeyReplacesNoneOfThisNode(t *testing.T) {
	s := newMemoryStorage(2)
	n := s.openNode(t, audit.Options{Shared: true})
	c := audit.NewCheckpointer(n.Ledger, s, s.signer, "")
	s.checkpoint = s.signedBy(newPlainStorage(1).signer)

	sweep(t, "Sign", func() error { return c.Sign(t.Context()) })
	expect.Equal(t, "whether this node has signed", n.HasSigned(s.checkpoint), true)
}

func TestMissingSignatureIsLoggedEveryTenMinutes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newMemoryStorage(2)
		n := s.runNode(t, audit.Options{})
		missing := func([]byte) []audit.CheckpointLine { return []audit.CheckpointLine{{Key: "other", Err: errStorage}} }
		c := audit.NewCheckpointer(n.Ledger, s, severalSigner{s.signer, missing}, "")

		var warnings []int
		for _, pause := range []time.Duration{0, 10*time.Minute - 1, 1} {
			time.Sleep(pause)
			expect.ErrorIs(t, "signing", errors.Join(n.appendEvent(), c.Sign(t.Context())), nil)
			warnings = append(warnings, n.log.count("lacks signatures"))
		}
		expect.Equal(t, "the warnings so far", warnings, []int{1, 1, 2})
	})
}

func TestProofsEndAtTheCheckpoint(t *testing.T) {
	s := newMemoryStorage(1)
	s.add([]byte("no leaf"))
	s.checkpoint = s.signed()
	c := audit.NewCheckpointer(s.openNode(t, audit.Options{}).Ledger, s, s.signer, "")
	keys := [][]byte{s.signer.spki()}

	expect.Error(t, "a proof of the next entry", errorOf(c.ProofText(t.Context(), 2)), "no checkpoint covers entry 2 yet")
	expect.ErrorIs(t, "a proof of a text", errorOf(audit.OpenProof(must(c.ProofText(t.Context(), 1)), s.origin(), keys)), audit.ErrLeaf)

	beyond := []byte("c2sp.org/tlog-proof@v1\nextra AA==\nindex 2\n\n" + s.checkpoint)
	expect.Error(t, "a proof beyond its checkpoint", errorOf(audit.OpenProof(beyond, s.origin(), keys)), "not below the size 2")

	parts := must(audit.ParseProof(beyond))
	expect.Equal(t, "the path of an entry beyond the tree", must(parts.Path(2)), nil)
}

func TestRollbackIsNamedByItsKind(t *testing.T) {
	s := newMemoryStorage(4)
	n := s.openNode(t, audit.Options{})

	for reason, note := range map[string]string{
		"of 3 audit log entries that differ": s.fork(2).signed(),
		"of 4 audit log entries that differ": s.fork(3).signed(),
		"the database has only 4":            s.fork(4).signed(),
	} {
		expect.Error(t, "CheckContinues", inject.EachFault(t, reason, func() error { return n.CheckContinues(t.Context(), note) }), reason)
	}
}

func TestMissingSignatureIsLoggedWithItsCause(t *testing.T) {
	s := newMemoryStorage(2)
	n := s.openNode(t, audit.Options{})
	missing := func([]byte) []audit.CheckpointLine { return []audit.CheckpointLine{{Key: "other", Err: errStorage}} }

	expect.ErrorIs(t, "Sign", audit.NewCheckpointer(n.Ledger, s, severalSigner{s.signer, missing}, "").Sign(t.Context()), nil)
	expect.Equal(t, "the warnings with the cause", n.log.count("other: "+errStorage.Error()), 1)
}

func TestMalformedCheckpointVouchesForNoNewKey(t *testing.T) {
	s := newMemoryStorage(1)
	signer := s.addCheckpointKey()
	s.grow(3)
	n := s.openNode(t, audit.Options{CheckpointKeyEntries: []uint64{signer.index}})

	// The row is damaged only while the signer is looked up.
	s.checkpoint = "damaged"
	s.on("LastCheckpoint", func() error {
		s.checkpoint = ""
		return nil
	})

	expect.ErrorIs(t, "Sign", audit.NewCheckpointer(n.Ledger, s, signer, "").Sign(t.Context()), audit.ErrTampered)
}

func TestCheckpointOfAnotherKeyIsNotCompared(t *testing.T) {
	s := newMemoryStorage(4)
	n := s.openNode(t, audit.Options{})

	expect.Error(t, "CheckContinues", n.CheckContinues(t.Context(), s.signedBy(newPlainStorage(1).signer)), "no verifiable signatures")
}
