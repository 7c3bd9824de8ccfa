package hsmstore_test

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/miekg/pkcs11"

	"chancery/hsmstore"
	"chancery/hsmstore/doctor"
	"chancery/hsmstore/hsmconfig"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/test/fake/hsmfault"
	"chancery/test/kit/await"
	"chancery/test/kit/tier"
)

// quickAlgorithms are for tests that are not about algorithms: long RSA keys take seconds each.
var quickAlgorithms = []string{"P-384", "RSA-2048", keyalg.AES256}

func qualify(t *testing.T, m hsmstore.MemberConfig, algorithms ...string) doctor.Qualification {
	t.Helper()
	return qualifyWithin(t, await.Patience, m, algorithms...)
}

func qualifyWithin(t *testing.T, timeout time.Duration, m hsmstore.MemberConfig, algorithms ...string) doctor.Qualification {
	t.Helper()

	m.TokenSerial = ""
	q := doctor.Qualify(t.Context(), m, doctor.Options{Timeout: timeout, Algorithms: algorithms})
	t.Logf("%s", q.Markdown())
	j, err := json.Marshal(q)
	must(err)

	for _, s := range []hsmconfig.Secret{m.PIN, m.SOPIN} {
		if s == nil {
			continue
		}
		pin, err := s()
		must(err)
		if pin != "" && (strings.Contains(string(j), pin) || strings.Contains(q.Markdown(), pin)) {
			t.Error("a PIN is in the report")
		}
	}

	if !strings.Contains(q.Markdown(), string(q.Verdict)) || len(q.Why) == 0 {
		t.Error("no verdict, or no reason for it")
	}

	return q
}

func (x *examination) objects(t *testing.T) int {
	t.Helper()
	all, err := filepath.Glob(filepath.Join(x.Dir, "hsm", "m2", "tokens", "*", "*.object"))
	must(err)
	return len(all)
}

func weak(q doctor.Qualification, what string) bool {
	return slices.ContainsFunc(q.Weaknesses, func(w doctor.Weakness) bool { return strings.Contains(w.What, what) && w.Means != "" })
}

// SoftHSM copies by wrapping, and a refused weak unwrap proves it.
func TestQualifySoftHSM(t *testing.T) {
	t.Parallel()

	x := newExamination(t)
	before := x.objects(t)
	q := qualify(t, x.m)
	if q.Verdict != doctor.VerdictWrap {
		t.Errorf("%s: %v", q.Verdict, q.Why)
	}
	if len(q.Facts.Algorithms) != len(keyalg.Names())+1 || // and HMAC-256
		slices.ContainsFunc(q.Facts.Algorithms, func(a protocol.AlgorithmFacts) bool {
			return keyalg.IsMLDSA(a.Name) == (a.OK && a.Generate > 0 && a.Sign > 0) // SoftHSM 2.6 has all others
		}) {
		t.Errorf("algorithms: %+v", q.Facts.Algorithms)
	}

	for _, c := range q.Facts.Checks {
		if !c.Known || !c.Honoured {
			t.Errorf("%+v", c)
		}
	}

	if len(q.Wrapping.Keys) != 3 || q.Wrapping.Keys[2].Weak || q.Wrapping.Keys[0].Weak || q.Wrapping.Keys[1].Weak {
		t.Errorf("wrapping: %+v", q.Wrapping)
	}
	if q.Facts.Sessions.Opened < 200 || q.Facts.Latency == 0 || len(q.Facts.Rates) != 3 || q.Facts.Rates[2].PerSecond == 0 {
		t.Errorf("%+v %+v", q.Facts.Sessions, q.Facts.Rates)
	}
	if after := x.objects(t); after != before {
		t.Errorf("%d objects on the token before, %d after", before, after)
	}
}

// Without the SO PIN nothing is claimed about copies by wrapping.
func TestQualifyWithoutSO(t *testing.T) {
	t.Parallel()

	x := newExamination(t)
	x.m.SOPIN = nil
	x.ctl["m2"].SetSessionCap(20)

	q := qualify(t, x.m, quickAlgorithms...)
	if q.Verdict != doctor.VerdictNative || q.Wrapping.Tried ||
		!slices.ContainsFunc(q.Why, func(s string) bool { return strings.Contains(s, "--so-pin") }) {
		t.Errorf("%s: %v", q.Verdict, q.Why)
	}
	if q.Facts.Sessions.Opened != 20 || !strings.Contains(q.Facts.Sessions.Limit, "CKR_SESSION_COUNT") {
		t.Errorf("%+v", q.Facts.Sessions)
	}
}

