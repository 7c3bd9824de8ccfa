package audit_test

import (
	"bytes"
	"context"
	"crypto/sha256"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/mod/sumdb/tlog"

	"chancery/audit"
	"chancery/audit/archive"
	"chancery/audit/integrity"
	"chancery/dbstore/certificates"
	"chancery/dbstore/tables"
	"chancery/ops/archiver"
	"chancery/test/kit/expect"
	"chancery/test/kit/tier"
)

// countedStore is a folder whose reads are counted, and can be made to lie.
type countedStore struct {
	archive.Folder
	reads  atomic.Int64
	garble atomic.Bool
	onPut  func(name string)
	onGet  func()
}

func (s *countedStore) Get(ctx context.Context, name string) ([]byte, error) {
	s.reads.Add(1)
	if s.onGet != nil {
		s.onGet()
	}
	b, err := s.Folder.Get(ctx, name)
	if s.garble.Load() && strings.Contains(name, "tile/entries") {
		return b[:len(b)-1], err
	}
	return b, err
}

func (s *countedStore) Put(ctx context.Context, name string, data []byte) error {
	if s.onPut != nil {
		s.onPut(name)
	}
	return s.Folder.Put(ctx, name, data)
}

func (b *bench) withArchive() *countedStore {
	store := &countedStore{Folder: archive.Folder(b.TempDir())}
	b.files = archive.New(store)
	b.db.SetArchive(b.files)
	return store
}

// archiver keeps an hour, and takes everything for swept.
func (b *bench) archiver() *archiver.Archiver {
	return archiver.New(archiver.Config{
		After: time.Hour, Files: b.files, Storage: b.db.History(), Tree: b.db, Ledger: b.ledger, Log: b.logger(),
		Checkpoints: audit.NewCheckpointer(b.ledger, b.db, b.signer, b.path("anchor")),
		Swept:       func() uint64 { return b.ledger.Head().Size }, Checked: b.path("checked"),
	})
}

// archiveAll lets two hours pass, and archives all full tiles.
func (b *bench) archiveAll() {
	b.Helper()
	b.checkpoint()
	b.ahead.Add(int64(2 * time.Hour))
	if err := b.archiver().Pass(context.Background()); err != nil {
		b.Fatal(err)
	}
	b.checkpoint()
}

func (b *bench) restart() {
	b.Helper()
	b.stop()
	if err := b.open(); err != nil {
		b.Fatal(err)
	}
}

func (b *bench) sweepOnce() error {
	return integrity.NewSweeper(b.ledger, b.db, integrity.SweepOptions{}).RunRound(context.Background())
}

func (b *bench) rows(from string) (n int) {
	b.Helper()
	must(0, b.db.DB().Each(context.Background(), func(r *sql.Rows) error { return r.Scan(&n) }, "SELECT count(*) FROM "+from))
	return n
}

func (b *bench) exec(statements string) {
	raw := must(sql.Open("sqlite3", b.path("x.db")+"?_busy_timeout=300000"))
	defer raw.Close()
	must(raw.Exec(statements))
}

// More than one block, so that tiles leave too.
func TestAStartReadsNoArchive(t *testing.T) {
	tier.Slow(t)
	tier.WithoutRace(t)
	t.Parallel()

	b := newLedger(t)
	store := b.withArchive()
	newHouse(b)
	b.fill(archive.Block/2 + 400)
	b.archiveAll()
	if leaves, tiles := b.rows("ledger_leaf"), b.rows("ledger_tile"); leaves > 600 || tiles > 5 {
		t.Errorf("%d entries and %d tiles are left", leaves, tiles)
	}
	if size := must(os.Stat(b.path("journal"))).Size(); size > 64<<10 {
		t.Errorf("the journal still has %d bytes", size)
	}

	store.reads.Store(0)
	b.files = archive.New(store)
	b.restart()
	b.fill(10)
	b.checkpoint()
	if err := b.sweepOnce(); err != nil {
		t.Error(err)
	}

	size := b.ledger.Head().Size
	must(audit.Proof(context.Background(), b.db, size-1, size))
	if n := store.reads.Load(); n > 0 {
		t.Errorf("a start, a round of the sweeper and a new entry's proof read %d files of the archive", n)
	}

	must(0, b.archiver().Pass(context.Background()))
	if n := store.reads.Load(); n > 2 {
		t.Errorf("the archiver read %d files although it had checked all", n)
	}

	for index := uint64(0); index < size; index += 4099 {
		leaf := must(must(b.ledger.Leaf(context.Background(), index)).Encode())
		proof := must(audit.Proof(context.Background(), b.db, index, size))
		if err := tlog.CheckRecord(proof, int64(size), b.ledger.Head().Root(), int64(index), audit.LeafHash(leaf)); err != nil {
			t.Errorf("entry %d: %v", index, err)
		}
	}

	if rep, err := b.verify(); err != nil || rep.Archived <= archive.Block || rep.Certificates != 4 {
		t.Errorf("verify = %+v, %v; want more than %d archived entries, and 4 certificates", rep, err, archive.Block)
	}
}

