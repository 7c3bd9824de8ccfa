package adopt_test

import (
	"bytes"
	"context"
	"crypto/x509"
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"chancery/audit"
	"chancery/ca"
	"chancery/ca/adopt"
	"chancery/internal/refusal"
	"chancery/test/kit/catest"
	"chancery/test/kit/csrtest"
	"chancery/test/kit/expect"
	"chancery/test/kit/tier"
)

// What another CA issued is accepted on its signature or on the importer's word; what was issued here, or by others, is not.
func TestImportCertificates(t *testing.T) {
	tier.Real(t)

	h := catest.Shared(t)
	c := h.Issue(t, h.Authority, csrtest.Good())
	end := h.Now().AddDate(1, 0, 0).Truncate(time.Second)
	revoked := &ca.Revocation{Reason: 10, At: h.Now().Add(-time.Hour).Truncate(time.Second)}
	root := csrtest.NewExternalCA(h.Now())
	res, err := h.Adoptions.ImportCertificates(t.Context(),
		adopt.ImportRequest{Issuer: "spare", Requester: "test", Evidence: [32]byte{1}, Certificates: []ca.ForeignCertificate{
			{Serial: []byte{0x71}, NotAfter: end, Revoked: revoked},
			{Serial: []byte{0x72}},
			{Serial: []byte{0, 1}, NotAfter: end},
			{DER: root.Cert.Raw},
			{DER: []byte{1}},
			{Serial: []byte{0x73}, NotAfter: end, Revoked: &ca.Revocation{At: h.Now().Add(time.Hour)}},
			{Serial: []byte{0x74}, NotAfter: end, Revoked: &ca.Revocation{At: time.Unix(1, 0)}}, // no CRL could be made any more
		}})
	if err != nil {
		t.Fatalf("ImportCertificates: %v", err)
	}
	expect.Equal(t, "the number of kept certificates", res.Kept, 1)
	expect.Equal(t, "the number of revoked certificates", res.Revoked, 1)
	wantRefusals(t, res, map[int]string{
		1: "the certificate's expiry is required",
		2: "serial: it must be positive",
		3: "another CA issued it",
		4: "it cannot be read as a certificate",
		5: "revoked_at: it must be between 1999-01-01 and now",
		6: "revoked_at: it must be between 1999-01-01 and now",
	})

	res, err = h.Adoptions.ImportCertificates(t.Context(), adopt.ImportRequest{
		Issuer: "spare", Requester: "test", Evidence: [32]byte{1},
		Certificates: []ca.ForeignCertificate{{Serial: []byte{0x71}, Revoked: revoked}},
	})
	if err != nil {
		t.Fatalf("importing the revoked certificate again: %v", err)
	}
	expect.Equal(t, "the number that were already revoked", res.Already, 1)
	expect.Equal(t, "the number that were revoked again", res.Revoked, 0)

	serial := csrtest.Unhex(t, c.Serial)
	_, adoptions := node(t, h, "issuing", catest.Adopted{Rows: h.DB.CA(), Issuer: "issuing"})
	h.Untouched(t, func() {
		res, err = adoptions.ImportCertificates(t.Context(), adopt.ImportRequest{
			Issuer: "issuing", Requester: "test",
			Certificates: []ca.ForeignCertificate{{Serial: serial, NotAfter: end, Revoked: revoked}, {DER: c.DER}},
		})
		if err != nil {
			t.Fatalf("importing what was issued here: %v", err)
		}
		wantRefusals(t, res, map[int]string{0: "was issued here", 1: "was issued here"})
	})

	negative := bytes.Replace(c.DER, serial, append([]byte{0x80}, serial[1:]...), 1)
	res, err = adoptions.ImportCertificates(t.Context(), adopt.ImportRequest{
		Issuer: "issuing", Requester: "test", Certificates: []ca.ForeignCertificate{{DER: negative}},
	})
	if err != nil {
		t.Fatalf("importing a negative serial: %v", err)
	}
	wantRefusals(t, res, map[int]string{0: "must be positive"})

	h.Refuses(t, "no issuer", func() error {
		_, err := h.Adoptions.ImportCertificates(context.Background(), adopt.ImportRequest{Issuer: "nobody"})
		return err
	}, refusal.NotFound)
	h.Verify(t)
}

func TestImportIsAudited(t *testing.T) {
	h := catest.Shared(t)
	_, adoptions := node(t, h, "issuing", catest.Adopted{Rows: h.DB.CA(), Issuer: "issuing"})
	from := h.Ledger.Head().Size
	must(adoptions.ImportCertificates(t.Context(), adopt.ImportRequest{
		Issuer: "issuing", Requester: "machine:desk", Evidence: [32]byte{1},
		Certificates: []ca.ForeignCertificate{{Serial: []byte{0x61}, NotAfter: h.Now()}, {Serial: []byte{0x62}, NotAfter: h.Now()}},
	}))

	entry := must(h.Ledger.Leaf(t.Context(), from))
	requester, _ := entry.Get(audit.TagRequester)
	count, _ := entry.Uint(audit.TagCount)
	expect.Equal(t, "the operation", entry.Op, audit.OpImport)
	expect.Equal(t, "the requester", string(requester), "machine:desk")
	expect.Equal(t, "the count", count, 2)
	h.Verify(t)
}

func TestImportNeedsAnAdoptedIssuer(t *testing.T) {
	h := catest.Shared(t)
	r := adopt.ImportRequest{
		Issuer: "issuing", Requester: "test", Certificates: []ca.ForeignCertificate{{Serial: []byte{0x66}, NotAfter: h.Now()}},
	}
	h.Untouched(t, func() {
		_, err := h.Adoptions.ImportCertificates(t.Context(), r)
		expect.Error(t, "ImportCertificates", err, "the issuer was created here")
	})
}

