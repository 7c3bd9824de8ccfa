package dbstore_test

import (
	"encoding/binary"
	"slices"
	"testing"
	"time"

	"chancery/audit"
	"chancery/ca"
	"chancery/ca/catalog"
	"chancery/ca/certsearch"
	"chancery/dbstore"
	"chancery/dbstore/tables"
	"chancery/test/kit/expect"
	"chancery/test/kit/inject"
	"chancery/test/kit/inject/dbfaults"
)

// lineage is a database with certificates for the same names. Their serials count from 1.
type lineage struct {
	*testing.T
	s            *tables.Store
	entry, known uint64
	serial       byte
}

func newLineage(t *testing.T) *lineage {
	s, err := tables.Open(t.Context(), ready(t))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close() })
	l := &lineage{T: t, s: s}
	for i, name := range []string{"a", "b", "c"} {
		l.apply(ca.PutIssuer{Name: name, SPKI: [32]byte{byte(i)}, KeyName: name, Parent: "a", DER: []byte{1}})
	}
	return l
}

func (l *lineage) apply(p audit.RowChange) {
	l.Helper()
	l.entry++
	if err := l.s.Update(l.Context(), func(tx audit.Tx) error { return tx.Apply(p, &audit.StoredLeaf{Index: l.entry}) }); err != nil {
		l.Fatal(err)
	}
}

// issue adds a certificate that ends at benchNow; meanwhile happens before the inventory has it.
func (l *lineage) issue(issuer byte, meanwhile ...audit.RowChange) {
	l.add(ca.InventoryRow{Issuer: [32]byte{issuer}, NotAfter: benchNow, Due: benchNow}, meanwhile...)
}

// add is issue for any row.
func (l *lineage) add(row ca.InventoryRow, meanwhile ...audit.RowChange) {
	l.serial++
	row.Done = l.entry + 2
	row.Serial = []byte{l.serial}

	l.apply(ca.ReserveSerial{Issuer: row.Issuer, Serial: row.Serial, NotAfter: row.NotAfter})
	l.apply(ca.PutCertificate{Issuer: row.Issuer, Serial: row.Serial, Intent: l.entry, NotAfter: row.NotAfter, DER: []byte{1}})
	for _, p := range append(meanwhile, ca.PutInventory{After: l.known, Rows: []ca.InventoryRow{row}}) {
		l.apply(p)
	}
	l.known = row.Done
}

func (l *lineage) finds(term certsearch.Term, within []ca.Scope, want ...byte) {
	l.Helper()
	l.findsWith(ca.Query{Terms: []certsearch.Term{term}, Within: within}, want...)
}

func (l *lineage) findsWith(q ca.Query, want ...byte) {
	l.Helper()
	q.Limit = 10
	q.At = benchNow.Add(time.Hour)

	var got []byte
	for _, c := range slices.Backward(findAll(l.T, l.s, q)) {
		got = append(got, c.Serial...)
	}
	if !slices.Equal(got, want) {
		l.Errorf("%+v finds %v, want %v", q, got, want)
	}
}

func TestRevokedSuccessor(t *testing.T) {
	l, lapsed := newLineage(t), certsearch.Term{Key: certsearch.ByState, Text: string(certsearch.Lapsed)}
	hold := func(serial byte, afterTheEnd time.Duration) audit.RowChange {
		return ca.RevokeSerial{Serial: []byte{serial}, Reason: ca.CertificateHold, At: benchNow.Add(afterTheEnd)}
	}
	l.issue(0)
	l.issue(0)
	l.finds(lapsed, nil, 2)
	l.apply(hold(2, -time.Hour))

	l.finds(lapsed, nil, 1)
	l.issue(0, hold(3, -time.Hour))
	l.finds(lapsed, nil, 1)
	l.apply(ca.ReleaseSerial{Serial: []byte{2}})
	l.finds(lapsed, nil, 2)
	l.issue(0)
	l.finds(lapsed, nil, 4)
	l.apply(hold(4, time.Minute)) // a service is retired: its old certificates are no worry
	l.finds(lapsed, nil)

	counts, err := l.s.Inventory().Expiry(t.Context(), benchNow, benchNow.AddDate(0, 0, 1))
	if err != nil {
		t.Fatalf("Expiry: %v", err)
	}
	if len(counts) != 1 {
		t.Fatalf("Expiry: got %d counts, want 1: %+v", len(counts), counts)
	}
	expect.Equal(t, "Expiry: Certificates", counts[0].Certificates, 2)
	expect.Equal(t, "Expiry: Renewed", counts[0].Renewed, 2)
}

// PostgreSQL follows all revocations of a statement at once, where each changes the successor of the others.
func TestSuccessorsRevokedTogether(t *testing.T) {
	l, lapsed := newLineage(t), certsearch.Term{Key: certsearch.ByState, Text: string(certsearch.Lapsed)}
	for range 5 {
		l.issue(0)
	}

	after := func(statement string, wantLapsed byte, wantUnrevoked, wantRenewed int) {
		t.Helper()
		err := l.s.Update(t.Context(), func(tx audit.Tx) error {
			_, err := tx.(*dbstore.Tx).Exec(statement)
			return err
		})
		if err != nil {
			t.Fatal(err)
		}

		l.finds(lapsed, nil, wantLapsed)
		counts, err := l.s.Inventory().Expiry(t.Context(), benchNow, benchNow.AddDate(0, 0, 1))
		if err != nil || len(counts) != 1 || counts[0].Certificates != wantUnrevoked || counts[0].Renewed != wantRenewed {
			t.Errorf("Expiry: got %+v, %v; want %d, of which %d are renewed", counts, err, wantUnrevoked, wantRenewed)
		}
	}

	after(`INSERT INTO revocation (issuer, serial, leaf, reason, revoked_at, not_after)
		SELECT issuer, serial, done, 6, 1, not_after FROM certificate ORDER BY done DESC LIMIT 3`, 2, 2, 1)
	after("DELETE FROM revocation", 5, 5, 4)
}