// An HSM whose keys cannot leave is a native member.
func TestQualifyNative(t *testing.T) {
	t.Parallel()
	x := newExamination(t)
	x.ctl["m2"].SetNoExport(true)
	x.ctl["m2"].HideMechanisms(t, 0x2109, 0x210A, 0x210B)
	q := qualify(t, x.m, quickAlgorithms...)
	if q.Verdict != doctor.VerdictNative || !weak(q, protocol.CheckWrapTemplate) {
		t.Errorf("%s: %v", q.Verdict, q.Why)
	}
}

// An algorithm that the HSM does not have is a weakness, not a failure.
func TestQualifyFewAlgorithms(t *testing.T) {
	t.Parallel()
	x := newExamination(t)
	x.ctl["m2"].HideMechanisms(t, 0x1055, pkcs11.CKM_RSA_PKCS_PSS)
	q := qualify(t, x.m, append(quickAlgorithms, "Ed25519", "RSA-PSS-3072")...)
	if q.Verdict != doctor.VerdictWrap || !weak(q, "Ed25519") || !weak(q, "RSA-PSS-3072") {
		t.Errorf("%s: %v: %+v", q.Verdict, q.Why, q.Weaknesses)
	}
}

// NSS lets its user take out a key that may not leave, on its own or as a copy that may.
func TestQualifyNSS(t *testing.T) {
	m := newNSS(t, copyCluster(t), "nss")
	m.WeakUnwrap = false
	q := qualify(t, m)
	if q.Verdict != doctor.VerdictNone || !weak(q, protocol.CheckUnextractable) || !weak(q, protocol.CheckCopy) || !weak(q,
		"the private key can be extracted") || !weak(q, protocol.CheckTrusted) || !weak(q, protocol.CheckWrapTrusted) ||
		!weak(q, protocol.CheckAllowed) || !weak(q, "Ed25519") {
		t.Errorf("%s: %v", q.Verdict, q.Why)
	}
}

// What crashes or hangs in the middle is not usable; what was found out before is kept.
func TestQualifyCrashAndHang(t *testing.T) {
	tier.Alone(t)

	for name, tc := range map[string]struct {
		change func(*hsmfault.Control)
		why    string
	}{
		"crash": {func(c *hsmfault.Control) { c.Crash(hsmfault.GenerateKey, hsmfault.Segfault, 1) }, "C_GenerateKey SIGSEGV"},
		"hang":  {func(c *hsmfault.Control) { c.Hang(hsmfault.GenerateKey) }, "C_GenerateKey HANG"},
		"wrong": {func(c *hsmfault.Control) { c.WrongSignatures(hsmfault.OtherData, hsmfault.Always) }, "CKR_SIGNATURE_INVALID"},
	} {
		t.Run(name, func(t *testing.T) {
			x := newExamination(t)
			tc.change(x.ctl["m2"])
			began := time.Now()
			q := qualifyWithin(t, await.Scaled(3*time.Second), x.m, keyalg.AES256)
			if q.Verdict != doctor.VerdictNone || !strings.Contains(q.Why[0], tc.why) || !weak(q, tc.why) {
				t.Errorf("%s: %v", q.Verdict, q.Why)
			}
			if name != "wrong" && len(q.Facts.Algorithms) == 0 {
				t.Error("what was known before is lost")
			}
			await.Within(t, "the examination", time.Since(began), 30*time.Second)
		})
	}

	if _, err := os.Stat("core"); err == nil {
		t.Error("a core dump is left")
	}
}

// A wrong SO PIN is tried once; nothing is claimed about copies then.
func TestQualifyWrongSOPIN(t *testing.T) {
	t.Parallel()
	x := newExamination(t)
	x.m.SOPIN = func() (string, error) { return "wrong-so-4711", nil }
	q := qualify(t, x.m, quickAlgorithms...)
	if q.Verdict != doctor.VerdictNative || !strings.Contains(q.Wrapping.Error, "PIN") || !weak(q, "wrapping") {
		t.Errorf("%s: %v: %+v", q.Verdict, q.Why, q.Wrapping)
	}
	if n := x.ctl["m2"].Count(hsmfault.Login); n != 2 { // the user's, and this one
		t.Errorf("C_Login was called %d times", n)
	}
}
