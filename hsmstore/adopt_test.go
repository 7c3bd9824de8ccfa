package hsmstore_test

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/hex"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/miekg/pkcs11"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/hsmstore"
	"chancery/hsmstore/protocol"
	"chancery/test/kit/expect"
)

// pkcs11Tool runs OpenSC's tool on a member's token, as operators of other CAs do.
func pkcs11Tool(t *testing.T, m hsmstore.HSMConfig, args ...string) {
	t.Helper()
	pin, err := m.PIN()
	must(err)
	cmd := exec.Command("pkcs11-tool",
		append([]string{"--module", m.Module, "--token-label", m.TokenLabel, "--login", "--pin", pin}, args...)...)
	cmd.Env = append(os.Environ(), m.Env...)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("pkcs11-tool %v: %v\n%s", args, err, out)
	}
}

// adopting returns the grant for a spec, from what a dry run says.
func adopting(t *testing.T, c *cluster, spec hsmstore.AdoptSpec) *admin.Grant {
	t.Helper()
	spec.DryRun = true
	report, err := c.Store.Lifecycle.Adopt(t.Context(), nil, spec)
	if err != nil {
		t.Fatalf("dry run for %s: %v", spec.Name, err)
	}
	return granting(report.Act)
}

// Keys that pkcs11-tool made, as for EJBCA or Vault, are adopted where they are: the
// report names what is weak, officers accept it, and the keys sign.
func TestAdopt(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	ctx := t.Context()
	m := c.HSMs[0]
	pkcs11Tool(t, m, "--keypairgen", "--key-type", "rsa:2048", "--label", "signKey", "--usage-sign", "--usage-decrypt")
	pkcs11Tool(t, m, "--keypairgen", "--key-type", "EC:prime256v1", "--label", "vault-ca", "--id", "a1b2c3")

	report, err := c.Store.Lifecycle.InspectKey(ctx, "m1", nil, "signKey")
	if err != nil {
		t.Fatal(err)
	}
	expect.Equal(t, "the weak attributes", report.Weak, []string{"DECRYPT=true", "MODIFIABLE=true", "UNWRAP=true", "WRAP=true"})
	expect.Equal(t, "the key's bits", report.Object.Bits, 2048)
	expect.Equal(t, "where the public key was found", report.Object.Found, "public key object")
	expect.Equal(t, "the algorithms", report.Algorithms, []string{"RSA-2048", "RSA-PSS-2048"})
	if len(report.Never) != 0 {
		t.Errorf("the key can never be adopted because of %q, want no such reason", report.Never)
	}
	if t.Failed() {
		t.FailNow()
	}

	spec := hsmstore.AdoptSpec{
		Name: "old-document", Purpose: audit.PurposeDocument, Algorithm: "RSA-2048", HSM: "m1", Label: "signKey",
		Attestation: []byte("vendor evidence"),
	}
	size := c.DB.Size()
	type adoptSpec = hsmstore.AdoptSpec
	for what, tc := range map[string]struct {
		change func(*adoptSpec)
		reason string
	}{
		"nothing is accepted":          {func(s *adoptSpec) { s.AcceptWeak = nil }, "but they accepted nothing"},
		"less is accepted":             {func(s *adoptSpec) { s.AcceptWeak = report.Weak[1:] }, "accept exactly"},
		"more is accepted":             {func(s *adoptSpec) { s.AcceptWeak = append(s.AcceptWeak, "SENSITIVE=false") }, "accept exactly"},
		"another algorithm":            {func(s *adoptSpec) { s.Algorithm = "P-256" }, "is not for P-256"},
		"a name that is taken":         {func(s *adoptSpec) { s.Name = "document" }, "is already in the cluster"},
		"an issuer without a subject":  {func(s *adoptSpec) { s.Purpose = audit.PurposeIssuer }, "issuer keys have a subject"},
		"a checkpoint key":             {func(s *adoptSpec) { s.Purpose = audit.PurposeCheckpoint }, "must be generated here"},
		"too much evidence":            {func(s *adoptSpec) { s.Attestation = make([]byte, 1<<16) }, "attestation evidence of 65536 bytes"},
		"no member of that name":       {func(s *adoptSpec) { s.HSM = "m9" }, `"m9" is not an HSM`},
		"neither CKA_ID nor label":     {func(s *adoptSpec) { s.Label = "" }, "give the CKA_ID or the label"},
		"a label that nothing has":     {func(s *adoptSpec) { s.Label = "signKey2" }, "has no private key"},
		"one of our own keys":          {func(s *adoptSpec) { s.Label, s.AcceptWeak = "chancery:ocsp:ocsp", nil }, "belongs to Chancery"},
		"a grant that accepts nothing": {func(*adoptSpec) {}, "is not in the grant"},
	} {
		t.Run(what, func(t *testing.T) {
			bad := spec
			bad.AcceptWeak = slices.Clone(report.Weak)
			tc.change(&bad)
			act := quorum.AdoptKeyAct(bad.Name, bad.Purpose.String(), bad.Algorithm, bad.Subject, sha256.Sum256(report.Object.SPKI))
			_, err := c.Store.Lifecycle.Adopt(ctx, granting(act), bad)
			expect.Error(t, "Adopt", err, tc.reason)
		})
	}

	spec.AcceptWeak = report.Weak
	grant := adopting(t, c, spec)
	if c.DB.Size() != size {
		t.Fatal("leaves were written before an adoption")
	}
	if _, err := c.Store.Lifecycle.Adopt(ctx, grant, spec); err != nil {
		t.Fatal(err)
	}
	l := c.DB.Leaf(size)
	evidence, _ := l.Get(audit.TagAttestation)
	list, _ := l.Get(audit.TagWeak)
	weak, err := audit.ParseList(list)
	if l.Op != audit.OpKeyAdopt || string(evidence) != "vendor evidence" || err != nil || len(weak) != len(report.Weak) {
		t.Errorf("leaf %s: evidence %q, weak %s", l.Op, evidence, weak)
	}
	k := c.Key(t, "old-document")
	message := attributes(oidData, 32)
	sig, err := use(ctx, k, hsmstore.SignRequest{Op: audit.OpCMS, Message: message})
	if err != nil {
		t.Fatal(err)
	}
	verifyOpenSSL(t, k, message, sig)

	// The CA key comes with the subject of its certificate, and signs under no other name.
	id, _ := hex.DecodeString("a1b2c3")
	issuer := hsmstore.AdoptSpec{
		Name: "vault-ca", Purpose: audit.PurposeIssuer, Algorithm: "P-256", Subject: name("Vault CA"), HSM: "m1", CKAID: id,
	}
	if report, err = c.Store.Lifecycle.InspectKey(ctx, "m1", id, ""); err != nil {
		t.Fatal(err)
	}
	issuer.AcceptWeak = report.Weak
	if _, err := c.Store.Lifecycle.Adopt(ctx, adopting(t, c, issuer), issuer); err != nil {
		t.Fatal(err)
	}
	serial := newSerial()
	if err := signAndCommit(ctx, c.Key(t, "vault-ca"),
		hsmstore.SignRequest{Op: audit.OpCertificate, Message: tbs(t, "Vault CA", serial), Serial: serial.Bytes()}); err != nil {
		t.Error(err)
	}
	if err := signAndCommit(ctx, c.Key(t, "vault-ca"), hsmstore.SignRequest{
		Op: audit.OpCertificate, Message: tbs(t, "Issuing CA", serial), Serial: serial.Bytes(),
	}); !errors.Is(err, hsmstore.ErrRefused) {
		t.Errorf("another issuer's name: %v", err)
	}
	if _, err := c.Store.Lifecycle.Adopt(ctx, nil, issuer); !errors.Is(err, audit.ErrExists) {
		t.Errorf("adopted twice: %v", err)
	}
}

