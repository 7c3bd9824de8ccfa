package dbstore_test

import (
	"fmt"
	"math"
	"testing"

	"chancery/admin/sessions"
	"chancery/audit"
	"chancery/ca"
	"chancery/dbstore"
	"chancery/dbstore/protection"
	"chancery/dbstore/replica"
	"chancery/dbstore/tables"
	"chancery/sshca"
	"chancery/test/kit/expect"
	"chancery/test/kit/inject/dbfaults"
)

func TestRecordOfChangesEndsAt256KiB(t *testing.T) {
	n := newSQLiteNode(t)
	table := read(n.store.ProtectedSchema()).Named("setting")
	const sample = 100_000 // its length takes as many bytes as that of the values below
	overhead := len(replica.Change{Table: table, New: []any{"a", make([]byte, sample)}}.Append(nil)) - sample

	records := func(name string, firstChange int) uint64 {
		before := n.store.Protection().Next
		n.write(ca.PutSetting{Name: name, Value: make([]byte, firstChange-overhead)}, ca.PutSetting{Name: name + "2", Value: []byte{1}})
		return n.store.Protection().Next - before
	}
	expect.Equal(t, "the records if the first change is a byte shorter", records("a", 256<<10-1), 1)
	expect.Equal(t, "the records if it has that size", records("b", 256<<10), 2)
}

func TestSnapshotIsComparedWithTheMarkAndListsItsDamageInOrder(t *testing.T) {
	n := newProtectedNode(t, nodeSecret)
	damaged := func(marked protection.Position) []string {
		snapshot := read(tables.OpenSnapshot(t.Context(), n.url))
		defer snapshot.Close()
		return read(snapshot.DamagedSnapshot(t.Context(), nodeSecret, marked))
	}

	oldest := n.store.Protection().Start()
	expect.Equal(t, "with the mark of the oldest record", damaged(oldest), nil)

	fork := oldest
	fork.Chain[0]++
	expect.Equal(t, "with the mark of a fork there", damaged(fork), []string{"ledger_head"})

	n.tamper("INSERT INTO setting (name, value) VALUES ('mine', 'x'); DELETE FROM machine")
	expect.Equal(t, "with foreign rows", damaged(oldest), []string{"machine", "setting"})
}

func TestTokenWithoutItsHashGetsASecretThatNobodyKnows(t *testing.T) {
	n := newProtectedNode(t, nodeSecret)
	snapshot := read(tables.OpenSnapshot(t.Context(), n.url))
	defer snapshot.Close()

	secret := func() [32]byte { return read(snapshot.ServiceAccounts().ServiceAccount(t.Context(), "shop")).Secret }
	first := secret()
	expect.Equal(t, "whether two reads give the same secret", secret() == first, false)
}

func TestRepairDeletesARowAfterTheRowsThatReferToIt(t *testing.T) {
	n := newProtectedNode(t, nodeSecret)
	writeSampleUsers(n)
	writeSampleRequests(n)
	n.tamper("UPDATE proposal SET expires = 1")

	n.write(audit.RepairRows{})
	n.expectDamaged()
}

func TestChangeOfSecretMissesNoDeletedRow(t *testing.T) {
	n := newProtectedNode(t, nodeSecret)
	session := sessions.Session{Kind: sampleName, Subject: sampleName, Credential: []byte{1}, Form: "a", Created: sampleTime}
	n.commit(sessions.Put{ID: sessions.ID{1}, Session: session})
	n.commit(sessions.Close{ID: sessions.ID{1}})

	n.beginChangeOfSecret()
	expect.ErrorIs(t, "Adopt", n.store.Adopt(t.Context(), n.ledger, "a new secret"), nil)

	// The node takes the database as it is only once.
	n.tamper("UPDATE ledger_head SET protection = NULL")
	expect.ErrorIs(t, "a head without protection", errorOf(n.store.Head(t.Context())), protection.ErrForged)
}

// adopt restarts a node with the secret, and returns the entry of the adoption.
func (n *protectedNode) adopt() (entry audit.Leaf) {
	n.with.Secret = nodeSecret
	n.must(n.start())
	index := n.ledger.Head().Size
	n.must(n.store.Adopt(n.t.Context(), n.ledger, "an upgrade"))

	n.must(n.store.Leaves(n.t.Context(), index, index+1, func(_ uint64, raw []byte) (err error) {
		entry, err = audit.DecodeLeaf(raw)
		return err
	}))
	return entry
}

