package certificates_test

import (
	"crypto/x509"
	"math"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"chancery/audit"
	"chancery/audit/archive"
	"chancery/audit/integrity"
	"chancery/ca"
	"chancery/ca/responder"
	"chancery/ops/jobs"
	"chancery/test/kit/expect"
)

// wantRevoked asks every reader about the only certificate of a key, which was revoked after the last CRL.
func (f *fixture) wantRevoked(c ca.PutCertificate, reason ca.Reason) {
	t, ctx, rows := f.t, f.t.Context(), f.CA()
	t.Helper()

	want := &ca.Revocation{Reason: reason, At: f.now}
	expect.Equal(t, "SerialState", must(rows.SerialState(ctx, issuer, c.Serial)).Revoked, want)
	expect.Equal(t, "Certificate", must(rows.Certificate(ctx, issuer, c.Serial)).Revoked, want)
	expect.Equal(t, "Between", must(rows.Between(ctx, 0, 0, 1))[0].Revoked, want)
	expect.Equal(t, "Unrevoked", must(rows.Unrevoked(ctx, issuer, c.Serial)), false)
	expect.Equal(t, "withdrawals", len(must(rows.AccessRevocations(ctx, c.SPKI, f.now))), 1)
	expect.Equal(t, "due CRLs", len(must(rows.DueCRLs(ctx, f.now))), 1)
	expect.Equal(t, "answers to presign", len(must(rows.OCSPDue(ctx, issuer, 0, f.now, 10)).Serials), 0)
	expect.ErrorIs(t, "CertificateOfKey", errorOf(rows.CertificateOfKey(ctx, issuer, c.SPKI, c.Profile)), audit.ErrNotFound)

	covers, listed, err := rows.Revocations(ctx, issuer, 0, f.now)
	expect.Outcome(t, "Revocations", err, "")
	expect.Equal(t, "entries of the CRL", len(listed), 1)
	expect.Equal(t, "what the CRL covers", covers, f.ledger.Head().Size)

	var inManifest []string
	must(0, rows.ListedRevocations(ctx, covers, f.now, func(r integrity.RevocationRow) error {
		inManifest = append(inManifest, r.Reason)
		return nil
	}))
	expect.Equal(t, "ListedRevocations", inManifest, []string{reason.String()})
}

func TestRevocationOutlastsItsRow(t *testing.T) {
	for name, statement := range map[string]string{
		"deleted":       "DELETE FROM revocation",
		"changed":       "UPDATE revocation SET reason = 4, not_after = 1, shard = 5, leaf = 0",
		"hold put back": "DELETE FROM revocation; INSERT INTO revocation SELECT * FROM kept",
	} {
		t.Run(name, func(t *testing.T) {
			f := newProtected(t)
			c := f.issue(1)
			f.revoke(c, ca.CertificateHold)
			f.sql("CREATE TABLE kept AS SELECT * FROM revocation")
			f.revoke(c, ca.KeyCompromise)
			f.wantDamaged()

			f.sql(statement)
			f.alsoAfterRestart(func() {
				expect.ErrorIs(t, "a release", f.try(ca.ReleaseSerial{Issuer: issuer, Serial: c.Serial}), audit.ErrConflict)
				f.wantRevoked(c, ca.KeyCompromise)
				f.wantDamaged("revocation")
			})
		})
	}
}

func TestInsertedRowsNeitherRevokeNorRelease(t *testing.T) {
	f := newProtected(t)
	c := f.issue(1)
	f.sql(`INSERT INTO revocation (issuer, serial, leaf, reason, revoked_at, not_after) SELECT issuer, serial, 1, 1, 1, 1 FROM serial;
		INSERT INTO hold_released SELECT issuer, serial, 0, 1, not_after FROM serial`)

	expect.Equal(t, "Unrevoked", must(f.CA().Unrevoked(t.Context(), issuer, c.Serial)), true)
	expect.Equal(t, "releases", len(must(f.CA().Released(t.Context(), issuer, 0, 0, 100))), 0)
	f.wantDamaged("hold_released", "revocation")

	f.revoke(c, ca.PrivilegeWithdrawn)
	f.wantRevoked(c, ca.PrivilegeWithdrawn)
}

func TestRevocationOutlastsTheCertificate(t *testing.T) {
	f := newProtected(t)
	c := f.issue(1)
	f.revoke(c, ca.PrivilegeWithdrawn)
	f.sql("DELETE FROM certificate")

	f.alsoAfterRestart(func() {
		expect.Equal(t, "withdrawals", len(must(f.CA().AccessRevocations(t.Context(), c.SPKI, f.now))), 1)
		expect.Equal(t, "KeyCertified", must(f.CA().KeyCertified(t.Context(), c.SPKI)), true)
	})
}

