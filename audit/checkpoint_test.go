package audit_test

import (
	"context"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"chancery/audit"
	"chancery/dbstore/tables"
	"chancery/test/kit/expect"
)

// severalSigner has lines of other keys beside that of the ledger's.
type severalSigner struct {
	softSigner
	more func(body []byte) []audit.CheckpointLine
}

func (s severalSigner) SignCheckpoint(ctx context.Context, body []byte) ([]audit.CheckpointLine, error) {
	lines, err := s.softSigner.SignCheckpoint(ctx, body)
	return append(lines, s.more(body)...), err
}

// A line that is missing, is wrong, or is by a key that no leaf names is dropped without further harm, and is logged once,
// not with each checkpoint. A key whose generation is recorded in the ledger under the officers' grant has its line; under
// that of genesis it has none.
func TestCheckpointLines(t *testing.T) {
	var log strings.Builder
	b := newLedger(t)
	b.stop()
	b.log = &log
	if err := b.open(); err != nil {
		t.Fatal(err)
	}
	other, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	spki, err := x509.MarshalPKIXPublicKey(other.Public())
	if err != nil {
		t.Fatal(err)
	}
	birth := func(grant [32]byte) uint64 {
		t.Helper()

		var f audit.Fields
		f.Bytes(audit.TagSPKI, spki)
		f.Hash(audit.TagKey, sha256.Sum256(spki))

		f.Uint8(audit.TagPurpose, uint8(audit.PurposeCheckpoint))
		f.Hash(audit.TagGrant, grant)
		a, err := b.ledger.Append(t.Context(), audit.Event(audit.OpKeyGenerate, f))
		if err != nil {
			t.Fatal(err)
		}

		return a.Index
	}
	var acts audit.Fields
	items := make([][]byte, len(genesisActs))
	for i, a := range genesisActs {
		items[i] = []byte(a)
	}
	acts.List(audit.TagActs, items...)
	proposal := audit.Digest("proposal", acts[0].Value)
	ofGenesis, ofOfficers := birth(audit.Digest("grant", proposal[:])), birth([32]byte{7})

	line := audit.CheckpointLine{Key: "checkpoint-gamma", SPKI: spki}
	var bad func(body []byte) audit.CheckpointLine
	c := audit.NewCheckpointer(b.ledger, b.db,
		severalSigner{b.signer, func(body []byte) []audit.CheckpointLine { return []audit.CheckpointLine{bad(body)} }}, "")
	signed := func(at uint64, message string) func([]byte) audit.CheckpointLine {
		return func(body []byte) audit.CheckpointLine {
			l := line
			sum := sha256.Sum256(append(body, message...))
			l.CreationEntry = at
			l.Signature, l.Err = ecdsa.SignASN1(rand.Reader, other, sum[:])
			return l
		}
	}
	for _, step := range []struct {
		what  string
		bad   func([]byte) audit.CheckpointLine
		lines int
	}{
		{"away", func([]byte) audit.CheckpointLine { l := line; l.Err = errors.New("its member is away"); return l }, 1},
		{"at leaf 0, which does not name it", signed(0, ""), 1},
		{"at the birth of nothing", signed(1, ""), 1},
		{"behind the end", signed(1<<40, ""), 1},
		{"born under the grant of genesis", signed(ofGenesis, ""), 1},
		{"wrong", signed(ofOfficers, "x"), 1},
		{"good", signed(ofOfficers, ""), 2},
	} {
		bad = step.bad
		b.fill(1)
		if err := c.Sign(t.Context()); err != nil {
			t.Fatalf("Sign, with a second line that is %s: %v", step.what, err)
		}

		note := must(c.Latest(t.Context()))
		if lines := strings.Count(note, "\n— "); lines != step.lines {
			t.Errorf("%s: the checkpoint has %d signatures, want %d:\n%s", step.what, lines, step.lines, note)
		}
		if _, err := audit.OpenCheckpoint(note, b.ledger.Origin(), [][]byte{b.spki}); err != nil {
			t.Errorf("%s: opening the checkpoint with the first key: %v", step.what, err)
		}

		_, err := audit.OpenCheckpoint(note, b.ledger.Origin(), [][]byte{spki})
		if step.lines == 1 {
			expect.Error(t, step.what+": opening the checkpoint with the other key", err, "no verifiable signatures")
		} else if err != nil {
			t.Errorf("%s: opening the checkpoint with the other key: %v", step.what, err)
		}
	}
	if n := strings.Count(log.String(), "lacks signatures from some keys"); n != 1 {
		t.Errorf("%d lines in the log:\n%s", n, log.String())
	}
	if !strings.Contains(log.String(), "every checkpoint key signs again") {
		t.Errorf("the log does not say that all is well again:\n%s", log.String())
	}
}

// lineSigner has the line of one key alone.
type lineSigner struct {
	softSigner
	line func(body []byte) audit.CheckpointLine // nil: that of the ledger's key
}

func (s *lineSigner) SignCheckpoint(ctx context.Context, body []byte) ([]audit.CheckpointLine, error) {
	if s.line == nil {
		return s.softSigner.SignCheckpoint(ctx, body)
	}
	return []audit.CheckpointLine{s.line(body)}, nil
}