// A role may be limited to a name that is also the name of another issuer's key.
func TestImportDoesNotReachAnIssuerByItsKey(t *testing.T) {
	h := catest.Shared(t)
	request := must(x509.ParseCertificateRequest(must(h.Authority.CreateCSR(t.Context(), "spare", nil, "test"))))
	root := csrtest.NewExternalCA(h.Now())
	_, adoptions := node(t, h, "issuing", adopted{h.DB.CA(), ca.IssuerRecord{
		Name: "outer", KeyName: "spare", Parent: "outer", DER: root.Sign(request, func(*x509.Certificate) {}),
		Adoption: &ca.Adoption{Above: [][]byte{root.Cert.Raw}},
	}})

	_, err := adoptions.ImportCertificates(t.Context(), adopt.ImportRequest{Issuer: "outer", DryRun: true})
	expect.Outcome(t, "an import by the issuer's name", err, "")
	_, err = adoptions.ImportCertificates(t.Context(), adopt.ImportRequest{Issuer: "spare", DryRun: true})
	expect.Error(t, "an import by the name of its key", err, "there is no issuer")
}

// wantRefusals checks that the certificates at these places of the request were refused, each for its reason, and no others.
func wantRefusals(t *testing.T, res adopt.ImportResult, reasons map[int]string) {
	t.Helper()

	var places []int
	for _, r := range res.Refused {
		places = append(places, r.Place)
		expect.Error(t, fmt.Sprint("the certificate at place ", r.Place), r.Why, reasons[r.Place])
	}
	expect.Equal(t, "the places that were refused", places, slices.Sorted(maps.Keys(reasons)))
}

// Someone who may revoke certificates but is not an officer cannot revoke a CA by its serial alone.
func TestAttackForeignRevokesCA(t *testing.T) {
	h := catest.Shared(t)
	issuing := must(x509.ParseCertificate(must(h.Authority.Registry.IssuerCertificate("issuing"))))
	end, revoked := issuing.NotAfter, &ca.Revocation{Reason: ca.CessationOfOperation, At: h.Now().Add(-time.Minute).Truncate(time.Second)}
	forgetful := catest.Forgetful{Reader: h.DB.CA()}
	_, restored := node(t, h, "issuing", catest.Adopted{Rows: forgetful, Issuer: "root"})
	bring := func(what string, c ca.ForeignCertificate) {
		t.Helper()
		h.Untouched(t, func() {
			res, err := restored.ImportCertificates(t.Context(),
				adopt.ImportRequest{Issuer: "root", Requester: "test", DryRun: true, Certificates: []ca.ForeignCertificate{c}})
			if err != nil || len(res.Refused) != 1 {
				t.Errorf("ATTACK WORKED: %s: %+v %v", what, res, err)
			}
		})
	}

	bring("the serial of an issuer", ca.ForeignCertificate{Serial: issuing.SerialNumber.Bytes(), NotAfter: end, Revoked: revoked})
	bring("the certificate of an issuer", ca.ForeignCertificate{DER: issuing.Raw, Revoked: revoked})
	_, restored = node(t, h, "issuing", catest.Adopted{Rows: keptCA{forgetful, issuing}, Issuer: "root"})
	bring("the serial of a CA whose certificate was brought before", ca.ForeignCertificate{Serial: []byte{0x67}, Revoked: revoked})
}

// An importer states when certificates expire, but cannot take a revocation off the CRL that way.
//
// Threat (certificates): Import revokes a CA, expires early or lowers CRL numbers. Defence: checked on import and by both verifiers.
// See also TestForeignRows, TestAttackForeign*.
func TestAttackForeignEndsEarly(t *testing.T) {
	h := catest.Shared(t)
	h.Ensure(t, catest.OddSpec)
	a, adoptions := node(t, h, "odd", catest.Adopted{Rows: h.DB.CA(), Issuer: "odd"})
	bring := func(serial byte, end time.Duration) adopt.ImportResult {
		t.Helper()

		v := &ca.Revocation{Reason: ca.KeyCompromise, At: h.Now().Add(-time.Hour).Truncate(time.Second)}
		res, err := adoptions.ImportCertificates(t.Context(), adopt.ImportRequest{
			Issuer: "odd", Requester: "test", Evidence: [32]byte{1}, Certificates: []ca.ForeignCertificate{
				{Serial: []byte{serial}, NotAfter: h.Now().Add(end).Truncate(time.Second), Revoked: v},
			},
		})
		if err != nil || len(res.Refused) > 0 {
			t.Fatalf("ImportCertificates of serial %x = %+v, %v; want no refusal", serial, res, err)
		}

		return res
	}

	if res := bring(0x81, -time.Hour); res.Revoked != 1 {
		t.Error("ATTACK WORKED: a wrong date leaves a revocation out")
	}

	bring(0x81, time.Hour)
	bring(0x82, time.Minute)
	for serial := range byte(2) { // an entry stays for one CRL after expiry
		h.Advance(2 * time.Minute)
		h.FreshCRLs(t, a)
		bring(0x90+serial, time.Hour)
	}

	h.FreshCRLs(t, a)
	listed := map[string]bool{}
	for _, e := range must(x509.ParseRevocationList(must(a.Publisher.CRL(t.Context(), "odd", 0, false)).DER)).RevokedCertificateEntries {
		listed[e.SerialNumber.Text(16)] = true
	}
	if !listed["81"] || !listed["82"] {
		t.Errorf("ATTACK WORKED: the CRL has only %v", listed)
	}
	h.Verify(t)
}

// keptCA is a database that has the certificate of a CA as that of another CA, under serial 67.
type keptCA struct {
	catest.Forgetful
	cert *x509.Certificate
}