func TestOwnersByIssuer(t *testing.T) {
	l := newLineage(t)
	for issuer := range byte(3) {
		l.issue(issuer)
	}

	of := func(issuer string) catalog.NoteKey { return catalog.NoteKey{Issuer: issuer} }
	l.apply(catalog.PutNote{NoteKey: of("a"), Owner: "Web", Text: "rack 7", AnyIssuer: true})
	l.apply(catalog.PutNote{NoteKey: of("b"), Owner: "Lab", KeepText: true})
	l.finds(certsearch.Term{Key: certsearch.ByOwner, Text: "web"}, nil, 1, 3)
	l.finds(certsearch.Term{Key: certsearch.ByOwner, Text: "web"}, []ca.Scope{{Issuer: "a"}, {Issuer: "c"}}, 1)
	l.finds(certsearch.Term{Key: certsearch.ByOwner, Text: "web", Not: true}, []ca.Scope{{Issuer: "c"}}, 3)
	l.finds(certsearch.Term{Key: certsearch.ByOwner, Text: "lab"}, nil, 2)
	l.apply(catalog.PutNote{NoteKey: of("c"), Owner: "Pay", KeepText: true, AnyIssuer: true})

	notes, err := l.s.Inventory().Notes(t.Context(), [][16]byte{{}})
	if err != nil {
		t.Fatalf("Notes: %v", err)
	}
	expect.Equal(t, "Notes: text of an issuer that had no note", notes[of("b")].Text, "")
	expect.Equal(t, "Notes: text kept from the note for any issuer", notes[of("c")].Text, "rack 7")
}

func TestEachDeviceIsFoundOnce(t *testing.T) {
	l := newLineage(t)
	l.s.Inventory().ScaleDown(smallSteps)
	enrol := func(device byte, requester, profile string) {
		l.add(ca.InventoryRow{Chain: [16]byte{device}, Requester: requester, Profile: profile, NotAfter: benchNow, Due: benchNow})
	}
	enrol(1, "est:lan/invitation", "device")
	enrol(1, "est:lan/renewal", "device")
	enrol(2, "scep:lan/invitation", "other")
	enrol(3, "machine:mdm/officer:ada", "device")
	enrol(4, "machine:mdm/officer:ada", "server")
	enrol(5, "machine:web/admin-token", "device")
	enrol(6, "scep:lan/invitation", "device")
	l.apply(ca.RevokeSerial{Serial: []byte{7}, Reason: ca.Superseded, At: benchNow})

	// Newer certificates than a search examines directly leave the devices to be found by their indexes.
	for _, others := range []int{0, 20} {
		for range others {
			enrol(7, "acme:1", "server")
		}

		devices := &ca.Devices{Accounts: []ca.EnrollingAccounts{
			{Requester: "machine:mdm/*", Profile: "device"}, {Requester: "machine:web/admin", Profile: "device"},
		}}
		l.findsWith(ca.Query{Devices: devices}, 2, 3, 4)
		l.findsWith(ca.Query{Devices: devices, Within: []ca.Scope{{Profile: "other"}}}, 3)
	}
}

func TestValidCertificatesAreCountedFromNow(t *testing.T) {
	dbfaults.Enable()
	l := newLineage(t)
	l.s.Inventory().ScaleDown(smallSteps)
	noon := benchNow.Truncate(24 * time.Hour).Add(12 * time.Hour)
	for i, left := range []time.Duration{-2 * time.Hour, -time.Second, 0, time.Hour, 48 * time.Hour} {
		l.add(ca.InventoryRow{Chain: [16]byte{byte(i)}, NotAfter: noon.Add(left), Due: noon})
	}

	days, err := l.s.Inventory().Expiry(t.Context(), noon, noon.AddDate(1, 0, 0))
	if err != nil || len(days) != 2 || days[0].Certificates != 2 || days[1].Certificates != 1 {
		t.Errorf("Expiry = %+v, %v; want two certificates for the rest of today, and one later", days, err)
	}

	// A search counts no further than this, but the figure of the overview must be found again in its list.
	for range catalog.MaxSorted / 200 {
		var batch ca.PutInventory
		batch.After = l.known
		for range 200 {
			l.known++
			serial := binary.BigEndian.AppendUint64(nil, l.known)
			row := ca.InventoryRow{Done: l.known, Serial: serial, NotAfter: noon.AddDate(0, 1, 0), Due: noon}
			copy(row.Chain[8:], serial)
			batch.Rows = append(batch.Rows, row)
		}
		l.apply(batch)
	}

	valid := ca.Query{At: noon, Terms: []certsearch.Term{{Key: certsearch.ByState, Text: string(certsearch.Good)}}}
	var n catalog.Count
	err = inject.EachFault(t, "Count", func() (err error) {
		n, err = l.s.Inventory().Count(t.Context(), valid)
		return err
	}, "inventory.(*Reader).places")
	if want := (catalog.Count{Number: catalog.MaxSorted + 3}); err != nil || n != want {
		t.Errorf("Count = %+v, %v; want %+v", n, err, want)
	}
}