// A start looks at the entry before the generation of each checkpoint key, which may be in the segment before.
func TestAStartFindsCheckpointKeysWithoutTheArchive(t *testing.T) {
	t.Parallel()

	b := newLedger(t)
	b.withArchive()
	b.fill(100)

	inside := newLateKey(t).born(t, b.ledger)
	b.fill(27)
	first := newLateKey(t).born(t, b.ledger)
	b.archiveAll()
	if archived := must(b.db.History().Size(t.Context())); first != archived {
		t.Fatalf("the second key is in entry %d, and the archive ends at %d", first, archived)
	}

	b.db.SetArchive(archive.New(nil))
	for _, entry := range []uint64{inside, first} {
		if _, err := audit.Open(t.Context(), b.db, audit.Options{Node: "n", CheckpointKeyEntries: []uint64{entry}}); err != nil {
			t.Errorf("with the key of entry %d: %v", entry, err)
		}
	}
}

// Such a copy would be accepted as a credential, and could not be revoked.
func TestAForgedTraceLeadsToNoValidCertificate(t *testing.T) {
	onlySQLite(t)
	t.Parallel()
	b := newLedger(t)
	b.withArchive()
	h := newHouse(b)
	b.fill(200)
	b.archiveAll()

	serial := []byte{104}
	b.exec(fmt.Sprintf("DELETE FROM certificate; INSERT INTO archive_trace VALUES (%d, 0)", certificates.TraceOf(h.spki[:], serial)))
	_, err := b.db.CA().Certificate(t.Context(), h.spki, serial)
	expect.ErrorIs(t, "Certificate", err, audit.ErrNotFound)
}

// Anyone may ask for a certificate by its serial, and each lookup decodes all those of its segment.
func TestArchivedCertificatesAreLookedUpOneAtATime(t *testing.T) {
	t.Parallel()
	b := newLedger(t)
	store := b.withArchive()
	h := newHouse(b)
	b.ahead.Add(int64(72 * time.Hour)) // only an expired certificate is taken from the archive
	b.fill(200)
	b.archiveAll()
	serial := []byte{104}
	done := must(b.db.CA().Certificate(t.Context(), h.spki, serial)).Done
	must(0, b.ledger.Write(t.Context(), archive.DropCertificates{Done: []uint64{done}, Before: time.Unix(1<<40, 0)}))
	lookUp := func(serial []byte, patience time.Duration) error {
		ctx, giveUp := context.WithTimeout(t.Context(), patience)
		defer giveUp()
		_, err := b.db.CA().Certificate(ctx, h.spki, serial)
		return err
	}

	// While the first lookup fetches its files, a second one that has them in memory must wait all the same.
	must(b.db.CA().Certificate(t.Context(), h.spki, serial))
	slow := must(tables.OpenSnapshot(t.Context(), b.url))
	defer slow.Close()
	slow.SetArchive(b.files.Fresh())
	var second, unknown error
	store.onGet = func() {
		second = lookUp(serial, 200*time.Millisecond)
		unknown = lookUp([]byte{1}, time.Minute)
	}
	if c, err := slow.CA().Certificate(t.Context(), h.spki, serial); err != nil || c.Done != done {
		t.Errorf("the first lookup: %+v, %v", c, err)
	}
	if !errors.Is(second, context.DeadlineExceeded) || !errors.Is(unknown, audit.ErrNotFound) {
		t.Errorf("meanwhile, a second lookup: %v; one of an unknown serial: %v", second, unknown)
	}
}

