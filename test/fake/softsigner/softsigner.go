// Package softsigner signs files in tests as the server does, but with software keys: so third-party verifiers can evaluate a
// format without an HSM.
package softsigner

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/mldsa"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/pem"
	"math/big"
	"os"
	"path/filepath"
	"testing"
	"time"

	"chancery/formats"
	"chancery/formats/cms"
)

// Algorithms are the keys that every format is tested with.
var Algorithms = []string{"RSA-2048", "P-256"}

// MLDSA are the keys that sign CMS only.
var MLDSA = map[string]mldsa.Parameters{"ML-DSA-44": mldsa.MLDSA44(), "ML-DSA-65": mldsa.MLDSA65(), "ML-DSA-87": mldsa.MLDSA87()}

// Signer is a key for code and documents, with a chain of root, issuer and signer.
type Signer struct {
	Key   crypto.Signer
	Chain []*x509.Certificate // the signer's certificate, then its issuer's
	Root  *x509.Certificate
	// IssuerKey is that of the signer's issuer.
	IssuerKey crypto.Signer
	RootKey   crypto.Signer
	dir       string
	stamp     *authority
}

// New creates keys and certificates for one of [Algorithms] or [MLDSA].
func New(t testing.TB, algorithm string) *Signer {
	t.Helper()
	return NewUnder(t, algorithm, "P-256") // quickly made
}

// NewUnder is [New] with the algorithm of the CAs and of the time-stamping authority.
func NewUnder(t testing.TB, algorithm, above string) *Signer {
	t.Helper()

	rootKey, caKey := key(t, above), key(t, above)
	leafKey := key(t, algorithm)
	ca := x509.Certificate{IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign}
	root := issue(t, ca, "Test Root", rootKey.Public(), nil, rootKey)
	issuer := issue(t, ca, "Test Issuer", caKey.Public(), root, rootKey)
	leaf := issue(t, x509.Certificate{KeyUsage: x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageCodeSigning, x509.ExtKeyUsageEmailProtection}}, "Test Signer",
		leafKey.Public(), issuer, caKey)
	s := &Signer{Key: leafKey, Chain: []*x509.Certificate{leaf, issuer}, Root: root, IssuerKey: caKey, RootKey: rootKey, dir: t.TempDir()}
	s.stamp = newAuthority(t, key(t, above), root, rootKey, s.dir)
	return s
}

func key(t testing.TB, algorithm string) crypto.Signer {
	t.Helper()

	var k crypto.Signer
	var err error
	if set, ok := MLDSA[algorithm]; ok {
		k, err = mldsa.GenerateKey(set)
	} else if algorithm == "RSA-2048" {
		k, err = rsa.GenerateKey(rand.Reader, 2048)
	} else {
		k, err = ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	}
	if err != nil {
		t.Fatal(err)
	}

	return k
}

func issue(
	t testing.TB, c x509.Certificate, name string, pub crypto.PublicKey, parent *x509.Certificate, key crypto.Signer,
) *x509.Certificate {
	t.Helper()

	c.Subject = pkix.Name{CommonName: name, Organization: []string{"Test"}}
	c.NotBefore, c.NotAfter = time.Now().Add(-time.Hour), time.Now().Add(24*time.Hour)
	c.SerialNumber, _ = rand.Int(rand.Reader, new(big.Int).Lsh(big.NewInt(1), 120))
	c.SubjectKeyId = c.SerialNumber.Bytes()
	if parent == nil {
		parent = &c
	}

	der, err := x509.CreateCertificate(rand.Reader, &c, parent, pub, key)
	if err != nil {
		t.Fatal(err)
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}

	return cert
}

// Issuer returns the certificate of the signer's issuer.
func (s *Signer) Issuer() *x509.Certificate { return s.Chain[1] }

// RootFile returns a PEM file with the root alone, for verifiers.
func (s *Signer) RootFile(t testing.TB) string { return s.pemFile(t, "root.pem", s.Root) }

// CertificateFile returns a PEM file with the signer's certificate.
func (s *Signer) CertificateFile(t testing.TB) string { return s.pemFile(t, "signer.pem", s.Chain[0]) }

