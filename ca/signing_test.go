package ca_test

import (
	"context"
	"crypto/ed25519"
	"crypto/x509"
	"testing"

	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/ca"
	"chancery/ca/internal/tosign"
	"chancery/hsmstore"
	"chancery/hsmstore/record"
	"chancery/test/kit/catest"
	"chancery/test/kit/expect"
	"chancery/test/kit/inject"
	"chancery/test/kit/program"
)

// The steps from the intent on leave orphans behind when they fail, so they have a CA of their own.
func TestFailuresWhileSigning(t *testing.T) {
	t.Parallel()
	h := &fixture{catest.New(t)}

	for name, test := range map[string]func(*testing.T, *fixture){
		"each fault is reported":          testSigningReportsEachFault,
		"a CSR is recorded or withheld":   testCSRIsWithheldUnlessRecorded,
		"the issuer has another key":      testIssuerCertificateMustBeForTheSigningKey,
		"the key is of an unknown kind":   testKeyOfAnUnknownKindSignsNothing,
		"a pending issuer is damaged":     testDamagedPendingIssuerIsNotSigned,
		"a cross-certificate has a chain": testCrossCertificateIsServedAtOnce,
		"a new issuer wants a CRL":        testNewIssuerIsLoadedAndWantsACRL,
	} {
		t.Run(name, func(t *testing.T) { test(t, h) })
	}
	expect.Equal(t, "the number of open intents", len(must(h.Ledger.OpenIntents(t.Context()))), 0)
}

func testSigningReportsEachFault(t *testing.T, h *fixture) {
	var faults inject.Group
	ctx := faults.Context(t.Context())
	a := h.ownNode(t)

	eachFault(t, &faults, "Issue", func() error {
		return errorOf(a.Issue(ctx, must(a.Prepare(t.Context(), serverRequest())), ca.RowChanges{}))
	})
	expect.Equal(t, "whether a CRL was requested for a possible orphan", wasCRLRequested(a), true)
	expect.Equal(t, "the tally", a.Issued(), map[ca.Issuance]uint64{{Issuer: "issuing", Profile: "tls-server"}: 1})

	eachFault(t, &faults, "CreateCSR", func() error { return errorOf(a.CreateCSR(ctx, "issuing", nil, "test")) })
}

func testCSRIsWithheldUnlessRecorded(t *testing.T, h *fixture) {
	catest.BreakOn[record.SeenNonce](t, h.CA, inject.ErrInjected)
	expect.Error(t, "CreateCSR", errorOf(h.Authority.CreateCSR(t.Context(), "issuing", nil, "test")), "recording the CSR")
}

func testIssuerCertificateMustBeForTheSigningKey(t *testing.T, h *fixture) {
	const anotherKey = "the issuer's certificate has another key"

	a := h.ownNode(t)
	prepared, collides := must(a.Prepare(t.Context(), serverRequest())), must(a.Prepare(t.Context(), serverRequest()))
	replaceIssuerKey(a, "issuing")
	expectPrepare(t, "another key", a, serverRequest(), anotherKey)
	expect.Error(t, "Issue", errorOf(a.Issue(t.Context(), prepared, ca.RowChanges{})), "against its issuer: "+anotherKey)

	// After a collision of serials, the certificate is encoded again.
	catest.BreakOn[ca.ReserveSerial](t, h.CA, ca.ErrSerialTaken)
	expect.Error(t, "Issue after a collision", errorOf(a.Issue(t.Context(), collides, ca.RowChanges{})), anotherKey)
}

