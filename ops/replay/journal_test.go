package replay

import (
	"bytes"
	"reflect"
	"strings"
	"testing"
	"time"

	"chancery/acme"
	"chancery/admin"
	"chancery/audit"
	"chancery/ca"
	"chancery/cmd/features"
	"chancery/feature/recoverypolicy"
	"chancery/hsmstore/record"
	"chancery/sshca"
	"chancery/test/kit/expect"
)

var table = NewTable(features.All())

func TestJournalHoldsNoSecrets(t *testing.T) {
	secret := [32]byte(bytes.Repeat([]byte{0xff}, 32))
	rows, err := table.DecisionRows(&audit.Leaf{Kind: audit.KindEvent, Op: audit.OpServiceAccount}, rows{
		admin.PutServiceAccount{ID: "1", Name: "app", Secret: secret},
		acme.PutBinding{ID: "2", Key: secret[:]},
	})
	const want = `[{"name":"machine","row":{"ID":"1","Name":"app"}},{"name":"binding","row":{"ID":"2"}}]`
	if err != nil || string(rows) != want {
		t.Errorf("DecisionRows = %s, %v; want %s", rows, err, want)
	}
}

// rebuilt are the rows that return in a recovery although the journal does not hold them, and what they are made from.
var rebuilt = map[string]rows{
	"the fields of its entry": {record.SetStanding{}, record.RecipientRemoved{}, ca.BlockKey{}, ca.UnblockKey{}, sshca.PutRevocation{}},
	"the parameters that the officers signed": {
		admin.PutUserListChange{}, admin.AdoptServiceAccount{}, ca.PutRestoredIssuer{}, ca.PutRenewedIssuer{},
	},
	"the serial in its entry, see Lost.collectSerials": {
		ca.RevokeSerial{}, ca.ReleaseSerial{}, ca.CarryRevocation{}, ca.LoseSerial{}, record.Orphaned{},
	},
}

// This holds for the rows that only a recovery writes too: its entries are all that the next recovery has.
func TestEveryRowThatReturnsIsRecoverable(t *testing.T) {
	ways := map[reflect.Type]int{}
	for _, format := range table.journaled {
		ways[format.Of]++
	}
	for _, some := range rebuilt {
		for _, row := range some {
			ways[reflect.TypeOf(row)]++
		}
	}

	for row := range table.returning {
		if ways[row] != 1 {
			t.Errorf("%v is %d times in journaled and rebuilt, want once: say how a recovery gets it back", row, ways[row])
		}
	}
}

func TestARepeatedRotationIsJournaledAsARotation(t *testing.T) {
	want := admin.RetireCredentials{Account: "1", Keep: "2", At: time.Unix(5, 0).UTC(), Ends: time.Unix(9, 0).UTC()}
	for _, written := range (rows{want, admin.ReplayRotation{To: admin.ServiceAccount{ID: "3", Secret: [32]byte{1}}, Retire: want}}) {
		got, _ := recoverypolicy.First[admin.RotateServiceAccount](throughJournal(t, written).Rows)
		if got.Retire != want || got.To.Secret != [32]byte{} {
			t.Errorf("a %T comes back as %+v, want %+v and no secret", written, got, want)
		}
	}
}

func TestARotationWithoutItsRowIsReported(t *testing.T) {
	e := throughJournal(t)
	e.Set(audit.TagReason, []byte("credential 3 of build replaces 2"))

	if _, err := new(run).serviceAccount(e); err == nil || !strings.Contains(err.Error(), "of build") {
		t.Errorf("got %v, want an error that names the account", err)
	}
}

// throughJournal returns an entry about a service account as a recovery reads it.
func throughJournal(t *testing.T, written ...audit.RowChange) *entry {
	t.Helper()
	leaf := audit.Leaf{Kind: audit.KindEvent, Op: audit.OpServiceAccount, ID: audit.NewOpID(), Time: time.Unix(1, 0), Closes: audit.NoIndex}
	encoded, err := leaf.Encode()
	if err != nil {
		t.Fatal(err)
	}
	text, err := table.DecisionRows(&leaf, written)
	if err != nil {
		t.Fatal(err)
	}

	e, err := table.decodeEntry(audit.DecisionRecord{Leaf: encoded, Rows: text})
	if err != nil {
		t.Fatal(err)
	}
	return e
}

