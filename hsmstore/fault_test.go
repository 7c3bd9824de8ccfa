package hsmstore_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"chancery/audit"
	"chancery/hsmstore"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
	"chancery/test/kit/tier"
)

// kill ends a member's worker and waits until another one is up.
func (c *cluster) kill(t *testing.T, hsm string) {
	t.Helper()
	starts := c.status(hsm).Starts
	if p := hsmstore.ForTest(c.Store).WorkerProcess(hsm); p == nil {
		t.Fatalf("member %s has no worker", hsm)
	} else if err := p.Kill(); err != nil {
		t.Fatal(err)
	}
	c.await(t, hsm, func(s hsmstore.HSMStatus) bool { return s.State == hsmstore.Up && s.Starts > starts })
}

func (c *cluster) status(hsm string) hsmstore.HSMStatus {
	for _, s := range c.Store.HSMs() {
		if s.Name == hsm {
			return s
		}
	}
	return hsmstore.HSMStatus{}
}

func (c *cluster) await(t *testing.T, hsm string, ok func(hsmstore.HSMStatus) bool) time.Duration {
	t.Helper()
	began := time.Now()
	defer func() {
		if t.Failed() {
			t.Logf("member %s: %+v", hsm, c.status(hsm))
		}
	}()
	await.Until(t, "member "+hsm+" is in the state that the test wants", func() bool { return ok(c.status(hsm)) })
	return time.Since(began)
}

// awaitCalls waits until a member has got its share of a load.
func (c *cluster) awaitCalls(t *testing.T, hsm string) {
	t.Helper()
	before := c.status(hsm).Calls
	c.await(t, hsm, func(s hsmstore.HSMStatus) bool { return s.Calls > before+50 })
}

// load runs n callers of the whole signing path until stop; every error is counted.
func (c *cluster) load(t *testing.T, n int) (stop func() (done, failed int64, worst time.Duration)) {
	k := c.Key(t, "issuing")
	var done, failed, worst atomic.Int64
	var wg sync.WaitGroup
	var end atomic.Bool
	t.Cleanup(func() { end.Store(true); wg.Wait() }) // after a failure, too

	for range n {
		req := issue(t, k)
		wg.Go(func() {
			for !end.Load() {
				began := time.Now()
				if err := signAndCommit(context.Background(), k, req); err != nil {
					t.Error("caller error:", err)
					failed.Add(1)
				} else {
					done.Add(1)
				}

				if d := int64(time.Since(began)); d > worst.Load() {
					worst.Store(d)
				}
			}
		})
	}

	return func() (int64, int64, time.Duration) {
		end.Store(true)
		wg.Wait()
		return done.Load(), failed.Load(), time.Duration(worst.Load())
	}
}

func TestKillWorkerUnderLoad(t *testing.T) {
	tier.Journey(t)
	t.Parallel()

	c := newCluster(t, patient)
	stop := c.load(t, 24)
	c.awaitCalls(t, "m1")

	for _, m := range []string{"m1", "m2", "m1"} {
		starts := c.status(m).Starts
		if err := hsmstore.ForTest(c.Store).WorkerProcess(m).Kill(); err != nil {
			t.Fatal(err)
		}
		back := c.await(t, m, func(s hsmstore.HSMStatus) bool { return s.State == hsmstore.Up && s.Starts > starts })
		t.Logf("member %s is back after %v", m, back)
		c.awaitCalls(t, m)
	}

	done, failed, worst := stop()
	t.Logf("%d certificates, %d errors, worst call %v", done, failed, worst)
	if failed != 0 || done == 0 {
		t.Errorf("%d of %d callers saw an error", failed, done)
	}

	for i := range c.DB.Size() {
		if l := c.DB.Leaf(i); l.Kind == audit.KindFailed || l.Kind == audit.KindOrphan {
			t.Errorf("leaf %d is %s", i, l.Kind)
		}
	}
}

