package ca_test

import (
	"context"
	"crypto/x509"
	"crypto/x509/pkix"
	"testing"
	"time"

	"chancery/admin/policy"
	"chancery/audit"
	"chancery/ca"
	"chancery/ca/certprofile"
	"chancery/ca/revocation"
	"chancery/ca/san"
	"chancery/test/fake/stub"
	"chancery/test/kit/catest"
	"chancery/test/kit/csrtest"
	"chancery/test/kit/expect"
	"chancery/test/kit/inject"
)

func TestPrepareEndsWithItsContext(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	a := home(t).nodeWith(t, func(cfg *ca.Config) {
		cfg.Policies = stub.Policies(func(context.Context) (*policy.Set, error) {
			cancel()
			return nil, nil
		})
	})

	// The CSR is not even read.
	request := ca.Request{Profile: "tls-server"}
	expect.ErrorIs(t, "Prepare that is cancelled after its first step", errorOf(a.Prepare(ctx, request)), context.Canceled)
	expect.Error(t, "Prepare that is cancelled before", errorOf(a.Prepare(ctx, request)), "waiting to prepare a certificate")
}

func TestOnlyCertificatesForTLSAreRenewable(t *testing.T) {
	a := home(t).Authority
	request := serverRequest()
	request.Renewable = true
	expectPrepare(t, "tls-server", a, request, "")

	request.Profile = "code-signing"
	request.CSR = csrtest.WithSubject(pkix.Name{CommonName: "Releases"}, x509.CertificateRequest{})
	expectPrepare(t, "code-signing", a, request, "only certificates for TLS servers or clients renew themselves")
}

func TestChosenLifetimeIsBetweenAMinuteAndTheProfilesValidity(t *testing.T) {
	a := home(t).Authority
	prepare := func(lifetime time.Duration) error {
		request := serverRequest()
		request.Choices.Lifetime = lifetime
		return errorOf(a.Prepare(t.Context(), request))
	}

	expect.Boundary(t, "the shortest lifetime", time.Minute, time.Minute-time.Second, prepare)
	expect.Boundary(t, "the longest lifetime", 90*aDay, 90*aDay+time.Second, prepare)
}

func TestRefusalListsTheFirstFiveNames(t *testing.T) {
	request := serverRequest("b.example", "c.example", "d.example", "e.example", "f.example")
	request.Names = hosts("z.example")
	expectPrepare(t, "other names", home(t).Authority, request,
		"asks for a.lab.internal, b.example, c.example, d.example, e.example and 1 more, but must ask for exactly z.example")
}

func TestDefaultCommonNameReachesTheCertificateAndItsTerms(t *testing.T) {
	a := home(t).Authority
	request := ca.Request{Profile: "service", Issuer: "issuing", CSR: csrtest.GoodWithNewKey(), Requester: "test"}
	expectPrepare(t, "no common name", a, request, "it is missing")

	request.CommonName = "billing"
	_, subject, err := must(a.Prepare(t.Context(), request)).Identity()
	expect.ErrorIs(t, "Identity", err, nil)
	expect.Equal(t, "the common name", subject.CommonName(), "billing")
	expect.Outcome(t, "CertificateTerms", errorOf(a.CertificateTerms(t.Context(), request)), "")
}

func TestProfileCopiesTheExtensionsThatItLists(t *testing.T) {
	a := home(t).ownNode(t)
	hooks(a).SwapProfile("tls-server", func(s *certprofile.Spec) { s.CSRExtensions = []string{"1.2.3.4"} })
	copied := csrtest.Ext([]int{1, 2, 3, 4}, []byte("\x04\x06copied"))
	request := serverRequest()
	request.CSR = csrtest.Asking(csrtest.DNS("a.lab.internal"), copied).DER()

	expect.Contains(t, "the certificate", string(ca.TBSForTest(must(a.Prepare(t.Context(), request)))), string(copied.Value))
}

func TestMalformedTemplateIsFoundWhenItIsReadBack(t *testing.T) {
	prepared := must(home(t).Authority.Prepare(t.Context(), serverRequest()))

	err := ca.ReencodeForTest(prepared, func(c *x509.Certificate) { c.RawSubject = []byte{0x30, 1, 0} })
	expect.Error(t, "encoding", err, "reading back the certificate")

	_, _, err = prepared.Identity()
	expect.Error(t, "Identity", err, "reading the subject of certificate")
}

