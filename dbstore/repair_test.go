package dbstore_test

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"math/big"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"chancery/audit"
	"chancery/ca"
	"chancery/ca/catalog"
	"chancery/ca/certsearch"
	"chancery/ca/san"
	"chancery/dbstore"
	"chancery/dbstore/certificates"
	"chancery/dbstore/inventory"
	"chancery/dbstore/tables"
	"chancery/test/kit/expect"
	"chancery/test/kit/rawdb"
)

var repairIssuer = [32]byte{7}

const sampleEvidence = "chancery/evidence/v1\nproof given\nprofile p\n"

// newIssuingNode returns a node with two certificates, of which the first has expired, and one imported certificate.
func newIssuingNode(t *testing.T) *protectedNode {
	n := newProtectedNode(t, nodeSecret)
	n.commit(ca.PutIssuer{Name: "one", SPKI: repairIssuer, KeyName: "one", Parent: "one", DER: []byte{1}})
	n.issue(1, time.Now().Add(-time.Hour))
	n.issue(2, time.Now().Add(time.Hour))

	imported := n.selfSigned(3, time.Now().Add(time.Hour))
	put, err := ca.NewPutForeign(repairIssuer, ca.ForeignCertificate{Serial: []byte{3}, NotAfter: imported.NotAfter, DER: imported.Raw})
	n.must(err)
	n.commit(put)
	n.rebuild()
	return n
}

func (n *protectedNode) commit(changes ...audit.RowChange) {
	n.t.Helper()
	_, err := n.ledger.Append(n.t.Context(), audit.Event(audit.OpConfig, nil), changes...)
	n.must(err)
}

func (n *protectedNode) selfSigned(serial byte, notAfter time.Time) *x509.Certificate {
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	name := fmt.Sprintf("host%d.example", serial)
	template := &x509.Certificate{
		SerialNumber: big.NewInt(int64(serial)), Subject: pkix.Name{CommonName: name}, DNSNames: []string{name},
		NotBefore: notAfter.Add(-24 * time.Hour), NotAfter: notAfter,
	}

	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	n.must(err)
	c, err := x509.ParseCertificate(der)
	n.must(err)
	return c
}

// issue stores a certificate with an entry that records its hash.
func (n *protectedNode) issue(serial byte, notAfter time.Time) {
	c := n.selfSigned(serial, notAfter)
	intent := n.ledger.Head().Size
	n.commit(ca.ReserveSerial{Issuer: repairIssuer, Serial: []byte{serial}, NotAfter: c.NotAfter, Evidence: []byte(sampleEvidence)})

	var fields audit.Fields
	fields.Hash(audit.TagArtefact, sha256.Sum256(c.Raw))
	_, err := n.ledger.Append(n.t.Context(), audit.Event(audit.OpConfig, fields), ca.PutCertificate{
		Issuer: repairIssuer, Serial: []byte{serial}, Intent: intent, Profile: "p", Requester: "machine:shop", Names: san.Of(c),
		NotBefore: c.NotBefore, NotAfter: c.NotAfter, SPKI: ca.KeyOf(c), DER: c.Raw,
	})
	n.must(err)
}

func (n *protectedNode) rebuild(damaged ...string) {
	n.t.Helper()
	_, err := n.store.RebuildDerived(n.t.Context(), damaged)
	n.must(err)
}

// backUp returns a SQLite copy of the database, which change may modify first.
func (n *protectedNode) backUp(change string) *dbstore.DB {
	file := filepath.Join(n.t.TempDir(), "backup.db")
	n.must(dbstore.Copy(n.t.Context(), n.url, file))
	if change != "" {
		rawdb.Write(n.t, "sqlite:"+file, func(x *rawdb.Tx) { x.Exec(change) })
	}

	backup, err := tables.OpenSnapshot(n.t.Context(), "sqlite:"+file)
	n.must(err)
	n.t.Cleanup(func() { backup.Close() })
	return backup.DB()
}

func (n *protectedNode) restoreRows(backup *dbstore.DB) []string {
	n.t.Helper()
	restored, err := n.store.RestoreRows(n.t.Context(), backup)
	n.must(err)
	return restored
}

// repairLogs stops the node, repairs its logs as a stopped node does, and returns the tables that were changed.
func (n *protectedNode) repairLogs(backups ...*dbstore.DB) []string {
	n.t.Helper()
	n.stop()
	store, err := tables.Open(n.t.Context(), n.url)
	n.must(err)
	defer store.Close()

	repaired, err := store.RepairLogs(n.t.Context(), nodeSecret, backups)
	n.must(err)
	return slices.Sorted(slices.Values(repaired))
}

