package ca_test

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"testing"
	"time"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/ca"
	"chancery/ca/firedrill"
	"chancery/ca/revocation"
	"chancery/internal/crlentry"
	"chancery/test/kit/catest"
	"chancery/test/kit/csrtest"
	"chancery/test/kit/expect"
)

// expectLastEntry checks some fields of the newest entry of the audit log.
func (h *fixture) expectLastEntry(t *testing.T, want audit.Fields) {
	t.Helper()
	entry := must(h.Ledger.Leaf(t.Context(), h.Ledger.Head().Size-1))
	for _, field := range want {
		got, _ := entry.Get(field.Tag)
		expect.Equal(t, "the field "+field.Tag.String(), got, field.Value)
	}
}

func inShard(path string) limit {
	return func(c *x509.Certificate) { c.CRLDistributionPoints = []string{"http://ca.example:8080/crl/" + path} }
}

func TestWhatRevocationsRecord(t *testing.T) {
	t.Parallel()
	h := &fixture{catest.New(t)}
	h.FreshCRLs(t, h.Authority)

	for name, test := range map[string]func(*testing.T, *fixture){
		"a hold and its release":         testHoldAndReleaseHaveTheirRequesterAndComment,
		"a certificate of a predecessor": testRevocationAfterARestoreNamesThePredecessor,
		"a blocked key":                  testBlockAndUnblockHaveTheirKeyReasonAndRequester,
		"a list for the officers":        testChosenListHasItsRequesterAndPurpose,
		"a report of a fire drill":       testReportHasItsIssuerRequesterAndReason,
		"an issuer":                      testRevokedIssuerHasItsGrantAndIsKnownAtOnce,
		"a compromise":                   testCompromiseNamesTheBlockedKey,
		"an imported CRL":                testImportedCRLWakesThePublisherOnlyForNews,
	} {
		t.Run(name, func(t *testing.T) { test(t, h) })
	}
}

func testHoldAndReleaseHaveTheirRequesterAndComment(t *testing.T, h *fixture) {
	a := h.ownNode(t)
	hold := presenting(unrecorded(a, replaceIssuerKey(a, "issuing"), inShard("issuing/3.crl")), ca.CertificateHold)
	expect.ErrorIs(t, "Revoke", a.Revoker.Revoke(t.Context(), hold), nil)
	expect.Equal(t, "whether the hold has requested a CRL", wasCRLRequested(a), true)

	release := revocation.ReleaseRequest{Serial: hold.Serial, Requester: "officer:ada", Comment: "the laptop was found"}
	expect.ErrorIs(t, "Release", a.Revoker.Release(t.Context(), release), nil)
	var want audit.Fields
	want.Hash(audit.TagIssuer, h.spki(t, "issuing"))
	want.Bytes(audit.TagSerial, csrtest.Unhex(t, hold.Serial))
	want.Text(audit.TagRequester, release.Requester)
	want.Text(audit.TagComment, release.Comment)
	want.Shard(3)
	h.expectLastEntry(t, want)

	c := h.Issue(t, h.Authority, serverRequest().CSR)
	limited := revocation.Request{Serial: c.Serial, Reason: ca.CertificateHold, Comment: "mislaid", Only: true}
	expect.ErrorIs(t, "Revoke", a.Revoker.Revoke(t.Context(), limited), nil)
	want = nil
	want.Text(audit.TagComment, limited.Comment)
	want.Text(audit.TagState, ca.StateLimited)
	h.expectLastEntry(t, want)
}

func testBlockAndUnblockHaveTheirKeyReasonAndRequester(t *testing.T, h *fixture) {
	now := h.Now()
	revoker := h.nodeWith(t, clockAt(now)).Revoker
	change := revocation.KeyChange{Key: newCodeKey().SPKIHash(), Reason: "found in a repository", Requester: "officer:ada"}

	var want audit.Fields
	want.Hash(audit.TagBlocked, change.Key)
	want.Text(audit.TagReason, change.Reason)
	want.Text(audit.TagRequester, change.Requester)
	want.Uint64(audit.TagRevokedAt, uint64(now.Unix()))

	expect.ErrorIs(t, "BlockKey", revoker.BlockKey(t.Context(), change), nil)
	h.expectLastEntry(t, want)
	expect.ErrorIs(t, "UnblockKey", revoker.UnblockKey(t.Context(), change), nil)
	h.expectLastEntry(t, want)
}

func testCompromiseNamesTheBlockedKey(t *testing.T, h *fixture) {
	c := h.Issue(t, h.Authority, csrtest.GoodWithNewKey("leaked.lab.example"))
	now := h.Now()
	request := revocation.Request{Serial: c.Serial, Reason: ca.KeyCompromise, Since: h.ago(time.Minute), Requester: "officer:ada"}
	expect.ErrorIs(t, "Revoke", h.nodeWith(t, clockAt(now)).Revoker.Revoke(t.Context(), request), nil)

	var want audit.Fields
	want.Hash(audit.TagIssuer, h.spki(t, "issuing"))
	want.Bytes(audit.TagSerial, csrtest.Unhex(t, c.Serial))
	want.Text(audit.TagReason, "keyCompromise")
	want.Uint64(audit.TagRevokedAt, uint64(now.Unix()))
	want.Text(audit.TagRequester, request.Requester)
	want.Uint64(audit.TagCompromised, uint64(request.Since.Unix()))
	want.Hash(audit.TagBlocked, c.Key)
	h.expectLastEntry(t, want)
}

