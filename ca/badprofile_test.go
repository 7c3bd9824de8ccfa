package ca_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/x509"
	"crypto/x509/pkix"
	"testing"

	"chancery/admin/quorum"
	"chancery/ca"
	"chancery/ca/certprofile"
	"chancery/ca/lostissuer"
	"chancery/test/kit/catest"
	"chancery/test/kit/csrtest"
	"chancery/test/kit/expect"
)

// Defects of a profile that show only when a certificate is made of it.
var (
	// ASN.1 has no OID that begins with 9.
	unencodablePolicy    = func(s *certprofile.Spec) { s.Policies = []certprofile.PolicyID{{ID: certprofile.OID{9}}} }
	unencodableExtension = func(s *certprofile.Spec) {
		s.Extensions = []certprofile.Extension{{ID: certprofile.OID{9}, Value: []byte{5, 0}}}
	}

	// subjectDirectoryAttributes must not be critical (RFC 5280 §4.2.1.8).
	lintedExtension = func(s *certprofile.Spec) {
		s.Extensions = []certprofile.Extension{{ID: certprofile.OID{2, 5, 29, 9}, Critical: true, Value: []byte{0x30, 0}}}
	}
)

func TestNoCertificateIsPreparedFromADefectiveProfile(t *testing.T) {
	h := home(t)
	ctx := t.Context()
	request := serverRequest()
	request.Issuer = "issuing"
	mesh := meshRequest(csrtest.GoodWithNewKey())
	spec := catest.SpareSpec
	spec.RawSubject = must(h.HSM.Key("spare")).Subject()

	for _, c := range []struct {
		defect          func(*certprofile.Spec)
		reason, inTerms string // the terms of a CA are not linted
	}{
		{func(*certprofile.Spec) {}, "", ""},
		{unencodablePolicy, "encoding extension 2.5.29.32", "encoding extension 2.5.29.32"},
		{unencodableExtension, "building the message to sign", "building the message to sign"},
		{lintedExtension, "e_ext_subject_directory_attr_critical", ""},
	} {
		a := h.ownNode(t)
		for _, name := range []string{"tls-server", "code-signing", "issuing", ca.SubordinateProfile} {
			hooks(a).SwapProfile(name, c.defect)
		}

		grant := grantOf(mesh.Act(), quorum.SignCAAct("root", "spare"), quorum.CrossSignAct("root", "limited"))
		for what, err := range map[string]error{
			"Prepare":                  errorOf(a.Prepare(ctx, request)),
			"CertificateTerms":         errorOf(a.CertificateTerms(ctx, request)),
			"CheckCertificateOfOwnKey": a.CheckCertificateOfOwnKey(ctx, "issuing", newCodeKey(), "code-signing"),
			"MayMakeIssuer":            a.Hierarchy.MayMakeIssuer(ctx, spec, "P-256"),
			"PrepareIssuer":            errorOf(a.Hierarchy.PrepareIssuer(ctx, grant, spec)),
			"PrepareCross":             errorOf(a.Hierarchy.PrepareCross(ctx, grant, "root", "limited", "issuing")),
			"PrepareSubordinate":       errorOf(a.Hierarchy.PrepareSubordinate(ctx, grant, mesh)),
			"TryProfile":               a.TryProfile(ctx, a.ProfileOfCAs(ctx, "issuing")),
		} {
			expect.Outcome(t, what, err, c.reason)
		}
		expect.Outcome(t, "IssuerTerms", errorOf(a.Hierarchy.IssuerTerms(ctx, spec, "P-256")), c.inTerms)
	}
}

func TestRouteFailsForAProfileThatCannotBeEncoded(t *testing.T) {
	a := home(t).ownNode(t)
	hooks(a).SwapProfile("tls-server", unencodablePolicy)

	_, err := a.Registry.Route(must(a.Registry.Profile(t.Context(), "tls-server")), "")
	expect.Error(t, "Route", err, "encoding extension 2.5.29.32")
}

func TestProfileIsNotTriedWithoutItsIssuerOrSamples(t *testing.T) {
	h := home(t)
	ctx := t.Context()
	profile := *must(h.Authority.Registry.Profile(ctx, "tls-server"))
	withoutIssuers := h.nodeWith(t, onlyIssuers())

	expect.Outcome(t, "TryProfile without an issuer", withoutIssuers.TryProfile(ctx, &profile), "")
	firstRoot := ca.IssuerSpec{Name: "first", Parent: "first", Profile: "root", RawSubject: csrtest.Subject("First Root")}
	expect.Outcome(t, "MayMakeIssuer of the first root", withoutIssuers.Hierarchy.MayMakeIssuer(ctx, firstRoot, "P-384"), "")

	profile.Keys = []certprofile.KeyAlgorithm{"P-192"}
	expect.Error(t, "TryProfile with an unknown key type", h.Authority.TryProfile(ctx, &profile), `key type "P-192" is unknown`)
}

