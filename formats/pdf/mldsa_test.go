package pdf_test

import (
	"context"
	"crypto"
	"crypto/rand"
	"crypto/x509"
	"math/big"
	"os"
	"path/filepath"
	"testing"
	"time"

	"chancery/formats"
	"chancery/formats/pdf"
	"chancery/formats/trust"
	"chancery/test/fake/softsigner"
	"chancery/test/kit/expect"
)

// honest supplies the issuer's CRL and time-stamps.
type honest struct {
	*softsigner.Signer
	t *testing.T
}

func (h honest) Stamp(_ context.Context, digest []byte) ([]byte, error) {
	return h.Token(h.t, digest), nil
}

func (h honest) Validation(context.Context, []*x509.Certificate) (*pdf.Validation, error) {
	v := &pdf.Validation{}
	template := &x509.RevocationList{Number: big.NewInt(1), ThisUpdate: time.Now(), NextUpdate: time.Now().Add(time.Hour)}
	for issuer, key := range map[*x509.Certificate]crypto.Signer{h.Issuer(): h.IssuerKey, h.Root: h.RootKey} {
		der, err := x509.CreateRevocationList(rand.Reader, template, issuer, key)
		if err != nil {
			return nil, err
		}
		l, err := x509.ParseRevocationList(der)
		if err != nil {
			return nil, err
		}
		v.CRLs = append(v.CRLs, l)
	}

	return v, nil
}

// The default space holds the certificates and time-stamps of ML-DSA-87, and the embedded CRLs are verified.
func TestUnderMLDSA(t *testing.T) {
	s := softsigner.NewUnder(t, "P-256", "ML-DSA-87")
	out := filepath.Join(t.TempDir(), "signed.pdf")
	s.Sign(t, pdf.Format{}, write(t, document(base())), out, formats.Options{Now: now}, true)
	scratch := func() (*os.File, error) {
		f, err := os.CreateTemp(t.TempDir(), "")
		t.Cleanup(func() { f.Close() })
		return f, err
	}

	f, err := pdf.Extend(t.Context(), open(t, read(t, out)), pdf.LevelLTA, scratch, honest{s, t})
	if err != nil {
		t.Fatal(err)
	}

	roots := x509.NewCertPool()
	roots.AddCert(s.Root)
	r, err := trust.File(f, "pdf", nil, trust.Anchors{Roots: roots})
	if err != nil {
		t.Fatal(err)
	}

	if !r.Valid {
		t.Errorf("the verifier's report is not valid: %+v", r)
	}
	if len(r.Signatures) != 2 {
		t.Fatalf("the verifier's report: got %d signatures, want 2: %+v", len(r.Signatures), r.Signatures)
	}
	expect.Equal(t, "the verifier's report: revocation", r.Signatures[0].Revocation, "good")
	if r.Signatures[0].StampedBy == "" {
		t.Error("the verifier's report: the time-stamping authority is empty, want it set")
	}
}
