package dbstore_test

import (
	"errors"
	"math"
	"os"
	"testing"

	"golang.org/x/mod/sumdb/tlog"

	"chancery/acme"
	"chancery/audit"
	"chancery/ca"
	"chancery/dbstore"
	"chancery/dbstore/protection"
	"chancery/hsmstore"
	"chancery/hsmstore/record"
	"chancery/sshca"
	"chancery/test/kit/expect"
	"chancery/test/kit/tier"
)

// Without a database secret no tag shows a changed row, so each reader must notice what it cannot decode.
func TestMalformedRowIsReportedAndNotReadAsEmpty(t *testing.T) {
	tier.Slow(t)
	t.Parallel()
	n := newProtectedNode(t, nil)
	writeSampleRows(n)
	ctx, s := t.Context(), n.store

	exportAccounts := func() error { return s.ACME().ExportAccounts(ctx, func(acme.AccountExport) error { return nil }) }
	forArchive := func() error { return errorOf(s.CA().ForArchive(ctx, 0, math.MaxInt64)) }
	tenantKeys := func() error { return errorOf(s.Encryption().TenantKeys(ctx, sampleName)) }
	userLists := func() error { return errorOf(s.Users().UserLists(ctx)) }
	findSSH := func() error {
		return errorOf(s.SSHCertificates().Find(ctx, sshca.Query{Before: math.MaxInt64, Limit: 9}))
	}

	// Later cases of a table damage it further, or undo what is in their way.
	for _, c := range []struct {
		statement string
		read      func() error
		reason    string
	}{
		{"acme_binding SET origin = 'x'", func() error { return errorOf(s.ACME().ACMEBindings(ctx, acme.Cursor{}, 9)) }, "origin"},
		{"acme_account SET jwk = 'x'", exportAccounts, "holds no JSON"},
		{"acme_account SET jwk = '{}', contact = 'x'", exportAccounts, "holds no JSON"},
		{"acme_account SET contact = 'x'", func() error { return errorOf(s.ACME().ACMEAccounts(ctx, acme.Cursor{}, 9)) }, "contact"},
		{"serial SET evidence = 'x'", func() error { return errorOf(s.CA().RenewalLinks(ctx, []string{"02"}, sampleTime)) }, "evidence"},
		{"certificate SET names = 'dns:other.example'", forArchive, "listed under other names"},
		{"certificate SET der = 'x'", forArchive, "x509"},
		{"issuer_adopted SET above = 'x'", func() error { return errorOf(s.CA().Issuers(ctx)) }, "certificates above an issuer"},
		{"hsm_backup SET kek = 'x'", func() error { return errorOf(s.Cluster().Backups(ctx, sampleName)) }, "its KEK"},
		{"hsm_key SET adopted = 'x'", func() error { return errorOf(s.Cluster().Keys(ctx)) }, "row of key one"},
		{"hsm_share SET data = 'x'", func() error {
			_, _, err := s.Cluster().Shares(ctx, sampleName, hsmstore.PINOfSO)
			return err
		}, "row of the shares"},
		{"tenant_key SET record = '{}'", tenantKeys, "cannot be read"},
		{"invitation SET origin = 'x'", func() error { return errorOf(s.Invitations().ByID(ctx, sampleName)) }, "origin"},
		{"machine SET roles = 'x'", func() error { return errorOf(s.ServiceAccounts().ServiceAccount(ctx, sampleName)) }, "the roles"},
		{"console_session SET op = 'x'", func() error { return errorOf(s.Sessions(n.ledger).Session(ctx, sampleHash)) }, "cannot be read"},
		{"signing_check SET checker = 'x'", func() error { return errorOf(s.Signing().Mismatches(ctx, sampleHash)) }, "signing_check"},
		{"document_signature SET chain = 'x'", func() error { return errorOf(s.Signing().Signature(ctx, sampleHash)) }, "the chain"},
		{"ssh_certificate SET serial = 17", findSSH, "holds something else"},
		{"ssh_certificate SET certificate = 'x'", findSSH, "holds something else"},
		{"enrolment SET roles = 'x'", func() error { return errorOf(s.Users().Enrolment(ctx, sampleHash)) }, "the roles"},
		{"roster_change SET version = 9 WHERE version = 2", userLists, "version 9"},
		{"roster_change SET warrant = 'x'", userLists, "version 1"},
		{"ledger_leaf SET leaf = 'x' WHERE kind = 1", func() error { return errorOf(s.ACME().ACMEProcessingOrders(ctx, 9)) }, "intent"},
		{"ledger_head SET nodes = 'x'", func() error { return errorOf(s.Head(ctx)) }, "is malformed"},
		{"ledger_head SET nodes = '', size = -1", func() error { return errorOf(s.Head(ctx)) }, "is malformed"},
	} {
		n.forcibly("UPDATE " + c.statement)
		n.forget()
		expect.Error(t, c.statement, c.read(), c.reason)
	}

	n.forcibly("DELETE FROM ledger_head")
	expect.Error(t, "no head", errorOf(s.Head(ctx)), "the table ledger_head is empty")
}

