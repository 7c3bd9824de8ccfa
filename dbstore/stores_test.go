package dbstore_test

import (
	"testing"
	"testing/synctest"
	"time"

	"chancery/acme"
	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/audit/archive"
	"chancery/ca"
	"chancery/dbstore"
	"chancery/dbstore/dbkey"
	"chancery/dbstore/internal/tagged"
	"chancery/dbstore/sshcerts"
	"chancery/enrol/devices"
	"chancery/kms/tenant"
	"chancery/ops/notifications"
	"chancery/sshca"
	"chancery/test/kit/expect"
)

func TestValueThatCannotBeEncodedIsNotStoredAsEmpty(t *testing.T) {
	n := newSQLiteNode(t)
	const invalid = "\xff"
	origin := admin.Origin{Kind: invalid}
	roles := []rbac.Assignment{{Role: invalid}}
	list := quorum.UserList{RPID: invalid}

	for name, change := range map[string]audit.RowChange{
		"an external account key": acme.PutBinding{Key: []byte{1}, Origin: origin},
		"an invitation":           devices.PutInvitation{Origin: origin},
		"a service account":       admin.PutServiceAccount{Roles: roles},
		"an enrolment":            admin.PutEnrolment{Roles: roles},
		"a user list":             admin.PutUserListChange{UserList: list},
		"its signed approval":     admin.PutUserListChange{SignedApproval: quorum.SignedApproval{UserList: list}},
		"a tenant key":            tenant.Put{Key: tenant.Key{Revision: 1, Family: invalid}},
	} {
		expect.Error(t, name, n.update(func(tx *dbstore.Tx) error { return tx.Apply(change, &audit.StoredLeaf{}) }), "invalid UTF-8")
	}

	err := n.update(func(tx *dbstore.Tx) error { return tx.Apply(ca.BeginCRL{}, &audit.StoredLeaf{Bytes: []byte("x")}) })
	expect.ErrorIs(t, "a CRL with a malformed intent", err, audit.ErrLeaf)
}

func TestTenantKeyWithBytesAfterItsRecordIsNotUsed(t *testing.T) {
	n := newProtectedNode(t, nil)
	n.commit(tenant.Put{Key: tenant.Key{ID: sampleID, Family: sampleName, Revision: 1, Versions: []tenant.Version{{}}}, At: sampleTime})
	n.tamper("UPDATE tenant_key SET record = record || 'x'")

	expect.ErrorIs(t, "TenantKey", errorOf(n.store.Encryption().TenantKey(t.Context(), sampleID)), audit.ErrTampered)
}

// Not every driver tells empty bytes from NULL.
func TestEmptyBytesHaveTheTagOfNull(t *testing.T) {
	key, table := dbkey.New(nodeSecret), tagged.Table{Name: "serial"}
	expect.Equal(t, "the tag", table.Tag(key, []byte{}), table.Tag(key, nil))
}

func TestEvidenceThatIsOnlyAnEndingIsStoredLikeAnyOther(t *testing.T) {
	n := newProtectedNode(t, nodeSecret)
	const ending = "\nprofile p\n"
	n.commit(ca.ReserveSerial{Issuer: sampleHash, Serial: []byte{1}, NotAfter: sampleEnd, Evidence: []byte(ending)})

	expect.Equal(t, "the evidence", string(read(n.store.CA().Evidence(t.Context(), sampleHash, []byte{1}))), ending)
	expect.Equal(t, "the endings", read(n.store.DB().Numbers(t.Context(), "SELECT count(*) FROM evidence_ending")), []uint64{1})
}

func TestReplayedRotationEndsWithItsAccount(t *testing.T) {
	n := newSQLiteNode(t)
	first := tokenAccount("first")
	first.Expires = sampleEnd
	n.write(first)

	second := first.ServiceAccount
	second.ID = "second"
	second.Account = "first"
	second.Expires = sampleEnd.AddDate(1, 0, 0)
	retire := admin.RetireCredentials{Account: "first", Keep: "first", At: sampleTime, Ends: sampleEnd}
	n.write(admin.ReplayRotation{To: second, Retire: retire})

	expect.Equal(t, "its expiry", read(n.store.ServiceAccounts().ServiceAccount(t.Context(), "second")).Expires, sampleEnd)
}

