package hsmstore_test

import (
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/hex"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"golang.org/x/crypto/ocsp"

	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/hsmstore"
	"chancery/hsmstore/protocol/keyuse"
	"chancery/test/kit/expect"
)

// wrapFor wraps a private key to an import session with the openssl command, as AWS
// CloudHSM's guide to importing keys does.
func wrapFor(t *testing.T, i *hsmstore.ImportSession, mechanism string, key crypto.Signer) []byte {
	t.Helper()
	pkcs8, err := x509.MarshalPKCS8PrivateKey(key)
	must(err)
	return wrapOctets(t, i, mechanism, pkcs8)
}

func wrapOctets(t *testing.T, i *hsmstore.ImportSession, mechanism string, clear []byte) []byte {
	t.Helper()
	return wrapBy(t, i, mechanism, clear, 256)
}

// wrapBy is wrapOctets with an AES key of so many bits between.
func wrapBy(t *testing.T, i *hsmstore.ImportSession, mechanism string, clear []byte, bits int) []byte {
	t.Helper()

	dir := t.TempDir()
	write := func(name string, b []byte) string {
		p := filepath.Join(dir, name)
		must(os.WriteFile(p, b, 0o600))
		return p
	}

	openssl := func(args ...string) []byte {
		out := filepath.Join(dir, "out")
		if text, err := exec.Command("openssl", append(args, "-out", out)...).CombinedOutput(); err != nil {
			t.Fatalf("openssl %v: %v\n%s", args, err, text)
		}
		b, err := os.ReadFile(out)
		must(err)
		return b
	}

	hash := strings.ToLower(strings.ReplaceAll(i.Hash(), "-", ""))
	oaep := func(clear []byte) []byte {
		return openssl("pkeyutl", "-encrypt", "-pubin", "-inkey",
			write("wrapping.pem", pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: i.WrappingKey()})), "-in", write("clear", clear),
			"-pkeyopt", "rsa_padding_mode:oaep", "-pkeyopt", "rsa_oaep_md:"+hash, "-pkeyopt", "rsa_mgf1_md:"+hash)
	}

	if mechanism == hsmstore.ImportRSAOAEP {
		return oaep(clear)
	}

	aes := make([]byte, bits/8)
	rand.Read(aes)
	return append(oaep(aes), openssl("enc", fmt.Sprintf("-id-aes%d-wrap-pad", bits), "-iv", "A65959A6", "-K", hex.EncodeToString(aes),
		"-in", write("key.der", clear))...)
}

// importing begins a session on m1.
func (c *cluster) importing(t *testing.T) *hsmstore.ImportSession {
	t.Helper()
	i, err := c.Store.Imports.BeginImport(t.Context(), "m1")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { i.Close() })
	return i
}

// Keys from outside come in wrapped by openssl, are copied, and sign on every member; the leaf shows that they were not
// generated in an HSM.
func TestImport(t *testing.T) {
	t.Parallel()

	c := newCluster(t)
	ctx := t.Context()
	rsaKey, err := rsa.GenerateKey(rand.Reader, 2048)
	must(err)
	p384, err := ecdsa.GenerateKey(elliptic.P384(), rand.Reader)
	must(err)
	p256, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must(err)

	another, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must(err)

	for _, tc := range []struct {
		name, algorithm, mechanism string
		key                        crypto.Signer
		hsms                       []string
	}{
		{"imported-rsa", "RSA-2048", hsmstore.ImportRSAAES, rsaKey, nil},
		{"imported-p384", "P-384", hsmstore.ImportRSAAES, p384, []string{"m1"}},
		{"imported-p256", "P-256", hsmstore.ImportRSAOAEP, p256, nil},
	} {
		i := c.importing(t)
		spec := hsmstore.ImportSpec{
			Name: tc.name, Purpose: audit.PurposeOCSP, Algorithm: tc.algorithm, SPKI: marshalSPKI(tc.key.Public()), Mechanism: tc.mechanism,
			Blob: wrapFor(t, i, tc.mechanism, tc.key), HSMs: tc.hsms,
		}
		before := c.DB.Size()
		k, err := i.Finish(ctx, granting(spec.Act()), spec)
		if err != nil {
			t.Fatalf("importing %s: %v", tc.name, err)
		}

		l := c.DB.Leaf(before)
		list, _ := l.Get(audit.TagAttributes)
		how, _ := l.Get(audit.TagMechanism)
		if l.Op != audit.OpKeyImport || !bytes.Contains(list, []byte("LOCAL=false")) || !bytes.Contains(list, []byte("SENSITIVE=true")) {
			t.Errorf("leaf %s: %s", l.Op, list)
		}

		t.Logf("%s", how)
		if want := max(1, 2-len(tc.hsms)); len(k.HSMs()) != want {
			t.Errorf("%s is on %v, want it on %d members", tc.name, k.HSMs(), want)
		}

		message := responseData(t, ocsp.Good)
		sig, err := use(ctx, k, hsmstore.SignRequest{Op: audit.OpOCSP, Message: message})
		if err != nil {
			t.Fatal(err)
		}

		verifyOpenSSL(t, k, message, sig)
		for _, m := range k.HSMs() {
			text := keyuse.ProofText(c.Ledger.ID(), k.SPKIHash(), c.status(m).Serial, [32]byte{1})
			if _, err := hsmstore.ForTest(c.Store).SignOn(ctx, k, m, 1, text); err != nil {
				t.Errorf("%s on %s: %v", tc.name, m, err)
			}
		}

		// The second blob names another key, because the same one would be refused as a duplicate before the session is asked.
		spec.Name, spec.Algorithm, spec.SPKI = "another", "P-256", marshalSPKI(another.Public())
		_, err = i.Finish(ctx, granting(spec.Act()), spec)
		expect.ErrorIs(t, "a second blob in the session of "+tc.name, err, hsmstore.ErrUsed)
	}

	if found := c.verify(t); found != nil {
		t.Errorf("after the imports: %v", found)
	}
}

