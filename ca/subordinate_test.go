package ca_test

import (
	"bytes"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"net/url"
	"slices"
	"testing"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/ca"
	"chancery/ca/certprofile"
	"chancery/ca/san"
	"chancery/internal/certfile"
	"chancery/test/kit/catest"
	"chancery/test/kit/csrtest"
	"chancery/test/kit/expect"
)

func meshRequest(csr []byte) admin.SubordinateParameters {
	return admin.SubordinateParameters{Name: "mesh", Issuer: "root", Profile: ca.SubordinateProfile, CSR: csr}
}

func grantOf(acts ...string) *admin.Grant { return must(admin.Genesis(audit.Head{}, acts)) }

func TestRequestsOfOtherCAs(t *testing.T) {
	t.Parallel()
	h := catest.New(t)
	key := must(rsa.GenerateKey(rand.Reader, 2048))
	name := func(tag int, text string) []byte {
		return must(asn1.Marshal(pkix.RDNSequence{{{Type: []int{2, 5, 4, 3}, Value: asn1.RawValue{Tag: tag, Bytes: []byte(text)}}}}))
	}
	windows := []pkix.Extension{
		csrtest.Ext([]int{1, 3, 6, 1, 4, 1, 311, 21, 1}, []byte{2, 1, 0}), csrtest.Ext([]int{2, 5, 29, 14}, []byte{4, 2, 7, 7}),
		csrtest.Ext(csrtest.OIDBasic, []byte{0x30, 3, 1, 1, 0xff}), csrtest.Ext([]int{2, 5, 29, 15}, []byte{3, 2, 1, 0x86}),
	}
	var last admin.SubordinateParameters
	for about, r := range map[string]x509.CertificateRequest{
		"no extensions":       {RawSubject: name(asn1.TagUTF8String, "Certificate Authority")},
		"a host name":         {RawSubject: name(asn1.TagPrintableString, "pki.corp.test"), DNSNames: []string{"pki.corp.test"}},
		"a trust domain":      {RawSubject: name(asn1.TagT61String, "SPIFFE"), URIs: []*url.URL{{Scheme: "spiffe", Host: "corp.test"}}},
		"Windows":             {RawSubject: name(asn1.TagBMPString, "\x00C\x00A"), ExtraExtensions: windows},
		"a wrong string type": {RawSubject: name(asn1.TagPrintableString, "FW_01 "), SignatureAlgorithm: x509.SHA1WithRSA},
	} {
		last = meshRequest(must(x509.CreateCertificateRequest(rand.Reader, &r, key)))
		last.PathLen, last.Validity = 1, "30d"
		last.Permit, last.Deny = []string{"dns:corp.test", "uri:corp.test"}, []string{"dns:x.corp.test"}
		p, err := h.Authority.Hierarchy.PrepareSubordinate(t.Context(), grantOf(last.Act()), last)
		if err != nil {
			t.Fatalf("PrepareSubordinate with %s: %v", about, err)
		}

		c := must(certfile.Parse(must(h.Authority.Issue(t.Context(), p, ca.RowChanges{})).DER))
		asked := must(certfile.ParseRequest(last.CSR))
		if !bytes.Equal(c.RawSubject, asked.RawSubject) || len(san.Of(c)) != len(asked.DNSNames)+len(asked.URIs) || c.MaxPathLen != 1 ||
			!slices.Equal(c.PermittedDNSDomains, []string{"corp.test"}) || c.NotAfter.After(h.Now().AddDate(0, 0, 30)) {
			t.Errorf("%s: %s, %v, path length %d, %v, until %v",
				about, c.Subject, san.Of(c), c.MaxPathLen, c.PermittedDNSDomains, c.NotAfter)
		}
		if about == "Windows" && (!bytes.Equal(c.SubjectKeyId, []byte{7, 7}) || !slices.ContainsFunc(c.Extensions,
			func(e pkix.Extension) bool { return e.Id.Equal(windows[0].Id) })) {
			t.Errorf("its key identifier or CA version is gone: %v", c.Extensions)
		}
	}
	wider := last
	wider.Permit = nil
	if _, err := h.Authority.Hierarchy.PrepareSubordinate(t.Context(), grantOf(last.Act()), wider); !errors.Is(err, quorum.ErrNotGranted) {
		t.Errorf("with other limits than the officers signed: %v", err)
	}

	for want, change := range map[string]func(*admin.SubordinateParameters){
		"it is the key of CA mesh": func(r *admin.SubordinateParameters) { r.Name = "Mesh" },
		"key of mesh is elsewhere": func(r *admin.SubordinateParameters) { r.Name, r.Issuer = "deep", "mesh" },
	} {
		r := last
		change(&r)
		_, err := h.Authority.Hierarchy.PrepareSubordinate(t.Context(), nil, r)
		expect.Error(t, "PrepareSubordinate", err, want)
	}

	revocation := admin.RevokeIssuerParameters{Name: "mesh", Cause: "cACompromise"}
	err := h.Authority.Revoker.MayRevokeIssuer(t.Context(), revocation.Name, revocation.Cause)
	expect.Error(t, "MayRevokeIssuer without serials", err, "by their serials")
	issuers := must(h.Authority.Registry.Issuers(t.Context()))
	for n, s := range issuers[slices.IndexFunc(issuers, ca.IssuerInfo.IsRoot)].Subordinates {
		revocation.Serials = append(revocation.Serials, s.Serial())
		if s.Parent != "root" || s.Renewed != (n < 4) {
			t.Errorf("certificate %d: below %s, renewed %t", n, s.Parent, s.Renewed)
		}
	}
	if err := h.Authority.Revoker.RevokeSubordinate(t.Context(), nil, revocation); !errors.Is(err, quorum.ErrNotGranted) {
		t.Errorf("without officers: %v", err)
	}
	if err := h.Authority.Revoker.RevokeSubordinate(t.Context(), grantOf(revocation.Acts()...), revocation); err != nil {
		t.Fatal(err)
	}
	h.FreshCRLs(t, h.Authority)
	crl := must(certfile.ParseCRL(must(h.Authority.Publisher.CRL(t.Context(), "root", 0, false)).DER))
	if len(crl.RevokedCertificateEntries) != 5 {
		t.Errorf("%d of its certificates are on the CRL", len(crl.RevokedCertificateEntries))
	}
	_, err = h.Authority.Hierarchy.PrepareSubordinate(t.Context(), nil, last)
	expect.Error(t, "PrepareSubordinate for its key again", err, "compromised")
}