// unavailableHistory is a database during an outage.
type unavailableHistory struct{ archiver.Storage }

func (unavailableHistory) Newest(context.Context) (archive.Segment, error) {
	return archive.Segment{}, audit.ErrUnavailable
}

func TestOutageStopsOnlyAnArchiveThatIsInUse(t *testing.T) {
	t.Parallel()

	b := newLedger(t)
	b.withArchive()
	for after, want := range map[time.Duration]error{0: nil, time.Hour: audit.ErrUnavailable} {
		a := b.archiver()
		a.After = after
		a.Storage = unavailableHistory{a.Storage}

		if err := a.Pass(t.Context()); !errors.Is(err, audit.ErrUnavailable) {
			t.Errorf("Pass = %v, want ErrUnavailable", err)
		}
		if got := a.State().Stopped; !errors.Is(got, want) {
			t.Errorf("with After = %v, Stopped = %v, want %v", after, got, want)
		}
	}
}

func TestNothingLeavesWithoutAGoodCopy(t *testing.T) {
	t.Parallel()

	b := newLedger(t)
	store := b.withArchive()
	b.fill(200)
	b.checkpoint()
	if must(0, b.archiver().Pass(context.Background())); b.rows("archive_stretch") > 0 {
		t.Error("young entries were archived")
	}

	b.ahead.Store(int64(2 * time.Hour))
	store.garble.Store(true)
	a := b.archiver()
	if err := a.Pass(context.Background()); !errors.Is(err, archive.ErrAltered) || !errors.Is(a.State().Stopped, archive.ErrAltered) {
		t.Errorf("a store that returns something else: %v", err)
	}
	if b.rows("ledger_leaf") != 401 || b.rows("archive_stretch") > 0 {
		t.Error("entries have left")
	}

	store.garble.Store(false)
	if must(0, a.Pass(context.Background())); a.State().Entries != 256 || a.State().Stopped != nil {
		t.Errorf("once it works: %+v", a.State())
	}
}

// The sweeper has seen the row before it was changed, and would see it again only after it was changed back.
func TestACertificateIsNotArchivedUnderOtherNames(t *testing.T) {
	onlySQLite(t)
	t.Parallel()

	b := newLedger(t)
	b.withArchive()
	newHouse(b)
	b.fill(200)
	b.checkpoint()

	b.exec("UPDATE certificate SET names = 'dns:other.example' WHERE names = 'dns:three.example'")
	b.ahead.Store(int64(2 * time.Hour))
	if err := b.archiver().Pass(context.Background()); !errors.Is(err, audit.ErrTampered) || b.rows("archive_stretch") > 0 {
		t.Errorf("%d stretches: %v", b.rows("archive_stretch"), err)
	}
}

// The certificates of the house are valid for a day.
func TestArchiveAndAClockThatJumps(t *testing.T) {
	t.Parallel()

	b := newLedger(t)
	b.withArchive()
	newHouse(b).certificate("four.example", nil)
	b.fill(200)
	b.checkpoint()

	b.ahead.Store(int64(365 * 24 * time.Hour))
	b.fill(300)
	b.checkpoint()

	must(0, b.archiver().Pass(context.Background()))
	b.ahead.Store(0)
	b.fill(300)
	b.archiveAll()

	newest := must(b.db.History().Newest(context.Background()))
	if newest.To != b.ledger.Head().Size/256*256 || newest.Horizon.After(notAfter) {
		t.Errorf("the archive ends at %d of %d, and lets certificates leave until %s", newest.To, b.ledger.Head().Size, newest.Horizon)
	}
	if _, err := b.verify(); errors.Join(err, b.sweepOnce()) != nil || b.rows("certificate") != 5 {
		t.Errorf("%d certificates; verify: %v; sweeper: %v", b.rows("certificate"), err, b.sweepOnce())
	}
}