func TestDigestOfAnAdoptionDoesNotDependOnTheOrderOfRows(t *testing.T) {
	digest := func(ids ...string) [32]byte {
		n := newProtectedNode(t, nil)
		n.tamper("DELETE FROM machine")
		for _, id := range ids {
			account := tokenAccount(id)
			account.Expires = sampleEnd
			n.commit(account)
		}

		hash, _ := n.adopt().Hash(audit.TagSubject)
		return hash
	}

	expect.Equal(t, "the digest", digest("a", "b"), digest("b", "a"))
}

func TestAdoptionContinuesAfterAFullPage(t *testing.T) {
	const page = 1000
	n := newProtectedNode(t, nil)
	n.grow(page + 1)
	revocation := read(n.ledger.Append(t.Context(), audit.Event(audit.OpSSHRevoke, nil), sshca.PutRevocation{}))

	numbers := fmt.Sprintf("WITH RECURSIVE n (i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n WHERE i < %d) ", page)
	n.tamper(numbers + `INSERT INTO acme_account (id, provisioner, binding, grp, thumbprint, jwk, contact, status, terms_agreed, created)
		SELECT 'a' || i, '', '', '', 't' || i, '{}', '[]', 'valid', 0, 0 FROM n`)
	n.tamper(numbers + `INSERT INTO ssh_certificate
		(serial, type, principals, words, fingerprint, ends, overdue, ca, role, issuer, requester, evidence, entry, certificate)
		SELECT i, 'user', '', '', '', 0, 0, '', '', '', '', '', i, 'x' FROM n`)
	n.adopt()

	n.expectDamaged()
	revocations := read(n.store.SSHCertificates().Revocations(t.Context(), math.MaxInt64, 9))
	expect.Equal(t, "the SSH revocations", indexesOf(revocations, func(l audit.StoredLeaf) uint64 { return l.Index }),
		[]uint64{revocation.Index})
}

func TestCheckOfTaggedRowsReportsEachRowThatItCannotRead(t *testing.T) {
	dbfaults.Enable()
	n := newProtectedNode(t, nodeSecret)
	n.issue(1, sampleEnd)
	n.must(n.decide())

	n.eachFault("DamagedTagged", func() error { return errorOf(n.store.DamagedTagged(t.Context())) }, "inventory.", "dbstore/acme.")

	n.tamper("DELETE FROM serial")
	n.eachFault("Unreserved", func() error {
		return n.store.CA().Unreserved(t.Context(), 0, math.MaxInt64, func(uint64, []byte) error { return nil })
	})

	closed := read(n.store.DB().Query(t.Context(), "SELECT 1"))
	n.must(closed.Close())
	n.must(closed.Err())
	expect.Error(t, "ScanValues of closed rows", errorOf(dbstore.ScanValues(closed, new(int))), "Rows are closed")
}

func TestRebuildReopensNoClosedIntentAndCountsTheUsesAgain(t *testing.T) {
	n := newProtectedNode(t, nodeSecret)
	n.issueByIntent(1, sampleEnd)
	open := read(n.ledger.Begin(t.Context(), anIntent))
	n.tamper("DELETE FROM ledger_open; UPDATE key_use_mark SET counted = 3")

	n.rebuild()
	expect.Equal(t, "the open intents", read(n.store.DB().Numbers(t.Context(), "SELECT idx FROM ledger_open")), []uint64{open.Index})
	expect.Equal(t, "the counted entries", read(n.store.DB().Numbers(t.Context(), "SELECT counted FROM key_use_mark")), []uint64{0})
}

func TestRepairOfTheLogsNamesOnlyTheTablesThatItHasChanged(t *testing.T) {
	n := newProtectedNode(t, nodeSecret)
	n.commit()
	n.stop()
	n.forcibly("UPDATE ledger_leaf SET kind = 4 WHERE idx = 1")

	want := []string{"ledger_leaf"}
	if n.store.Shared() { // the role may not change a row
		want = nil
	}
	expect.Equal(t, "the repaired tables", n.repairLogs(), want)
}

func TestBackupWithAMalformedHeadRestoresNothing(t *testing.T) {
	n := newProtectedNode(t, nodeSecret)
	mac := protection.NewSecret(nodeSecret).Authenticate(1, []byte("x"), n.store.Protection())
	backup := n.backUp(fmt.Sprintf("UPDATE ledger_head SET size = 1, nodes = 'x', protection = x'%x'", mac))

	expect.Error(t, "RestoreRows", errorOf(n.store.RestoreRows(t.Context(), backup)), "is malformed")
}