// hang stops a worker as a vendor module that never returns would.
func (c *cluster) hang(t *testing.T, hsm string) {
	t.Helper()
	p := hsmstore.ForTest(c.Store).WorkerProcess(hsm)
	if err := p.Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	await.Until(t, "the worker is stopped", func() bool {
		b, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", p.Pid))
		return err == nil && strings.Contains(string(b), ") T ")
	})
}

// Threat HSM-04 (HSMs and officers): Signing hangs. Defence: failover; worker killed; one signature released.
func TestAttack_HSM_04_HangUnderLoad(t *testing.T) {
	tier.Alone(t)

	c := newCluster(t, func(cfg *hsmstore.Config) { cfg.SignTimeout = await.Scaled(2 * time.Second) })
	stop := c.load(t, 8)
	c.awaitCalls(t, "m2")
	starts := c.status("m2").Starts
	c.hang(t, "m2")

	back := c.await(t, "m2", func(s hsmstore.HSMStatus) bool { return s.State == hsmstore.Up && s.Starts > starts })
	done, failed, worst := stop()
	t.Logf("%d certificates, %d errors, worst call %v, hung member back after %v", done, failed, worst, back)
	if failed != 0 {
		t.Errorf("%d errors", failed)
	}
	await.Within(t, "the worst call", worst, 3*time.Second)
}

// An idle member that hangs is found by its probe.
func TestProbeFindsHang(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	starts := c.status("m1").Starts
	c.hang(t, "m1")
	hsmstore.ForTest(c.Store).ProbeNow(t.Context())
	c.await(t, "m1", func(s hsmstore.HSMStatus) bool { return s.State == hsmstore.Up && s.Starts > starts })
}

// unavailable takes the token out of a member; back puts it in again.
func (c *cluster) unavailable(t *testing.T, hsm string) (back func()) {
	t.Helper()

	found, err := filepath.Glob(filepath.Join(c.Dir, "hsm", hsm, "tokens", "*"))
	if err != nil || len(found) != 1 {
		t.Fatalf("the token folders of %s are %q, %v; want one", hsm, found, err)
	}

	pocket := filepath.Join(c.Dir, hsm+".away")
	if err := os.Rename(found[0], pocket); err != nil {
		t.Fatal(err)
	}

	return func() {
		if err := os.Rename(pocket, found[0]); err != nil {
			t.Fatal(err)
		}
	}
}

func TestTokenGoneAndBack(t *testing.T) {
	t.Parallel()

	c := newCluster(t)
	back := c.unavailable(t, "m1")
	stop := c.load(t, 4)
	c.await(t, "m1", func(s hsmstore.HSMStatus) bool { return s.State == hsmstore.Down && s.Starts > 2 })
	if err := c.status("m1").Err; !errors.Is(err, hsmstore.ErrToken) {
		t.Errorf("without its token: %v", err)
	}

	back()
	c.await(t, "m1", func(s hsmstore.HSMStatus) bool { return s.State == hsmstore.Up })
	if _, failed, _ := stop(); failed != 0 {
		t.Errorf("%d errors", failed)
	}
}

func TestBalance(t *testing.T) {
	c := newCluster(t)
	l := c.loading(t, 8)
	l.more(t, 1000) // with few signatures, evenness is a matter of chance
	l.stop()
	a, b := c.status("m1").Calls, c.status("m2").Calls
	if a*3 < b || b*3 < a {
		t.Errorf("calls %d and %d", a, b)
	}
}

