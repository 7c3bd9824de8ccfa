package hsmstore_test

import (
	"context"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"chancery/admin"
	"chancery/admin/approvalterms"
	"chancery/admin/quorum"
	"chancery/admin/signlimit"
	"chancery/audit"
	"chancery/hsmstore"
	"chancery/hsmstore/hsmconfig"
	"chancery/hsmstore/internal/storetest"
	"chancery/hsmstore/protocol"
	signerlog "chancery/hsmstore/protocol/follower"
	"chancery/hsmstore/protocol/rates"
	"chancery/hsmstore/protocol/spentapprovals"
	"chancery/internal/period"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
)

// found has an operator name the audit log to the signer, with the decisions so far.
func (s *simulated) found(start protocol.Start) error {
	must(s.Signer.Folder.Create())
	start.Size = s.DB.Size()

	return hsmstore.FoundSigner(s.ctx, &hsmconfig.Signer{Folder: s.Signer.Folder}, hsmstore.Trust{
		Ledger: simulatedCA.Ledger.ID(), Genesis: s.DB.Leaf(0), UserLists: s.history(), Start: start,
		Resolutions: func(context.Context, admin.History) ([]quorum.Resolution, error) { return s.resolutions, nil },
	})
}

func (s *simulated) withSigner(cfg *hsmstore.Config) { cfg.HSMs[0].Signer = s.Signer }

// behindSigner returns the store of a server whose signer follows the audit log, and has these signing limits.
func behindSigner(t *testing.T, limits signlimit.Entries) *simulated {
	s := copySimulated(t)
	s.KeepRecent = true
	s.approveLimits(limits)
	must(s.found(protocol.Start{}))

	s.open(s.withSigner)
	s.Store.HasSigningLimits(s.ctx)
	s.Reset()
	return s
}

func (s *simulated) signerFile(name string) string {
	return filepath.Join(s.Signer.Folder.Journals(), name)
}

// unread returns how many entries the signer has not been shown.
func (s *simulated) unread() uint64 {
	position, err := signerlog.Read(s.Signer.Folder)
	must(err)
	return s.DB.Size() - position.Tree.Size
}

func (s *simulated) record(op audit.Op, hash [32]byte) {
	var f audit.Fields
	f.Hash(audit.TagProposalHash, hash)
	must(errorOf(s.Ledger.Append(s.ctx, audit.Event(op, f))))
}

// addEntry writes an entry that decides nothing.
func (s *simulated) addEntry() { s.record(audit.OpConfig, [32]byte{1}) }

func TestSignerIsShownTheAuditLogBeforeItsWorkersDependOnIt(t *testing.T) {
	t.Parallel()

	for step, operation := range map[string]func(*simulated) error{
		"m1: load":   func(s *simulated) error { return s.generateKey(documentKey("new", "m1")) },
		"m1: retire": func(s *simulated) error { return s.Store.Retire(s.ctx, granting(quorum.RetireAct()), "a test", nil) },
		"m2: start a worker": func(s *simulated) error {
			s.drain("m2")
			return s.Store.Membership.Admit(s.ctx, "m2", "a test")
		},
		"vault: ask for shares": func(s *simulated) error {
			must(s.addHSM(s.vault(), nil))
			return s.activate()
		},
		"signer: report": func(s *simulated) error {
			s.addEntry()
			s.Store.HourlyCounts(s.ctx)
			return nil
		},
	} {
		s := behindSigner(t, limitOf("papers"))
		s.record(audit.OpGrant, s.store(s.resolution(admin.RetireCluster, []byte("{}"))))
		s.Next(step, func() error {
			expect.Equal(t, "the unread entries at "+step, s.unread(), 0)
			return nil
		})

		expect.ErrorIs(t, "the operation with "+step, operation(s), nil)
		expect.Equal(t, "whether it came to "+step, s.Count(step) > 0, true)
	}
}

func TestSignerThatCannotBeShownTheAuditLogIsReported(t *testing.T) {
	t.Parallel()
	s := behindSigner(t, limitOf("papers"))
	s.Always("signer: follow", storetest.Failing)
	s.addEntry()

	_, err := s.signCheckpoint(s.Store.CheckpointSigner())
	expect.Error(t, "SignCheckpoint", err, injected)
	expect.Error(t, "SealGenesis", s.Store.Bootstrap.SealGenesis(s.ctx), "sending the officers to the signer")
	expect.ErrorIs(t, "a signature while nothing is decided", s.signPapers(), nil)

	const notTold = "the signer could not be told of the officers' decisions"
	s.record(audit.OpGrant, s.approveLimits(limitOf("another")))
	s.Store.NoteGrant(s.ctx)
	s.expectLog(notTold)
	expect.Error(t, "a signature after a decision", s.signPapers(), injected)
}

