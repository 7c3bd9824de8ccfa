package ca_test

import (
	"bytes"
	"context"
	"crypto/x509"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"chancery/ca"
	"chancery/ca/certprofile"
	"chancery/ca/firedrill"
	"chancery/dbstore/certificates"
	"chancery/test/kit/await"
	"chancery/test/kit/csrtest"
	"chancery/test/kit/expect"
)

// cutOff is storage in which a CA is revoked.
type cutOff struct {
	*certificates.Reader
	serial []byte
}

func (s cutOff) SerialState(ctx context.Context, issuer [32]byte, serial []byte) (ca.SerialState, error) {
	c, err := s.Reader.SerialState(ctx, issuer, serial)
	if err == nil && bytes.Equal(serial, s.serial) {
		c.Revoked = &ca.Revocation{Reason: ca.CACompromise, At: time.Now()}
	}
	return c, err
}

func (s cutOff) Unrevoked(ctx context.Context, issuer [32]byte, serial []byte) (bool, error) {
	unrevoked, err := s.Reader.Unrevoked(ctx, issuer, serial)
	return unrevoked && !bytes.Equal(serial, s.serial), err
}

// When an issuer is revoked, nobody trusts what it has signed: keys of the cluster get certificates from its successor.
func TestRevokedIssuerVouchesForNobody(t *testing.T) {
	h := home(t)
	old := must(h.Authority.CertificateFor(t.Context(), "ocsp", "ocsp"))
	a := h.Another(t, "limited", h.Now,
		cutOff{h.DB.CA(), must(x509.ParseCertificate(must(h.Authority.Registry.IssuerCertificate("issuing")))).SerialNumber.Bytes()})
	if c, err := a.CertificateFor(t.Context(), "ocsp", "ocsp"); err != nil || c.Issuer != "limited" {
		t.Errorf("the certificate %s of a revoked issuer is still used: %v %v", old.Serial, c, err)
	}
}

// countedChecks is storage that calls a function at each check for a revocation.
type countedChecks struct {
	*certificates.Reader
	onCheck func()
}

func (s *countedChecks) Unrevoked(ctx context.Context, issuer [32]byte, serial []byte) (bool, error) {
	s.onCheck()
	return s.Reader.Unrevoked(ctx, issuer, serial)
}

// A request reads as of its arrival, so its check says nothing to a request that arrived later.
func TestEachCallerChecksItsKeyCertificate(t *testing.T) {
	const callers = 3
	h := home(t)
	storage := &countedChecks{Reader: h.DB.CA(), onCheck: func() {}}
	a := h.Another(t, "limited", h.Now, storage)
	must(a.CertificateFor(t.Context(), "ocsp", "ocsp"))

	var checking atomic.Int32
	allCheck := make(chan struct{})
	storage.onCheck = func() {
		checking.Add(1)
		<-allCheck
	}

	var group sync.WaitGroup
	defer group.Wait()
	defer close(allCheck)
	for range callers {
		group.Go(func() {
			_, err := a.CertificateFor(t.Context(), "ocsp", "ocsp")
			expect.ErrorIs(t, "CertificateFor", err, nil)
		})
	}
	await.Until(t, "every caller makes a check", func() bool { return checking.Load() == callers })
}

// A client that renews by the certificate itself gets the next one from the successor of its issuer, even if the profile
// names issuers.
func TestRenewalAfterHandOver(t *testing.T) {
	h := home(t)
	old := must(x509.ParseCertificate(h.Issue(t, h.Authority, csrtest.GoodWithNewKey("old.lab.internal")).DER))
	defer hooks(h.Authority).SwapProfile("tls-server", func(p *certprofile.Spec) { p.Issuers = []string{"limited"} })()
	if _, err := h.Authority.Prepare(t.Context(),
		ca.Request{Profile: "tls-server", Issuer: "issuing", CSR: csrtest.GoodWithNewKey("old.lab.internal"), Renews: old}); err != nil {
		t.Error(err)
	}
}

// Two reports are never the same, because verifiers reject a file that two entries record.
func TestReportsDiffer(t *testing.T) {
	h := home(t)
	now := h.Now()
	a := h.Another(t, "limited", func() time.Time { return now }, h.DB.CA())
	keep := func() *ca.ReportRecord {
		return must(a.Drills.KeepReport(t.Context(),
			&firedrill.Report{Issuer: "issuing", Successor: "issuing-2", Rehearsal: true, By: "officer:ada"}, ""))
	}
	if bytes.Equal(keep().Body, keep().Body) {
		t.Error("two reports are the same")
	}
}
