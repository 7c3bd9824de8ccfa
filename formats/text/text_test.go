package text_test

import (
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"encoding/pem"
	"errors"
	"math/big"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"chancery/formats"
	"chancery/formats/text"
	"chancery/internal/signedtext"
	"chancery/test/kit/tier"
)

// signer plays the server: a key of the HSM with its certificate.
type signer struct {
	key         crypto.Signer
	hash        crypto.Hash
	certificate *x509.Certificate
}

var signers = sync.OnceValue(func() map[string]*signer {
	check := func(err error) {
		if err != nil {
			panic(err)
		}
	}

	one, err := rsa.GenerateKey(rand.Reader, 2048)
	check(err)
	two, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	check(err)
	three, err := ecdsa.GenerateKey(elliptic.P384(), rand.Reader)
	check(err)

	all := map[string]*signer{
		"RSA": {key: one, hash: crypto.SHA256}, "P-256": {key: two, hash: crypto.SHA256}, "P-384": {key: three, hash: crypto.SHA384},
	}
	for name, s := range all {
		c := &x509.Certificate{
			SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: name}, EmailAddresses: []string{"releases@example.org"},
			NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
			KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageCodeSigning},
		}
		der, err := x509.CreateCertificate(rand.Reader, c, c, s.key.Public(), s.key)
		check(err)
		s.certificate, err = x509.ParseCertificate(der)
		check(err)
	}

	return all
})

// each runs a test with every kind of key.
func each(t *testing.T, do func(t *testing.T, s *signer)) {
	for name, s := range signers() {
		t.Run(name, func(t *testing.T) { do(t, s) })
	}
}

// sign signs a file the whole way, with the statement through JSON as over the API.
func sign(t *testing.T, s *signer, format formats.Format, path string, o formats.Options) []byte {
	t.Helper()

	o.Signer = s.certificate
	p, err := format.Prepare(open(t, path), o)
	if err != nil {
		t.Fatal(err)
	}

	b, err := json.Marshal(p.Statement())
	if err != nil {
		t.Fatal(err)
	}

	var statement formats.Statement
	if err := json.Unmarshal(b, &statement); err != nil {
		t.Fatal(err)
	}

	f, err := format.Frame(statement)
	if err != nil {
		t.Fatal(err)
	}

	signed := f.(*formats.Text)
	if err := signedtext.Check(string(signed.Kind), signed.Message); err != nil {
		t.Fatalf("the process that has the keys would refuse: %v", err)
	}

	h := s.hash.New()
	h.Write(signed.Message)
	value, err := s.key.Sign(rand.Reader, h.Sum(nil), s.hash)
	if err != nil {
		t.Fatal(err)
	}

	var out bytes.Buffer
	if err := p.Embed(&out, value); err != nil {
		t.Fatal(err)
	}

	return out.Bytes()
}

// held gives the only signature of a file, which must be good and the signer's.
func held(t *testing.T, s *signer, format formats.Format, path string, detached []byte) {
	t.Helper()

	all, err := format.Signatures(open(t, path), detached)
	if err != nil {
		t.Fatal(err)
	}
	if len(all) != 1 || all[0].Err != nil {
		t.Fatalf("got the signatures %+v, want one that is valid", all)
	}
	if err := text.Verify(all[0].Frame.(*formats.Text), all[0].Value, s.key.Public()); err != nil {
		t.Error(err)
	}
}

// tampered requires that a changed file is detected.
func tampered(t *testing.T, format formats.Format, path string, detached []byte) {
	t.Helper()
	all, err := format.Signatures(open(t, path), detached)
	if err != nil {
		t.Fatal(err)
	}
	if len(all) != 1 || !errors.Is(all[0].Err, formats.ErrTampered) {
		t.Errorf("a changed file has the signatures %+v", all)
	}
}

func open(t *testing.T, path string) *os.File {
	t.Helper()
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { f.Close() })
	return f
}

func write(t *testing.T, name string, data []byte) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, data, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// foreign runs a program that others wrote. Its package must be there.
func foreign(t *testing.T, debian, stdin, program string, args ...string) (string, error) {
	t.Helper()
	tier.Real(t)
	if _, err := exec.LookPath(program); err != nil {
		t.Fatalf("%s is missing: apt-get install %s", program, debian)
	}
	cmd := exec.Command(program, args...)
	cmd.Stdin = strings.NewReader(stdin)
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// openssl checks a plain signature, ECDSA in ASN.1.
func openssl(t *testing.T, s *signer, message, value []byte) error {
	t.Helper()
	der, err := x509.MarshalPKIXPublicKey(s.key.Public())
	if err != nil {
		t.Fatal(err)
	}
	key := write(t, "key.pem", pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: der}))
	hash := map[crypto.Hash]string{crypto.SHA256: "-sha256", crypto.SHA384: "-sha384"}[s.hash]
	_, err = foreign(t, "openssl", string(message), "openssl", "dgst", hash, "-verify", key, "-signature", write(t, "sig", value))
	return err
}