// keysOfNoPurpose is a cluster that does not recognize its keys by their hashes.
type keysOfNoPurpose struct{ ca.Keys }

func (keysOfNoPurpose) PurposeOf([32]byte) audit.Purpose { return 0 }

func TestKeyOfAnIssuerIsProtectedWhateverTheClusterSays(t *testing.T) {
	h := home(t)
	a := h.nodeWith(t, func(cfg *ca.Config) { cfg.Keys = keysOfNoPurpose{cfg.Keys} })
	csr := must(a.CreateCSR(t.Context(), "limited", nil, "test"))

	expectPrepare(t, "an issuer's key", a, ca.Request{Profile: "code-signing", CSR: csr, Requester: "test"}, "the key belongs to this CA")
	expect.Error(t, "BlockKey", a.Revoker.BlockKey(t.Context(), revocation.KeyChange{Key: h.spki(t, "limited")}), "a key of this CA")
}

func TestStandInIsOpenAndChecksTheOldCertificate(t *testing.T) {
	h := home(t)
	a := h.ownNode(t)
	c := h.Issue(t, a, serverRequest().CSR)
	cert := must(x509.ParseCertificate(c.DER))
	hooks(a).Set("issuing", ca.IssuerSettings{Closed: true})
	standIn := must(a.StandIn(t.Context(), "issuing", ""))
	expect.Outcome(t, "Try for a closed issuer", errorOf(standIn.Try(t.Context(), c, cert)), "")

	hooks(a).SwapProfile("tls-server", func(s *certprofile.Spec) { s.Keys = []certprofile.KeyAlgorithm{"P-384"} })
	expect.Error(t, "Try with a key that is no longer allowed", errorOf(standIn.Try(t.Context(), c, cert)), "the key is P-256")
}

func TestRenewalNeedsAReadableSubjectAndLifetime(t *testing.T) {
	h := home(t)
	a := h.nodeWith(t, adoptedIssuer("issuing")) // so that any certificate may have been shortened
	request := serverRequest()
	request.Evidence = audit.Evidence{{Name: "shortened-from", Value: "for ever"}}
	old := must(a.Issue(t.Context(), must(a.Prepare(t.Context(), request)), ca.RowChanges{}))

	renewal := serverRequest()
	renewal.Renews = must(x509.ParseCertificate(old.DER))
	expectPrepare(t, "an unreadable lifetime", a, renewal, `invalid duration "for ever"`)

	renewal.Renews.RawSubject = []byte{1}
	expectPrepare(t, "an unreadable subject", a, renewal, "reading the subject of the certificate to be renewed")
}

func TestCertificateThatFitsItsIssuerExactlyIsNotShortened(t *testing.T) {
	h := home(t)
	const backdate = 5 * time.Minute

	for left, want := range map[time.Duration]int{90*aDay - backdate - time.Second: 0, 90*aDay - backdate - 2*time.Second: 1} {
		a, end := before(t, h.CA, left)
		c := h.Issue(t, a, serverRequest().CSR)
		expect.Equal(t, "the expiry", c.NotAfter, end)
		expect.Equal(t, "the facts about shortening", len(must(a.Inventory.Evidence(t.Context(), c)).All("shortened-from")), want)
	}
}

func TestDecisionsReportEachFault(t *testing.T) {
	h := home(t)
	ctx := t.Context()
	var faults inject.Group
	a := h.nodeWith(t, adoptedIssuer("issuing"), pointsOf(&faults))
	hooks(a).SwapProfile("tls-server", func(s *certprofile.Spec) { s.FreshKey = true })
	renewal := serverRequest()
	renewal.Renews = must(x509.ParseCertificate(h.Issue(t, a, serverRequest().CSR).DER))
	brief := ca.Request{CSR: csrtest.GoodWithNewKey(), Requester: "login:spire", EndsBy: h.Now().Add(time.Hour)}
	approval := ca.StandingApproval{Issuer: "root", Permit: []string{"uri:example.org"}}
	key := newCodeKey()

	eachFault(t, &faults, "Prepare", func() error { return errorOf(a.Prepare(ctx, renewal)) })
	eachFault(t, &faults, "PrepareBriefCA", func() error { return errorOf(a.Hierarchy.PrepareBriefCA(ctx, approval, brief)) })
	eachFault(t, &faults, "CheckCertificateOfOwnKey", func() error {
		return a.CheckCertificateOfOwnKey(ctx, "issuing", key, "code-signing")
	})
}