func TestOnlyClientCertificatesAreRevocations(t *testing.T) {
	for _, protected := range []bool{false, true} {
		f := newFixture(t, protected)
		server := f.reserve(1, x509.ExtKeyUsageServerAuth)
		f.commit(server)
		f.revoke(server, ca.PrivilegeWithdrawn)
		f.revoke(f.issue(2), ca.Superseded)
		f.revoke(f.issue(3), ca.CertificateHold)

		if got := must(f.CA().AccessRevocations(t.Context(), server.SPKI, f.now)); len(got) != 1 || got[0].Serial[0] != 3 {
			t.Errorf("Withdrawals (protected: %t) = %v, want serial 3 alone", protected, got)
		}
	}
}

func TestBlockOutlastsItsRow(t *testing.T) {
	f := newProtected(t)
	c := f.reserve(1, x509.ExtKeyUsageClientAuth)
	f.commit(ca.BlockKey{SPKI: c.SPKI, Reason: "lost", At: f.now})

	for _, statement := range []string{"UPDATE blocked_key SET blocked = 0", "DELETE FROM blocked_key"} {
		f.sql(statement)
		f.alsoAfterRestart(func() {
			expect.Outcome(t, "BlockedKey", errorOf(f.CA().BlockedKey(t.Context(), c.SPKI)), "")
			expect.ErrorIs(t, "storing a certificate", f.try(c), ca.ErrKeyBlocked)
			f.wantDamaged("blocked_key")
		})
	}
}

func TestIssuersIgnoreTheirRows(t *testing.T) {
	f := newProtected(t)
	f.commit(ca.PutCrossCertificate{Of: issuer, By: "other", DER: []byte{2}}, ca.PutSubordinate{Issuer: issuer, Name: "s", DER: []byte{3}})
	want := must(f.CA().Issuers(t.Context()))

	f.sql(`UPDATE issuer SET key_name = 'other', crl_number = 0; DELETE FROM issuer_cross; DELETE FROM subordinate;
		INSERT INTO issuer_adopted SELECT spki_hash, 1, der, 'x' FROM issuer;
		INSERT INTO issuer_pending SELECT 1, 'x', 'x', 'x', 'x', 'x', der FROM issuer`)
	f.alsoAfterRestart(func() {
		expect.Equal(t, "Issuers", must(f.CA().Issuers(t.Context())), want, cmp.AllowUnexported(ca.CrossCertificate{}))
		f.wantDamaged("issuer", "issuer_adopted", "issuer_cross", "issuer_pending", "subordinate")
	})
}

func TestOnlyTheNewestCRLIsRead(t *testing.T) {
	for name, statement := range map[string]string{
		"put back":  "DELETE FROM crl; INSERT INTO crl SELECT * FROM kept",
		"held back": "UPDATE crl SET der = issuer, number = 99, cover = 99, begun = begun + 60, renew = renew * 2",
		"deleted":   "DELETE FROM crl",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newProtected(t)
			f.sql("CREATE TABLE kept AS SELECT * FROM crl")
			f.putCRL(f.now.Add(time.Hour))
			f.revoke(f.issue(1), ca.Superseded)

			f.sql(statement)
			f.restart()
			expect.Error(t, "CRLBytes", errorOf(f.CA().CRLBytes(t.Context(), issuer, 0, false)), "table crl")
			expect.Equal(t, "due CRLs", len(must(f.CA().DueCRLs(t.Context(), f.now))), 1)
			f.wantDamaged("crl")

			f.putCRL(f.now.Add(time.Hour))
			expect.Equal(t, "the next CRL", must(f.CA().CRLBytes(t.Context(), issuer, 0, false)), []byte{3})
			f.wantDamaged()
		})
	}
}

func TestRevocationReopensAShardThatEndedEarly(t *testing.T) {
	f := newProtected(t)
	f.putCRL(f.now.Add(time.Hour))
	f.shard = 1
	c := f.issue(1)
	f.putCRL(ca.Never)
	expect.Equal(t, "due CRLs", len(must(f.CA().DueCRLs(t.Context(), f.now))), 0)

	f.revoke(c, ca.KeyCompromise)
	expect.Equal(t, "due CRLs, of the issuer and the shard", len(must(f.CA().DueCRLs(t.Context(), f.now))), 2)
}