// forcibly runs a statement past the triggers that keep the audit log append-only.
func (n *protectedNode) forcibly(statement string) {
	rawdb.Write(n.t, n.url, func(x *rawdb.Tx) { x.Exec(statement) })
}

// expectUnchanged fails unless some tables have the rows of an earlier dump.
func (n *protectedNode) expectUnchanged(before rawdb.Dump, names ...string) {
	n.t.Helper()
	now := rawdb.Read(n.t, n.url)
	for _, name := range names {
		if lost, added := before[name].Without(now[name]), now[name].Without(before[name]); len(lost)+len(added) > 0 {
			n.t.Errorf("the table %s has lost %v and gained %v, want no change", name, lost, added)
		}
	}
}

func TestRebuildRestoresDerivedTablesAndKeepsDismissals(t *testing.T) {
	n := newIssuingNode(t)
	expired, err := n.store.CA().Certificate(t.Context(), repairIssuer, []byte{1})
	n.must(err)
	n.commit(catalog.Dismiss{Done: expired.Done, By: "ada", At: time.Now()})
	n.commit(ca.RevokeSerial{Issuer: repairIssuer, Serial: []byte{2}, Reason: ca.Superseded, At: time.Now()})
	_, err = n.ledger.Begin(t.Context(), audit.Intent{Op: audit.OpCRL})
	n.must(err)
	before := rawdb.Read(t, n.url)

	n.tamper(`DELETE FROM inventory WHERE dismissed_at IS NULL; UPDATE inventory SET requester = 'x'; UPDATE expiry SET number = 9;
		DELETE FROM inventory_mark; DELETE FROM ledger_open; DELETE FROM key_use_mark; INSERT INTO key_use VALUES (1, 1)`)
	n.rebuild()
	n.expectUnchanged(before, "inventory", "inventory_mark", "expiry", "ledger_open", "key_use", "key_use_mark")
}

func TestRebuildWaitsForADamagedSource(t *testing.T) {
	n := newIssuingNode(t)
	before := rawdb.Read(t, n.url)
	n.tamper("DELETE FROM certificate")
	n.rebuild("certificate")
	n.expectUnchanged(before, "inventory")
}

func TestRestoreTakesLostAndModifiedRows(t *testing.T) {
	for _, statement := range []string{
		"DELETE FROM certificate; DELETE FROM serial; DELETE FROM evidence_ending; DELETE FROM foreign_certificate",
		"UPDATE certificate SET requester = 'x'; UPDATE serial SET shard = 9; UPDATE foreign_certificate SET der = NULL",
		"UPDATE certificate SET serial = spki_hash WHERE done = (SELECT max(done) FROM certificate)",
	} {
		n := newIssuingNode(t)
		backup := n.backUp("")
		n.commit(ca.RevokeSerial{Issuer: repairIssuer, Serial: []byte{2}, Reason: ca.KeyCompromise, At: time.Now()})
		before := rawdb.Read(t, n.url)
		expect.Equal(t, "what a sound database takes", n.restoreRows(backup), nil)

		n.tamper(statement)
		n.restoreRows(backup)
		n.expectUnchanged(before, "certificate", "serial", "evidence_ending", "foreign_certificate", "revocation")
		n.expectDamaged()
	}
}

func TestRestoreTakesNoRowThatIsNotProved(t *testing.T) {
	n := newIssuingNode(t)

	// This certificate has a tag, and no entry with its hash.
	c := n.selfSigned(4, time.Now().Add(time.Hour))
	n.commit(ca.ReserveSerial{Issuer: repairIssuer, Serial: []byte{4}, NotAfter: c.NotAfter})
	n.commit(ca.PutCertificate{Issuer: repairIssuer, Serial: []byte{4}, Intent: 99, SPKI: ca.KeyOf(c), DER: c.Raw})

	backup := n.backUp("UPDATE certificate SET requester = 'officer:bob' WHERE intent <> 99")
	n.tamper("DELETE FROM certificate")
	expect.Equal(t, "the restored tables", n.restoreRows(backup), nil)
}

func TestRestoreUndoesNoArchiving(t *testing.T) {
	n := newIssuingNode(t)
	backup := n.backUp("")

	const first = "(SELECT min(intent) FROM serial)"
	n.forcibly("DELETE FROM ledger_leaf WHERE idx = " + first)
	n.tamper("DELETE FROM certificate WHERE intent = " + first + "; DELETE FROM serial WHERE intent = " + first)
	n.tamper(fmt.Sprintf("INSERT INTO archive_trace VALUES (%d, 0)", certificates.TraceOf(repairIssuer[:], []byte{1})))

	// RestoreRows would refuse this database, which has lost an entry without an archive.
	for _, table := range certificates.TableSet(certificates.NewCache()).Restorable[:2] {
		row := dbstore.Row{}
		n.must(backup.ORM(t.Context()).Table(table.Table).Order("intent").Take((*map[string]any)(&row)).Error)
		row["issuer"] = repairIssuer[:]
		row["serial"] = []byte{1}

		belongs, err := table.Belongs(t.Context(), n.store.DB(), row)
		n.must(err)
		expect.Equal(t, "an archived row belongs into the table "+table.Table, belongs, false)
	}
}