func testChosenListHasItsRequesterAndPurpose(t *testing.T, h *fixture) {
	err := h.Authority.Revoker.KeepChosen(t.Context(), &revocation.Chosen{}, &admin.RevokeManyParameters{}, "officer:ada", "")
	expect.ErrorIs(t, "KeepChosen", err, nil)

	var want audit.Fields
	want.Text(audit.TagRequester, "officer:ada")
	want.Text(audit.TagReason, "certificates that officers are asked to revoke")
	h.expectLastEntry(t, want)
}

func testReportHasItsIssuerRequesterAndReason(t *testing.T, h *fixture) {
	must(h.Authority.Drills.KeepReport(t.Context(), &firedrill.Report{Issuer: "issuing", By: "officer:ada"}, ""))

	var want audit.Fields
	want.Hash(audit.TagIssuer, h.spki(t, "issuing"))
	want.Text(audit.TagIssuerName, "issuing")
	want.Text(audit.TagRequester, "officer:ada")
	want.Text(audit.TagReason, "fire drill")
	h.expectLastEntry(t, want)
}

func testRevokedIssuerHasItsGrantAndIsKnownAtOnce(t *testing.T, h *fixture) {
	a := h.ownNode(t)
	grant := grantOf(quorum.RevokeIssuerAct("limited", "superseded"))
	expect.ErrorIs(t, "RevokeIssuer", a.Revoker.RevokeIssuer(t.Context(), grant, "limited", "superseded"), nil)

	var want audit.Fields
	want.Hash(audit.TagGrant, grant.Hash())
	h.expectLastEntry(t, want)
	expect.Equal(t, "Revoked", must(a.Registry.Issuer("limited")).Revoked(), true)
}

func testRevocationAfterARestoreNamesThePredecessor(t *testing.T, h *fixture) {
	a := h.nodeWith(t, func(cfg *ca.Config) { cfg.Predecessor = "old.example" })
	c := unrecorded(a, replaceIssuerKey(a, "issuing"), inShard("issuing/3.crl"))
	expect.Error(t, "cACompromise", a.Revoker.Revoke(t.Context(), presenting(c, ca.CACompromise)), "is for CA certificates")

	expect.ErrorIs(t, "keyCompromise", a.Revoker.Revoke(t.Context(), presenting(c, ca.KeyCompromise)), nil)
	var want audit.Fields
	want.Text(audit.TagSource, "old.example")
	want.Uint64(audit.TagNotAfter, uint64(c.NotAfter.Unix()))
	want.Hash(audit.TagBlocked, ca.KeyOf(c))
	want.Shard(3)
	h.expectLastEntry(t, want)
}

func testImportedCRLWakesThePublisherOnlyForNews(t *testing.T, h *fixture) {
	a := h.ownNode(t)
	key := replaceIssuerKey(a, "issuing")
	crl := crlListing(a, key, entryFor(ca.NewSerial(), ca.Superseded))

	for _, want := range []revocation.CRLResult{{Entries: 1, Revoked: 1}, {Entries: 1, Already: 1}} {
		expect.Equal(t, "the result", must(a.Revoker.ImportCRL(t.Context(), crl)), want)
		expect.Equal(t, "whether a CRL was requested", wasCRLRequested(a), want.Revoked == 1)
	}
	expect.Equal(t, "the shard", must(h.DB.CA().SerialState(t.Context(), h.spki(t, "issuing"), firstSerial(crl.DER))).Shard, 0)

	future := entryFor(ca.NewSerial(), ca.KeyCompromise)
	future.ExtraExtensions = []pkix.Extension{must(crlentry.InvalidityExtension(h.Now().Add(time.Hour)))}
	expect.Error(t, "a compromise in the future", errorOf(a.Revoker.ImportCRL(t.Context(), crlListing(a, key, future))), "and now")
}

func firstSerial(crl []byte) []byte {
	return must(x509.ParseRevocationList(crl)).RevokedCertificateEntries[0].SerialNumber.Bytes()
}

func TestRecoveryNeedsReadableIssuers(t *testing.T) {
	storage := ca.Storage{Issuers: parted{issuers: []ca.IssuerRecord{{Name: "root", DER: []byte{1}}}}}

	_, _, err := revocation.Recover(t.Context(), nil, storage, [32]byte{}, nil)
	expect.Error(t, "Recover", err, "issuer root: ")
	expect.Error(t, "RevokeUnrecorded", revocation.RevokeUnrecorded(t.Context(), nil, storage, audit.LostSerial{}), "issuer root: ")
}