func TestSSHCertificateIsRestoredUntilItMayBeSwept(t *testing.T) {
	belongs := sshcerts.TableSet().Restorable[0].Belongs
	synctest.Test(t, func(t *testing.T) {
		for age, want := range map[time.Duration]bool{sshca.KeptAfterEnd - time.Second: true, sshca.KeptAfterEnd: false} {
			row := dbstore.Row{"ends": time.Now().Add(-age).Unix()}
			expect.Equal(t, "a row that expired "+age.String()+" ago", read(belongs(t.Context(), nil, row)), want)
		}
	})
}

func TestReminderNamesTheIssuerOfItsCertificate(t *testing.T) {
	n := newProtectedNode(t, nodeSecret)
	n.issue(1, sampleEnd)
	q := notifications.ReminderQuery{MaxLead: time.Minute, Share: notifications.Share{Num: 1, Den: 2}, From: sampleTime, To: sampleEnd}

	var issuers [][32]byte
	n.must(n.store.Notifications().DueForReminder(t.Context(), q, func(c ca.StoredCertificate) error {
		issuers = append(issuers, c.Issuer)
		return nil
	}))
	expect.Equal(t, "the issuers", issuers, [][32]byte{repairIssuer})
}

func TestRestoredUserListOfALaterVersionKeepsIt(t *testing.T) {
	for version := range uint64(2) {
		n := newSQLiteNode(t)
		list := quorum.UserList{Version: version, Quorum: 1, Officers: []quorum.Officer{{Name: "ada", SPKI: []byte{1}}}}
		n.write(admin.PutUserList{Base: list})

		changes := read(n.store.DB().Numbers(t.Context(), "SELECT count(*) FROM roster_change"))
		expect.Equal(t, "the lists that are stored as changes", changes, []uint64{version})
	}
}

func TestForgedSSHCertificateShortensNoPage(t *testing.T) {
	n := newProtectedNode(t, nodeSecret)
	writeSampleOthers(n)
	n.tamper(`INSERT INTO ssh_certificate
		(serial, type, principals, words, fingerprint, ends, overdue, ca, role, issuer, requester, evidence, entry, certificate)
		VALUES (17, 'user', '', '', '', 0, 0, '', '', '', '', '', 2, 'x')`)

	found := read(n.store.SSHCertificates().Find(t.Context(), sshca.Query{Before: 9, Limit: 1}))
	expect.Equal(t, "the serials", indexesOf(found, func(c sshca.Certificate) uint64 { return c.Serial }), []uint64{16})
}

func TestArchivedCertificatesComeBeforeLaterOnes(t *testing.T) {
	n := newNodeWithArchive(t, nodeSecret)
	n.wrap = nil
	n.must(n.start())

	n.issueByIntent(1, sampleTime.Add(-time.Hour))
	n.grow(audit.TileWidth)
	n.archiveTile(0, nil)
	n.write(archive.DropCertificates{Done: []uint64{2}, Before: sampleTime})
	n.issueByIntent(2, sampleEnd)

	ctx := t.Context()
	n.stop()
	n.store = n.openProtected(t)

	all := read(n.store.CA().CertificatesAfter(ctx, 0, 9))
	expect.Equal(t, "the serials", indexesOf(all, func(c ca.StoredCertificate) uint64 { return uint64(c.Serial[0]) }), []uint64{1, 2})

	statements := func(limit int) int {
		return statementsOf(func() { read(n.store.CA().CertificatesAfter(ctx, 0, limit)) })
	}
	expect.Equal(t, "the statements for a segment that a full page does not need", statements(2)-statements(1), 1)
}