func TestRestoreRefusesAnotherHistory(t *testing.T) {
	n := newIssuingNode(t)
	other := newIssuingNode(t) // it has the same secret
	n.tamper("DELETE FROM foreign_certificate")

	for range 2 { // of the same size, and then ahead
		_, err := n.store.RestoreRows(t.Context(), other.backUp(""))
		expect.Contains(t, "RestoreRows", fmt.Sprint(err), "not an earlier state")
		other.commit()
	}

	_, err := n.store.RestoreRows(t.Context(), n.backUp("UPDATE ledger_head SET protection = NULL"))
	expect.ErrorIs(t, "RestoreRows from a backup without protection", err, dbstore.ErrUnprotected)
}

func TestRepairLogsTakesWhatTheHeadProves(t *testing.T) {
	n := newProtectedNode(t, nodeSecret)
	for range audit.TileWidth {
		n.commit()
	}
	sound := n.backUp("")
	forged := n.backUp("UPDATE ledger_leaf SET leaf = (SELECT leaf FROM ledger_leaf WHERE idx = 6) WHERE idx = 5")
	n.revokeShop()
	n.commit()
	before := rawdb.Read(t, n.url)
	logs := []string{"ledger_leaf", "ledger_tile", "protected_change"}

	n.forcibly("DELETE FROM ledger_tile")
	expect.Equal(t, "what is repaired without a backup", n.repairLogs(), []string{"ledger_tile"})

	n.forcibly("DELETE FROM ledger_leaf WHERE idx = 5")
	expect.Equal(t, "what a forged backup repairs", n.repairLogs(forged), nil)

	n.tamper("DELETE FROM protected_change WHERE seq = (SELECT min(seq) FROM protected_change)")
	expect.Equal(t, "what a sound backup repairs", n.repairLogs(forged, sound), []string{"ledger_leaf", "protected_change"})
	n.expectUnchanged(before, logs...)

	if !n.store.Shared() {
		n.forcibly("UPDATE ledger_leaf SET leaf = (SELECT leaf FROM ledger_leaf WHERE idx = 6), kind = 1 WHERE idx = 5")
		n.repairLogs(sound)
		n.expectUnchanged(before, logs...)
	}

	// The backup predates the revocation, so it must not make the log of changes look complete without it.
	n.tamper("DELETE FROM protected_change")
	expect.Equal(t, "what an older backup repairs", n.repairLogs(sound), nil)
	expect.ErrorIs(t, "a start without the revocation", n.start(), audit.ErrTampered)
}

func TestRebuildRestoresTheIndexOfUses(t *testing.T) {
	n := newProtectedNode(t, nodeSecret)
	for subject := range byte(3) {
		use := audit.Use{Action: "seal", Requester: "machine:shop", Subject: slices.Repeat([]byte{subject}, audit.OpSeal.SubjectSize())}
		uses := audit.Uses{Key: [32]byte{1}, List: []audit.Use{use}}
		listed, _ := uses.Encode()
		opened, err := n.ledger.Begin(t.Context(), audit.Intent{Op: audit.OpSeal, Key: uses.Key, Uses: listed})
		n.must(err)
		n.must(n.store.Update(t.Context(), func(tx audit.Tx) error {
			return tx.Apply(audit.IndexUses{Uses: uses, At: opened.Leaf.Time}, &audit.StoredLeaf{Index: opened.Index})
		}))
	}
	before := rawdb.Read(t, n.url)

	n.tamper("DELETE FROM key_use WHERE intent = (SELECT max(intent) FROM key_use); UPDATE key_use_hour SET n = 99")
	n.rebuild()
	n.expectUnchanged(before, "key_use", "key_use_hour")
}