func testKeyOfAnUnknownKindSignsNothing(t *testing.T, h *fixture) {
	const noAlgorithm = "no signature algorithm for ed25519.PublicKey"
	a := h.ownNode(t)
	prepared := must(a.Prepare(t.Context(), serverRequest()))

	key := must(h.HSM.Key("issuing"))
	defer hsmstore.SetPinnedForTest(key, key.Public())
	unknown := make(ed25519.PublicKey, ed25519.PublicKeySize)
	hsmstore.SetPinnedForTest(key, unknown)
	must(a.Registry.Issuer("issuing")).Certificate().PublicKey = unknown

	expectPrepare(t, "such a key", a, serverRequest(), noAlgorithm)
	expect.Error(t, "Issue", errorOf(a.Issue(t.Context(), prepared, ca.RowChanges{})), noAlgorithm)
	expect.Error(t, "CreateCSR", errorOf(a.CreateCSR(t.Context(), "issuing", nil, "test")), noAlgorithm)
	expect.Error(t, "FreshCRLs", a.Publisher.FreshCRLs(t.Context()), noAlgorithm)
	expect.Error(t, "CheckAssembled", tosign.CheckAssembled(&x509.Certificate{}, &x509.Certificate{}, key, nil, nil), noAlgorithm)
}

// resumingKeys resumes an intent with the right bytes, whatever the row has.
type resumingKeys struct {
	ca.Keys
	tbs *[]byte
}

func (k resumingKeys) Resume(ctx context.Context, intent uint64, _ []byte) (*hsmstore.Operation, error) {
	return k.Keys.Resume(ctx, intent, *k.tbs)
}

func testDamagedPendingIssuerIsNotSigned(t *testing.T, h *fixture) {
	var tbs []byte
	for logged, damage := range map[string]func(*ca.PendingIssuer){
		"no such key":                            func(p *ca.PendingIssuer) { p.KeyName = "nothing" },
		"there is no issuer":                     func(p *ca.PendingIssuer) { p.Parent = "nobody" },
		"assembling":                             func(p *ca.PendingIssuer) { p.TBS = truncated(p.TBS) },
		"the pending certificate cannot be read": func(p *ca.PendingIssuer) { p.TBS = []byte{0x30, 2, 0x30, 0} },
	} {
		var log program.Output
		a := h.nodeWith(t, logTo(&log), func(cfg *ca.Config) { cfg.Keys = resumingKeys{cfg.Keys, &tbs} })
		pending := beginIssuer(t, h.CA, "spare", must(h.HSM.Key("spare")).Subject())
		pending.Name = "spare"
		pending.Parent = "root"
		tbs = pending.TBS
		damage(&pending)

		// The second time, its intent is closed.
		a.Hierarchy.FinishIssuers(t.Context(), []ca.PendingIssuer{pending, pending})
		expect.Contains(t, "the log", log.String(), logged)
		expect.Lacks(t, "the log", log.String(), "has been signed")
	}
}

func testCrossCertificateIsServedAtOnce(t *testing.T, h *fixture) {
	a := h.ownNode(t)
	prepared := must(a.Hierarchy.PrepareCross(t.Context(), grantOf(quorum.CrossSignAct("root", "limited")), "root", "limited", "issuing"))
	cross := must(a.Issue(t.Context(), prepared, ca.RowChanges{}))

	own := must(a.Registry.IssuerCertificate("limited"))
	expect.Equal(t, "the chains", must(a.Registry.Chains("limited")), [][][]byte{{own}, {cross.DER}})
}

func testNewIssuerIsLoadedAndWantsACRL(t *testing.T, h *fixture) {
	var keysFail error
	a := h.nodeWith(t, func(cfg *ca.Config) { cfg.Keys = faultyKeys{cfg.Keys, func(string) error { return keysFail }} })
	odd := must(a.Hierarchy.PrepareIssuer(t.Context(), h.Grant, catest.OddSpec))
	parted := must(a.Hierarchy.PrepareIssuer(t.Context(), h.Grant, catest.PartedSpec))

	created := must(a.Issue(t.Context(), odd, ca.RowChanges{}))
	expect.Equal(t, "whether a CRL was requested", wasCRLRequested(a), true)
	expect.Equal(t, "the kind of its entry", must(h.Ledger.Leaf(t.Context(), created.Done)).Kind, audit.KindDone)

	keysFail = inject.ErrInjected
	expect.ErrorIs(t, "Issue of an issuer that does not load", errorOf(a.Issue(t.Context(), parted, ca.RowChanges{})), inject.ErrInjected)
}