func TestChangedCertificateCountsAsMissing(t *testing.T) {
	f := newProtected(t)
	ctx, c := t.Context(), f.issue(1)
	f.sql("CREATE TABLE kept AS SELECT * FROM certificate")

	for _, change := range []string{
		"done = 1", "intent = 9", "profile = 'server'", "requester = 'api'", "names = 'dns:bank.example'", "not_before = 0",
		"not_after = 1", "spki_hash = issuer", "der = issuer", "shard = 1", "tag = NULL",
	} {
		f.sql("UPDATE certificate SET " + change)
		expect.ErrorIs(t, change+": Certificate", errorOf(f.CA().Certificate(ctx, issuer, c.Serial)), audit.ErrNotFound)
		expect.ErrorIs(t, change+": CertificateOfKey", errorOf(f.CA().CertificateOfKey(ctx, issuer, c.SPKI, c.Profile)), audit.ErrNotFound)
		expect.Equal(t, change+": SerialState", must(f.CA().SerialState(ctx, issuer, c.Serial)), ca.SerialState{})
		expect.Equal(t, change+": answers to presign", len(must(f.CA().OCSPDue(ctx, issuer, 0, f.now, 10)).Serials), 0)
		expect.ErrorIs(t, change+": revoking by the row", f.try(ca.RevokeSerial{Issuer: issuer, Serial: c.Serial}), audit.ErrNotFound)
		expect.Error(t, change+": ForArchive", errorOf(f.CA().ForArchive(ctx, 0, 100)), "table certificate")
		f.wantDamaged("certificate")

		f.sql("DELETE FROM certificate; INSERT INTO certificate SELECT * FROM kept")
		f.wantDamaged()
	}
}

func TestForgedCertificatesHideNoOthers(t *testing.T) {
	f := newProtected(t)
	for serial := range byte(20) {
		f.issue(serial + 1)
	}
	last := f.issue(21)
	f.sql("UPDATE certificate SET tag = NULL WHERE intent <= 20")

	found := must(f.CA().CertificatesWithKey(t.Context(), last.SPKI, f.now, math.MinInt64, 2))
	expect.Equal(t, "certificates with the key", len(found), 1)
}

func TestForgedRevocationDoesNotHideAKeyInUse(t *testing.T) {
	f := newProtected(t)
	c := f.issue(1)
	keys := [][32]byte{c.SPKI}

	f.revoke(c, ca.CertificateHold)
	f.sql("UPDATE revocation SET reason = 1")
	expect.Equal(t, "keys in use", must(f.CA().KeysInUse(t.Context(), keys, time.Time{})), keys)

	f.revoke(c, ca.KeyCompromise)
	expect.Equal(t, "keys in use after a real revocation", len(must(f.CA().KeysInUse(t.Context(), keys, time.Time{}))), 0)
}

// The new revocations of a transaction share a statement. That must come before whatever else changes their rows.
func TestRevocationsOfOneTransactionReachTheMirror(t *testing.T) {
	f := newProtected(t)
	var changes []audit.RowChange
	for serial := range byte(4) {
		c := f.issue(serial + 1)
		changes = append(changes, ca.RevokeSerial{Issuer: issuer, Serial: c.Serial, Reason: ca.CertificateHold, At: f.now})
	}

	f.commit(append(changes,
		ca.ReleaseSerial{Issuer: issuer, Serial: []byte{1}},
		ca.RevokeSerial{Issuer: issuer, Serial: []byte{2}, Reason: ca.KeyCompromise, At: f.now})...)

	reasons := must(f.DB().Numbers(t.Context(), "SELECT reason FROM revocation ORDER BY serial"))
	expect.Equal(t, "the reasons in the database", reasons, []uint64{1, 6, 6})
	f.wantDamaged()
}

// SQLite takes 75 rows in statements of all three lengths.
func TestManyCompromisesOfOneTransactionReachTheMirror(t *testing.T) {
	const many = 75

	f := newProtected(t)
	var serials [][]byte
	for serial := range byte(many) {
		serials = append(serials, f.issue(serial+1).Serial)
	}

	unknown := []byte{many + 1}
	found, _, err := f.CA().BySerials(t.Context(), [][32]byte{{9}, issuer}, append(serials, unknown))
	expect.Outcome(t, "BySerials", err, "")
	expect.Equal(t, "the certificates that were found", len(found), many)

	var changes []audit.RowChange
	for _, c := range found {
		changes = append(changes,
			ca.RevokeSerial{Issuer: issuer, Serial: c.Serial, Reason: ca.KeyCompromise, At: f.now, Known: &ca.KnownCertificate{Row: &c}},
			ca.BlockKey{SPKI: [32]byte{c.Serial[0]}, Reason: "keyCompromise", At: f.now})
	}
	f.commit(changes...)

	for _, table := range []string{"revocation", "blocked_key"} {
		expect.Equal(t, "the rows of "+table, must(f.DB().Numbers(t.Context(), "SELECT count(*) FROM "+table)), []uint64{many})
	}
	f.wantDamaged()
}

