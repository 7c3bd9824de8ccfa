package ca_test

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"slices"
	"testing"

	"chancery/admin/quorum"
	"chancery/ca"
	"chancery/ca/certprofile"
	"chancery/test/kit/catest"
	"chancery/test/kit/csrtest"
	"chancery/test/kit/expect"
)

// What Issue has kept of its parsing gives the same answer as the bytes.
func TestLeftOutWithoutParsingAgain(t *testing.T) {
	h := catest.Shared(t)
	csr := csrtest.Asking(csrtest.DNS("www.lab.example"), csrtest.Ext(certprofile.OIDKeyUsage, []byte{3, 2, 6, 0xc0})).DER()
	issued := h.Issue(t, h.Authority, csr)
	stored := &ca.Certificate{DER: issued.DER}
	if got, want := issued.LeftOut(csr), stored.LeftOut(csr); len(want) == 0 || !slices.Equal(got, want) {
		t.Errorf("left out: %v; by the bytes: %v", got, want)
	}
}

func TestEncodedCertificateMustMatchWhatWasDecided(t *testing.T) {
	h := catest.Shared(t)
	for _, c := range []struct {
		name, reason string
		change       func(*x509.Certificate)
	}{
		{"unchanged", "", func(*x509.Certificate) {}},
		{"another second name", "unexpected names", func(c *x509.Certificate) { c.DNSNames[1] = "c.lab.internal" }},
		{"a missing name", "unexpected names", func(c *x509.Certificate) { c.DNSNames = c.DNSNames[:1] }},
		{"a CA", "unexpected usage", func(c *x509.Certificate) { c.IsCA = true }},
		{"signs CRLs", "unexpected usage", func(c *x509.Certificate) { c.KeyUsage |= x509.KeyUsageCRLSign }},
		{"no extended key usage", "unexpected usage", func(c *x509.Certificate) { c.ExtKeyUsage = nil }},
		{"an unknown usage", "unexpected usage", func(c *x509.Certificate) { c.UnknownExtKeyUsage = []asn1.ObjectIdentifier{{1, 2, 3}} }},
	} {
		prepared := must(h.Authority.Prepare(t.Context(), serverRequest("b.lab.internal")))
		expect.Outcome(t, c.name, ca.ReencodeForTest(prepared, c.change), c.reason)
	}
}

func TestNewIssuerHasItsLimitsAndMustBeLoadable(t *testing.T) {
	spec := catest.SpareSpec
	spec.Limits = must(certprofile.ParseConstraints([]string{"dns:lab.internal"}, nil))
	grant := grantOf(quorum.SignCAAct("root", spec.Name))
	prepared := must(home(t).Authority.Hierarchy.PrepareIssuer(t.Context(), grant, spec))
	expect.Contains(t, "the certificate", string(ca.TBSForTest(prepared)), "\x82\x0clab.internal")

	// One permitted subtree with a minimum, which must be 0 (RFC 5280 §4.2.1.10).
	unsupported := csrtest.Ext([]int{2, 5, 29, 30}, []byte("\x30\x15\xa0\x13\x30\x11\x82\x0clab.internal\x80\x01\x01"))
	err := ca.ReencodeForTest(prepared, func(c *x509.Certificate) { c.ExtraExtensions = []pkix.Extension{unsupported} })
	expect.Error(t, "unsupported constraints", err, "an issuer cannot work with it")
}
