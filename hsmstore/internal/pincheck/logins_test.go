package pincheck

import (
	"context"
	"crypto/sha256"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/miekg/pkcs11"

	"chancery/admin"
	"chancery/hsmstore/internal/process"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/softhsm"
	"chancery/hsmstore/worker"
	"chancery/test/fake/hsmfault"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
	"chancery/test/kit/tier"
)

func TestMain(m *testing.M) {
	worker.RunIfWorker()
	os.Exit(m.Run())
}

// bench is a SoftHSM token whose logins are counted.
type bench struct {
	*testing.T
	token    Token
	control  *hsmfault.Control
	right    string // its SO PIN
	supplied string // "": none
	lock     sync.Mutex
	locked   int // times
}

func newBench(t *testing.T) *bench {
	tier.Real(t)
	t.Parallel()

	dir := t.TempDir()
	cfg, err := softhsm.WriteConfig(dir, "far")
	if err != nil {
		t.Fatal(err)
	}
	if err := softhsm.InitToken(t.Context(), cfg, cfg.TokenLabel); err != nil {
		t.Fatal(err)
	}

	b := &bench{T: t, control: hsmfault.New(t, filepath.Join(dir, "control"))}
	if b.right, err = cfg.SOPIN(); err != nil {
		t.Fatal(err)
	}

	cfg.Module = hsmfault.Build(t)
	cfg.Env = append(cfg.Env, b.control.Env()...)

	cfg.SOPIN = func() (string, error) {
		if b.supplied == "" {
			return "", os.ErrNotExist
		}
		return b.supplied, nil
	}

	b.token = Token{HSM: cfg, SO: true}
	return b
}

func (b *bench) newNode() *Checker {
	c := New(func(context.Context) (func(), error) {
		b.lock.Lock()
		b.locked++
		return b.lock.Unlock, nil
	})
	c.timeout = await.Patience
	return c
}

// expect checks with an SO PIN. want is part of the obstacle, or "" for none; logins is their number since the token was made.
func (b *bench) expect(c *Checker, effort admin.Effort, pin, want string, logins uint64) {
	b.Helper()
	b.supplied = pin
	err := c.Check(b.Context(), effort, b.token)
	if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
		b.Errorf("got %v, want %q", err, want)
	}
	if got := b.control.Count(hsmfault.Login); got != logins {
		b.Errorf("%d logins, want %d", got, logins)
	}
}

func TestWrongPINIsTriedOnce(t *testing.T) {
	b := newBench(t)
	node := b.newNode()
	b.expect(node, admin.LastResult, "wrong", admin.ErrUnchecked.Error(), 0)

	var all sync.WaitGroup
	for range 4 {
		all.Go(func() { _ = node.Check(t.Context(), admin.Probe, b.token) })
	}
	all.Wait()
	b.expect(node, admin.LastResult, "wrong", "the SO PIN of far must be corrected", 1)
	b.expect(node, admin.LastResult, b.right, admin.ErrUnchecked.Error(), 1)
	b.expect(node, admin.Probe, b.right, "", 2)
	b.expect(node, admin.Probe, b.right, "", 2)
	b.expect(node, admin.Probe, "wrong", "must be corrected", 2)

	node.Forget()
	b.expect(node, admin.Probe, b.right, "", 3)
}

func TestOtherNodesDoNotRepeatAWrongPIN(t *testing.T) {
	b := newBench(t)
	b.expect(b.newNode(), admin.Probe, "wrong", "must be corrected", 1)
	other := b.newNode()
	b.token.JournalPath += "-of-another-node"
	for range 2 {
		b.expect(other, admin.Probe, "wrong", "the token has counted a wrong one", 1)
	}
	b.expect(other, admin.Probe, b.right, "", 2)
}

func TestPINSuppliedAfterARestartIsTried(t *testing.T) {
	b := newBench(t)
	b.expect(b.newNode(), admin.Probe, "wrong", "must be corrected", 1)
	restarted := b.newNode()
	b.expect(restarted, admin.Probe, "", "cannot be read", 1)
	b.expect(restarted, admin.Probe, b.right, "", 2)
}

