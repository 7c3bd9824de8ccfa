package adopt_test

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"testing"
	"time"

	"chancery/ca"
	"chancery/ca/adopt"
	"chancery/ca/certpath"
	"chancery/test/kit/catest"
	"chancery/test/kit/csrtest"
	"chancery/test/kit/expect"
)

// crossSigned is an issuer below a new root, which an old root has cross-signed for a year.
type crossSigned struct{ issuer, root, cross, oldRoot *x509.Certificate }

func newCrossSigned(t *testing.T, h *catest.CA) crossSigned {
	t.Helper()

	root, old := csrtest.NewExternalCA(h.Now()), csrtest.NewExternalCA(h.Now())
	old.Cert.RawSubject = must(asn1.Marshal(pkix.Name{CommonName: "Old Root"}.ToRDNSequence()))
	old.Cert = must(x509.ParseCertificate(must(x509.CreateCertificate(nil, old.Cert, old.Cert, old.Key.Public(), old.Key))))

	request := must(x509.ParseCertificateRequest(must(h.Authority.CreateCSR(t.Context(), "spare", nil, "test"))))
	ofRoot := &x509.CertificateRequest{RawSubject: root.Cert.RawSubject, PublicKey: root.Key.Public()}
	return crossSigned{
		issuer:  must(x509.ParseCertificate(root.Sign(request, func(*x509.Certificate) {}))),
		root:    root.Cert,
		cross:   must(x509.ParseCertificate(old.Sign(ofRoot, func(c *x509.Certificate) { c.NotAfter = h.Now().AddDate(1, 0, 0) }))),
		oldRoot: old.Cert,
	}
}

func (c crossSigned) otherChains() [][][]byte {
	return [][][]byte{{c.issuer.Raw, c.cross.Raw, c.oldRoot.Raw}}
}

func TestChainThroughACrossCertificateIsFound(t *testing.T) {
	h := catest.Shared(t)
	c := newCrossSigned(t, h)
	given := []*x509.Certificate{c.oldRoot, c.cross, c.root, c.issuer}

	others := certpath.OtherChains(c.issuer, certpath.Above(c.issuer, given), given, h.Now())
	expect.Equal(t, "the other chains", others, [][]*x509.Certificate{{c.issuer, c.cross, c.oldRoot}})
}

func TestOtherChainIsChecked(t *testing.T) {
	h := catest.Shared(t)
	c := newCrossSigned(t, h)
	in := adopt.Issuer{Name: "outer", KeyName: "spare", DER: c.issuer.Raw, Above: [][]byte{c.root.Raw}}
	for reason, others := range map[string][][][]byte{
		"":                            c.otherChains(),
		"a certificate of this CA":    {{c.cross.Raw, c.oldRoot.Raw}},
		"it does not end with a root": {{c.issuer.Raw, c.cross.Raw}},
	} {
		in.Others = others
		_, err := h.Adoptions.Adoptable(t.Context(), in)
		expect.Outcome(t, "Adoptable", err, reason)
	}
}

func TestCrossCertificateIsServedUntilItExpires(t *testing.T) {
	h := catest.Shared(t)
	c := newCrossSigned(t, h)
	now := h.Now()
	a := h.Another(t, "issuing", func() time.Time { return now }, adopted{h.DB.CA(), ca.IssuerRecord{
		SPKI: ca.KeyOf(c.issuer), Name: "outer", KeyName: "spare", Parent: "outer", DER: c.issuer.Raw,
		Adoption: &ca.Adoption{Above: [][]byte{c.root.Raw}}, Cross: ca.CrossCertificatesOf(c.otherChains()),
	}})
	expect.Equal(t, "the chains", must(a.Registry.Chains("outer")), [][][]byte{{c.issuer.Raw, c.cross.Raw}, {c.issuer.Raw}})

	now = c.cross.NotAfter.Add(time.Second)
	expect.Equal(t, "the chains after its expiry", must(a.Registry.Chains("outer")), [][][]byte{{c.issuer.Raw}})
}