// Whatever is wrong with a blob, the answer is the same, the session is over, and
// nothing stays on the token.
//
// Threat HSM-09 (HSMs and officers): Unwrap oracle on import. Defence: one uniform error.
func TestAttack_HSM_09_ImportIsNotAnOracle(t *testing.T) {
	c := newCluster(t)
	ctx := t.Context()
	rsaKey, err := rsa.GenerateKey(rand.Reader, 2048)
	must(err)

	other, err := rsa.GenerateKey(rand.Reader, 2048)
	must(err)
	ec, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must(err)
	otherEC, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must(err)

	flip := func(at int) func([]byte) []byte {
		return func(b []byte) []byte {
			if at < 0 {
				at += len(b)
			}
			b[at] ^= 1
			return b
		}
	}

	answers := map[string][]string{}
	for what, tc := range map[string]struct {
		wrapped, named crypto.Signer
		change         func([]byte) []byte
	}{
		"an AES-128 key between":    {nil, rsaKey, nil},
		"octets behind the key":     {nil, ec, nil},
		"OAEP is damaged":           {rsaKey, rsaKey, flip(20)},
		"AES key wrap is damaged":   {rsaKey, rsaKey, flip(-1)},
		"AES key wrap is cut short": {rsaKey, rsaKey, func(b []byte) []byte { return b[:len(b)-8] }},
		"another RSA key":           {other, rsaKey, nil},
		"an EC key for an RSA key":  {ec, rsaKey, nil},
		"an RSA key for an EC key":  {rsaKey, ec, nil},
		"another EC key":            {otherEC, ec, nil},
		"all zeros":                 {rsaKey, rsaKey, func(b []byte) []byte { return make([]byte, len(b)) }},
	} {
		i := c.importing(t)
		alg := "RSA-2048"
		if _, is := tc.named.(*ecdsa.PrivateKey); is {
			alg = "P-256"
		}

		var blob []byte
		switch {
		case tc.wrapped != nil:
			blob = wrapFor(t, i, hsmstore.ImportRSAAES, tc.wrapped)
		default:
			pkcs8, err := x509.MarshalPKCS8PrivateKey(tc.named)
			must(err)
			if tc.named == crypto.Signer(ec) {
				blob = wrapOctets(t, i, hsmstore.ImportRSAAES, append(pkcs8, make([]byte, 300)...))
			} else {
				blob = wrapBy(t, i, hsmstore.ImportRSAAES, pkcs8, 128)
			}
		}

		if tc.change != nil {
			blob = tc.change(blob)
		}

		spec := hsmstore.ImportSpec{
			Name: "oracle-" + strings.ReplaceAll(strings.ToLower(what), " ", "-"), Purpose: audit.PurposeOCSP, Algorithm: alg,
			SPKI:      marshalSPKI(tc.named.Public()),
			Mechanism: hsmstore.ImportRSAAES, Blob: blob,
		}

		_, err := i.Finish(ctx, granting(spec.Act()), spec)
		if !errors.Is(err, hsmstore.ErrImport) {
			t.Errorf("%s: Finish = %v, want ErrImport", what, err)
			continue
		}
		if _, err := c.Store.KeyInAnyState(spec.Name); !errors.Is(err, hsmstore.ErrNoKey) {
			t.Errorf("%s: the name is used up: %v", what, err)
		}

		text := strings.ReplaceAll(err.Error(), spec.Name, "NAME")
		answers[text] = append(answers[text], what)
		_, err = i.Finish(ctx, granting(spec.Act()), spec)
		expect.ErrorIs(t, what+": a second blob in the session", err, hsmstore.ErrUsed)
	}

	if len(answers) != 1 {
		t.Errorf("the bad blobs got %d different answers, want one: %v", len(answers), answers)
	}

	for _, m := range c.HSMs {
		look(t, m, func(get func(uint) []byte, _ uint) {
			if label := string(get(3)); strings.Contains(label, "oracle") {
				t.Errorf("member %s keeps %s", m.Name, label)
			}
		})
	}

	if st := c.status("m1"); st.State != hsmstore.Up {
		t.Errorf("m1 is %s", st.State)
	}
	if found := c.verify(t); found != nil {
		t.Errorf("afterwards: %v", found)
	}
}

