package ca_test

import (
	"crypto/rand"
	"fmt"
	"strings"
	"testing"
	"time"

	"chancery/audit"
	"chancery/ca"
	"chancery/ca/certprofile"
	"chancery/hsmstore"
	"chancery/internal/dn"
	"chancery/test/fake/fakewitness"
	"chancery/test/kit/catest"
	"chancery/test/kit/expect"
)

func TestOwnKeyNeedsAnAlgorithmOfItsProfile(t *testing.T) {
	a := home(t).ownNode(t)
	for allowed, reason := range map[certprofile.KeyAlgorithm]string{"P-256": "", "P-384": "the key is P-256"} {
		hooks(a).SwapProfile("code-signing", func(s *certprofile.Spec) { s.Keys = []certprofile.KeyAlgorithm{allowed} })
		_, err := a.CertificateOfOwnKey(t.Context(), "issuing", newCodeKey(), "code-signing")
		expect.Outcome(t, "a profile for "+string(allowed), err, reason)
	}
}

func TestOwnKeyNeedsAProfileForItsPurpose(t *testing.T) {
	a := home(t).ownNode(t)
	for profile, reason := range map[string]string{"code-signing": "", "ocsp": "is for keys for ocsp"} {
		_, err := a.CertificateOfOwnKey(t.Context(), "issuing", newCodeKey(), profile)
		expect.Outcome(t, "the profile "+profile, err, reason)
	}
}

func TestOwnCertificateThatCannotBeRenewedServesOnlyWhileValid(t *testing.T) {
	h := home(t)
	now := h.Now()
	a := h.Another(t, "issuing", func() time.Time { return now }, h.DB.CA())
	key := newCodeKey()
	cert := must(a.CertificateOfOwnKey(t.Context(), "issuing", key, "code-signing"))
	hooks(a).SwapProfile("code-signing", func(s *certprofile.Spec) { s.Keys = []certprofile.KeyAlgorithm{"P-384"} })

	for at, reason := range map[time.Time]string{
		cert.NotBefore.Add(-time.Second): "the key is P-256",
		cert.NotAfter.Add(-time.Second):  "",
		cert.NotAfter.Add(time.Second):   "the key is P-256",
	} {
		now = at
		_, err := a.CertificateOfOwnKey(t.Context(), "issuing", key, "code-signing")
		expect.Outcome(t, fmt.Sprint("the certificate at ", at), err, reason)
	}
}

func TestCachedOwnCertificateIsDroppedAfterARevocation(t *testing.T) {
	h := home(t)
	a := h.ownNode(t)
	key := newCodeKey()
	serial := func() string { return must(a.CertificateOfOwnKey(t.Context(), "", key, "code-signing")).Serial }
	first := serial()
	expect.Equal(t, "the cached serial", serial(), first)

	h.Revoke(t, first, ca.Superseded)
	expect.Equal(t, "whether the revoked certificate is still used", serial() == first, false)

	markRevoked(a, "root")
	_, err := a.CertificateOfOwnKey(t.Context(), "", key, "code-signing")
	expect.Error(t, "the certificate below a revoked root", err, "is revoked")
}

func TestOwnCertificateFromARootSurvivesARestart(t *testing.T) {
	h := home(t)
	key := newCodeKey()
	serialAfterStart := func() string {
		a := h.ownNode(t)
		hooks(a).SwapProfile("code-signing", func(s *certprofile.Spec) { s.Issuers = []string{"root"} })
		return must(a.CertificateOfOwnKey(t.Context(), "", key, "code-signing")).Serial
	}
	expect.Equal(t, "the serial after a restart", serialAfterStart(), serialAfterStart())
}

func TestCSRNeedsACertifiableKeyAndAValidSubject(t *testing.T) {
	h := catest.New(t) // the grant below is not in the audit log, so the shared CA would no longer verify
	spec := hsmstore.KeySpec{Name: "code-" + strings.ToLower(rand.Text()), Purpose: audit.PurposeCode, Algorithm: "P-256"}
	must(h.HSM.Lifecycle.GenerateKey(t.Context(), grantOf(spec.Act()), spec))
	commonName := dn.Attribute{Type: dn.CN, Value: "Releases"}

	for _, c := range []struct {
		key     string
		subject dn.Name
		reason  string
	}{
		{spec.Name, dn.Name{commonName}, ""},
		{"ocsp", dn.Name{commonName}, "other CAs certify keys for"},
		{spec.Name, dn.Name{{Type: "O", Value: "Lab"}}, "needs a subject with a common name"},
		{spec.Name, dn.Name{commonName, {Type: "unknown", Value: "Lab"}}, "subject: "},
	} {
		_, err := h.Authority.CreateCSR(t.Context(), c.key, c.subject, "test")
		expect.Outcome(t, fmt.Sprintf("CreateCSR(%s, %v)", c.key, c.subject), err, c.reason)
	}
}

func TestWitnessedKeyNeedsAPossibleQuorum(t *testing.T) {
	witness := fakewitness.New("one.example").Key()
	for needed, reason := range []string{0: "quorum", 1: "", 2: "quorum"} {
		text := fmt.Appendf(nil, `{"keys": {"root": {"witnesses": [%q], "quorum": %d}}}`, witness, needed)
		expect.Outcome(t, fmt.Sprint(needed, " of 1 witness"), ca.CheckServer(ca.WitnessedDocument, text), reason)
	}
}