// The failure of a row that has waited arrives late, and must still be reported as that of its entry.
func TestRefusedRevocationFailsItsEntry(t *testing.T) {
	f := newProtected(t)
	first := f.issue(1)
	second := f.issue(2)
	f.revoke(first, ca.Superseded)
	f.sql("CREATE UNIQUE INDEX one_for_each_issuer ON revocation (issuer)")

	size := f.ledger.Head().Size
	err := f.try(ca.RevokeSerial{Issuer: issuer, Serial: second.Serial, Reason: ca.Superseded, At: f.now})
	expect.ErrorIs(t, "the revocation", err, audit.ErrFromDatabase)
	expect.Equal(t, "the size of the ledger", f.ledger.Head().Size, size)
	expect.Equal(t, "Unrevoked", must(f.CA().Unrevoked(t.Context(), issuer, second.Serial)), true)
}

// Otherwise the entry would fail with audit.ErrExists, which its caller takes for "done already".
func TestPlantedOpeningDoesNotStopAnEntry(t *testing.T) {
	f := newProtected(t)
	f.sql("INSERT INTO opening (idx, retain_until, data) SELECT size, 1, nodes FROM ledger_head")

	entry := audit.Event(audit.OpRevoke, nil)
	entry.Private = []audit.Private{{Tag: audit.TagAddress, Value: "192.0.2.7"}}
	expect.Outcome(t, "Append", errorOf(f.ledger.Append(t.Context(), entry)), "")
	expect.Equal(t, "planted rows", must(f.DB().Numbers(t.Context(), "SELECT count(*) FROM opening WHERE retain_until = 1")), []uint64{0})
}

// A certificate that the caller has read may have left for the archive since.
func TestKnownCertificateMustStillBeThere(t *testing.T) {
	f := newProtected(t)
	c := f.issue(1)
	known := &ca.KnownCertificate{Row: must(f.CA().Certificate(t.Context(), issuer, c.Serial))}

	other := ca.RevokeSerial{Issuer: issuer, Serial: f.issue(2).Serial, Reason: ca.KeyCompromise, At: f.now, Known: known}
	expect.ErrorIs(t, "with another certificate", f.try(other), audit.ErrNotFound)

	f.sql("DELETE FROM certificate; DELETE FROM serial")
	gone := ca.RevokeSerial{Issuer: issuer, Serial: c.Serial, Reason: ca.KeyCompromise, At: f.now, Known: known}
	expect.ErrorIs(t, "without the row", f.try(gone), audit.ErrNotFound)
}

func TestChangedEvidenceIsGone(t *testing.T) {
	f := newProtected(t)
	c := f.issue(1)
	f.issue(2)

	for _, statement := range []string{
		"UPDATE serial SET (intent, evidence, tag) = (SELECT intent, evidence, tag FROM serial ORDER BY intent DESC LIMIT 1)",
		"UPDATE serial SET evidence = NULL",
		"DELETE FROM serial",
	} {
		f.sql(statement)
		expect.ErrorIs(t, statement, errorOf(f.CA().Evidence(t.Context(), issuer, c.Serial)), ca.ErrEvidenceGone)
		f.wantDamaged("serial")
	}
}

func TestCertificateTakesNoShardFromItsSerial(t *testing.T) {
	f := newProtected(t)
	c := f.reserve(1, x509.ExtKeyUsageClientAuth)
	f.sql("UPDATE serial SET shard = 5, not_after = 1")
	f.commit(c)
	f.revoke(c, ca.KeyCompromise)
	f.wantRevoked(c, ca.KeyCompromise)
}