func TestOrphanNeedsItsOwnReservedSerial(t *testing.T) {
	n := newIssuingNode(t)
	orphan := func(serial byte, intent uint64) error {
		return n.store.Update(t.Context(), func(tx audit.Tx) error {
			read(tx.Head())
			return tx.Apply(record.Orphaned{Intent: intent, Issuer: repairIssuer, Serial: []byte{serial}}, &audit.StoredLeaf{})
		})
	}
	const reason = "has no reserved serial"

	intent := n.ledger.Head().Size
	n.commit(ca.ReserveSerial{Issuer: repairIssuer, Serial: []byte{90}, NotAfter: sampleEnd})
	expect.Error(t, "the serial of another intent", orphan(90, intent+1), reason)
	expect.Error(t, "an unknown serial", orphan(91, intent), reason)

	n.tamper("UPDATE serial SET not_after = 1")
	expect.Error(t, "a forged serial", orphan(90, intent), reason)
}

func TestRowsInTheWayOfTheAuditLogAreTampering(t *testing.T) {
	n := newProtectedNode(t, nil)
	tile := []audit.Tile{{Data: make([]byte, audit.TileWidth*tlog.HashSize)}}
	write := func(fn func(audit.Tx) error) error {
		return n.store.Update(t.Context(), func(tx audit.Tx) error {
			tx.Apart()
			return fn(tx)
		})
	}

	err := write(func(tx audit.Tx) error { return tx.Append(audit.StoredLeaf{Closes: audit.NoIndex, Bytes: []byte("x")}) })
	expect.Error(t, "a second entry 0", err, "already exists in the table ledger_leaf")

	err = write(func(tx audit.Tx) error { return tx.Append(audit.StoredLeaf{Index: 1, Closes: 0, Bytes: []byte("x")}) })
	expect.ErrorIs(t, "closing what is not open", err, audit.ErrIntentClosed)

	err = write(func(tx audit.Tx) error { return errors.Join(tx.PutTiles(tile), tx.PutTiles(tile)) })
	expect.Error(t, "a second tile 0", err, "already exists in the table ledger_tile")

	err = write(func(tx audit.Tx) error {
		head := read(tx.Head())
		return errors.Join(tx.(*dbstore.Tx).Put("DELETE FROM ledger_head"), tx.SetHead(head))
	})
	expect.Error(t, "a deleted head", err, "the table ledger_head is empty")
}

func TestAdoptionLetsTheTreeDecideBetweenADecisionAndItsEntry(t *testing.T) {
	n := newFaultyNode(t, nodeSecret)
	n.must(n.decide())
	n.commit()
	n.beginAdoptionWithTheSameSecret()
	marked := read(protection.ReadMark(n.mark))
	n.eachFault("SalvageProtected", func() error { return n.store.SalvageProtected(t.Context(), nodeSecret, marked) })

	n.tamperWithLedger("UPDATE ledger_leaf SET leaf = (SELECT leaf FROM ledger_leaf WHERE idx = 2) WHERE idx = 1")
	n.must(n.store.Adopt(t.Context(), n.ledger, "a repair"))

	n.expectDecisions(0, audit.AllEntries, true)
}

func TestBackupOfAnotherSecretRestoresNothing(t *testing.T) {
	n := newProtectedNode(t, nodeSecret)
	other := newProtectedNode(t, []byte("another secret"))

	expect.ErrorIs(t, "RestoreRows", errorOf(n.store.RestoreRows(t.Context(), other.backUp(""))), protection.ErrOtherSecret)
}

func TestRestoreTakesTheNewestDecision(t *testing.T) {
	n := newProtectedNode(t, nodeSecret)
	n.must(n.decide())
	backup := n.backUp("")
	n.tamper("DELETE FROM ledger_lasting")

	expect.Equal(t, "the restored tables", n.restoreRows(backup), []string{"ledger_lasting"})
	n.expectDecisions(0, 9, false, 1)
}

func TestDamagedMarkStopsTheStart(t *testing.T) {
	n := newProtectedNode(t, nodeSecret)
	n.stop()
	n.must(os.WriteFile(n.mark, []byte("x"), 0o600))

	expect.Error(t, "the start", n.start(), "is damaged")
}
