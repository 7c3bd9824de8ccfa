package signing_test

import (
	"crypto"
	"crypto/sha256"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	"chancery/audit"
	"chancery/formats"
	"chancery/formats/timestamp"
	"chancery/signing"
	"chancery/test/kit/expect"
	"chancery/test/kit/tier"
)

// openssl accepts our time-stamps, with and without certificates in them.
func TestStamp(t *testing.T) {
	tier.Journey(t)

	h := useFixture(t)
	rootFile, pool := h.roots(t)
	doc := write(t, "doc", []byte("a document\n"))
	for _, cert := range []bool{true, false} {
		args := []string{"ts", "-query", "-data", doc, "-sha256", "-out", write(t, "q", nil)}
		if cert {
			args = append(args, "-cert")
		}

		run(t, "openssl", args...)
		query := must(os.ReadFile(args[6]))
		r, err := timestamp.ReadRequest(query, h.tsa.Policy())
		if err != nil {
			t.Fatal(err)
		}

		token, err := h.tsa.Stamp(t.Context(), r, "tsa", "")
		if err != nil {
			t.Fatal(err)
		}

		answer := write(t, "answer", must(timestamp.Granted(token)))
		verify := []string{"ts", "-verify", "-queryfile", args[6], "-in", answer, "-CAfile", rootFile}
		if cert {
			if _, err := timestamp.ReadResponse(must(os.ReadFile(answer)), r); err != nil {
				t.Error(err)
			}

			stamp := must(timestamp.Read(token))
			if _, err := stamp.Trust(pool); err != nil {
				t.Errorf("Trust: %v", err)
			}
			if err := stamp.Over([]byte("a document\n")); err != nil {
				t.Errorf("Over of its own document: %v", err)
			}
			expect.ErrorIs(t, "Over of another document", stamp.Over([]byte("another\n")), formats.ErrTampered)
			verify = append(verify, "-untrusted", write(t, "chain.pem", pemOf(stamp.Chain)))
		} else {
			verify = append(verify, "-untrusted", write(t, "chain.pem", pemOf(h.stampChain(t))))
		}

		run(t, "openssl", verify...)
	}
}

// SIG-15: what a request may not ask for is refused with the right bit, so that nothing comes to be signed.
//
// Threat SIG-15 (signing): Malformed timestamp request. Defence: RFC 3161 failure, no signature.
func TestAttack_SIG_15_BadTimestampRequest(t *testing.T) {
	h := useFixture(t)
	good := must(timestamp.Request{Imprint: timestamp.Imprint{Hash: crypto.SHA256, Digest: make([]byte, 32)}}.Encode())
	edit := func(at int, b byte) []byte { c := append([]byte(nil), good...); c[at] = b; return c }
	extended := append([]byte{}, good...)
	extended = append(extended, 0xa0, 0)
	extended[1] += 2

	for name, c := range map[string]struct {
		query []byte
		want  timestamp.Failure
	}{
		"version 2": {edit(4, 2), timestamp.BadRequest}, "1 MiB": {make([]byte, 1<<20), timestamp.BadDataFormat},
		"an extension": {extended, timestamp.UnknownExtension},
		"nothing":      {nil, timestamp.BadDataFormat}, "SHA-1": {sha1Query(t), timestamp.BadAlgorithm},
		"another policy": {policyQuery(t), timestamp.OtherPolicy},
	} {
		_, err := timestamp.ReadRequest(c.query, h.tsa.Policy())
		var refusal *timestamp.Refusal
		if !errors.As(err, &refusal) || refusal.Failure != c.want {
			t.Errorf("%s: %v, want failure %d", name, err, c.want)
			continue
		}

		out := run(t, "openssl", "ts", "-reply", "-in", write(t, "a", must(refusal.Response())), "-text")
		if !strings.Contains(out, "Status: Rejected") {
			t.Errorf("%s: openssl reads\n%s", name, out)
		}
	}
}

