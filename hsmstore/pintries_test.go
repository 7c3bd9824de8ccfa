package hsmstore_test

import (
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/miekg/pkcs11"

	"chancery/hsmstore"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/pintries"
	"chancery/test/fake/hsmfault"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
)

// restarted is a server with one member, which a supervisor starts whatever its exit code.
type restarted struct {
	*faulty
	t       *testing.T
	control *hsmfault.Control
	right   string
	pin     string
	source  protocol.PINSource
}

func newRestarted(t *testing.T) *restarted {
	t.Parallel()

	f := copyFaulty(t)
	f.HSMs = f.HSMs[:1]
	r := &restarted{faulty: f, t: t, control: f.ctl["m1"], source: protocol.PINSource{Name: "credential:pin"}}
	m := &f.HSMs[0]
	var err error
	r.right, err = m.PIN()
	must(err)
	r.pin = r.right
	m.PIN = func() (string, error) { return r.pin, nil }
	m.PINSource = func() protocol.PINSource { return r.source }
	return r
}

// starts starts the server n times, and returns the outcome of the last. logins is their number since the test began.
func (r *restarted) starts(n int, logins uint64, change ...func(*hsmstore.Config)) (err error) {
	r.t.Helper()

	for range n {
		var stop func()
		stop, err = r.Open(r.t.Context(), change...)
		if err == nil {
			stop()
		}
	}

	if got := r.control.Count(hsmfault.Login); got != logins {
		r.t.Fatalf("%d logins, want %d; the last start: %v", got, logins, err)
	}

	return err
}

func (r *restarted) withheld(err error) {
	r.t.Helper()
	if !errors.Is(err, hsmstore.ErrPIN) || !strings.Contains(err.Error(), "chancery hsm retry-pin m1") {
		r.t.Fatalf("the PIN is not withheld with its cure: %v", err)
	}
}

// Threat HSM-01 (HSMs and officers): Wrong PIN locks the token. Defence: a PIN is tried only once, also across restarts. See also
// TestAttack_HSM_01*.
func TestAttack_HSM_01_RestartsDoNotRepeatARejectedPIN(t *testing.T) {
	r := newRestarted(t)
	r.pin = "1234"
	r.withheld(r.starts(5, 1))
	r.pin = r.right // nothing shows this
	r.withheld(r.starts(1, 1))
	must(pintries.Forget(r.HSMs[0].JournalPath))
	must(r.starts(2, 3))
}

func TestPINUnderANewNameIsTried(t *testing.T) {
	r := newRestarted(t)
	r.pin = "1234"
	r.withheld(r.starts(2, 1))
	r.pin = r.right
	r.source.Name = "credential:pin-2"
	must(r.starts(1, 2))
}

func TestPINFileThatIsWrittenAtEachStartGetsTwoTries(t *testing.T) {
	r := newRestarted(t)
	r.pin = "1234"
	rewrite := func(*hsmstore.Config) { r.source.Written = r.source.Written.Add(time.Hour) }
	r.withheld(r.starts(5, 2, rewrite))
}

func TestRecordOfLoginsSaysNothingAboutThePIN(t *testing.T) {
	r := newRestarted(t)
	records := map[string]bool{}
	for i, pin := range []string{"1234", "a much longer one"} {
		r.pin = pin
		r.withheld(r.starts(2, uint64(i+1)))
		record, err := os.ReadFile(pintries.Path(r.HSMs[0].JournalPath))
		must(err)
		records[string(record)] = true
		must(pintries.Forget(r.HSMs[0].JournalPath))
	}

	if len(records) != 1 {
		t.Errorf("the record depends on the PIN: %v", records)
	}
}

func TestDamagedRecordOfLoginsWithholdsThePIN(t *testing.T) {
	r := newRestarted(t)
	must(os.WriteFile(pintries.Path(r.HSMs[0].JournalPath), []byte(`{"serial":`), 0o600))
	r.withheld(r.starts(1, 0))
}

func TestCrashesDuringTheLoginDoNotGiveUnlimitedTries(t *testing.T) {
	r := newRestarted(t)
	r.control.Crash(hsmfault.Login, hsmfault.Abort, hsmfault.Always)
	r.withheld(r.starts(5, 3))
}

func TestCrashDuringALoginThatTheTokenCountedIsARejection(t *testing.T) {
	r := newRestarted(t)
	r.control.Crash(hsmfault.Login, hsmfault.Abort, hsmfault.Always)
	r.control.AddTokenFlags(pkcs11.CKF_USER_PIN_COUNT_LOW)
	r.withheld(r.starts(3, 1))
}

func TestOutageOfTheHSMIsNotARejection(t *testing.T) {
	r := newRestarted(t)
	r.control.FailLogin(pkcs11.CKR_DEVICE_ERROR, hsmfault.Always)
	for range 5 {
		if _, err := r.Open(t.Context()); !errors.Is(err, hsmstore.ErrUnavailable) || errors.Is(err, hsmstore.ErrPIN) {
			t.Fatalf("Open while the device fails = %v, want ErrUnavailable and not ErrPIN", err)
		}
	}
	r.control.Heal(hsmfault.Login)
	r.start(t)
}

const vendorsWrongPIN = pkcs11.CKR_VENDOR_DEFINED + 0x21

