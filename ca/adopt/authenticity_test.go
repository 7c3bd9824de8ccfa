package adopt_test

import (
	"bytes"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"encoding/asn1"
	"math/big"
	"testing"
	"time"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/ca"
	"chancery/ca/adopt"
	"chancery/test/kit/catest"
	"chancery/test/kit/csrtest"
	"chancery/test/kit/expect"
)

func TestImportedCertificateMustBeAuthentic(t *testing.T) {
	h := catest.Shared(t)
	der := h.Issue(t, h.Authority, csrtest.Good()).DER
	_, adoptions := node(t, h, "issuing", catest.Adopted{Rows: catest.Forgetful{Reader: h.DB.CA()}, Issuer: "issuing"})
	withSHA256 := must(asn1.Marshal(asn1.ObjectIdentifier{1, 2, 840, 10045, 4, 3, 2}))
	withSHA224 := must(asn1.Marshal(asn1.ObjectIdentifier{1, 2, 840, 10045, 4, 3, 1}))

	result := must(adoptions.ImportCertificates(t.Context(), adopt.ImportRequest{
		Issuer: "issuing",
		DryRun: true,
		Certificates: []ca.ForeignCertificate{
			0: {DER: der},
			1: {DER: bytes.ReplaceAll(der, []byte("www.lab"), []byte("vpn.lab"))},
			2: {DER: bytes.ReplaceAll(der, withSHA256, withSHA224)},
			3: {DER: der, Serial: []byte{1}},
		},
	}))
	wantRefusals(t, result, map[int]string{1: "not signed by key", 2: "no longer secure, or unknown", 3: "has a different one"})
}

func TestRenewalOfAnAdoptedIssuerNeedsApproval(t *testing.T) {
	h := catest.Shared(t)
	request := must(x509.ParseCertificateRequest(must(h.Authority.CreateCSR(t.Context(), "spare", nil, "test"))))
	root := csrtest.NewExternalCA(h.Now())
	above := [][]byte{root.Cert.Raw}
	certificate := func(serial int64) []byte {
		return root.Sign(request, func(c *x509.Certificate) { c.SerialNumber.SetInt64(serial) })
	}
	_, adoptions := node(t, h, "issuing", adopted{h.DB.CA(), ca.IssuerRecord{
		SPKI:     sha256.Sum256(request.RawSubjectPublicKeyInfo),
		Name:     "outer",
		KeyName:  "spare",
		Parent:   "outer",
		DER:      certificate(2),
		Adoption: &ca.Adoption{Above: above},
	}})

	renewal := adopt.Issuer{Name: "outer", KeyName: "spare", DER: certificate(3), Above: above, Renews: true}
	grant := must(admin.Genesis(audit.Head{}, []string{must(renewal.Act())}))
	renewal.DER = certificate(4)
	_, err := adoptions.Adoptable(t.Context(), renewal)
	expect.Outcome(t, "Adoptable", err, "")

	h.Untouched(t, func() {
		expect.ErrorIs(t, "Adopt of an unapproved certificate", adoptions.Adopt(t.Context(), grant, renewal), quorum.ErrNotGranted)
	})
}

func TestRestoredIssuerMustHaveSignedItsRecords(t *testing.T) {
	now := time.Now()
	root := csrtest.NewExternalCA(now)
	other := csrtest.NewExternalCA(now)
	crlBy := func(by csrtest.ExternalCA) []byte {
		template := &x509.RevocationList{Number: big.NewInt(7), ThisUpdate: now, NextUpdate: now.Add(time.Hour)}
		return must(x509.CreateRevocationList(rand.Reader, template, by.Cert, by.Key))
	}

	type issuer = adopt.RestoredIssuer
	for _, c := range []struct {
		name   string
		change func(*issuer)
		reason string
	}{
		{"unchanged", func(*issuer) {}, ""},
		{"a foreign certificate", func(r *issuer) { r.DER = other.Cert.Raw }, "its certificate: x509"},
		{"a foreign CRL", func(r *issuer) { r.CRL = crlBy(other) }, "its CRL: x509"},
		{"a CRL number that was rolled back", func(r *issuer) { r.CRLNumber = 6 }, "the last one assigned is 6"},
		{"a foreign cross-certificate", func(r *issuer) { r.Cross = []ca.CrossCertificate{{DER: other.Cert.Raw}} }, "not for its key"},
		{"a foreign subordinate", func(r *issuer) { r.Subordinates = []ca.PutSubordinate{{DER: other.Cert.Raw}} }, "its subordinate"},
	} {
		r := issuer{Name: "root", Parent: "root", DER: root.Cert.Raw, CRL: crlBy(root), CRLNumber: 7}
		c.change(&r)
		_, err := r.Check(root.Cert)
		expect.Outcome(t, c.name, err, c.reason)
	}
}

func TestImportedRevocationNeedsAValidSerialAndDate(t *testing.T) {
	h := catest.Shared(t)
	_, adoptions := node(t, h, "issuing", catest.Adopted{Rows: h.DB.CA(), Issuer: "issuing"})
	now := h.Now().Truncate(time.Second)
	revoked := func(at time.Time, serial ...byte) ca.ForeignCertificate {
		return ca.ForeignCertificate{Serial: serial, NotAfter: now.Add(time.Hour), Revoked: &ca.Revocation{At: at}}
	}

	result := must(adoptions.ImportCertificates(t.Context(), adopt.ImportRequest{
		Issuer: "issuing",
		DryRun: true,
		Certificates: []ca.ForeignCertificate{
			0: revoked(now, bytes.Repeat([]byte{1}, 20)...),
			1: revoked(now, bytes.Repeat([]byte{1}, 21)...),
			2: revoked(now, 0),
			3: revoked(time.Time{}, 3),
			4: revoked(now.AddDate(0, 0, 2), 4),
		},
	}))
	wantRefusals(t, result, map[int]string{1: "at most 20 bytes", 2: "must be positive", 3: "must be between", 4: "must be between"})
}