func TestDamagedInventoryIsReportedAndRebuilt(t *testing.T) {
	n := newIssuingNode(t)
	n.commit(ca.RevokeSerial{Issuer: repairIssuer, Serial: []byte{2}, Reason: ca.CertificateHold, At: time.Now()})
	n.issue(4, time.Now().Add(time.Hour)) // the inventory may lag
	n.expectDamaged()

	for statement, needsNames := range map[string]bool{
		"DELETE FROM inventory WHERE done > 0":                   false,
		"DELETE FROM inventory WHERE done < 0":                   false,
		"UPDATE inventory SET requester = 'x' WHERE done > 0":    false,
		"UPDATE inventory SET profile = 'x' WHERE done > 0":      false,
		"UPDATE inventory SET issuer = serial WHERE done > 0":    false,
		"UPDATE inventory SET issuer = serial WHERE done < 0":    false,
		"UPDATE inventory SET not_after = 1 WHERE done > 0":      false,
		"UPDATE inventory SET not_after = 1 WHERE done < 0":      false,
		"UPDATE inventory SET revoked = 1 WHERE done < 0":        false,
		"UPDATE inventory SET revoked = 1 WHERE revoked IS NULL": false,
		"UPDATE inventory SET revoked = 1 WHERE revoked = 6":     false,
		"UPDATE inventory_mark SET done = 0":                     false,
		"DELETE FROM inventory_mark":                             false,
		"UPDATE inventory SET names = 'x'":                       true,
		"UPDATE inventory SET cn = ''":                           true,
		"UPDATE inventory SET chain = serial":                    true,
	} {
		n.tamper(statement)
		n.expectDamaged("inventory")
		expect.ErrorIs(t, statement, n.store.Inventory().CheckInventory(t.Context(), needsNames), ca.ErrIncomplete)

		n.rebuild()
		n.expectDamaged()
		n.must(n.store.Inventory().CheckInventory(t.Context(), true))
	}
}

func TestExhaustiveSearchMissesNothing(t *testing.T) {
	n := newIssuingNode(t)
	n.store.Inventory().ScaleDown(inventory.Steps{First: 1, AtOnce: 1, Round: 1, Time: time.Minute, SegmentBits: 14})
	terms, err := certsearch.Parse("host1 expires:<1d", time.Now())
	n.must(err)
	terms[1].From = time.Now().Add(-24 * time.Hour)
	q := ca.Query{Limit: 10, Terms: terms, At: time.Now(), Exhaustive: &ca.InventoryCheck{}}

	n.tamper("DELETE FROM expiry; UPDATE inventory_mark SET text = done")
	if !n.store.Shared() {
		n.tamper("INSERT INTO inventory_text (inventory_text) VALUES ('delete-all')")
	}
	expect.Equal(t, "the results without the unchecked indexes", len(findAll(t, n.store, q)), 1)

	n.tamper("UPDATE certificate SET tag = NULL")
	_, _, err = n.store.Inventory().Certificates(t.Context(), q)
	expect.ErrorIs(t, "a search that meets a forged certificate", err, ca.ErrIncomplete)
}

func TestOnlyCRLsContinueAndOnlyAfterOneFault(t *testing.T) {
	n := newProtectedNode(t, nodeSecret)
	begin := func(op audit.Op) error {
		_, err := n.ledger.Begin(t.Context(), audit.Intent{Op: op})
		return err
	}

	expect.Equal(t, "ContinueCRLs of an open audit log", n.ledger.ContinueCRLs(), false)
	n.ledger.Halt(audit.ErrTampered)
	expect.ErrorIs(t, "a CRL after Halt", begin(audit.OpCRL), audit.ErrTampered)

	expect.Equal(t, "ContinueCRLs", n.ledger.ContinueCRLs(), true)
	expect.ErrorIs(t, "a CRL", begin(audit.OpCRL), nil)
	expect.ErrorIs(t, "a certificate", begin(audit.OpCertificate), audit.ErrTampered)
	expect.ErrorIs(t, "a new account", n.ledger.Write(t.Context(), tokenAccount("other")), audit.ErrTampered)

	n.ledger.Halt(audit.ErrLost)
	expect.Equal(t, "ContinueCRLs after a second fault", n.ledger.ContinueCRLs(), false)
	expect.ErrorIs(t, "a CRL after a second fault", begin(audit.OpCRL), audit.ErrTampered)
}

func TestOnlyRowsDamaged(t *testing.T) {
	for _, c := range []struct {
		secret           []byte
		statement, table string
		want             bool
	}{
		{nodeSecret, "SELECT 1", "certificate", true},
		{nodeSecret, "DELETE FROM machine", "", true},
		{nodeSecret, "SELECT 1", "", false},
		{nodeSecret, "DELETE FROM machine", "ledger_leaf", false},
		{nodeSecret, "DELETE FROM protected_change", "certificate", false},
		{nodeSecret, "UPDATE ledger_head SET protection = NULL", "certificate", false},
		{nil, "SELECT 1", "certificate", false},
	} {
		n := newProtectedNode(t, c.secret)
		n.tamper(c.statement)
		got := n.store.OnlyRowsDamaged(t.Context(), &audit.Violation{Table: c.table})
		expect.Equal(t, fmt.Sprintf("OnlyRowsDamaged(%q) after %s", c.table, c.statement), got, c.want)
	}
}
