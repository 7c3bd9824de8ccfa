package hsmstore_test

import (
	"context"
	"crypto/sha256"
	"errors"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"chancery/audit"
	"chancery/hsmstore"
	"chancery/test/kit/expect"
)

// The caller's slice changes after Begin: what was checked and recorded is signed,
// or nothing.
func TestMessageChangedAfterBegin(t *testing.T) {
	t.Parallel()

	c := newCluster(t)
	k := c.Key(t, "issuing")
	req := issue(t, k)
	op, err := k.Begin(t.Context(), req)
	if err != nil {
		t.Fatal(err)
	}
	defer op.Close()

	copy(req.Message, tbs(t, "Issuing CA", newSerial()))
	if _, err := op.SignMessage(nil, req.Message, k.Hash()); !errors.Is(err, hsmstore.ErrOtherMessage) {
		t.Errorf("changed message: %v", err)
	}
	if _, err := op.SignMessage(nil, op.Message(), k.Hash()); err != nil {
		t.Errorf("the message of the intent: %v", err)
	}
}

// Everyone does everything with one operation at once: one signature, one end.
func TestOperationUnderConcurrency(t *testing.T) {
	t.Parallel()

	c := newCluster(t)
	k := c.Key(t, "issuing")
	for range 30 {
		req := issue(t, k)
		op, err := k.Begin(t.Context(), req)
		if err != nil {
			t.Fatal(err)
		}

		var wg sync.WaitGroup
		var signed, committed atomic.Int64
		for range 4 {
			wg.Go(func() {
				if _, err := op.SignMessage(nil, req.Message, k.Hash()); err == nil {
					signed.Add(1)
				} else if !errors.Is(err, hsmstore.ErrUsed) {
					t.Errorf("SignMessage = %v, want a signature or ErrUsed", err)
				}
			})

			wg.Go(func() {
				if _, err := op.Commit(t.Context(), audit.Done{Artefact: [32]byte{1}}); err == nil {
					committed.Add(1)
				}
			})

			wg.Go(func() {
				if err := op.Close(); err != nil {
					t.Error(err)
				}
			})
		}

		wg.Wait()
		got := c.DB.Closing(op.Index())
		switch {
		case signed.Load() > 1 || committed.Load() > 1:
			t.Errorf("%d signatures, %d commits", signed.Load(), committed.Load())
		case committed.Load() == 1 && got != audit.KindDone, committed.Load() == 0 && signed.Load() == 1 && got != audit.KindOrphan,
			signed.Load() == 0 && got != audit.KindFailed:
			t.Errorf("%d signatures, %d commits, closed as %s", signed.Load(), committed.Load(), got)
		}
	}

	c.nothingHeld(t)
}

// nothingHeld expects every slot in every queue free again.
func (c *cluster) nothingHeld(t *testing.T) {
	t.Helper()
	if begun, running := hsmstore.ForTest(c.Store).Waiting(); begun != 0 || running != 0 {
		t.Errorf("%d operations are counted as begun, %d places are taken", begun, running)
	}
}

// Every way to fail releases its slots.
func TestPlacesComeBack(t *testing.T) {
	t.Parallel()

	c := newCluster(t)
	k := c.Key(t, "issuing")
	gone, cancel := context.WithCancel(t.Context())
	cancel()
	req := issue(t, k)
	_, err := k.Begin(gone, req)
	expect.ErrorIs(t, "Begin for a caller that has gone", err, context.Canceled)

	ctx, leave := context.WithCancel(t.Context())
	op, err := k.Begin(ctx, req)
	if err != nil {
		t.Fatal(err)
	}

	leave()
	if _, err := op.SignMessage(nil, req.Message, k.Hash()); !errors.Is(err, context.Canceled) {
		t.Errorf("signed for a caller that has gone: %v", err)
	}
	if err := op.Close(); err != nil || c.DB.Closing(op.Index()) != audit.KindFailed {
		t.Errorf("closed as %s: %v", c.DB.Closing(op.Index()), err)
	}

	c.DB.FailWith(errors.New("disk full"))
	if _, err := k.Begin(t.Context(), issue(t, k)); !errors.Is(err, audit.ErrUnavailable) {
		t.Errorf("Begin: %v", err)
	}

	c.DB.FailWith(nil)
	c.nothingHeld(t)
	c.Store.Close()
	if _, err := k.Begin(t.Context(), issue(t, k)); !errors.Is(err, hsmstore.ErrUnavailable) {
		t.Errorf("Begin after Close: %v", err)
	}
}

// An intent whose closing leaf found a full disk is closed by the running server,
// not only by its next start.
func TestSweepClosesWhatStayedOpen(t *testing.T) {
	t.Parallel()

	c := newCluster(t)
	k := c.Key(t, "issuing")
	req := issue(t, k)
	op, err := k.Begin(t.Context(), req)
	if err != nil {
		t.Fatal(err)
	}

	alive, err := k.Begin(t.Context(), issue(t, k))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := op.SignMessage(nil, req.Message, k.Hash()); err != nil {
		t.Fatal(err)
	}

	c.DB.FailWith(errors.New("disk full"))
	expect.ErrorIs(t, "Close while the ledger cannot be written", op.Close(), audit.ErrUnavailable)

	c.DB.FailWith(nil)
	hsmstore.ForTest(c.Store).Sweep(t.Context())
	if got := c.DB.Closing(op.Index()); got != audit.KindOrphan || len(c.DB.Orphans()) != 1 {
		t.Errorf("the sweep closed the intent as %s, with the orphans %v; want one orphan", got, c.DB.Orphans())
	}
	if got := c.DB.Closing(alive.Index()); got != 0 {
		t.Errorf("an operation that is alive was closed as %s", got)
	}

	if err := alive.Close(); err != nil {
		t.Error(err)
	}
}