func TestServerStartsWithASignerThatCannotFollow(t *testing.T) {
	t.Parallel()
	s := behindSigner(t, limitOf("papers"))
	s.Always("signer: follow", storetest.Failing)
	s.addEntry()

	s.open(s.withSigner)

	s.expectLog("the signer cannot follow the audit log")
	s.expectLog("the signer could not be told of the officers' decisions")
	expect.Error(t, "a signature that the signer might miss", s.signPapers(), injected)
	s.expectEntries(audit.OpDigest)
}

func TestRunKeepsTheSignerFollowingAndRecordsItsReport(t *testing.T) {
	t.Parallel()
	s := behindSigner(t, limitOf("papers"))
	s.addEntry()
	s.Fail("signer: follow")

	s.run()
	await.Until(t, "the report is recorded", func() bool { return len(s.entries(audit.OpCounts)) > 0 })

	s.expectLog("the signer cannot follow the audit log")
	entry := s.entries(audit.OpCounts)[0]
	expect.Equal(t, "the node", entry[audit.TagNode], "n1")
	expect.Equal(t, "the report", entry[audit.TagSignerReport], "the report")

	s.Fail("signer: report")
	s.Store.HourlyCounts(s.ctx)
	s.expectLog("the signer's report is not recorded")
}

func TestWhatTheSignerWouldRefuseGetsNoIntent(t *testing.T) {
	t.Parallel()
	tenYears := period.Duration(10 * 365 * 24 * time.Hour)
	root := signlimit.Allowance{Keys: []string{"issuing"}, PerHour: 1000}
	root.CA = &signlimit.CA{Name: "issuing", Root: true, CRLValidity: tenYears}
	limits := limitOf("papers")
	limits["issuer issuing"] = signlimit.Entry{Version: 1, Allowances: []signlimit.Allowance{root}}
	s := behindSigner(t, limits)
	size := s.DB.Size()

	list := hsmstore.SignRequest{Op: audit.OpCRL, Message: crl(t, "Issuing CA"), CRL: &audit.CRLScope{Number: 1}}
	expect.Error(t, "a root's CRL with a serial that is not revoked", signAndCommit(s.ctx, s.key("issuing"), list), "disagree")

	must(os.Truncate(s.signerFile("hsm-signer.stopped-missing"), 1))
	expect.ErrorIs(t, "a signature after an alarm", s.signPapers(), hsmstore.ErrSignerStopped)

	damage(s.signerFile("hsm-signer.ceilings"))
	expect.Error(t, "a signature without the signing limits", s.signPapers(), "reading the signing limits")
	_, _, err := s.Store.SigningLimits(s.ctx)
	expect.Error(t, "SigningLimits", err, "reading the signing limits")

	expect.Equal(t, "the size of the audit log", s.DB.Size(), size)
}

func TestRatesAreSpentByTheSignersCounts(t *testing.T) {
	t.Parallel()
	awaitRoomInHour(t)
	limits := signlimit.Entries{}
	uses := map[string]uint64{"a": 9, "b": 9, "c": 8, "d": 10, "e": 9, "f": 9, "g": 9}
	for key := range uses {
		limits = limits.With(limitOf(key, tenAnHour))
	}
	s := behindSigner(t, limits)

	counts, err := rates.Open(s.Signer.Folder, "m1")
	must(err)
	defer counts.Close()
	for key, n := range uses {
		must(counts.Take(key, n, 10, time.Now()))
	}

	for range 5 { // a map can be in order by chance
		expect.Equal(t, "SpentRates", s.Store.SpentRates(), []string{"a", "b", "d", "e", "f", "g"})
	}
}

// approvedDigest returns a request with the officers' approval, and the hash by which the audit log would grant it.
func (s *simulated) approvedDigest() (hsmstore.SignRequest, [32]byte) {
	request := digestRequest()
	var tree approvalterms.Tree
	must(errorOf(tree.Add(request.Message)))
	signatures, err := tree.Signatures("key papers")
	must(err)

	r := s.resolution("sign-file", parametersOf(approvalterms.Terms{Signatures: signatures}))
	request.SignedApproval, err = tree.Prove(approvalterms.SignedApproval{Votes: r.SignedApproval, Parameters: r.Parameters}, 0)
	must(err)
	return request, s.store(r)
}

func TestSignedApprovalMustBeInForceAtTheSigner(t *testing.T) {
	t.Parallel()
	s := behindSigner(t, limitOf("papers", needingApproval))
	s.drain("m2")
	request, hash := s.approvedDigest()
	sign := func() error { return signAndCommit(s.ctx, s.key("papers"), request) }

	expect.Error(t, "without an approval", s.signPapers(), "only with a signed approval")
	expect.Error(t, "before the grant", sign(), "the audit log has no grant of request")

	s.record(audit.OpGrant, hash)
	s.Fail("signer: follow")
	expect.Error(t, "while the signer cannot read the grant", sign(), injected)
	expect.ErrorIs(t, "after the grant", sign(), nil)
	expect.Equal(t, "the requests with an approval", s.Count("m1: sign with an approval"), 1)

	damage(s.Signer.Folder.Authority())
	expect.Error(t, "without the signer's state log", sign(), "line 1 is damaged")
}

