package ra_test

import (
	"crypto/rand"
	"crypto/x509"
	"os"
	"testing"

	"chancery/ca"
	"chancery/ca/csr"
	"chancery/hsmstore/worker"
	"chancery/ops/ra"
	"chancery/test/kit/catest"
	"chancery/test/kit/expect"
)

func TestMain(m *testing.M) {
	worker.RunIfWorker()
	os.Exit(catest.Run(m))
}

// On a real CA, a compromise is first limited to one certificate. Repeating it without the limit finishes the work, also for a hold.
func TestSameKeyRevokesEveryCertificateOfTheKey(t *testing.T) {
	home := catest.Shared(t)
	service := &ra.Service{Inventory: home.Authority.Inventory, Revoker: home.Authority.Revoker}

	key := must(csr.GenerateKey("P-256"))
	request := must(x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{DNSNames: []string{"www.example.org"}}, key))
	named := home.Issue(t, home.Authority, request)
	valid := home.Issue(t, home.Authority, request)
	held := home.Issue(t, home.Authority, request)
	home.Revoke(t, held.Serial, ca.CertificateHold)

	first := must(service.Revoke(t.Context(), limited, named, ra.Revocation{Reason: ca.KeyCompromise, Only: true}))
	expect.Equal(t, "certificates that stay valid with Only", len(first.StillValid), 2)

	second := must(service.Revoke(t.Context(), limited, named, wholeKey))
	expect.Equal(t, "Already", second.Already, true)
	expect.Equal(t, "Also", len(second.Also), 2)
	expect.Equal(t, "certificates that stay valid without Only", len(second.StillValid), 0)

	for _, cert := range []*ca.Certificate{valid, held} {
		now := must(service.Find(t.Context(), limited.Principal, cert.HexSerial()))
		if now.Revoked == nil || now.Revoked.Reason != ca.KeyCompromise {
			t.Errorf("the revocation of %s = %+v, want keyCompromise", cert.Serial, now.Revoked)
		}
	}
}