// ChainFile returns a PEM file with the signer's certificate and all above it.
func (s *Signer) ChainFile(t testing.TB) string {
	t.Helper()
	var text []byte
	for _, c := range append(s.Chain[:2:2], s.Root) {
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Raw})...)
	}
	path := filepath.Join(s.dir, "chain.pem")
	if err := os.WriteFile(path, text, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func (s *Signer) pemFile(t testing.TB, name string, c *x509.Certificate) string {
	t.Helper()
	return writePEM(t, filepath.Join(s.dir, name), "CERTIFICATE", c.Raw)
}

// KeyFile returns a PEM file with the key, for programs that sign on their own.
func (s *Signer) KeyFile(t testing.TB) string {
	t.Helper()
	return writeKey(t, filepath.Join(s.dir, "signer.key"), s.Key)
}

func writeKey(t testing.TB, path string, key crypto.Signer) string {
	t.Helper()
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	return writePEM(t, path, "PRIVATE KEY", der)
}

func writePEM(t testing.TB, path, kind string, der []byte) string {
	t.Helper()
	if err := os.WriteFile(path, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// CMS signs a frame as the server does, with a time-stamp if wanted.
func (s *Signer) CMS(t testing.TB, frame formats.Frame, hash crypto.Hash, stamped bool) []byte {
	t.Helper()
	signed := sign(t, s.Key, s.Chain, frame.(*formats.CMS), hash)
	if stamped {
		signed.Stamp(s.stamp.token(t, signed.Value))
	}
	return encode(t, signed)
}

func sign(t testing.TB, key crypto.Signer, chain []*x509.Certificate, frame *formats.CMS, hash crypto.Hash) *cms.Signature {
	t.Helper()

	draft, err := cms.New(frame, hash, chain, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	if _, whole := key.(*mldsa.PrivateKey); whole {
		hash = 0
	}

	value, err := crypto.SignMessage(key, rand.Reader, draft.Message(), hash)
	if err != nil {
		t.Fatal(err)
	}
	signed, err := draft.Finish(value)
	if err != nil {
		t.Fatal(err)
	}

	return signed
}

func encode(t testing.TB, signed *cms.Signature) []byte {
	t.Helper()
	der, err := signed.DER()
	if err != nil {
		t.Fatal(err)
	}
	return der
}

// signFrame returns the plain signature of a text, and a CMS for other frames.
func (s *Signer) signFrame(t testing.TB, frame formats.Frame, hash crypto.Hash, stamped bool) []byte {
	t.Helper()

	text, ok := frame.(*formats.Text)
	if !ok {
		return s.CMS(t, frame, hash, stamped)
	}

	sign := func(message []byte) []byte {
		value, err := crypto.SignMessage(s.Key, rand.Reader, message, hash)
		if err != nil {
			t.Fatal(err)
		}
		return value
	}
	if text.Second != nil {
		return formats.Pair(sign(text.Message), sign(text.Second))
	}
	return sign(text.Message)
}

// Renewed returns a signer with the same key and a new certificate.
func (s *Signer) Renewed(t testing.TB) *Signer {
	t.Helper()

	old := s.Chain[0]
	renewed := *s
	leaf := issue(t, x509.Certificate{KeyUsage: old.KeyUsage, ExtKeyUsage: old.ExtKeyUsage}, old.Subject.CommonName, s.Key.Public(),
		s.Issuer(), s.IssuerKey)
	renewed.Chain = []*x509.Certificate{leaf, s.Issuer()}
	return &renewed
}

// Sign lets a file go the whole way of a format: hashed, framed, signed, written to path.
func (s *Signer) Sign(t testing.TB, format formats.Format, in, out string, o formats.Options, stamped bool) {
	t.Helper()

	f, err := os.Open(in)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()

	o.Signer, o.Chain = s.Chain[0], s.Chain[1:]
	o.Stamped = stamped
	prepared, err := format.Prepare(f, o)
	if err != nil {
		t.Fatalf("preparing %s: %v", in, err)
	}

	frame, err := format.Frame(prepared.Statement())
	if err != nil {
		t.Fatalf("framing %s: %v", in, err)
	}

	w, err := os.Create(out)
	if err != nil {
		t.Fatal(err)
	}
	if err := prepared.Embed(w, s.signFrame(t, frame, formats.Hashes[prepared.Statement().Hash], stamped)); err != nil {
		t.Fatalf("embedding into %s: %v", in, err)
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
}

// criticalUsage returns the one extended key usage of a time-stamp authority (RFC 3161 §2.3); x509 writes usages that are not
// critical.
func criticalUsage(t testing.TB, usage asn1.ObjectIdentifier) pkix.Extension {
	t.Helper()
	value, err := asn1.Marshal([]asn1.ObjectIdentifier{usage})
	if err != nil {
		t.Fatal(err)
	}
	return pkix.Extension{Id: asn1.ObjectIdentifier{2, 5, 29, 37}, Critical: true, Value: value}
}
