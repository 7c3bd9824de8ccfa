package dbstore_test

import (
	"errors"
	"slices"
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
	"chancery/ca/certsearch"
	"chancery/dbstore"
	"chancery/dbstore/dbkey"
	"chancery/dbstore/internal/tagged"
	"chancery/dbstore/sshcerts"
	"chancery/enrol/devices"
	"chancery/kms/tenant"
	"chancery/ops/notifications"
	"chancery/sshca"
	"chancery/test/kit/expect"
	"chancery/test/kit/inject/dbfaults"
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

func TestMalformedCertificateStopsARebuildOfTheInventory(t *testing.T) {
	n := newProtectedNode(t, nil)
	n.issue(1, sampleEnd)
	n.commit(read(ca.NewPutForeign(sampleHash, ca.ForeignCertificate{Serial: []byte{2}, NotAfter: sampleEnd})))
	rebuild := func() error { return errorOf(n.store.RebuildDerived(t.Context(), nil)) }

	n.tamper("UPDATE foreign_certificate SET der = 'x'")
	expect.Error(t, "an imported certificate", rebuild(), "reading stored certificate 02")

	n.tamper("UPDATE foreign_certificate SET der = NULL; UPDATE certificate SET der = 'x'")
	expect.Error(t, "a certificate of this CA", rebuild(), "reading stored certificate 01")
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

func TestLastExpiredOrderOfAnAdoptionCanBeRead(t *testing.T) {
	n := newProtectedNode(t, nil)
	room := n.acmeRoom()
	room.now = sampleTime.AddDate(-1, 0, 0)
	expired := room.newOrder(room.account().ID, nil, "old.lab")
	n.commit(expired)
	n.adopt()

	room = n.acmeRoom()
	expect.Equal(t, "the order", room.order(expired.Order.ID).Status, acme.Invalid)
	expect.Equal(t, "its authorization", room.authz(expired.New[0].ID).Status, acme.Invalid)
}

func TestRevocationOfAllAuthorizationsIncludesItsOwnInstant(t *testing.T) {
	n := newProtectedNode(t, nodeSecret)
	room := n.acmeRoom()
	order, authz := room.provedOrder(room.account().ID, "a.lab")
	n.must(n.update(func(tx *dbstore.Tx) error {
		return tx.Put("INSERT INTO acme_withdrawal (subject, value, expires) VALUES (?, '7', 0)", "authzs:"+order.Account)
	}))

	finalize := room.processing(order, authz, "")
	finalize.OldestAuthz = time.UnixMicro(7)
	expect.Error(t, "an authorization of that instant", n.ledger.Write(t.Context(), finalize), "has ended")

	finalize.OldestAuthz = time.UnixMicro(8)
	expect.ErrorIs(t, "a later one", n.ledger.Write(t.Context(), finalize), nil)
}

func TestACMECachesFollowEachWrite(t *testing.T) {
	dbfaults.Enable()
	n := newProtectedNode(t, nodeSecret)
	ctx, room, stored := t.Context(), n.acmeRoom(), n.store.ACME()

	expect.ErrorIs(t, "an unknown key", errorOf(stored.ACMEAccountByKey(ctx, "", "unknown")), audit.ErrNotFound)
	account := room.account()
	expect.ErrorIs(t, "the key of a later account", errorOf(stored.ACMEAccountByKey(ctx, "", account.Thumbprint)), nil)

	_, authz := room.provedOrder(account.ID, "a.lab")
	challenges := room.authz(authz.ID).Challenges
	expect.Equal(t, "the order of its challenges", []string{challenges[0].Type, challenges[1].Type}, []string{"dns-01", "http-01"})

	restore := room.keep("acme_authz")
	n.commit(acme.DeactivateAuthz{ID: authz.ID, Account: account.ID, Now: room.now, Until: sampleEnd})
	restore()
	n.eachFault("ACMEAuthzByChallenge", func() error { return errorOf(stored.ACMEAuthzByChallenge(ctx, challenges[0].ID)) }, followsLog)
	expect.Equal(t, "a deactivated authorization with its old row", room.authz(authz.ID).Status, acme.Deactivated)

	// A row that contradicts the revocations has the node ask for newer ones.
	n.tamper("UPDATE acme_account SET status = 'revoked'")
	n.eachFault("ACMEAccount", func() error { return errorOf(room.uncached().ACMEAccount(ctx, account.ID)) }, followsLog)
}

func TestForgedAccountsAndOrdersShortenNoPage(t *testing.T) {
	n := newProtectedNode(t, nodeSecret)
	ctx, room := t.Context(), n.acmeRoom()
	account := room.account().ID
	older, newer := room.newOrder(account, nil, "a.lab"), room.newOrder(account, nil, "b.lab")
	n.commit(older, newer)
	n.tamper("UPDATE acme_order SET profile = 'x' WHERE id = '" + newer.Order.ID + "'")
	n.tamper("UPDATE acme_account SET grp = 'x' WHERE id = '" + room.account().ID + "'")

	expect.Equal(t, "the accounts", len(read(n.store.ACME().ACMEAccounts(ctx, acme.Cursor{}, 1))), 1)
	expect.Equal(t, "the orders", len(read(n.store.ACME().ACMEOrders(ctx, account, acme.Cursor{}, 1))), 1)
}

func TestBucketIsAffordableFromTheInstantOfItsNextToken(t *testing.T) {
	n := newSQLiteNode(t)
	charge := func(now time.Time) []acme.Charge {
		return []acme.Charge{{Bucket: "a", Size: 1, Per: time.Hour, Now: now}}
	}
	limited := func(now time.Time) bool {
		return errors.As(n.store.ACME().ACMEAfford(t.Context(), charge(now)), new(*acme.Limited))
	}
	n.write(acme.Spend{Cost: charge(sampleTime)})

	expect.Equal(t, "whether it is limited just before", limited(sampleEnd.Add(-time.Microsecond)), true)
	expect.Equal(t, "whether it is limited then", limited(sampleEnd), false)
}

func TestSegmentOfNamesIsIndexedOnceTheInventoryHasPassedIt(t *testing.T) {
	l := newLineage(t)
	inventory := l.s.Inventory()
	inventory.ScaleDown(smallSteps)
	segment := uint64(1) << smallSteps.SegmentBits

	l.entry = segment
	l.issue(0)
	expect.Equal(t, "whether the current segment is indexed", read(inventory.IndexNames(t.Context())), false)

	l.entry = 2 * segment
	l.issue(0)
	expect.Equal(t, "whether it is after the next has begun", read(inventory.IndexNames(t.Context())), l.s.Shared())
}

func TestPostgresLooksUpATrigramOfAtMostTenRecentNames(t *testing.T) {
	statements := dbfaults.Intercept(t)
	l := newLineage(t)
	l.s.Inventory().ScaleDown(smallSteps)
	for _, name := range slices.Concat(slices.Repeat([]string{"ten eleven"}, 10), []string{"eleven"}) {
		l.add(ca.InventoryRow{CN: name, NotAfter: benchNow, Due: benchNow})
	}

	for word, want := range map[string]bool{"ten": l.s.Shared(), "eleven": false} {
		lookedUp := false
		statements.Replace("SELECT segment, places FROM inventory_part", func(query string) (string, error) {
			lookedUp = true
			return query, nil
		})

		q := ca.Query{Limit: 99, Terms: []certsearch.Term{{Key: certsearch.ByCN, Text: word}}}
		_, _, err := l.s.Inventory().Certificates(t.Context(), q)
		expect.ErrorIs(t, "searching for "+word, err, nil)
		expect.Equal(t, "whether "+word+" is looked up", lookedUp, want)
	}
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