// eachFault checks that an operation reports each of its faults, and then succeeds.
func eachFault(t *testing.T, faults *inject.Group, what string, operation func() error) {
	t.Helper()
	expect.ErrorIs(t, what, faults.Each(t, what, operation), nil)
}

func TestOwnKeyGetsNoAddressFromAnInvalidURL(t *testing.T) {
	a := home(t).nodeWith(t, func(cfg *ca.Config) { cfg.API = "not a URL" })
	expect.Equal(t, "the names", must(a.CertificateOfOwnKey(t.Context(), "", newCodeKey(), "code-signing")).Names, nil)
}

func TestOwnKeyNeedsAnIssuerOfItsProfile(t *testing.T) {
	a := home(t).ownNode(t)
	hooks(a).SwapProfile("code-signing", func(s *certprofile.Spec) { s.Issuers = []string{"limited"} })

	err := a.CheckCertificateOfOwnKey(t.Context(), "issuing", newCodeKey(), "code-signing")
	expect.Error(t, "CheckCertificateOfOwnKey", err, `is not signed by "issuing"`)
}

func TestWaitForACertificateOfAnOwnKeyEndsWithItsContext(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()

	_, err := home(t).ownNode(t).ResponderCertificate(ctx, "", "ocsp")
	expect.Error(t, "ResponderCertificate", err, "waiting for the certificate")
}

// storedKeyCertificate is a database in which every key has the same certificate. It counts how often that is read.
type storedKeyCertificate struct {
	ca.KeyRows
	row     ca.StoredCertificate
	revoked bool
	reads   int
}

func (s *storedKeyCertificate) CertificateOfKey(context.Context, [32]byte, [32]byte, string) (*ca.StoredCertificate, error) {
	s.reads++
	return &s.row, nil
}

func (s *storedKeyCertificate) Unrevoked(context.Context, [32]byte, []byte) (bool, error) {
	return !s.revoked, nil
}

func (h *fixture) nodeWithKeyCertificate(t *testing.T, rows *storedKeyCertificate, views ...view) *catest.Node {
	issuer := must(h.Authority.Registry.Issuer("issuing"))
	rows.row = ca.StoredCertificate{
		Done: 1, Issuer: issuer.SPKI(), Serial: []byte{1}, Profile: "deleted", NotBefore: h.Now(), NotAfter: issuer.Certificate().NotAfter,
	}

	return h.nodeWith(t, append(views, func(cfg *ca.Config) {
		rows.KeyRows = cfg.Storage.Keys
		cfg.Storage.Keys = rows
	})...)
}

// The certificate expires with its issuer and its profile is gone, so nothing could replace it.
func TestCertificateOfAnOwnKeyIsReadAgainOnlyAfterAChange(t *testing.T) {
	h := home(t)
	var rows storedKeyCertificate
	var table growingIssuers
	records := must(h.DB.CA().Issuers(t.Context()))
	table.set(records...)
	a := h.nodeWithKeyCertificate(t, &rows, table.view)
	expectReads := func(when string, want int) {
		t.Helper()
		expect.Equal(t, "the serial "+when, must(a.ResponderCertificate(t.Context(), "issuing", "ocsp")).Serial, "01")
		expect.Equal(t, "the reads "+when, rows.reads, want)
	}

	expectReads("at first", 1)
	expectReads("from the cache", 1)

	table.set(h.madeUp("spare", "spare"))
	expect.ErrorIs(t, "Load", a.Registry.Load(t.Context(), "spare"), nil)
	expectReads("after a change of the issuers", 2)

	rows.revoked = true
	expectReads("after a revocation", 3)
}

func TestVerifiedAccountNeedNotBeInTheCSR(t *testing.T) {
	upn := must(san.Typed("upn:ada@corp.example"))
	csr := csrtest.WithSubject(pkix.Name{CommonName: "ada@corp.example"}, x509.CertificateRequest{})
	request := ca.Request{Profile: "smartcard-logon", CSR: csr, Names: []san.Name{upn}, Requester: "test"}

	names, _, err := must(home(t).Authority.Prepare(t.Context(), request)).Identity()
	expect.ErrorIs(t, "Identity", err, nil)
	expect.Equal(t, "the names", names, request.Names)
}
