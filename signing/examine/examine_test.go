package examine_test

import (
	"context"
	"crypto/rand"
	"crypto/x509"
	"math/big"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"
	"time"

	"chancery/audit"
	"chancery/ca"
	"chancery/formats"
	"chancery/formats/registry"
	"chancery/internal/refusal"
	"chancery/signing/examine"
	"chancery/test/fake/softsigner"
	"chancery/test/kit/expect"
)

// withoutRecords is a CA that knows only its root and its issuer, as after it has adopted them.
type withoutRecords struct{ signer *softsigner.Signer }

func (w withoutRecords) Roots() [][]byte { return [][]byte{w.signer.Root.Raw} }

func (w withoutRecords) Issuers(context.Context) ([]ca.IssuerInfo, error) {
	return []ca.IssuerInfo{{DER: w.signer.Issuer().Raw}}, nil
}

func (withoutRecords) CertificateByDER(context.Context, []byte) (*ca.Certificate, error) {
	return nil, refusal.New(refusal.NotFound, "certificate", "this CA did not issue that certificate")
}

func (withoutRecords) Entry(context.Context, []byte) (uint64, string, error) {
	return 0, "", audit.ErrNotFound
}
func (withoutRecords) Keyring(context.Context, string) ([]byte, error) { return nil, nil }

func TestACertificateWithoutARecordNeedsItsCRL(t *testing.T) {
	s := softsigner.New(t, "P-256")
	list := &x509.RevocationList{Number: big.NewInt(1), ThisUpdate: time.Now(), NextUpdate: time.Now().Add(time.Hour)}
	crl, err := x509.CreateRevocationList(rand.Reader, list, s.Issuer(), s.IssuerKey)
	expect.Outcome(t, "CreateRevocationList", err, "")
	host := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.Write(crl) }))
	defer host.Close()

	template := *s.Chain[0]
	template.CRLDistributionPoints = []string{host.URL}
	der, err := x509.CreateCertificate(rand.Reader, &template, s.Issuer(), template.PublicKey, s.IssuerKey)
	expect.Outcome(t, "CreateCertificate", err, "")
	s.Chain[0], err = x509.ParseCertificate(der)
	expect.Outcome(t, "ParseCertificate", err, "")

	plain, signed := filepath.Join(t.TempDir(), "a.ps1"), filepath.Join(t.TempDir(), "a.ps1")
	expect.Outcome(t, "WriteFile", os.WriteFile(plain, []byte("exit\r\n"), 0o600), "")
	s.Sign(t, registry.ByName("powershell"), plain, signed, formats.Options{}, false)
	file, err := os.Open(signed)
	expect.Outcome(t, "Open", err, "")
	defer file.Close()

	examiner := examine.Examiner{CA: withoutRecords{s}, Signatures: withoutRecords{s}, Client: host.Client()}
	report, err := examiner.File(t.Context(), "", file, "", nil)
	expect.Outcome(t, "File", err, "")
	expect.Equal(t, "whether it is valid", report.Valid, true)

	host.Close()
	report, err = examiner.File(t.Context(), "", file, "", nil)
	expect.Outcome(t, "File without the CRL", err, "")
	expect.Equal(t, "whether it is valid without the CRL", report.Valid, false)
	expect.Contains(t, "the problem", report.Signatures[0].Problem, "revocation could not be checked")
}