// What can be seen to be wrong before the token sees the blob is said, and the session
// continues.
func TestImportRefuses(t *testing.T) {
	t.Parallel()

	c := newCluster(t)
	ctx := t.Context()
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	must(err)

	i := c.importing(t)
	if i.Hash() != "SHA-1" || !slices.Equal(i.Mechanisms(), []string{hsmstore.ImportRSAAES, hsmstore.ImportRSAOAEP}) {
		t.Errorf("session: %s, %v", i.Hash(), i.Mechanisms())
	}
	if _, err := c.Store.Imports.BeginImport(ctx, "m2"); !errors.Is(err, hsmstore.ErrImportOpen) {
		t.Errorf("a second session: %v", err)
	}

	good := hsmstore.ImportSpec{
		Name: "later", Purpose: audit.PurposeOCSP, Algorithm: "RSA-2048", SPKI: marshalSPKI(key.Public()), Mechanism: hsmstore.ImportRSAAES,
		Blob: wrapFor(t, i, hsmstore.ImportRSAAES, key),
	}
	inClear := x509.MarshalPKCS1PrivateKey(key)
	inClear = append(inClear, make([]byte, 8-len(inClear)%8)...) // as long as a blob can be
	type spec = hsmstore.ImportSpec
	for what, tc := range map[string]struct {
		change func(*spec)
		reason string
	}{
		"an RSA key by OAEP alone": {func(s *spec) { s.Mechanism = hsmstore.ImportRSAOAEP }, "does not fit into RSA-OAEP"},
		"an unknown mechanism":     {func(s *spec) { s.Mechanism = "PKCS1" }, `mechanism "PKCS1" cannot be unwrapped`},
		"a name that is taken":     {func(s *spec) { s.Name = "ocsp" }, `key "ocsp" with SPKI`},
		"a key that is here":       {func(s *spec) { s.SPKI = c.Key(t, "document").SPKI() }, `key "document" with SPKI`},
		"another algorithm":        {func(s *spec) { s.Algorithm = "P-256" }, "is not of algorithm P-256"},
		"no members of the kind":   {func(s *spec) { s.HSMs = []string{"m2"} }, "include the session's HSM m1"},
		"a blob that is too short": {func(s *spec) { s.Blob = s.Blob[:100] }, "not a wrapped key"},
		"a key in clear":           {func(s *spec) { s.Blob = inClear }, "not a wrapped key"},
		"the exponent 3":           {func(s *spec) { s.SPKI = marshalSPKI(&rsa.PublicKey{N: key.N, E: 3}) }, "its RSA exponent is 3"},
		"a checkpoint key":         {func(s *spec) { s.Purpose = audit.PurposeCheckpoint }, "must be generated here"},
		"an issuer sans subject":   {func(s *spec) { s.Purpose = audit.PurposeIssuer }, "issuer keys have a subject"},
	} {
		bad := good
		tc.change(&bad)
		_, err := i.Finish(ctx, granting(bad.Act()), bad)
		expect.Error(t, "importing "+what, err, tc.reason)
	}

	if _, err := i.Finish(ctx, nil, good); !errors.Is(err, quorum.ErrNotGranted) {
		t.Errorf("without a grant: %v", err)
	}
	if _, err := i.Finish(ctx, granting(good.Act()), good); err != nil {
		t.Errorf("the good one at last: %v", err)
	}
	if _, err := c.Store.Imports.BeginImport(ctx, "m9"); !errors.Is(err, hsmstore.ErrUnavailable) {
		t.Errorf("no member: %v", err)
	}
}