func TestNoAnswerIsPresignedAfterARevocation(t *testing.T) {
	f := newProtected(t)
	c := f.issue(1)
	f.revoke(c, ca.KeyCompromise)
	f.sql("DELETE FROM revocation")

	f.commit(responder.PutBatch{Issuer: issuer, Answers: []responder.Presigned{{Serial: c.Serial, DER: []byte{1}}}})
	expect.ErrorIs(t, "PresignedOCSP", errorOf(f.CA().PresignedOCSP(t.Context(), issuer, c.Serial)), audit.ErrNotFound)

	f.sql("INSERT INTO ocsp_answer SELECT issuer, serial, 0, 0, 0, der FROM certificate")
	expect.Equal(t, "OCSPDue", must(f.CA().OCSPDue(t.Context(), issuer, 0, f.now, 10)), responder.Due{Over: [][]byte{c.Serial}})
}

func TestOnlyExpiredCertificatesAreDropped(t *testing.T) {
	f := newProtected(t)
	f.revoke(f.issue(1), ca.KeyCompromise)
	f.commit(f.reserve(2, x509.ExtKeyUsageCodeSigning))
	f.issue(3)
	f.issue(4)
	f.sql("DELETE FROM revocation; DELETE FROM lasting_certificate; UPDATE certificate SET not_after = 1 WHERE intent = 3")

	leftAfterDrop := func(before time.Time) []uint64 {
		f.commit(archive.DropCertificates{Done: must(f.DB().Numbers(t.Context(), "SELECT done FROM certificate")), Before: before})
		return must(f.DB().Numbers(t.Context(), "SELECT intent FROM certificate ORDER BY intent"))
	}
	expect.Equal(t, "certificates left today", leftAfterDrop(f.now), []uint64{1, 2, 3, 4})
	expect.Equal(t, "certificates left in a year", leftAfterDrop(f.now.AddDate(1, 0, 0)), []uint64{1, 2, 3})
}

// putOthers stores a row in each of the smaller tables with tags.
func (f *fixture) putOthers() {
	f.commit(
		must(ca.NewPutForeign(issuer, ca.ForeignCertificate{Serial: []byte{9}, NotAfter: f.now})),
		ca.PutOnce{Issuer: issuer, Serial: []byte{1}, At: f.now},
		jobs.Put{Kind: "notice", Key: "genuine", RunAt: f.now},
	)
}

func TestForgedRequestsImportsAndJobsAreNotUsed(t *testing.T) {
	f := newProtected(t)
	f.putOthers()
	f.wantDamaged()

	f.sql(`UPDATE foreign_certificate SET der = issuer; UPDATE api_request SET serial = issuer;
		INSERT INTO jobs SELECT kind, 'planted', payload, 0, 1, 0, 0, 1, '', '', tag FROM jobs`)
	expect.ErrorIs(t, "Foreign", errorOf(f.CA().Foreign(t.Context(), issuer, []byte{9})), audit.ErrNotFound)
	expect.Error(t, "Repeated", errorOf(f.CA().Repeated(t.Context(), [32]byte{}, f.now)), "table api_request")
	if due := must(f.Jobs().DueJobs(t.Context(), "notice", f.now, 1)); len(due) != 1 || due[0].Key != "genuine" {
		t.Errorf("DueJobs = %+v, want the genuine one", due)
	}
	f.wantDamaged("api_request", "foreign_certificate", "jobs")
}

func TestAdoptionTakesAllRows(t *testing.T) {
	f := newFixture(t, false)
	ctx, c := t.Context(), f.issue(1)
	f.revoke(c, ca.KeyCompromise)
	f.putOthers()

	// An earlier release kept no keys with revocations. The jobs are more than a page.
	f.sql(`UPDATE revocation SET key_id = NULL, client = NULL;
		WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 2500)
		INSERT INTO jobs SELECT kind, 'job ' || i, payload, 0, 1, 0, 0, 1, '', '', NULL FROM jobs, n`)
	f.restart()
	must(0, f.Adopt(ctx, f.ledger, "upgrade"))

	f.alsoAfterRestart(func() {
		f.wantDamaged()
		f.wantRevoked(c, ca.KeyCompromise)
		expect.Equal(t, "Evidence", must(f.CA().Evidence(ctx, issuer, c.Serial)), []byte{1})
		expect.Equal(t, "CRLBytes", must(f.CA().CRLBytes(ctx, issuer, 0, false)), []byte{1})
		expect.Outcome(t, "Foreign", errorOf(f.CA().Foreign(ctx, issuer, []byte{9})), "")
		expect.Outcome(t, "Repeated", errorOf(f.CA().Repeated(ctx, [32]byte{}, f.now)), "")
		expect.Equal(t, "due jobs", len(must(f.Jobs().DueJobs(ctx, "notice", f.now, 3000))), 2501)
	})
}
