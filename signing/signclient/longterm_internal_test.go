package signclient

import (
	"bytes"
	"crypto/rand"
	"crypto/x509"
	"math/big"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"chancery/formats/pdf"
	"chancery/test/fake/softsigner"
	"chancery/test/kit/expect"
)

// Public timestamp services omit their root, so the CRL that covers their intermediate CA can only be checked once the root is fetched.
func TestValidationDataReachTheRoot(t *testing.T) {
	s := softsigner.New(t, "P-256")
	emptyList := &x509.RevocationList{Number: big.NewInt(1), ThisUpdate: time.Now(), NextUpdate: time.Now().Add(time.Hour)}
	ofIssuer, err := x509.CreateRevocationList(rand.Reader, emptyList, s.Issuer(), s.IssuerKey)
	expect.Outcome(t, "the issuer's CRL", err, "")
	ofRoot, err := x509.CreateRevocationList(rand.Reader, emptyList, s.Root, s.RootKey)
	expect.Outcome(t, "the root's CRL", err, "")

	forged := bytes.Clone(s.Root.Raw)
	forged[len(forged)-1] ^= 1

	files := map[string][]byte{
		"/issuer.crl": ofIssuer, "/root.crl": ofRoot, "/root.cer": s.Root.Raw, "/other.cer": softsigner.New(t, "P-256").Root.Raw,
		"/forged.cer": forged,
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if files[r.URL.Path] == nil {
			http.NotFound(w, r)
			return
		}
		w.Write(files[r.URL.Path])
	}))
	defer server.Close()

	for _, c := range []struct {
		root, list, failure string
		certificates, lists int
	}{
		{"/root.cer", "/root.crl", "", 1, 2},
		{"/gone.cer", "/root.crl", "gone.cer: 404", 0, 1},
		{"/other.cer", "/root.crl", "does not have the certificate of its issuer", 0, 1},
		{"/forged.cer", "/root.crl", "does not have the certificate of its issuer", 0, 1},
		{"/root.cer", "/gone.crl", "gone.crl: 404", 0, 1},
	} {
		signer, intermediate := *s.Chain[0], *s.Issuer()
		signer.CRLDistributionPoints = []string{server.URL + "/issuer.crl"}
		intermediate.CRLDistributionPoints = []string{server.URL + c.list}
		intermediate.IssuingCertificateURL = []string{server.URL + c.root}
		of := []*x509.Certificate{&signer, &intermediate}

		var v pdf.Validation
		_, err := completeValidation(newCRLCache(t.Context()), &v, of)

		what := c.root + " and " + c.list
		expect.Outcome(t, what, err, c.failure)
		expect.Equal(t, what+": the number of certificates", len(v.Certificates), c.certificates)
		expect.Equal(t, what+": the number of CRLs", len(v.CRLs), c.lists)
		expect.Equal(t, what+": the number of certificates that lack a CRL", len(v.Missing(of)), 0)
	}
}