// An import that fails after it is recorded is finished by another import, and never by a request to generate that name.
func TestUnfinishedImport(t *testing.T) {
	t.Parallel()

	c, unavailable := withThirdHSM(t)
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must(err)

	spec := hsmstore.ImportSpec{
		Name: "corp", Purpose: audit.PurposeIssuer, Subject: name("corp"), Algorithm: "P-256", SPKI: marshalSPKI(key.Public()),
		Mechanism: hsmstore.ImportRSAAES, HSMs: []string{"m1", "m2", "m3"},
	}
	bring := func(spec hsmstore.ImportSpec) (*hsmstore.Key, error) {
		i := c.importing(t)
		defer i.Close()
		spec.Blob = wrapFor(t, i, spec.Mechanism, key)
		return i.Finish(t.Context(), granting(spec.Act()), spec)
	}

	unavailable.Store(true)
	_, err = bring(spec)
	expect.Error(t, "an import without the SO PIN of m3", err, "no shares")

	unavailable.Store(false)
	c.halfway(t, spec.Name)
	own := hsmstore.KeySpec{Name: spec.Name, Purpose: spec.Purpose, Subject: spec.Subject, Algorithm: spec.Algorithm}
	if _, err := c.Store.Lifecycle.GenerateKey(t.Context(), granting(own.Act()), own); !errors.Is(err, audit.ErrExists) {
		t.Errorf("generating a key of its name: %v", err)
	}

	fewer := spec
	fewer.HSMs = []string{"m1", "m3"}
	_, err = bring(fewer)
	expect.Error(t, "an import without an HSM that has a copy", err, "left it on m2")

	k, err := bring(spec)
	if err != nil {
		t.Fatal(err)
	}
	c.finished(t, k)
}

// A generation that failed halfway is finished by another one, without a restart, and never by an import.
func TestUnfinishedGeneration(t *testing.T) {
	t.Parallel()

	c, unavailable := withThirdHSM(t)
	own := hsmstore.KeySpec{Name: "corp", Purpose: audit.PurposeCode, Algorithm: "P-256", HSMs: []string{"m1", "m2", "m3"}}
	unavailable.Store(true)
	_, err := c.Store.Lifecycle.GenerateKey(t.Context(), granting(own.Act()), own)
	expect.Error(t, "GenerateKey without the SO PIN of m3", err, "no shares")

	unavailable.Store(false)
	first := c.halfway(t, own.Name)
	for want, hsms := range map[string][]string{"left it on m2": {"m1"}, "for the same HSMs": nil} {
		changed := own
		changed.HSMs = hsms
		_, err := c.Store.Lifecycle.GenerateKey(t.Context(), granting(changed.Act()), changed)
		expect.Error(t, fmt.Sprint("GenerateKey for ", hsms), err, want)
		expect.Error(t, fmt.Sprint("MayGenerate for ", hsms), c.Store.Lifecycle.MayGenerate(changed), want)
	}

	other, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must(err)
	i := c.importing(t)
	spec := hsmstore.ImportSpec{
		Name: own.Name, Purpose: own.Purpose, Algorithm: own.Algorithm, SPKI: marshalSPKI(first.Public()), HSMs: own.HSMs,
		Mechanism: hsmstore.ImportRSAAES, Blob: wrapFor(t, i, hsmstore.ImportRSAAES, other),
	}
	if _, err := i.Finish(t.Context(), granting(spec.Act()), spec); !errors.Is(err, audit.ErrExists) {
		t.Errorf("importing it: %v", err)
	}

	i.Close()
	k, err := c.Store.Lifecycle.GenerateKey(t.Context(), granting(own.Act()), own)
	if err != nil {
		t.Fatal(err)
	}
	if k.SPKIHash() != first.SPKIHash() {
		t.Error("a second key was generated")
	}
	c.finished(t, k)
}

// withThirdHSM returns a running cluster of three. While away is set, the SO PIN of the third does not come.
func withThirdHSM(t *testing.T) (c *cluster, unavailable *atomic.Bool) {
	t.Helper()

	c = newCluster(t)
	unavailable = new(atomic.Bool)
	m3 := c.NewToken(t, "m3")
	right := m3.SOPIN
	m3.SOPIN = func() (string, error) {
		if unavailable.Load() {
			return "", errors.New("no shares")
		}
		return right()
	}

	c.join(t, m3)
	c.await(t, "m3", func(s hsmstore.HSMStatus) bool { return s.State == hsmstore.Up })
	return c, unavailable
}

// halfway returns a key that must have reached the first two HSMs.
func (c *cluster) halfway(t *testing.T, name string) *hsmstore.Key {
	t.Helper()
	k, err := c.Store.KeyInAnyState(name)
	if err != nil {
		t.Fatal(err)
	}
	if k.State() != hsmstore.KeyUnproved || !slices.Equal(k.HSMs(), []string{"m1", "m2"}) {
		t.Fatalf("after the failure it is %s on %v", k.State(), k.HSMs())
	}
	return k
}

func (c *cluster) finished(t *testing.T, k *hsmstore.Key) {
	t.Helper()
	if k.State() != hsmstore.KeyUsable || len(k.HSMs()) != 3 {
		t.Errorf("it is %s on %v", k.State(), k.HSMs())
	}
	if found := c.verify(t); found != nil {
		t.Errorf("afterwards: %v", found)
	}
}