func TestWrongPIN(t *testing.T) {
	t.Parallel()

	c := copyCluster(t)
	asked := 0
	c.HSMs[1].PIN = func() (string, error) { asked++; return "wrong-pin-canary", nil }
	stop, err := c.Open(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer stop()

	await.Receive(t, "the end of the supervision of m2", hsmstore.ForTest(c.Store).SupervisionEnded("m2"))
	st := c.status("m2")
	if st.State != hsmstore.Fenced || !errors.Is(st.Err, hsmstore.ErrPIN) || st.Starts != 1 || asked != 1 {
		t.Errorf("%+v after %d questions for the PIN", st, asked)
	}

	if err := signAndCommit(t.Context(), c.Key(t, "issuing"), issue(t, nil)); err != nil {
		t.Errorf("the other member: %v", err)
	}
	if strings.Contains(c.Log.String(), "wrong-pin-canary") {
		t.Error("the PIN is in the log")
	}
}

func TestOpenSaysWhy(t *testing.T) {
	tier.Real(t)
	t.Parallel()

	writable := filepath.Join(t.TempDir(), "evil.so")
	if err := os.WriteFile(writable, []byte("x"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Chmod(writable, 0o666); err != nil {
		t.Fatal(err)
	}

	notModule := filepath.Join(t.TempDir(), "not.so")
	if err := os.WriteFile(notModule, []byte("x"), 0o600); err != nil {
		t.Fatal(err)
	}

	for _, tc := range []struct {
		what   string
		change func(*hsmstore.HSMConfig)
		want   error
	}{
		{"missing module", func(m *hsmstore.HSMConfig) { m.Module = "/nowhere/lib.so" }, hsmstore.ErrModule},
		{"module that anyone can write", func(m *hsmstore.HSMConfig) { m.Module = writable }, hsmstore.ErrModule},
		{"no module at all", func(m *hsmstore.HSMConfig) { m.Module = notModule }, hsmstore.ErrModule},
		{"wrong PIN", func(m *hsmstore.HSMConfig) { m.PIN = func() (string, error) { return "0000", nil } }, hsmstore.ErrPIN},
		{"no such token", func(m *hsmstore.HSMConfig) { m.TokenLabel = "other" }, hsmstore.ErrToken},
		{"foreign token", func(m *hsmstore.HSMConfig) { m.TokenSerial = "0123456789abcdef" }, hsmstore.ErrToken},
	} {
		t.Run(tc.what, func(t *testing.T) {
			c := copyCluster(t)
			c.HSMs = c.HSMs[:1]
			tc.change(&c.HSMs[0])

			stop, err := c.Open(t.Context(), func(cfg *hsmstore.Config) { cfg.Enrolled, cfg.Settle = nil, time.Millisecond })
			if err == nil {
				stop()
			}
			expect.ErrorIs(t, "Open", err, tc.want)
			if err != nil && strings.Contains(err.Error(), "\n") {
				t.Errorf("Open = %q, want an error of one line", err)
			}
		})
	}

	_, err := hsmstore.Open(t.Context(), hsmstore.Config{HSMs: copyCluster(t).HSMs})
	expect.Error(t, "Open without a ledger", err, "an audit log is required")
}

func TestAllHSMsDown(t *testing.T) {
	t.Parallel()

	c := newCluster(t)
	k := c.Key(t, "issuing")
	req := issue(t, k)
	op, err := k.Begin(t.Context(), req)
	if err != nil {
		t.Fatal(err)
	}

	for _, m := range c.HSMs {
		c.unavailable(t, m.Name)
		_ = hsmstore.ForTest(c.Store).WorkerProcess(m.Name).Kill()
		c.await(t, m.Name, func(s hsmstore.HSMStatus) bool { return s.State == hsmstore.Down && s.Starts > 2 })
	}

	size := c.DB.Size()
	if _, err := k.Begin(t.Context(), issue(t, k)); !errors.Is(err, hsmstore.ErrUnavailable) {
		t.Errorf("Begin: %v", err)
	}
	if c.DB.Size() != size || c.Store.Ready() {
		t.Error("an intent was written, or the store calls itself ready")
	}

	if _, err := op.SignMessage(nil, req.Message, k.Hash()); !errors.Is(err, hsmstore.ErrUnavailable) {
		t.Errorf("SignMessage: %v", err)
	}
	if err := op.Close(); err != nil || c.DB.Closing(op.Index()) != audit.KindFailed {
		t.Errorf("closed as %v: %v", c.DB.Closing(op.Index()), err)
	}
}

// Threat HSM-19 (HSMs and officers): Signing overload. Defence: bounded queue. See also TestAttack_HSM_19*.
func TestAttack_HSM_19_QueueIsBounded(t *testing.T) {
	t.Parallel()

	c := newCluster(t, func(cfg *hsmstore.Config) { cfg.Queue = 4 })
	k := c.Key(t, "issuing")
	var ops []*hsmstore.Operation
	for range 3 { // of four: the last is for what is more urgent
		op, err := k.Begin(t.Context(), issue(t, k))
		if err != nil {
			t.Fatal(err)
		}
		ops = append(ops, op)
	}

	size := c.DB.Size()
	if _, err := k.Begin(t.Context(), issue(t, k)); !errors.Is(err, hsmstore.ErrBusy) || c.DB.Size() != size {
		t.Errorf("fourth operation: %v", err)
	}

	urgent := issue(t, k)
	urgent.Class = hsmstore.ClassRevocation
	op, err := k.Begin(t.Context(), urgent)
	if err != nil {
		t.Fatalf("what is urgent finds no place: %v", err)
	}

	ops = append(ops, op)
	if _, err := k.Begin(t.Context(), urgent); !errors.Is(err, hsmstore.ErrBusy) {
		t.Errorf("fifth operation: %v", err)
	}

	for _, op := range ops {
		if err := op.Close(); err != nil {
			t.Error(err)
		}
	}

	if err := signAndCommit(t.Context(), k, issue(t, k)); err != nil {
		t.Errorf("after the others closed: %v", err)
	}
}

// A signature that does not verify with the pinned key is not released, and a
// member that makes two of them is fenced.
func TestWrongSignatureFences(t *testing.T) {
	t.Parallel()

	c := newCluster(t, func(cfg *hsmstore.Config) { cfg.HSMs = cfg.HSMs[:1] })
	k := c.Key(t, "issuing")
	req := issue(t, k)
	op, err := k.Begin(t.Context(), req)
	if err != nil {
		t.Fatal(err)
	}

	hsmstore.SetPinnedForTest(k, lintKey().Public())
	if _, err := op.SignMessage(nil, req.Message, k.Hash()); !errors.Is(err, hsmstore.ErrUnavailable) {
		t.Errorf("SignMessage: %v", err)
	}

	c.await(t, "m1", func(s hsmstore.HSMStatus) bool { return s.State == hsmstore.Fenced })
	if err := op.Close(); err != nil || c.DB.Closing(op.Index()) != audit.KindOrphan {
		t.Errorf("closed as %v: %v", c.DB.Closing(op.Index()), err)
	}
}

// Ten thousand callers at once: those that get no slot are refused before any intent, what was begun is finished, and nothing
// is lost.
func TestAttack_HSM_19_TenThousandCallers(t *testing.T) {
	c := newCluster(t, patient, func(cfg *hsmstore.Config) { cfg.Queue = 1000 })
	k := c.Key(t, "document")
	req := hsmstore.SignRequest{Op: audit.OpCMS, Message: attributes(oidData, 32), Requester: "test"}
	before := c.DB.Size()
	var done, busy atomic.Int64
	var wg sync.WaitGroup
	for range 10_000 {
		wg.Go(func() {
			switch err := signAndCommit(t.Context(), k, req); {
			case err == nil:
				done.Add(1)
			case errors.Is(err, hsmstore.ErrBusy):
				busy.Add(1)
			default:
				t.Errorf("signing: got %v, want success or ErrBusy", err)
			}
		})
	}

	wg.Wait()
	if done.Load() < 750 || busy.Load() == 0 {
		t.Errorf("%d done, %d told to wait", done.Load(), busy.Load())
	}
	if n := c.DB.Size() - before; n != 2*uint64(done.Load()) {
		t.Errorf("%d leaves for %d signatures", n, done.Load())
	}
	c.nothingHeld(t)
}