// SIG-16: with a clock that jumps nothing is stamped, and time never goes back.
//
// Threat SIG-16 (signing): Backdated timestamp. Defence: clock checked against audit log, uptime and kernel. See also
// TestAttack_SIG_16*.
func TestAttack_SIG_16_ClockJump(t *testing.T) {
	h := useFixture(t)
	sum := sha256.Sum256(nil)
	stamp := func() (time.Time, error) {
		token, err := h.tsa.Stamp(t.Context(),
			timestamp.Request{Imprint: timestamp.Imprint{Hash: crypto.SHA256, Digest: sum[:]}, Certificates: true}, "tsa", "")
		if err != nil {
			return time.Time{}, err
		}
		return must(timestamp.Read(token)).Time, nil
	}

	defer h.clock.Store(0)

	last, err := stamp()
	if err != nil {
		t.Fatal(err)
	}

	for _, jump := range []time.Duration{time.Hour, -time.Hour, 2 * time.Second} {
		h.clock.Store(int64(jump))
		if at, err := stamp(); !errors.Is(err, signing.ErrClock) {
			t.Errorf("ATTACK WORKED: after a jump of %v it stamps %v: %v", jump, at, err)
		}
	}

	for _, slew := range []time.Duration{0, -300 * time.Millisecond, 400 * time.Millisecond, 0} { // as a time service corrects it
		h.clock.Store(int64(slew))
		at, err := stamp()
		if err != nil || at.Before(last) {
			t.Errorf("after a correction by %v: %v after %v: %v", slew, at, last, err)
		}
		last = at
	}
}

func pemOf(chain []*x509.Certificate) (out []byte) {
	for _, c := range chain {
		out = append(out, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Raw})...)
	}
	return out
}

// stampChain returns the chain that a client already has when it asks for no certificates.
func (h *fixture) stampChain(t testing.TB) []*x509.Certificate {
	t.Helper()
	c := must(h.ca.CertificateFor(t.Context(), "tsa", "time-stamping"))
	chain := []*x509.Certificate{must(x509.ParseCertificate(c.DER))}
	for _, der := range c.Chain {
		chain = append(chain, must(x509.ParseCertificate(der)))
	}
	return chain
}

func sha1Query(t testing.TB) []byte   { return opensslQuery(t, "-sha1") }
func policyQuery(t testing.TB) []byte { return opensslQuery(t, "-sha256", "-tspolicy", "1.2.3.4") }

func opensslQuery(t testing.TB, args ...string) []byte {
	t.Helper()
	out := write(t, "q", nil)
	run(t, "openssl", append([]string{"ts", "-query", "-data", write(t, "d", []byte("x")), "-out", out}, args...)...)
	return must(os.ReadFile(out))
}

// A clock that is set again and again, each time by less than the accuracy, is not trusted either.
func TestAttack_SIG_16_SmallSteps(t *testing.T) {
	h := useFixture(t)
	began := time.Now()
	var ahead time.Duration
	a := signing.NewAuthority(signing.AuthorityConfig{Keys: h.hsm, CA: h.ca, Ledger: h.ledger, Policy: stampPolicy,
		Clock: func() (time.Time, time.Duration) {
			passed := time.Since(began)
			return began.Round(0).Add(passed + ahead), passed
		}})

	sum := sha256.Sum256([]byte("x"))
	for i, want := range []error{nil, nil, signing.ErrClock} {
		ahead = time.Duration(i) * 700 * time.Millisecond
		if _, err := a.Stamp(t.Context(), timestamp.Request{Imprint: timestamp.Imprint{Hash: crypto.SHA256, Digest: sum[:]}},
			"x", ""); !errors.Is(err, want) {
			t.Errorf("%v ahead: %v, want %v", ahead, err, want)
		}
	}
}

func TestAWrongClockCostsNoSignature(t *testing.T) {
	h := useFixture(t)
	o, _, _ := h.order(t, "document", "cms", []byte("text"))
	o.Stamp = true
	before := h.count(t, audit.OpCMS)

	h.clock.Store(int64(time.Hour))
	defer h.clock.Store(0)

	_, err := h.signer.Sign(t.Context(), o)
	expect.ErrorIs(t, "Sign", err, signing.ErrClock)
	expect.Equal(t, "entries for signatures", h.count(t, audit.OpCMS), before)
}