// The answer to the commit of a done leaf is lost: the head shows that it was made, and the caller gets its certificate.
func TestAttack_AUD_09_DoneAnswerLost(t *testing.T) {
	t.Parallel()

	c := newCluster(t)
	k := c.Key(t, "issuing")
	req := issue(t, k)
	op, err := k.Begin(t.Context(), req)
	if err != nil {
		t.Fatal(err)
	}

	sig, err := op.SignMessage(nil, req.Message, k.Hash())
	if err != nil {
		t.Fatal(err)
	}
	size := c.DB.Size()

	c.DB.Mu.Lock()
	c.DB.Lose = true
	c.DB.Mu.Unlock()
	if _, err := op.Commit(t.Context(), audit.Done{Artefact: sha256.Sum256(sig)}); err != nil {
		t.Errorf("Commit: %v", err)
	}
	if err := op.Close(); err != nil || c.DB.Size() != size+1 || c.DB.Closing(op.Index()) != audit.KindDone {
		t.Errorf("closed as %s with %d leaves: %v", c.DB.Closing(op.Index()), c.DB.Size()-size, err)
	}
}

// The database was rolled back: the worker has signed a larger tree, and the ledger
// learns that it is not what it was.
func TestWorkerNoticesRollback(t *testing.T) {
	t.Parallel()

	c := newCluster(t, func(cfg *hsmstore.Config) { cfg.HSMs = cfg.HSMs[:1] })
	signer := c.Store.CheckpointSigner()
	if _, err := signer.SignCheckpoint(t.Context(), checkpoint(c.Ledger.Origin(), 1<<40, 1)); err != nil {
		t.Fatal(err)
	}
	if _, err := signer.SignCheckpoint(t.Context(), checkpoint(c.Ledger.Origin(), 1<<39, 1)); !errors.Is(err, audit.ErrTampered) {
		t.Errorf("smaller tree: %v", err)
	}

	if err := audit.NewCheckpointer(c.Ledger, c.DB, signer, "").Sign(t.Context()); !errors.Is(err, audit.ErrTampered) {
		t.Errorf("Sign: %v", err)
	}
	if _, err := c.Key(t, "issuing").Begin(t.Context(), issue(t, nil)); !errors.Is(err, audit.ErrTampered) {
		t.Errorf("Begin: %v", err)
	}
}

// A module in a folder where anyone can put another one (HSM-16).
//
// Threat HSM-16 (HSMs and officers): Replaceable module file. Defence: permissions checked.
func TestAttack_HSM_16_ModuleInWritableFolder(t *testing.T) {
	t.Parallel()

	c := copyCluster(t)
	m := c.HSMs[0]
	for what, lay := range map[string]func(dir string) (string, error){
		"file": func(dir string) (string, error) {
			b, err := os.ReadFile(m.Module)
			if err != nil {
				return "", err
			}
			return filepath.Join(dir, "module.so"), os.WriteFile(filepath.Join(dir, "module.so"), b, 0o644)
		},
		"link": func(dir string) (string, error) {
			return filepath.Join(dir, "module.so"), os.Symlink(m.Module, filepath.Join(dir, "module.so"))
		},
	} {
		open := filepath.Join(t.TempDir(), "open")
		must(os.Mkdir(open, 0o700))
		path, err := lay(open)
		must(err)
		must(os.Chmod(open, 0o777))
		cfg := m
		cfg.Module = path

		s, err := hsmstore.Open(t.Context(), hsmstore.Config{HSMs: []hsmstore.HSMConfig{cfg}, Ledger: openLedger(t, c)})
		if err == nil {
			s.Close()
		}
		if !errors.Is(err, hsmstore.ErrModule) {
			t.Errorf("%s in a folder that anyone can write: %v", what, err)
		}
	}
}

func openLedger(t *testing.T, c *cluster) *audit.Ledger {
	t.Helper()
	l, err := audit.Open(t.Context(), c.DB, audit.Options{Node: "n1"})
	must(err)
	return l
}

// A message that does not fit into a frame is refused before anything is written,
// instead of ending every worker.
func TestHugeMessage(t *testing.T) {
	c := newCluster(t)
	size := c.DB.Size()
	req := hsmstore.SignRequest{Op: audit.OpCRL, Message: make([]byte, 64<<20), CRL: &audit.CRLScope{}}
	if _, err := c.Key(t, "issuing").Begin(t.Context(), req); !errors.Is(err, hsmstore.ErrRefused) {
		t.Errorf("Begin: %v", err)
	}
	if c.DB.Size() != size {
		t.Error("an intent was written")
	}

	time.Sleep(50 * time.Millisecond)
	if m := c.status("m1"); m.Starts != 1 || m.State != hsmstore.Up {
		t.Errorf("m1 is %s after %d starts, want that its first worker is still up", m.State, m.Starts)
	}
}

// A grant for an issuer key is for one issuer name: nobody generates it under another.
func TestGrantBindsSubject(t *testing.T) {
	other := issuerSpec
	other.Subject = name("Evil CA")
	if other.Act() == issuerSpec.Act() {
		t.Error("one act allows a key under two issuer names")
	}
}