// While the older keys are down, a key that was just generated makes no checkpoint: nobody could verify it, ever. Once a
// checkpoint of theirs covers its generation it does, even after a restart, but not again for the size that vouches for it.
func TestCheckpointOfNewKeyWaits(t *testing.T) {
	b := newLedger(t)
	ctx := t.Context()
	b.fill(3)
	b.checkpoint()

	pub, key, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	spki, err := x509.MarshalPKIXPublicKey(pub)
	if err != nil {
		t.Fatal(err)
	}

	var f audit.Fields
	f.Bytes(audit.TagSPKI, spki)
	f.Hash(audit.TagKey, sha256.Sum256(spki))

	f.Uint8(audit.TagPurpose, uint8(audit.PurposeCheckpoint))
	f.Hash(audit.TagGrant, [32]byte{7})
	born, err := b.ledger.Append(ctx, audit.Event(audit.OpKeyGenerate, f))
	if err != nil {
		t.Fatal(err)
	}

	alone := func(body []byte) audit.CheckpointLine {
		return audit.CheckpointLine{Key: "checkpoint-gamma", SPKI: spki, CreationEntry: born.Index, Signature: ed25519.Sign(key, body)}
	}
	signer := &lineSigner{b.signer, alone}

	latest := func(c *audit.Checkpointer, byNew bool) string {
		t.Helper()
		note, err := c.Latest(ctx)
		if err != nil {
			t.Fatal(err)
		}
		_, err = audit.OpenCheckpoint(note, b.ledger.Origin(), [][]byte{b.spki})
		if byNew {
			expect.Error(t, "opening a checkpoint of the new key with the old one", err, "no verifiable signatures")
		} else if err != nil {
			t.Fatalf("opening the checkpoint with the old key: %v\n%s", err, note)
		}
		return note
	}

	c := audit.NewCheckpointer(b.ledger, b.db, signer, "")
	expect.Error(t, "Sign with the new key alone", c.Sign(ctx), "waits for an older key")
	if err := b.ledger.Broken(); err != nil {
		t.Fatalf("waiting for the older key closed the ledger: %v", err)
	}

	before := latest(c, false)
	signer.line = nil
	if err := c.Sign(ctx); err != nil {
		t.Fatal(err)
	}

	covering := latest(c, false)
	if covering == before {
		t.Fatal("the older key has signed nothing")
	}

	signer.line = alone
	again := audit.NewCheckpointer(b.ledger, b.db, signer, "") // as after a restart
	if err := again.Sign(ctx); err != nil || latest(again, false) != covering {
		t.Fatalf("%v: the checkpoint that covers the birth was replaced", err)
	}

	b.fill(1)
	if err := again.Sign(ctx); err != nil {
		t.Fatal(err)
	}
	latest(again, true)
}

// contradicted is a database that has another tree of the same size on record.
type contradicted struct{ audit.CheckpointStorage }

func (contradicted) PutCheckpoint(context.Context, uint64, string, string) error {
	return audit.ErrTampered
}

// Tampering that the checkpointer notices during a write closes the ledger, and does not end the server: it still has CRLs to serve.
func TestCheckpointerLeavesTheServerUp(t *testing.T) {
	b := newLedger(t)
	writing, release := make(chan struct{}), make(chan struct{})
	b.wrap = func(db *tables.Store) audit.Storage { return zombie{db, writing, release} }
	b.restart()
	written := make(chan error, 1)
	go func() { written <- b.ledger.Write(t.Context()) }()
	<-writing

	err := audit.NewCheckpointer(b.ledger, contradicted{b.db}, b.signer, "").Sign(t.Context())
	close(release)
	<-written
	expect.ErrorIs(t, "Sign", err, audit.ErrTampered)
	if b.ledger.Broken() == nil {
		t.Error("the ledger is still open, want it closed")
	}

	b.stop()
	if b.ended != nil {
		t.Errorf("the sequencer ended the server: %v", b.ended)
	}
}

// countingSigner counts the checkpoints that it is asked to sign.
type countingSigner struct {
	softSigner
	calls   atomic.Int64
	failing atomic.Bool
}

func (s *countingSigner) SignCheckpoint(ctx context.Context, body []byte) ([]audit.CheckpointLine, error) {
	s.calls.Add(1)
	if s.failing.Load() {
		return nil, errors.New("no HSM is up")
	}
	return s.softSigner.SignCheckpoint(ctx, body)
}

func TestOnlyAWaiterShortensThePauseBetweenCheckpoints(t *testing.T) {
	onlySQLite(t) // the clock of the test cannot wait for a network
	b := newLedger(t)
	began := time.Now()

	// The database has goroutines that never end, so only a second ledger on it runs under that clock.
	synctest.Test(t, func(t *testing.T) {
		ctx, stop := context.WithCancel(t.Context())
		ledger := must(audit.Open(ctx, b.db, audit.Options{
			Node: "n", Build: "test", Journal: b.journal, Log: b.logger(), Now: func() time.Time { return began },
		}))
		signer := &countingSigner{softSigner: b.signer}
		c := audit.NewCheckpointer(ledger, b.db, signer, "")

		ended := make(chan error)
		go func() { ended <- ledger.Run(ctx) }()
		go func() { ended <- c.Run(ctx) }()

		grow := func() { must(ledger.Append(ctx, audit.Event(audit.OpCounts, nil))) }
		expectCalls := func(when string, want int64) {
			t.Helper()
			synctest.Wait()
			expect.Equal(t, "the checkpoints "+when, signer.calls.Load(), want)
		}

		grow()
		expectCalls("of the first entry", 1)

		grow()
		grow()
		expectCalls("while nobody waits", 1)
		c.Expedite()
		expectCalls("once somebody waits", 2)

		c.Expedite()
		c.Expedite()
		expectCalls("without a new entry", 2)

		grow()
		synctest.Wait()
		grow()
		expectCalls("after the waiters are served", 3)
		time.Sleep(time.Second)
		expectCalls("after the pause", 4)

		signer.failing.Store(true)
		grow()
		c.Expedite()
		synctest.Wait()
		c.Expedite()
		expectCalls("after a failure", 5)

		stop()
		expect.ErrorIs(t, "Run", errors.Join(<-ended, <-ended), nil)
	})
}