// The public half is found in a certificate or in the private object where the token
// has no public key object; where it is nowhere, and where one label has two keys, the
// error says what to do.
func TestAdoptFindsPublicHalf(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	ctx := t.Context()
	m := c.HSMs[0]
	pkcs11Tool(t, m, "--keypairgen", "--key-type", "rsa:2048", "--label", "lonely-rsa", "--id", "01")
	pkcs11Tool(t, m, "--keypairgen", "--key-type", "EC:secp384r1", "--label", "lonely-ec", "--id", "02")
	pkcs11Tool(t, m, "--keypairgen", "--key-type", "EC:secp384r1", "--label", "twin", "--id", "03")
	pkcs11Tool(t, m, "--keypairgen", "--key-type", "EC:secp384r1", "--label", "twin", "--id", "04")
	before, err := c.Store.Lifecycle.InspectKey(ctx, "m1", []byte{2}, "")
	must(err)
	pkcs11Tool(t, m, "--delete-object", "--type", "pubkey", "--id", "01")
	pkcs11Tool(t, m, "--delete-object", "--type", "pubkey", "--id", "02")

	report, err := c.Store.Lifecycle.InspectKey(ctx, "m1", []byte{1}, "")
	if err != nil || report.Object.Found != "private key object" || len(report.Never) != 0 {
		t.Errorf("RSA without a public object: %+v, %v", report, err)
	}
	report, err = c.Store.Lifecycle.InspectKey(ctx, "m1", []byte{2}, "")
	if err != nil || len(report.Never) != 1 || !strings.Contains(report.Never[0], "certificate") {
		t.Errorf("EC without a public object: %+v, %v", report, err)
	}
	cert := filepath.Join(t.TempDir(), "cert.der")
	must(os.WriteFile(cert, certificateFor(t, before.Object.SPKI), 0o600))
	pkcs11Tool(t, m, "--write-object", cert, "--type", "cert", "--id", "02")
	report, err = c.Store.Lifecycle.InspectKey(ctx, "m1", []byte{2}, "")
	if err != nil || report.Object.Found != "certificate" || !bytes.Equal(report.Object.SPKI, before.Object.SPKI) {
		t.Fatalf("EC with a certificate: %+v, %v", report, err)
	}
	spec := hsmstore.AdoptSpec{
		Name: "lonely", Purpose: audit.PurposeOCSP, Algorithm: "P-384", HSM: "m1", CKAID: []byte{2}, AcceptWeak: report.Weak,
	}
	if _, err := c.Store.Lifecycle.Adopt(ctx, adopting(t, c, spec), spec); err != nil {
		t.Error(err)
	}

	_, err = c.Store.Lifecycle.InspectKey(ctx, "m1", nil, "twin")
	expect.Error(t, "InspectKey of two keys with one label", err, "CKA_ID 03")
	expect.Error(t, "InspectKey of two keys with one label", err, "CKA_ID 04")
	report, err = c.Store.Lifecycle.InspectKey(ctx, "m1", []byte{4}, "twin")
	must(err)
	spec = hsmstore.AdoptSpec{
		Name: "twin-4", Purpose: audit.PurposeOCSP, Algorithm: "P-384", HSM: "m1", CKAID: []byte{4}, Label: "twin",
		AcceptWeak: report.Weak,
	}
	if _, err := c.Store.Lifecycle.Adopt(ctx, adopting(t, c, spec), spec); err != nil {
		t.Error(err)
	}
}