func TestSubordinatesThatAreRefused(t *testing.T) {
	h := home(t)
	mesh := pkix.Name{CommonName: "Mesh CA"}
	asking := func(e ...pkix.Extension) []byte {
		return csrtest.WithSubject(mesh, x509.CertificateRequest{ExtraExtensions: e})
	}

	type request = admin.SubordinateParameters
	for want, change := range map[string]func(*request){
		"pathLen 0":             func(r *request) { r.Issuer = "issuing" },
		"name the CA":           func(r *request) { r.Issuer = "" },
		"issuer issuing exists": func(r *request) { r.Name = "issuing" },
		"self-signed":           func(r *request) { r.Profile = "root" },
		"path_len":              func(r *request) { r.PathLen = -1 },
		"at most 5y":            func(r *request) { r.Validity = "6y" },
		"not a valid name rule": func(r *request) { r.Permit = []string{"dns:*.corp.test"} },
		"needs a name":          func(r *request) { r.CSR = csrtest.Good() },
		"end-entity":            func(r *request) { r.CSR = asking(csrtest.Ext(csrtest.OIDBasic, []byte{0x30, 0})) },
		"are not copied":        func(r *request) { r.CSR = asking(csrtest.NameConstraints("+dns:corp.test")) },
		"not signed by the key": func(r *request) { r.CSR[len(r.CSR)-1] ^= 1 },
		"own name www.bank.test": func(r *request) {
			r.CSR = csrtest.WithSubject(mesh, x509.CertificateRequest{DNSNames: []string{"www.bank.test"}})
			r.Permit = []string{"dns:a.test"}
		},
		"common name w*.bank.test for a host": func(r *request) {
			r.CSR = csrtest.WithSubject(pkix.Name{CommonName: "w*.bank.test"}, x509.CertificateRequest{})
			r.Deny = []string{"dns:www.bank.test"}
		},
		"common name 10.0.0.5 for a host": func(r *request) {
			r.CSR = csrtest.WithSubject(pkix.Name{CommonName: "10.0.0.5"}, x509.CertificateRequest{})
			r.Deny = []string{"ip:10.0.0.0/8"}
		},
		"control characters": func(r *request) {
			r.CSR = csrtest.WithSubject(pkix.Name{CommonName: "Mesh CA\t"}, x509.CertificateRequest{})
		},
		"subject of CA root": func(r *request) {
			r.CSR = csrtest.WithSubject(pkix.Name{Organization: []string{"TEST"}, CommonName: "test  root ca"}, x509.CertificateRequest{})
		},
	} {
		r := meshRequest(asking())
		change(&r)
		_, err := h.Authority.Hierarchy.PrepareSubordinate(t.Context(), nil, r)
		expect.Error(t, "PrepareSubordinate", err, want)
	}
}

func FuzzCARequest(f *testing.F) {
	f.Add(csrtest.WithSubject(pkix.Name{CommonName: "Mesh CA"}, x509.CertificateRequest{DNSNames: []string{"a.test"}}))
	f.Fuzz(func(t *testing.T, der []byte) {
		_, _ = certprofile.ParseCARequest(der, certprofile.Builtin()[ca.SubordinateProfile])
		if name := certprofile.NameForCA(der); !certprofile.ValidIssuerName(name) {
			t.Errorf("the name %q", name)
		}
	})
}

func TestSubordinateNeedsPermittedNamesOrAnExplicitAny(t *testing.T) {
	t.Parallel()
	h := catest.New(t)

	for typed, refusal := range map[string]string{"": "list the names", "mesh.test": "", "any": "", " ANY ": ""} {
		r := meshRequest(nil)
		r.Deny = []string{"dns:hsm.mesh.test"}
		r.Permit, r.AnyName = ca.ReadPermitted(typed)
		expect.Outcome(t, "CheckConstrained with "+typed, h.Authority.Hierarchy.CheckConstrained(t.Context(), r), refusal)
	}

	both := meshRequest(nil)
	both.Permit = []string{"dns:mesh.test"}
	both.AnyName = true
	expect.Error(t, "CheckConstrained with both", h.Authority.Hierarchy.CheckConstrained(t.Context(), both), "either")
}