func TestAnErasureWhileItsSegmentIsCopied(t *testing.T) {
	t.Parallel()

	b := newLedger(t)
	store := b.withArchive()
	erased := b.appended(audit.Private{Tag: audit.TagAddress, Value: "192.0.2.7"})
	kept := b.appended(audit.Private{Tag: audit.TagAddress, Value: "192.0.2.8"})
	b.fill(200)
	store.onPut = func(name string) {
		if strings.Contains(name, "personal-") {
			must(b.ledger.Erase(context.Background(), audit.OpeningsOf("192.0.2.7"), "asked", "test", ""))
		}
	}

	b.archiveAll()
	b.archiveAll()
	if b.rows("opening WHERE idx < 256") > 0 || len(b.stored(erased.Index)) > 0 || len(b.stored(kept.Index)) != 1 {
		t.Errorf("%d rows; erased: %v; kept: %v", b.rows("opening"), b.stored(erased.Index), b.stored(kept.Index))
	}

	ended := audit.OpeningsBefore(time.Now().Add(8 * 365 * 24 * time.Hour))
	if n := must(b.ledger.Erase(context.Background(), ended, "ended", "test", "")); n != 1 {
		t.Errorf("at the end of their retention, %d archived values were erased", n)
	}
	if rep, err := b.verify(); err != nil || rep.Erased != 2 || rep.Opened != 0 {
		t.Errorf("verify = %+v, %v; want 2 erased values and none opened", rep, err)
	}
}

func TestErasureGoesOnPastDamage(t *testing.T) {
	t.Parallel()

	b := newLedger(t)
	store := b.withArchive()
	b.appended(audit.Private{Tag: audit.TagAddress, Value: "192.0.2.7"})
	b.fill(200)
	b.archiveAll()

	live := b.appended(audit.Private{Tag: audit.TagAddress, Value: "192.0.2.7"})
	must(0, os.Remove(must(filepath.Glob(string(store.Folder) + "/*/*/personal-*"))[0]))
	n, err := b.ledger.Erase(context.Background(), audit.OpeningsOf("192.0.2.7"), "asked", "test", "")
	if n != 1 || !errors.Is(err, archive.ErrMissing) || len(b.stored(live.Index)) > 0 {
		t.Errorf("%d were erased: %v", n, err)
	}
}

// The key of a lost file stays, because the file may come back. The manual has a statement that gives it up.
func TestGivingUpALostFileOfPersonalData(t *testing.T) {
	onlySQLite(t)
	t.Parallel()

	b := newLedger(t)
	store := b.withArchive()
	b.appended(audit.Private{Tag: audit.TagAddress, Value: "192.0.2.7"})
	b.fill(200)
	b.archiveAll()
	must(0, os.Remove(must(filepath.Glob(string(store.Folder) + "/*/*/personal-*"))[0]))

	a := b.archiver()
	a.Checked = b.path("checked by another node")
	must(0, a.Pass(t.Context()))
	if _, err := os.Stat(a.Checked); err != nil || len(a.State().Damaged) != 1 || a.State().Unverified != nil {
		t.Errorf("the entries are whole: %v, %+v", err, a.State())
	}

	b.exec("UPDATE archive_key SET secret = zeroblob(32) WHERE begins = 0")
	must(b.ledger.Erase(t.Context(), audit.OpeningsOf("192.0.2.7"), "asked", "test", ""))
	must(0, a.Pass(t.Context()))
	if _, err := b.verify(); !errors.As(err, new(*audit.Violation)) || len(a.State().Damaged) > 0 {
		t.Errorf("verify: %v; %+v", err, a.State())
	}
}

// withOneSegment returns a CA's ledger whose first segment is archived.
func withOneSegment(t testing.TB) *bench {
	b := newLedger(t)
	b.withArchive()
	newHouse(b)
	b.fill(200)
	b.archiveAll()
	return b
}