func TestIssuanceIsNotJournaled(t *testing.T) {
	for _, kind := range []audit.Kind{audit.KindIntent, audit.KindDone} {
		leaf, with := &audit.Leaf{Kind: kind, Op: audit.OpCertificate}, rows{ca.ReserveSerial{}, ca.PutCertificate{}}
		allocations := testing.AllocsPerRun(10, func() {
			if text, err := table.DecisionRows(leaf, with); text != nil || err != nil {
				t.Errorf("DecisionRows = %s, %v; want nothing", text, err)
			}
		})
		if allocations > 0 {
			t.Errorf("got %v allocations, want none", allocations)
		}
	}
}

func TestRevocationNeedsEntry(t *testing.T) {
	_, err := table.DecisionRows(nil, rows{admin.RevokeServiceAccount{ID: "1", At: time.Now()}})
	expect.Error(t, "DecisionRows of a withdrawal without an entry", err, "must be written with an entry")
}

func TestCutVoidsLaterLines(t *testing.T) {
	entry := func(index string) string { return `{"entry":{"index":` + index + `,"leaf":"","rows":[]}}` + "\n" }
	file := `{"since":3}` + "\n" + entry("4") + entry("7") + `{"cut":5}` + "\n" + entry("6") + `{"en`
	d, err := audit.ReadDecisions(strings.NewReader(file))
	if err != nil {
		t.Fatalf("ReadDecisions: %v", err)
	}
	expect.Equal(t, "ReadDecisions: Since", d.Since, 3)
	expect.Equal(t, "ReadDecisions: Damaged", d.Damaged, 1)
	if len(d.Entries) != 2 {
		t.Fatalf("ReadDecisions: got %d entries, want 2: %+v", len(d.Entries), d.Entries)
	}
	expect.Equal(t, "ReadDecisions: index of the second entry", d.Entries[1].Index, 6)
}

// A request that passes a withdrawal over, or has other rows for it, does not keep a node from repeating it.
func TestRequestCannotSilenceJournal(t *testing.T) {
	leaf := audit.Leaf{Kind: audit.KindEvent, Op: audit.OpServiceAccount, ID: audit.NewOpID(), Time: time.Unix(1, 0), Closes: audit.NoIndex}
	encoded, err := leaf.Encode()
	if err != nil {
		t.Fatal(err)
	}

	revoked := []audit.DecisionRecord{{Index: 7, Leaf: encoded, Rows: []byte(`[{"name":"machine-revoked","row":{"ID":"1"}}]`)}}
	passedOver := &Lost{Entries: revoked}
	passedOver.skip(audit.LeafHash(encoded), "")

	for name, c := range map[string]struct {
		request *Lost
		skipped int
	}{
		"honest":      {&Lost{Entries: revoked}, 1},
		"passed over": {passedOver, 0},
		"other rows":  {&Lost{Entries: []audit.DecisionRecord{{Index: 7, Leaf: encoded, Rows: []byte(`[]`)}}}, 0},
	} {
		own := &Lost{Entries: revoked}
		own.Skip(c.request)
		if len(own.Skipped) != c.skipped {
			t.Errorf("%s: %d entries are skipped, want %d", name, len(own.Skipped), c.skipped)
		}
	}
}

func FuzzDecisionJournal(f *testing.F) {
	leaf, err := audit.Leaf{Kind: audit.KindEvent, Op: audit.OpServiceAccount, Time: time.Unix(1, 0), Closes: audit.NoIndex}.Encode()
	if err != nil {
		f.Fatal(err)
	}

	f.Add([]byte(`{"since":0}`+"\n"+`{"entry":{"index":1,"leaf":"","rows":[]}}`), leaf,
		[]byte(`[{"name":"machine-revoked","row":{"ID":"1"}}]`))

	f.Fuzz(func(t *testing.T, file, leaf, rows []byte) {
		d, err := audit.ReadDecisions(bytes.NewReader(file))
		if err != nil {
			t.Fatal(err)
		}
		for _, l := range append(d.Entries, audit.DecisionRecord{Leaf: leaf, Rows: rows}) {
			if e, err := table.decodeEntry(l); err == nil && e.hash != audit.LeafHash(l.Leaf) {
				t.Error("an entry has another hash than its leaf")
			}
		}
	})
}