func TestFailedLoginThatTheTokenCountedIsARejection(t *testing.T) {
	for name, flag := range map[string]uint{"first": pkcs11.CKF_USER_PIN_COUNT_LOW, "last but one": pkcs11.CKF_USER_PIN_FINAL_TRY} {
		t.Run(name, func(t *testing.T) {
			r := newRestarted(t)
			r.control.FailLogin(pkcs11.CKR_DEVICE_ERROR, hsmfault.Always)
			r.control.Hang(hsmfault.Login)
			ended := make(chan error, 1)
			go func() {
				_, err := r.Open(t.Context())
				ended <- err
			}()

			await.Until(t, "the login", func() bool { return r.control.Count(hsmfault.Login) == 1 })
			r.control.AddTokenFlags(flag)
			r.control.Release()
			expect.ErrorIs(t, "the start", await.Receive(t, "the end of the start", ended), hsmstore.ErrPIN)
			r.withheld(r.starts(2, 1))
		})
	}
}

// The flags do not show a second wrong PIN, as after another node's try or after retry-pin.
func TestVendorsCodeIsARejectionOnceTheTokenCountsWrongPINs(t *testing.T) {
	r := newRestarted(t)
	r.control.AddTokenFlags(pkcs11.CKF_USER_PIN_COUNT_LOW)
	r.control.FailLogin(vendorsWrongPIN, hsmfault.Always)
	r.withheld(r.starts(3, 1))
}

func TestOutageAfterAnothersWrongPINIsNotARejection(t *testing.T) {
	r := newRestarted(t)
	r.control.AddTokenFlags(pkcs11.CKF_USER_PIN_COUNT_LOW)
	r.control.FailLogin(pkcs11.CKR_DEVICE_ERROR, 1)
	if _, err := r.Open(t.Context()); !errors.Is(err, hsmstore.ErrUnavailable) {
		t.Fatalf("Open while the device fails = %v, want ErrUnavailable", err)
	}
	r.start(t)
}

// The PIN was changed on the token, and another node has already tried the old one.
func TestVendorsCodeIsARejectionOfAPINThatWasOnceAccepted(t *testing.T) {
	r := newRestarted(t)
	r.start(t)
	before := r.control.Count(hsmfault.Login)
	r.control.AddTokenFlags(pkcs11.CKF_USER_PIN_COUNT_LOW)
	r.control.FailLogin(vendorsWrongPIN, hsmfault.Always)
	must(hsmstore.ForTest(r.Store).WorkerProcess("m1").Kill())
	await.Receive(t, "the end of the supervision", hsmstore.ForTest(r.Store).SupervisionEnded("m1"))
	if n := r.control.Count(hsmfault.Login) - before; n != 1 {
		t.Errorf("the old PIN was tried %d times", n)
	}
}

func TestHourlyCheckRepeatsNoUnclearLoginAndForgetsNoWrongPIN(t *testing.T) {
	r := newRestarted(t)
	r.start(t)
	r.control.FailLogin(pkcs11.CKR_DEVICE_ERROR, 1)
	before := r.control.Count(hsmfault.Login)
	for range 2 {
		expect.Outcome(t, "the check while the device fails", hsmstore.ForTest(r.Store).CheckPINHourly(t.Context(), "m1"), "")
	}
	expect.Equal(t, "its logins", r.control.Count(hsmfault.Login)-before, 1)

	r.control.FailLogin(pkcs11.CKR_PIN_INCORRECT, hsmfault.Always)
	expect.Equal(t, "the findings of hsm verify", r.verify(t), []string{"pin//m1"})
	expect.ErrorIs(t, "the next check", hsmstore.ForTest(r.Store).CheckPINHourly(t.Context(), "m1"), hsmstore.ErrPIN)
	expect.Equal(t, "all logins", r.control.Count(hsmfault.Login)-before, 2)
}

func TestAcceptedPINOutlastsCrashesOfTheModule(t *testing.T) {
	r := newRestarted(t)
	r.start(t)
	r.control.Crash(hsmfault.Login, hsmfault.Abort, 5)
	must(hsmstore.ForTest(r.Store).WorkerProcess("m1").Kill())
	r.await(t, "m1", func(s hsmstore.HSMStatus) bool { return s.State == hsmstore.Up && s.Starts == 7 })
}

func TestAdmitTriesARejectedPINAgain(t *testing.T) {
	t.Parallel()
	f := copyFaulty(t)
	f.HSMs[1].PINSource = func() protocol.PINSource { return protocol.PINSource{Name: "env:PIN"} }
	f.ctl["m2"].FailLogin(pkcs11.CKR_PIN_INCORRECT, 1)
	f.start(t)
	await.Receive(t, "the end of the supervision of m2", hsmstore.ForTest(f.Store).SupervisionEnded("m2"))
	must(f.Store.Membership.Admit(t.Context(), "m2", "the PIN was reset on the token"))
	f.await(t, "m2", isUp)
}

func TestOneOfSeveralNodesLeavesTheLastAttempt(t *testing.T) {
	r := newRestarted(t)
	r.control.AddTokenFlags(pkcs11.CKF_USER_PIN_FINAL_TRY)
	several := func(cfg *hsmstore.Config) { cfg.Nodes = &hsmstore.Nodes{} }
	expect.ErrorIs(t, "a start with one attempt left", r.starts(1, 0, several), hsmstore.ErrPIN)
}
