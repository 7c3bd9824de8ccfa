package audit_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"chancery/audit"
	"chancery/test/kit/expect"
)

// What is lost is counted from the beginning of a recovery that was interrupted, by anchors as well as by the journal, and
// not again when a recovery was complete.
func TestFindLoss(t *testing.T) {
	b := newLedger(t)
	b.fill(10) // 20 entries after leaf 0
	b.checkpoint()

	b.stop()
	line := func(base, index int) string { return fmt.Sprintf("%d %d %064x - -\n", base, index, 1) }
	mark := func(size int, what string) string { return fmt.Sprintf("%d %s %064x - -\n", size, what, 7) }
	for _, c := range []struct {
		what, journal string
		common, known uint64
		begun         bool
	}{
		{"nothing", "21 - - - -\n", 21, 21, false},
		{"the tail", line(20, 30) + line(31, 31), 21, 32, false},
		{"known by its end only", "40 - - - -\n", 21, 40, false},
		{"one that differs", line(15, 15) + line(16, 16), 15, 21, false},
		{"refused by the database", line(21, 21) + line(21, 22) + "21 void - - -\n", 21, 21, false},
		{"refused, and then lost", line(21, 21) + line(21, 22) + "21 void - - -\n" + line(21, 21), 21, 22, false},
		{"begun", line(15, 15) + line(40, 40) + mark(15, "recovering"), 15, 41, true},
		{"begun, with entries of its own",
			line(21, 22) + line(23, 23) + mark(19, "recovering") + line(21, 70) + mark(50, "recovering"), 19, 24, true},
		{"whole", line(40, 40) + mark(15, "recovering") + mark(18, "recovered") + line(18, 18), 21, 21, false},
		{"whole, and lost again", line(40, 90) + mark(15, "recovering") + mark(18, "recovered") + line(30, 30), 21, 31, false},
	} {
		path := b.path("another")
		if err := os.WriteFile(path, []byte(c.journal), 0o600); err != nil {
			t.Fatal(err)
		}

		j, err := audit.OpenJournal(path)
		if err != nil {
			t.Fatal(err)
		}
		if err := b.open(); err != nil {
			t.Fatal(err)
		}

		l, err := audit.FindLoss(context.Background(), b.db, j, audit.AnchorFile{Path: b.path("anchor")}, 0, nil)
		j.Close()
		b.stop()
		if err != nil || l.Size != 21 || l.Common != c.common || l.Known != c.known || l.Begun != c.begun {
			t.Errorf("%s: common %d, known %d, begun %t, %v", c.what, l.Common, l.Known, l.Begun, err)
		}
	}
}

// lyingLeaves shows another entry at one index.
type lyingLeaves struct {
	audit.RecoveryReader
	at uint64
}

func (r lyingLeaves) Leaves(ctx context.Context, from, to uint64, fn func(uint64, []byte) error) error {
	return r.RecoveryReader.Leaves(ctx, from, to, func(i uint64, leaf []byte) error {
		if i == r.at {
			leaf = []byte(lostEntry)
		}
		return fn(i, leaf)
	})
}

const lostEntry = "an entry that only the journal knows"

// A writer of the database shows the recovery an entry that the ledger has lost, so that it is not repeated.
func TestFindLossProvesTheEntriesThatItCompares(t *testing.T) {
	b := newLedger(t)
	b.fill(150) // the entry is in a full tile, which opening the tree does not read
	b.stop()

	hash := audit.LeafHash([]byte(lostEntry))
	path := b.path("another")
	expect.ErrorIs(t, "writing the journal", os.WriteFile(path, fmt.Appendf(nil, "15 15 %x - -\n16 - - - -\n", hash[:]), 0o600), nil)
	j := must(audit.OpenJournal(path))
	defer j.Close()
	expect.ErrorIs(t, "opening the database", b.open(), nil)

	honest := must(audit.FindLoss(t.Context(), b.db, j, audit.AnchorFile{}, 0, nil))
	expect.Equal(t, "the common entries", honest.Common, 15)

	_, err := audit.FindLoss(t.Context(), lyingLeaves{RecoveryReader: b.db, at: 15}, j, audit.AnchorFile{}, 0, nil)
	expect.ErrorIs(t, "FindLoss with a false entry", err, audit.ErrTampered)
}