func TestSignedApprovalThatWasSpentOnAnotherMessageGetsNoIntent(t *testing.T) {
	t.Parallel()
	s := behindSigner(t, limitOf("papers", needingApproval))
	request, hash := s.approvedDigest()
	s.record(audit.OpGrant, hash)
	claimed := time.Unix(2e9, 0).UTC()
	must(spentapprovals.Of(s.Signer.Folder).Spend(approvalterms.Use{Request: hash, Message: [32]byte{1}, Claimed: claimed}))

	expect.Error(t, "signing", signAndCommit(s.ctx, s.key("papers"), request), spentapprovals.ErrSpent.Error())

	got, err := s.key("papers").ClaimedTime(request.SignedApproval)
	expect.ErrorIs(t, "ClaimedTime", err, nil)
	expect.Equal(t, "the time in the other message", got, claimed)

	must(os.RemoveAll(s.signerFile("hsm-signer.warrants")))
	damage(s.signerFile("hsm-signer.warrants"))
	expect.ErrorIs(t, "ClaimedTime without the records", errorOf(s.key("papers").ClaimedTime(request.SignedApproval)), syscall.ENOTDIR)
}

func TestKeySignsAProofBeforeItIsCertifiedAsTheSigners(t *testing.T) {
	t.Parallel()
	day := period.Duration(24 * time.Hour)
	s := behindSigner(t, signlimit.Entries{"issuer issuing": {Version: 1, Allowances: []signlimit.Allowance{
		{Keys: []string{"issuing"}, PerHour: 1000, CA: &signlimit.CA{Name: "issuing", CRLValidity: day}},
		{Certificates: &signlimit.Certificates{
			OwnKeys: true, Lifetime: day, Backdate: day, KeyUsage: []string{"digitalSignature"}, ExtKeyUsage: []string{"1.3.6.1.5.5.7.3.9"},
			Subject: signlimit.Rules{Permit: []string{"*"}},
		}},
	}}})
	must(s.generateKey(ocspSpec))
	s.drain("m2")

	serial := newSerial()
	template := &x509.Certificate{
		SerialNumber: serial, Subject: pkix.Name{CommonName: signlimit.CommonNameOfKey(audit.PurposeOCSP, "ocsp")},
		NotBefore: time.Now(), NotAfter: time.Now().Add(time.Hour),
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageOCSPSigning},
	}
	issuer := &x509.Certificate{RawSubject: name("Issuing CA")}
	der, err := x509.CreateCertificate(rand.Reader, template, issuer, s.key("ocsp").Public(), lintKey())
	must(err)
	certificate, err := x509.ParseCertificate(der)
	must(err)
	request := hsmstore.SignRequest{Op: audit.OpCertificate, Message: certificate.RawTBSCertificate, Serial: serial.Bytes()}

	s.Reset()
	expect.ErrorIs(t, "the certificate", signAndCommit(s.ctx, s.key("issuing"), request), nil)
	expect.Equal(t, "the proofs", s.Count("entry key-proof done"), 1)

	s.hooks().MarkDrift("m1", "ocsp", "a test")
	expect.Error(t, "the certificate of a key that cannot sign", signAndCommit(s.ctx, s.key("issuing"), request),
		"must sign a proof before it is certified: no HSM is available: no HSM that holds key ocsp is up")
}

func TestOnlyARecoveryMakesASignerStartAgain(t *testing.T) {
	t.Parallel()
	s := behindSigner(t, limitOf("papers"))

	must(s.found(protocol.Start{}))
	expect.Equal(t, "the unread entries after hsm trust", s.unread(), 0)

	must(s.found(protocol.Start{Lost: 1}))
	expect.Equal(t, "the unread entries after a recovery", s.unread(), s.DB.Size())
}

func TestOperatorsCommandCertifiesOnlyInAGenesis(t *testing.T) {
	t.Parallel()

	s := emptySimulated(t, "m1")
	s.open(s.underCommand)
	expect.Equal(t, "MayCertify before the genesis", s.Store.MayCertify(), false)
	expect.ErrorIs(t, "Genesis", s.genesis(), nil)
	expect.Equal(t, "MayCertify in the genesis", s.Store.MayCertify(), true)

	s = emptySimulated(t, "m1")
	grant := s.interruptGenesis(s.underCommand)
	expect.Equal(t, "MayCertify after a restart", s.Store.MayCertify(), false)
	expect.ErrorIs(t, "ResumeGenesis", s.Store.Bootstrap.ResumeGenesis(s.ctx, grant), nil)
	expect.Equal(t, "MayCertify in the resumed genesis", s.Store.MayCertify(), true)
}