// A key whose value the token would give away is never adopted, whatever is accepted:
// SENSITIVE=false, EXTRACTABLE=true without WRAP_WITH_TRUSTED, a TRUSTED public half.
//
// Threat HSM-06 (HSMs and officers): Weak or relabelled key. Defence: weaknesses need approval; purpose is pinned. See also
// TestAttack_HSM_06*.
func TestAttack_HSM_06_ExtractableKeyIsNotAdopted(t *testing.T) {
	c := newCluster(t)
	for i, tc := range []struct {
		change map[uint]bool
		want   string
	}{
		{map[uint]bool{pkcs11.CKA_SENSITIVE: false}, "SENSITIVE=false"},
		{map[uint]bool{pkcs11.CKA_WRAP_WITH_TRUSTED: false}, "EXTRACTABLE=true without WRAP_WITH_TRUSTED"},
	} {
		id := [16]byte{0xad, byte(i)}
		rec := plant(t, c.HSMs[0], "other ca", hsmstore.KeyRecord{ID: id}, tc.change)
		report, err := c.Store.Lifecycle.InspectKey(t.Context(), "m1", id[:], "")
		must(err)
		if !slices.Contains(report.Never, tc.want) {
			t.Errorf("the key can never be adopted because of %q, want %q among them", report.Never, tc.want)
		}

		spec := hsmstore.AdoptSpec{
			Name: "leaky", Purpose: audit.PurposeOCSP, Algorithm: "P-256", HSM: "m1", CKAID: id[:],
			AcceptWeak: append(report.Weak, tc.want),
		}
		act := quorum.AdoptKeyAct(spec.Name, spec.Purpose.String(), spec.Algorithm, nil, sha256.Sum256(rec.SPKI), spec.AcceptWeak...)
		g := granting(act)
		_, err = c.Store.Lifecycle.Adopt(t.Context(), g, spec)
		expect.ErrorIs(t, "Adopt of a key with "+tc.want, err, hsmstore.ErrWeak)
	}
}