// A lost serial is known with its shard: its revocation belongs on that one's CRL.
func TestLostShard(t *testing.T) {
	b := newLedger(t)
	in := intent(1)
	in.Op, in.Purpose, in.Issuer, in.Serial, in.Shard = audit.OpCertificate, audit.PurposeIssuer, [32]byte{7}, []byte{0x4f, 1}, 12
	if _, err := b.ledger.Begin(context.Background(), in); err != nil {
		t.Fatal(err)
	}

	b.stop()
	lines, err := os.ReadFile(b.path("journal"))
	if err != nil {
		t.Fatal(err)
	}

	path := b.path("another")
	text := strings.ReplaceAll(string(lines), "\n1 1 ", "\n30 40 ") // of an entry that the database does not have
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}

	j, err := audit.OpenJournal(path)
	if err != nil {
		t.Fatal(err)
	}
	defer j.Close()

	if err := b.open(); err != nil {
		t.Fatal(err)
	}

	l, err := audit.FindLoss(context.Background(), b.db, j, audit.AnchorFile{}, 0, nil)
	if err != nil || len(l.Serials) != 1 || l.Serials[0].Shard != 12 || string(l.Serials[0].Serial) != "\x4f\x01" {
		t.Errorf("%+v, %v in\n%s", l.Serials, err, text)
	}
}

// Access to the database alone cannot excuse the anchored checkpoints with a recovery that no officer signed (AUD-04).
//
// Threat AUD-04 (audit log and deployment): Database rollback; forged or reused recovery; forged journal. Defence: no start without an
// approval for that exact state of the audit log; signatures verified again. See also TestAttack_AUD_04*.
func TestAttack_AUD_04_ForgedRecovery(t *testing.T) {
	b := newLedger(t)
	b.fill(3)
	b.checkpoint()

	var f audit.Fields
	f.Uint64(audit.TagCommon, 0)
	f.Uint64(audit.TagKnown, 1<<40)
	f.Hash(audit.TagGrant, [32]byte{7})

	f.List(audit.TagWarrant, []byte("proposal"), []byte("vote"))
	if _, err := b.ledger.Append(t.Context(), audit.Event(audit.OpRecovery, f), audit.PutRecovery{}); err != nil {
		t.Fatal(err)
	}

	b.stop()
	if err := b.open(); !errors.Is(err, audit.ErrTampered) {
		t.Fatalf("a ledger with a forged recovery starts: %v", err)
	}
}

// A checkpoint of entries that the database lost, as when it failed over between two
// transactions, is not stored; one that was stored goes with the recovery.
func TestCheckpointOfLostEntries(t *testing.T) {
	onlySQLite(t)
	b := newLedger(t)
	b.fill(3)
	size := b.ledger.Head().Size
	body := func(size uint64) string { return string(audit.Head{Size: size}.Body(b.ledger.Origin())) }
	if err := b.db.PutCheckpoint(t.Context(), size+1, body(size+1), ""); !errors.Is(err, audit.ErrTampered) {
		t.Errorf("a checkpoint above the head is stored: %v", err)
	}

	raw, err := sql.Open("sqlite3", b.path("x.db"))
	if err != nil {
		t.Fatal(err)
	}
	defer raw.Close()

	if _, err := raw.Exec("INSERT INTO ledger_checkpoint (size, body, note) VALUES (?, ?, '')", size+1, body(size+1)); err != nil {
		t.Fatal(err)
	}
	if _, err := b.ledger.Append(t.Context(), audit.Event(audit.OpRecovery, audit.Fields{}), audit.PutRecovery{}); err != nil {
		t.Fatal(err)
	}

	if err := b.db.Checkpoints(t.Context(), func(size uint64, _, _ string) error {
		return fmt.Errorf("checkpoint %d is still there", size)
	}); err != nil {
		t.Error(err)
	}
	b.checkpoint()
}