// What stays of an archived segment is guarded as it was before, without the archive.
//
// Threat AUD-20 (audit log and deployment): Hiding changes behind the archive. Defence: what stays is summed up in an entry; each node
// compares that with the archive. See also TestAttack_AUD_20*.
func TestAttack_AUD_20_KeptRowsChanged(t *testing.T) {
	onlySQLite(t)
	const drop = "DROP TRIGGER ledger_leaf_keep_u; DROP TRIGGER ledger_leaf_keep_d; DROP TRIGGER ledger_tile_keep_u;"
	for name, statements := range map[string]string{
		"a revocation and its entry are removed": drop +
			"DELETE FROM ledger_leaf WHERE idx IN (SELECT leaf FROM revocation WHERE serial = x'66');" +
			"DELETE FROM revocation WHERE serial = x'66'",
		"a revocation is removed":        "DELETE FROM revocation WHERE serial = x'66'",
		"an entry that stays is changed": drop + "UPDATE ledger_leaf SET leaf = (SELECT leaf FROM ledger_leaf WHERE idx = 2) WHERE idx = 1",
		"an entry is put where one has left": "INSERT INTO ledger_leaf (idx, kind, leaf) SELECT 150, kind, leaf FROM ledger_leaf " +
			"WHERE idx = 1",
		"a valid certificate is removed": "DELETE FROM certificate WHERE names = 'dns:three.example'",
		"a certificate is replaced": "UPDATE certificate SET (der, names) = " +
			"(SELECT der, names FROM certificate WHERE names = 'dns:one.example') WHERE names = 'dns:three.example'",
		"its requester is changed": "UPDATE certificate SET requester = 'other' WHERE names = 'dns:three.example'",
		"its serial is freed":      "DELETE FROM serial WHERE serial = x'68'",
		"an older policy is back":  "UPDATE policy SET state = 'replaced'; UPDATE policy SET state = 'active' WHERE version = 1",
		"the record is changed":    `UPDATE archive_stretch SET record = CAST(replace(record, '"nodes":["n"]', '"nodes":[]') AS BLOB)`,
		"a stretch is invented beyond the head": `INSERT INTO archive_stretch SELECT 65536, 65792, entry,
			CAST(replace(record, '"from":0,"to":256', '"from":65536,"to":65792') AS BLOB), 1, 2, 0, 0, NULL, NULL FROM archive_stretch`,
		"an entry is put into a stretch that is marked as not cleared": "UPDATE archive_stretch SET cleared = 0; " +
			"INSERT INTO ledger_leaf (idx, kind, leaf) SELECT 150, kind, leaf FROM ledger_leaf WHERE idx = 1",
		"the stretch is forgotten":  "DELETE FROM archive_stretch",
		"a tile is changed":         drop + "UPDATE ledger_tile SET data = zeroblob(8192) WHERE level = 0 AND n = 0",
		"a key is no more disabled": "UPDATE hsm_key SET state = 'usable'",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := withOneSegment(t)
			if _, err := b.verify(); errors.Join(err, b.sweepOnce()) != nil {
				t.Fatalf("the unchanged ledger does not verify: %v; its sweep: %v", err, b.sweepOnce())
			}
			b.exec(statements)
			b.caught()
		})
	}
}

// Somebody who can write to the database announces a segment whose summary omits a revocation.
func TestAttack_AUD_20_inventedSummary(t *testing.T) {
	for _, withFiles := range []bool{true, false} {
		b := newLedger(t)
		store := b.withArchive()
		newHouse(b)
		b.fill(200)
		b.checkpoint()

		ctx := context.Background()
		c := &archive.Contents{}
		must(0, b.db.Leaves(ctx, 0, 256, func(_ uint64, leaf []byte) error { c.Leaves = append(c.Leaves, leaf); return nil }))
		must(0, b.db.History().Collect(ctx, c, time.Now()))
		r := must(b.files.Write(ctx, b.ledger.ID(), c))
		r.Summary = must(integrity.Summarize(c))
		r.Summary.Kept = slices.DeleteFunc(r.Summary.Kept, func(i uint64) bool { return must(b.ledger.Leaf(ctx, i)).Op == audit.OpRevoke })

		entry, row, err := r.Announce()
		must(0, err)
		must(b.ledger.Append(ctx, entry, row))
		if !withFiles {
			must(0, os.RemoveAll(filepath.Join(string(store.Folder), r.Folder)))
		}

		a := b.archiver()
		err = a.Pass(ctx)
		if withFiles {
			if _, ok := errors.AsType[*audit.Violation](err); !ok {
				t.Errorf("Pass with the files = %v, want a violation", err)
			}
			expect.ErrorIs(t, "the ledger, with the files", b.ledger.Broken(), audit.ErrTampered)
		} else {
			expect.Error(t, "Pass without the files", err, archive.ErrMissing.Error())
			expect.ErrorIs(t, "the ledger, without the files", b.ledger.Broken(), nil)
			expect.Equal(t, "the number of damaged stretches", len(a.State().Damaged), 1)
		}
		if b.rows("ledger_leaf WHERE idx < 256") != 256 {
			t.Error("entries have left")
		}
	}
}