// The worker's journal keeps what an adopted key is for: a database that says
// otherwise afterwards gets no signature.
func TestDatabaseCannotChangeAdoptedKey(t *testing.T) {
	t.Parallel()

	c := copyCluster(t)
	pkcs11Tool(t, c.HSMs[0], "--keypairgen", "--key-type", "EC:prime256v1", "--label", "theirs", "--id", "77")
	stop, err := c.Open(t.Context())
	must(err)
	report, err := c.Store.Lifecycle.InspectKey(t.Context(), "m1", []byte{0x77}, "")
	must(err)

	spec := hsmstore.AdoptSpec{
		Name: "theirs", Purpose: audit.PurposeDocument, Algorithm: "P-256", HSM: "m1", CKAID: []byte{0x77}, AcceptWeak: report.Weak,
	}
	if _, err := c.Store.Lifecycle.Adopt(t.Context(), adopting(t, c, spec), spec); err != nil {
		t.Fatal(err)
	}
	stop()

	stop, err = c.Open(t.Context(), func(cfg *hsmstore.Config) {
		for i, k := range cfg.Keys {
			if k.Name == "theirs" {
				cfg.Keys[i].Purpose, cfg.Keys[i].Subject = audit.PurposeIssuer, name("Issuing CA")
			}
		}
	})
	must(err)
	defer stop()

	k := c.Key(t, "theirs")
	if err := signAndCommit(t.Context(), k, issue(t, k)); !errors.Is(err, hsmstore.ErrUnavailable) {
		t.Errorf("a certificate from an adopted document key: %v", err)
	}
	if !strings.Contains(c.Log.String(), "another purpose or subject") {
		t.Error("the log does not say why")
	}
}

// certificateFor returns a certificate over a public key.
func certificateFor(t *testing.T, spki []byte) []byte {
	t.Helper()
	pub, err := x509.ParsePKIXPublicKey(spki)
	must(err)
	template := &x509.Certificate{SerialNumber: newSerial(), Subject: pkix.Name{CommonName: "old"}, NotAfter: time.Unix(2e9, 0)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, pub, lintKey())
	must(err)
	return der
}

// A row that calls a key that was generated here an adopted one, for another purpose, changes nothing: its label on the token
// says what it is for.
func TestAttack_HSM_06_RelabelledByTheDatabase(t *testing.T) {
	t.Parallel()

	for what, adopted := range map[string]bool{"as adopted": true, "as it is": false} {
		c := copyCluster(t)
		stop, err := c.Open(t.Context())
		must(err)
		spec := hsmstore.KeySpec{Name: "docs", Purpose: audit.PurposeDocument, Algorithm: "P-256"}
		if _, err := c.Store.Lifecycle.GenerateKey(t.Context(), granting(spec.Act()), spec); err != nil {
			t.Fatal(err)
		}
		stop()

		stop, err = c.Open(t.Context(), func(cfg *hsmstore.Config) {
			for i, k := range cfg.Keys {
				if k.Name == "docs" {
					cfg.Keys[i].Purpose, cfg.Keys[i].Subject = audit.PurposeIssuer, name("Issuing CA")
					if adopted {
						cfg.Keys[i].Adopted = &hsmstore.Adopted{CKAID: k.ID[:]}
					}
				}
			}
		})
		must(err)

		k := c.Key(t, "docs")
		noHSMSigns(t, "a certificate by a document key "+what, signAndCommit(t.Context(), k, issue(t, k)))
		stop()
	}
}

func TestImportedMaterialMustBeAcceptedByName(t *testing.T) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	spki, err := x509.MarshalPKIXPublicKey(key.Public())
	if err != nil {
		t.Fatal(err)
	}

	attributes := []string{"SENSITIVE=true", "SIGN=true", "LOCAL=false", protocol.ImportedMaterial}
	report := hsmstore.AdoptReport{Object: protocol.TokenObject{SPKI: spki, Attributes: attributes}}
	report.Assess()

	spec := hsmstore.AdoptSpec{Name: "corp", Purpose: audit.PurposeIssuer, Algorithm: "P-256"}
	expect.Error(t, "adopting it", report.Check(spec), "somebody may have a copy")
	spec.AcceptWeak = []string{"IMPORTED=true"}
	expect.ErrorIs(t, "adopting it with the officers' consent", report.Check(spec), nil)

	generated := protocol.PinnedKey{}.AcceptedWeaknesses(false, true)
	expect.Equal(t, "its weaknesses as a generated key", protocol.Weaknesses(attributes, generated), []string{"IMPORTED=true"})
}
