package ca_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"testing"
	"time"

	"chancery/audit/integrity"
	"chancery/ca"
	"chancery/internal/certfile"
	"chancery/test/kit/catest"
	"chancery/test/kit/expect"
)

func TestBriefCAs(t *testing.T) {
	t.Parallel()
	h := catest.New(t)
	csr := func(name string) []byte {
		key := must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
		return must(x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{Subject: pkix.Name{CommonName: name}}, key))
	}
	brief := func(name string) (*ca.Prepared, error) {
		return h.Authority.Hierarchy.PrepareBriefCA(t.Context(), ca.StandingApproval{Issuer: "root", Permit: []string{"uri:example.org"}},
			ca.Request{CSR: csr(name), Requester: "login:k8s/spire/spire/server", EndsBy: h.Now().Add(30 * 24 * time.Hour)})
	}
	issued := must(h.Authority.Issue(t.Context(), must(brief("SPIRE")), ca.RowChanges{}))
	if !integrity.IsBriefCA(must(certfile.Parse(issued.DER))) || must(issued.OfCA()) {
		t.Error("it is taken for a CA that needs a vote")
	}
	issued.Requester = "ceremony"
	if !must(issued.OfCA()) {
		t.Error("ATTACK WORKED: one person can revoke a CA to which officers gave this profile")
	}

	r := meshRequest(csr("Plant CA"))
	prepared := must(h.Authority.Hierarchy.PrepareSubordinate(t.Context(), grantOf(r.Act()), r))
	voted := must(h.Authority.Issue(t.Context(), prepared, ca.RowChanges{}))
	if integrity.IsBriefCA(must(certfile.Parse(voted.DER))) {
		t.Error("a CA without limits needs no vote")
	}
	_, err := brief("plant ca")
	expect.Error(t, "the subject of another CA", err, "subject of CA mesh")
}