// refusingStore is a bucket that does not say whether it has a file.
type refusingStore struct{ archive.Store }

func (refusingStore) Get(context.Context, string) ([]byte, error) { return nil, os.ErrPermission }

// To a node that has not read it, a real segment is the same as an invented one.
func TestAttack_AUD_20_segmentWithoutFiles(t *testing.T) {
	for name, c := range map[string]struct {
		store  archive.Store
		atOnce bool
	}{
		"no archive":           {nil, true},
		"no files":             {archive.Folder(t.TempDir()), true},
		"a store that refuses": {refusingStore{}, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()

			b := newLedger(t)
			b.withArchive()
			b.fill(200)
			b.archiveAll()

			whole := b.files
			b.files = archive.New(c.store)
			pass := func(a *archiver.Archiver) (alarm bool) {
				a.After = 0
				_ = a.Pass(context.Background())
				return a.State().Unverified != nil
			}

			old, fresh := b.archiver(), b.archiver()
			fresh.Checked = b.path("checked by another node")
			if alarm := pass(fresh); alarm != c.atOnce || pass(old) {
				t.Errorf("at once: %+v; the node that has read it: %+v", fresh.State(), old.State())
			}

			b.ahead.Add(int64(16 * time.Minute))
			if !pass(fresh) || pass(old) || b.ledger.Broken() != nil {
				t.Errorf("later: %+v; the node that has read it: %+v; the ledger: %v", fresh.State(), old.State(), b.ledger.Broken())
			}
			_, err := b.verify()
			expect.ErrorIs(t, "verify without the files", err, archive.ErrUnreadable)

			fresh.Files = whole
			if pass(fresh) {
				t.Errorf("with the files: %+v", fresh.State())
			}
		})
	}
}

// caught fails unless both the verifier and the sweeper find tampering.
func (b *bench) caught() {
	b.Helper()
	if _, err := b.verify(); !errors.As(err, new(*audit.Violation)) && !errors.Is(err, audit.ErrTampered) {
		b.Errorf("verify: %v", err)
	}
	if err := b.sweepOnce(); !errors.Is(err, audit.ErrTampered) {
		b.Errorf("the sweeper: %v", err)
	}
}

// A node has checked the first segment. Then it gets a second record, whose summary covers up signatures that no entry records.
func TestAttack_AUD_20_secondRecord(t *testing.T) {
	onlySQLite(t)
	for name, claims := range map[string]uint64{"announced as it is": 256, "announced as the next stretch": 512} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()

			b := withOneSegment(t)
			r := must(b.db.History().Newest(context.Background())).Record
			r.Summary.Attempts[0].Count += 1000
			raw := must(json.Marshal(r))
			var f audit.Fields
			f.Uint64(audit.TagCovers, claims)
			f.Uint64(audit.TagCount, 256)
			f.Hash(audit.TagManifest, r.Sums)
			f.Hash(audit.TagSubject, audit.Digest("archive", raw))

			entry := must(b.ledger.Append(context.Background(), audit.Event(audit.OpArchive, f)))
			b.exec(fmt.Sprintf("UPDATE archive_stretch SET entry = %d, record = x'%x'", entry.Index, raw))
			b.caught()
		})
	}
}

// A row that begins inside the last segment passes for the newest one, whose horizon says which certificates may be missing.
func TestAttack_AUD_20_segmentInsideAnother(t *testing.T) {
	onlySQLite(t)
	for _, ends := range []uint64{512, 768} {
		t.Run(fmt.Sprint(ends), func(t *testing.T) {
			t.Parallel()

			b := newLedger(t)
			b.withArchive()
			newHouse(b)
			b.fill(400)
			b.archiveAll()

			r := must(b.db.History().Newest(context.Background())).Record
			r.From, r.To = 256, ends
			r.Horizon = notAfter.AddDate(1, 0, 0)
			const insert = "INSERT INTO archive_stretch VALUES (256, %d, 0, x'%x', 1, 2, 0, 0, NULL, NULL);"
			b.exec(fmt.Sprintf(insert, ends, must(json.Marshal(r))) +
				"DELETE FROM certificate WHERE names = 'dns:three.example'")
			b.caught()
		})
	}
}