func TestIssuerCannotHaveLimitsThatNoCertificateCarries(t *testing.T) {
	hierarchy := home(t).Authority.Hierarchy
	ctx := t.Context()
	spec := catest.SpareSpec
	spec.Limits = must(certprofile.ParseConstraints([]string{"upn:lab.internal"}, nil))

	for what, err := range map[string]error{
		"MayMakeIssuer":   hierarchy.MayMakeIssuer(ctx, spec, "P-256"),
		"IssuerTerms":     errorOf(hierarchy.IssuerTerms(ctx, spec, "P-256")),
		"PrepareRollover": errorOf(hierarchy.PrepareRollover(ctx, nil, "root", spec)),
	} {
		expect.Error(t, what, err, "limit accounts in the profiles")
	}
}

func TestNewIssuerNeedsAFreeNameAndAnEncodableSubject(t *testing.T) {
	h := home(t)
	lost := must(lostissuer.Load([]lostissuer.Record{{Name: "spare", Certificate: csrtest.NewExternalCA(h.Now()).Cert.Raw}}))
	a := h.nodeWith(t, func(cfg *ca.Config) { cfg.Keyless = lost })
	expect.Error(t, "the name of a lost CA", a.Hierarchy.MayMakeIssuer(t.Context(), catest.SpareSpec, "P-256"), "was not restored")

	spec := catest.SpareSpec
	spec.Subject = pkix.Name{ExtraNames: []pkix.AttributeTypeAndValue{{Type: []int{9}, Value: "Spare"}}}
	expect.Error(t, "an invalid OID", errorOf(h.Authority.Hierarchy.PrepareIssuer(t.Context(), nil, spec)), "cannot be encoded as a Name")
}

func TestWeakKeyOfAnAdoptedIssuerGetsNoCrossCertificate(t *testing.T) {
	a := home(t).nodeWith(t, adoptedIssuer("limited"))
	one := must(ecdsa.ParseRawPrivateKey(elliptic.P256(), append(make([]byte, 31), 1)))
	must(a.Registry.Issuer("limited")).Certificate().PublicKey = one.Public()

	_, err := a.Hierarchy.PrepareCross(t.Context(), grantOf(quorum.CrossSignAct("root", "limited")), "root", "limited", "issuing")
	expect.Error(t, "PrepareCross", err, "the private key is so small")
}

func TestClosedIssuerSignsNoSubordinate(t *testing.T) {
	a := home(t).ownNode(t)
	hooks(a).Set("root", ca.IssuerSettings{Closed: true})

	mesh := meshRequest(csrtest.GoodWithNewKey())
	expect.Error(t, "PrepareSubordinate", errorOf(a.Hierarchy.PrepareSubordinate(t.Context(), grantOf(mesh.Act()), mesh)), "is closed")
}

func TestSubordinateAndItsTermsHaveTheCopiedExtensions(t *testing.T) {
	hierarchy := home(t).Authority.Hierarchy
	caVersion := csrtest.Ext([]int{1, 3, 6, 1, 4, 1, 311, 21, 1}, []byte("\x02\x04copy"))
	asked := x509.CertificateRequest{ExtraExtensions: []pkix.Extension{caVersion}}
	mesh := meshRequest(csrtest.WithSubject(pkix.Name{CommonName: "Mesh"}, asked))

	prepared := must(hierarchy.PrepareSubordinate(t.Context(), grantOf(mesh.Act()), mesh))
	expect.Contains(t, "the certificate", string(ca.TBSForTest(prepared)), string(caVersion.Value))
	keyID := certprofile.KeyID(must(x509.ParseCertificateRequest(mesh.CSR)).RawSubjectPublicKeyInfo, "sha-1")
	expect.Contains(t, "the certificate, whose CSR has no key identifier", string(ca.TBSForTest(prepared)), string(keyID))

	terms := must(hierarchy.SubordinateTerms(t.Context(), mesh))
	expect.Contains(t, "the terms", string(terms.Extensions), string(caVersion.Value))
}