func TestPINCorrectedDuringARestartIsTriedOnce(t *testing.T) {
	b := newBench(t)
	wrongs := []string{"wrong", "wrong again"}
	if sha256.Sum256([]byte(b.right))[0] == sha256.Sum256([]byte(wrongs[1]))[0] { // the right PIN is random
		slices.Reverse(wrongs)
	}
	for i, wrong := range wrongs {
		b.expect(b.newNode(), admin.Probe, wrong, "must be corrected", uint64(i+1))
		b.expect(b.newNode(), admin.Probe, wrong, "the token has counted a wrong one", uint64(i+1))
	}
	b.expect(b.newNode(), admin.Probe, b.right, "", 3)
}

func TestWorkWithoutApprovalTriesAWrongPINOnce(t *testing.T) {
	b := newBench(t)
	right := b.token.PIN
	node := b.newNode()
	b.control.FailLogin(pkcs11.CKR_DEVICE_ERROR, 1)
	expect.Error(t, "Admit while the device fails", node.Admit(t.Context(), b.token), "CKR_DEVICE_ERROR")
	if err := node.Admit(t.Context(), b.token); err != nil {
		t.Errorf("after a passing failure: %v", err)
	}

	b.token.PIN = func() (string, error) { return "wrong", nil }
	for _, c := range []*Checker{node, node, b.newNode()} {
		expect.ErrorIs(t, "Admit with a wrong PIN", c.Admit(t.Context(), b.token), protocol.ErrPIN)
	}

	b.token.Outside, b.token.SO = true, false
	b.expect(node, admin.Probe, "", "the user PIN of far must be corrected", 3)

	b.token.PIN = right
	if err := node.Admit(t.Context(), b.token); err != nil {
		t.Error(err)
	}
	if b.locked != 0 {
		t.Error("it waited for ceremonies")
	}
}

func TestVendorsCodeIsFinal(t *testing.T) {
	b := newBench(t)
	node := b.newNode()
	b.control.FailLogin(pkcs11.CKR_VENDOR_DEFINED+1, 1)
	for range 2 {
		b.expect(node, admin.Probe, b.right, "must be corrected", 1)
	}
}

func TestTokenOutsideIsLookedForEachTime(t *testing.T) {
	b := newBench(t)
	b.token.Outside = true
	node := b.newNode()
	b.expect(node, admin.Probe, b.right, "", 2)
	b.expect(node, admin.Probe, b.right, "", 2)

	b.control.SetAbsent(true)
	b.expect(node, admin.Probe, b.right, "not reachable", 2)

	b.control.SetAbsent(false)
	b.expect(node, admin.LastResult, b.right, "not reachable", 2)
	b.expect(node, admin.Probe, b.right, "", 3)

	b.token.TokenSerial = "another"
	b.expect(node, admin.Probe, "of another token", "the configuration names another", 3)
}

func TestHangingTokenIsLeftAlone(t *testing.T) {
	b := newBench(t)
	node := b.newNode()
	node.timeout = 200 * time.Millisecond
	b.control.Hang(hsmfault.OpenSession)
	for range 3 {
		b.expect(node, admin.Probe, b.right, "not reachable", 0)
	}
	if b.locked != 1 {
		t.Errorf("other acts were held up %d times", b.locked)
	}
}

func TestCeremonyIsWaitedForOnce(t *testing.T) {
	busy, waits := errors.New("a ceremony runs"), 0
	node := New(func(context.Context) (func(), error) {
		waits++
		return nil, busy
	})
	err := node.Check(t.Context(), admin.Probe, Token{Serial: "1", SO: true}, Token{Serial: "2", SO: true, Outside: true})
	if !errors.Is(err, busy) || waits != 1 {
		t.Errorf("%v, after %d waits", err, waits)
	}
}

func TestLastAttemptIsLeftToPeople(t *testing.T) {
	b := newBench(t)
	b.control.AddTokenFlags(pkcs11.CKF_SO_PIN_FINAL_TRY | pkcs11.CKF_USER_PIN_FINAL_TRY)
	b.expect(b.newNode(), admin.Probe, b.right, "one attempt left", 0)

	// Commands without a server start ceremonies unchecked.
	for _, so := range []bool{true, false} {
		c, err := process.StartCeremony(t.Context(), b.token.Launcher, "", protocol.Approval{}, so)
		if err == nil {
			err = c.Do(t.Context(), protocol.CmdBackupFind, []protocol.BackupKEK{}, &struct{}{})
			c.End()
		}
		if !errors.Is(err, protocol.ErrPIN) || b.control.Count(hsmfault.Login) != 0 {
			t.Errorf("as SO %t: %v, after %d logins", so, err, b.control.Count(hsmfault.Login))
		}
	}
}