// withExpired archives the house, and later entries by whose date its certificates have expired. They are in no inventory, so they stay.
func withExpired(t *testing.T) *bench {
	b := withOneSegment(t)
	b.ahead.Add(int64(72 * time.Hour))
	b.fill(200)
	b.archiveAll()
	return b
}

// The sweeper cannot check the rows of expired certificates, but a verifier has their copies.
func TestAttack_AUD_20_expiredCertificate(t *testing.T) {
	onlySQLite(t)
	const three = " WHERE names = 'dns:three.example'"
	for name, statements := range map[string]string{
		"changed": "UPDATE certificate SET requester = 'other'" + three,
		"invented": "CREATE TEMP TABLE c AS SELECT * FROM certificate" + three + ";" +
			"UPDATE c SET done = 150, intent = 149, serial = x'7f';" +
			"INSERT INTO serial (issuer, serial, intent, not_after) SELECT issuer, serial, intent, not_after FROM c;" +
			"INSERT INTO certificate SELECT * FROM c",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := withExpired(t)
			must(b.verify())
			b.exec(statements)
			if _, err := b.verify(); !errors.As(err, new(*audit.Violation)) {
				t.Errorf("verify: %v", err)
			}
		})
	}
}

// The ledger keeps being written, and the sweeper keeps watching the files.
func TestTrimming(t *testing.T) {
	t.Parallel()

	b := newLedger(t)
	c := audit.NewCheckpointer(b.ledger, b.db, b.signer, b.path("anchor"))
	for range 400 {
		b.fill(2)
		must(0, c.Sign(context.Background()))
	}

	s := b.sweeping(integrity.SweepOptions{Every: 5 * time.Millisecond})
	b.await("the sweeper has seen the files", func() bool { return !s.State().Whole.IsZero() })
	pieces := map[[32]byte][]byte{}
	for name, trim := range map[string]func(uint64, audit.PieceKeeper) error{"journal": b.journal.Trim, "anchor": c.TrimAnchor} {
		before := must(os.ReadFile(b.path(name)))
		if err := trim(256, func([]byte) error { return io.ErrShortWrite }); err != nil {
			t.Errorf("%s: trimmed although less than half can go: %v", name, err)
		}

		err := trim(1280, func([]byte) error { return io.ErrShortWrite })
		expect.ErrorIs(t, "trimming the "+name+" without keeping its piece", err, io.ErrShortWrite)
		if !bytes.Equal(must(os.ReadFile(b.path(name))), before) {
			t.Errorf("the %s changed although its piece was not kept", name)
		}

		var left []byte
		must(0, trim(1280, func(piece []byte) error {
			pieces[sha256.Sum256(piece)], left = piece, piece
			b.fill(1)
			return c.Sign(context.Background())
		}))

		after := must(os.ReadFile(b.path(name)))
		if name == "journal" {
			_, after, _ = bytes.Cut(after, []byte("\n"))
		}
		if whole := append(left, after...); len(left) < len(before)/2 || !bytes.HasPrefix(whole, before) || len(whole) == len(before) {
			t.Errorf("%s: of %d bytes, %d have left and %d stay", name, len(before), len(left), len(after))
		}
	}

	b.fill(1)
	must(0, c.Sign(context.Background()))
	at := time.Now()
	b.await("the sweeper has looked again", func() bool { return s.State().Whole.After(at) && s.State().At.After(at) })
	if alarms := s.State().Alarms; len(alarms) > 0 {
		t.Errorf("alarms: %v", alarms)
	}

	if rep := b.report(); rep.Journaled < rep.Size-1282 {
		t.Errorf("verify compared %d of %d entries with the journal, want all but at most 1282", rep.Journaled, rep.Size)
	}
	_, err := audit.FindLoss(context.Background(), b.db, b.journal, audit.AnchorFile{}, 100, nil)
	expect.Error(t, "FindLoss without the beginning of the journal", err, "which are archived")

	must(0, b.journal.Extend(100, func(digest [32]byte) ([]byte, error) { return pieces[digest], nil }))
	must(audit.FindLoss(context.Background(), b.db, b.journal, audit.AnchorFile{}, 100, nil))
	must(0, os.Truncate(b.path("anchor"), 10))
	b.await("a truncation by others is still an alarm", func() bool { return len(s.State().Alarms) > 0 })
}
