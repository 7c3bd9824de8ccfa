package dbstore_test

import (
	"context"
	"crypto/sha256"
	"fmt"
	"math"
	"sync"
	"testing"
	"time"

	"golang.org/x/mod/sumdb/tlog"

	"chancery/audit"
	"chancery/audit/archive"
	"chancery/ca"
	"chancery/ca/san"
	"chancery/dbstore"
	"chancery/dbstore/tables"
	"chancery/test/kit/dbdiff"
	"chancery/test/kit/expect"
	"chancery/test/kit/inject"
	"chancery/test/kit/inject/dbfaults"
	"chancery/test/kit/tier"
)

// faultyFolder is an archive whose reads are points of package inject.
type faultyFolder struct{ archive.Folder }

func (f faultyFolder) Get(ctx context.Context, name string) ([]byte, error) {
	if err := inject.Point("reading a file of the archive"); err != nil {
		return nil, err
	}
	return f.Folder.Get(ctx, name)
}

// newNodeWithArchive returns a faulty node whose tests write the archive's segments themselves.
func newNodeWithArchive(t *testing.T, secret []byte) *protectedNode {
	tier.Slow(t)
	tier.WithoutRace(t)

	n := newFaultyNode(t, secret)
	n.files = archive.New(faultyFolder{archive.Folder(t.TempDir())})
	n.must(n.start())
	return n
}

// grow appends events up to a size. They share transactions.
func (n *protectedNode) grow(size uint64) {
	var writers sync.WaitGroup
	for range size - n.ledger.Head().Size {
		writers.Go(func() {
			expect.ErrorIs(n.t, "appending", errorOf(n.ledger.Append(n.t.Context(), audit.Event(audit.OpCounts, nil))), nil)
		})
	}
	writers.Wait()
}

// issueByIntent is [protectedNode.issue] with an intent and its closing entry.
func (n *protectedNode) issueByIntent(serial byte, notAfter time.Time) {
	c := n.selfSigned(serial, notAfter)
	intent := audit.Intent{Op: audit.OpCertificate, Issuer: sampleHash, Serial: []byte{serial}}
	reserve := ca.ReserveSerial{Issuer: sampleHash, Serial: []byte{serial}, NotAfter: c.NotAfter, Evidence: []byte(sampleEvidence)}
	opened := read(n.ledger.Begin(n.t.Context(), intent, reserve))

	read(n.ledger.Done(n.t.Context(), opened, audit.Done{Artefact: sha256.Sum256(c.Raw)}, ca.PutCertificate{
		Issuer: sampleHash, Serial: []byte{serial}, Intent: opened.Index, Profile: "p", Names: san.Of(c),
		NotBefore: c.NotBefore, NotAfter: c.NotAfter, SPKI: ca.KeyOf(c), DER: c.Raw,
	}))
}

// useKey writes an intent that is indexed under subject 1.
func (n *protectedNode) useKey() {
	uses := audit.Uses{Key: sampleHash, List: []audit.Use{{Action: "open", Subject: make([]byte, audit.OpSeal.SubjectSize())}}}
	listed, _ := uses.Encode()
	read(n.ledger.Begin(n.t.Context(), audit.Intent{Op: audit.OpSeal, Key: sampleHash, Uses: listed},
		audit.IndexUses{Uses: uses, At: sampleTime}))
}

func noteOfSize(size uint64) string {
	return string(audit.Head{Size: size}.Body("origin")) + "\n— origin AAAA\n"
}

// archiveTile moves the tile that begins at an index to the archive, with its openings. Its first entry stays. change may be nil.
func (n *protectedNode) archiveTile(from uint64, change func(*archive.Contents)) {
	n.archiveTileExcept(from, from, change)
}

// archiveTileExcept is [protectedNode.archiveTile] with any entry that stays.
func (n *protectedNode) archiveTileExcept(from, stays uint64, change func(*archive.Contents)) {
	ctx, to := n.t.Context(), from+audit.TileWidth
	contents := &archive.Contents{From: from}
	n.must(n.store.Leaves(ctx, from, to, func(_ uint64, leaf []byte) error {
		contents.Leaves = append(contents.Leaves, leaf)
		return nil
	}))
	n.eachFault("Collect", func() error {
		*contents = archive.Contents{From: from, Leaves: contents.Leaves}
		return n.store.History().Collect(ctx, contents, time.Time{})
	})
	if change != nil {
		change(contents)
	}

	var kept archive.KeptHasher
	kept.Add(stays, contents.Leaves[stays-from])
	record := read(n.files.Write(ctx, n.ledger.ID(), contents))
	record.Horizon = sampleEnd
	record.Summary = archive.Summary{Kept: []uint64{stays}, KeptHash: kept.Sum(), Subjects: []int64{1, 1}}
	entry, put, err := record.Announce()
	n.must(err)

	read(n.ledger.Append(ctx, entry, put))
	n.must(n.ledger.Write(ctx, archive.DropEntries{From: from, To: to, Except: []uint64{stays}}, archive.Cleared{From: from, To: to}))

	personal := read(n.files.WritePersonal(ctx, archive.Segment{Record: record}, n.openings(audit.OpeningQuery{From: from, To: to})))
	n.must(n.ledger.Write(ctx, archive.PutPersonal{Segment: from, Personal: personal}))
	n.must(n.ledger.Write(ctx, archive.DropPersonal{Segment: from, Key: personal.Key, From: from, To: to}))
}

func (n *protectedNode) openings(q audit.OpeningQuery) (all []audit.StoredOpenings) {
	n.must(n.store.Openings(n.t.Context(), q, func(s audit.StoredOpenings) error {
		all = append(all, s)
		return nil
	}))
	return all
}

func (n *protectedNode) signIn(private ...audit.Private) uint64 {
	session := audit.Event(audit.OpSession, nil)
	session.Private = append(private, audit.Private{Tag: audit.TagAddress, Value: "192.0.2.7"})
	return read(n.ledger.Append(n.t.Context(), session)).Index
}

// apply commits row changes without an entry, after each of their faults.
func (n *protectedNode) apply(changes ...audit.RowChange) error {
	return dbfaults.NewStorage(n.t, n.store).Update(n.t.Context(), func(tx audit.Tx) error {
		tx.Apart()
		if _, err := tx.Head(); err != nil {
			return err
		}

		for _, change := range changes {
			if err := tx.Apply(change, nil); err != nil {
				return err
			}
		}
		return nil
	})
}

func indexesOf[T any](all []T, index func(T) uint64) (indexes []uint64) {
	for _, one := range all {
		indexes = append(indexes, index(one))
	}
	return indexes
}

// newArchivedHistory archives two tiles. These are the entries:
//
//	1, 2  certificate 1, which has expired and has left     5, 6, 256, 512  uses of a key
//	3, 4  certificate 2, which left while the clock was ahead   7, 8, 257    openings;  9  a decision
func newArchivedHistory(t *testing.T) *protectedNode {
	n := newNodeWithArchive(t, nodeSecret)
	n.issueByIntent(1, sampleTime.Add(-time.Hour))
	n.issueByIntent(2, sampleEnd)
	n.useKey()
	n.useKey()
	n.signIn()
	n.signIn()
	n.must(n.decide())
	n.grow(audit.TileWidth)
	n.useKey()
	n.signIn()
	n.grow(2 * audit.TileWidth)
	n.useKey()

	for _, size := range []uint64{2, 4} {
		n.must(n.store.PutCheckpoint(t.Context(), size, "body", noteOfSize(size)))
	}
	n.eachFault("Span", func() error { return errorOf(n.store.History().Span(t.Context(), 0, 9)) })

	unlisted := read(n.store.Inventory().NotInInventory(t.Context(), 9))
	n.commit(read(ca.NewPutInventory(unlisted.After, unlisted.Certificates)))
	n.archiveTile(0, nil)
	n.archiveTile(audit.TileWidth, nil)

	n.eachFault("Expired", func() error {
		return errorOf(n.store.History().Expired(t.Context(), audit.TileWidth, sampleTime, archive.Expired{}, 9))
	})
	n.must(n.apply(archive.DropCertificates{Done: []uint64{2, 4}, Before: sampleEnd.Add(time.Hour)}))
	n.must(n.apply(archive.DropSerial{Issuer: sampleHash, Serial: []byte{1}, Intent: 1}))
	return n
}

func TestArchivedHistoryIsReadLikeTheDatabase(t *testing.T) {
	n := newArchivedHistory(t)
	ctx := t.Context()
	ofIndexed := func(i archive.Indexed) uint64 { return i.Index }

	span := read(n.store.History().Span(ctx, 2, 4))
	expect.Equal(t, "the certificates of entries 2 and 3", indexesOf(span.Certificates, ofIndexed), []uint64{2})
	expect.Equal(t, "their evidence", indexesOf(span.Evidence, ofIndexed), []uint64{3})
	expect.Equal(t, "their checkpoints", span.Checkpoints, []string{noteOfSize(4)})

	for serial := byte(1); serial <= 2; serial++ {
		expect.Equal(t, "whether a certificate is archived", read(n.store.CA().Certificate(ctx, sampleHash, []byte{serial})).Archived, true)
		expect.Equal(t, "its evidence", string(read(n.store.CA().Evidence(ctx, sampleHash, []byte{serial}))), sampleEvidence)
	}
	var entries []uint64
	n.must(n.store.Leaves(ctx, 1, 3, func(index uint64, _ []byte) error {
		entries = append(entries, index)
		return nil
	}))
	expect.Equal(t, "the entries from 1 to below 3", entries, []uint64{1, 2})
	expect.Equal(t, "the segments of which something has yet to leave", len(read(n.store.History().Unfinished(ctx))), 0)

	later := read(n.store.CA().CertificatesAfter(ctx, 2, 9))
	expect.Equal(t, "the certificates after entry 2", indexesOf(later, func(c ca.StoredCertificate) uint64 { return c.Done }), []uint64{4})

	expect.Equal(t, "all uses", read(n.store.Uses().IntentsOf(ctx, 1, math.MaxInt64, 9)), []uint64{512, 256, 6, 5})
	expect.Equal(t, "three uses", read(n.store.Uses().IntentsOf(ctx, 1, math.MaxInt64, 3)), []uint64{512, 256, 6})
	expect.Equal(t, "the uses below entry 6", read(n.store.Uses().IntentsOf(ctx, 1, 6, 9)), []uint64{5})
	expect.Equal(t, "the closing entry of intent 3", read(n.store.Uses().Closing(ctx, 3)), 4)
	expect.ErrorIs(t, "the closing entry of intent 5", errorOf(n.store.Uses().Closing(ctx, 5)), audit.ErrNotFound)
	n.expectDecisions(0, audit.TileWidth, false)
	expect.Equal(t, "whether the key was certified", read(n.store.CA().KeyCertified(ctx, later[0].SPKI)), true)
	expect.Equal(t, "whether another key was", read(n.store.CA().KeyCertified(ctx, sampleHash)), false)

	opened := func(q audit.OpeningQuery) []uint64 {
		return indexesOf(n.openings(q), func(s audit.StoredOpenings) uint64 { return s.Index })
	}
	ends := n.openings(audit.OpeningsAt(7))[0].RetainUntil
	expect.Equal(t, "the openings of entry 7", opened(audit.OpeningsAt(7)), []uint64{7})
	expect.Equal(t, "the openings at the end of their retention", opened(audit.OpeningQuery{To: 8, Before: ends}), nil)
	expect.Equal(t, "the openings after it", opened(audit.OpeningQuery{To: 8, Before: ends.Add(time.Second)}), []uint64{7})

	head := n.ledger.Head()
	checkReaders(n, []any{n.store.History(), n.store.DB().Ledger()}, []any{
		ctx, uint64(0), uint64(3), head.Size, head, 9, audit.OpeningQuery{To: head.Size}, audit.OpeningsAt(7), &archive.Contents{},
	})
	for what, operation := range map[string]func() error{
		"Certificate":       func() error { return errorOf(n.store.CA().Certificate(ctx, sampleHash, []byte{2})) },
		"Evidence":          func() error { return errorOf(n.store.CA().Evidence(ctx, sampleHash, []byte{2})) },
		"CertificatesAfter": func() error { return errorOf(n.store.CA().CertificatesAfter(ctx, 0, 9)) },
		"IntentsOf":         func() error { return errorOf(n.store.Uses().IntentsOf(ctx, 1, math.MaxInt64, 9)) },
	} {
		n.eachFault(what, func() error {
			n.forget()
			return operation()
		}, "cache.(*Filter)", followsLog)
	}

	// A full page needs no further segment.
	n.store.SetArchive(archive.New(archive.Folder(t.TempDir())))
	expect.Equal(t, "one use, without the archive", read(n.store.Uses().IntentsOf(ctx, 1, math.MaxInt64, 1)), []uint64{512})

	var unreadable int
	n.openings(audit.OpeningQuery{To: head.Size, Unreadable: func(error) { unreadable++ }})
	expect.Equal(t, "the segments whose openings cannot be read", unreadable, 2)
}

func TestArchivedOpeningsAreErasedOnceTheyAreRecalled(t *testing.T) {
	n := newArchivedHistory(t)
	erase := audit.EraseOpenings{Refs: []audit.OpeningRef{{Index: 7, Tag: audit.TagAddress}, {Index: 256, Tag: audit.TagAddress}}}
	recall := func(index uint64) {
		n.eachFault("Recall", func() error {
			n.forget()
			return n.store.Recall(t.Context(), index)
		}, "dbstore.(*Tx).commitPostgres")
	}

	recall(7)
	expect.Error(t, "an erasure before the second recall", n.apply(erase), "entry 256 have gone to the archive")

	recall(257)
	erase.Refs[1].Index = 257
	n.must(n.apply(erase))
	remaining := indexesOf(n.openings(audit.OpeningQuery{To: math.MaxInt64}), func(s audit.StoredOpenings) uint64 { return s.Index })
	expect.Equal(t, "the remaining openings", remaining, []uint64{8})
}

func TestErasureKeepsTheOtherOpeningsOfAnEntry(t *testing.T) {
	dbfaults.Enable()
	r := newRecording(t)
	index := r.signIn(audit.Private{Tag: audit.TagAsked, Value: "jane"})
	erase := audit.EraseOpenings{Refs: []audit.OpeningRef{{Index: index, Tag: audit.TagAddress}}}

	r.must(r.apply(erase))
	expect.Equal(t, "the remaining opening", r.openings(audit.OpeningsAt(index))[0].Openings[0].Lines(), []string{"jane"})
	expect.ErrorIs(t, "the same erasure again", r.apply(erase), audit.ErrConflict)

	read(dbstore.Replay(t.Context(), r.snapshot, each(r.records()...)))
	expect.Equal(t, "the tables in which the backup differs", dbdiff.Tables(t, r.snapshot, r.copy()), nil)

	r.tamper("UPDATE opening SET data = 'x'")
	expect.ErrorIs(t, "an erasure in a damaged row", r.apply(erase), audit.ErrTampered)
	expect.ErrorIs(t, "reading it", r.store.Openings(t.Context(), audit.OpeningsAt(index), nil), audit.ErrTampered)
}

func TestRemainingEntriesAreProvedThroughTheSegments(t *testing.T) {
	n := newNodeWithArchive(t, nil)
	n.grow(audit.TileWidth)
	unannounced := n.ledger.Head()
	n.archiveTile(0, nil)

	remaining := func(head audit.Head, from uint64) (indexes []uint64, err error) {
		err = n.store.EachRemainingLeaf(t.Context(), head, from, func(i uint64, _ []byte, _ tlog.Hash) { indexes = append(indexes, i) })
		return indexes, err
	}
	const notRecorded = "does not record as archived"
	head := n.ledger.Head()

	expect.Equal(t, "the remaining entries", read(remaining(head, 0)), []uint64{0, 256})
	expect.Error(t, "a head before the segment's entry", errorOf(remaining(unannounced, 256)), notRecorded)

	n.commit()
	n.forcibly("UPDATE archive_stretch SET entry = 257")
	expect.Error(t, "another entry", errorOf(remaining(n.ledger.Head(), 0)), notRecorded)

	n.forcibly("UPDATE ledger_leaf SET leaf = 'x' WHERE idx = 0")
	expect.Error(t, "a changed entry that stays", errorOf(remaining(n.ledger.Head(), 0)), "one that stays in the table ledger_leaf")
	expect.Equal(t, "the entries after that segment", read(remaining(n.ledger.Head(), 256)), []uint64{256, 257})

	for _, c := range []struct{ statement, reason string }{
		{"UPDATE archive_stretch SET ends = 512", "different numbers from its record"},
		{"UPDATE archive_stretch SET begins = 1, ends = 256", "different numbers from its record"},
		{"UPDATE archive_stretch SET record = 'x'", "the record of an archive segment"},
	} {
		n.forcibly(c.statement)
		expect.Error(t, c.statement, errorOf(n.store.History().Newest(t.Context())), c.reason)
	}
}

func TestDecisionMayLeaveAsTheFirstEntryOfASegment(t *testing.T) {
	n := newNodeWithArchive(t, nodeSecret)
	n.wrap = nil
	n.must(n.start())

	n.grow(audit.TileWidth)
	n.must(n.decide())
	n.grow(2 * audit.TileWidth)
	n.archiveTile(0, nil)
	n.archiveTileExcept(audit.TileWidth, audit.TileWidth+1, nil)

	n.expectDecisions(0, audit.AllEntries, false)
}

func TestMalformedFilesOfTheArchiveAreTampering(t *testing.T) {
	n := newNodeWithArchive(t, nil)
	ctx := t.Context()
	n.issueByIntent(1, sampleTime.Add(-time.Hour))
	n.grow(audit.TileWidth)
	n.archiveTile(0, func(c *archive.Contents) {
		c.Certificates[0].DER = []byte("x")
		c.Checkpoints = []string{"origin\nx\nroot\n\n— origin AAAA\n"}
	})
	n.must(n.apply(archive.DropCertificates{Done: []uint64{2}, Before: sampleTime}))

	expect.ErrorIs(t, "Certificate", errorOf(n.store.CA().Certificate(ctx, sampleHash, []byte{1})), audit.ErrTampered)
	expect.ErrorIs(t, "CertificatesAfter", errorOf(n.store.CA().CertificatesAfter(ctx, 0, 9)), audit.ErrTampered)
	expect.ErrorIs(t, "Span", errorOf(n.store.History().Span(ctx, 0, 9)), audit.ErrTampered)
	expect.ErrorIs(t, "Checkpoints", n.store.Checkpoints(ctx, func(uint64, string, string) error { return nil }), audit.ErrTampered)
}

func TestChangeOfSecretTakesNoForeignRowOfTheArchive(t *testing.T) {
	n := newArchivedHistory(t)
	n.must(n.decide())
	n.beginChangeOfSecret()
	adopt := func() error { return n.store.Adopt(t.Context(), n.ledger, "a new secret") }

	for _, c := range []struct{ table, column, value string }{
		{"archive_stretch", "tag", "'x'"},
		{"archive_key", "secret", "'x'"},
		{"ledger_lasting", "idx", "idx + 9999 * (idx / 512)"},
	} {
		n.forcibly(fmt.Sprintf("CREATE TABLE earlier AS SELECT * FROM %s", c.table))
		n.forcibly(fmt.Sprintf("UPDATE %s SET %s = %s", c.table, c.column, c.value))
		expect.Error(t, "Adopt", adopt(), "written to the table "+c.table)

		restore := "DELETE FROM %[1]s; INSERT INTO %[1]s SELECT * FROM earlier; DROP TABLE earlier"
		n.forcibly(fmt.Sprintf(restore, c.table))
		n.beginChangeOfSecret()
	}

	n.must(adopt())
	n.expectDamaged()
	n.expectDecisions(512, math.MaxInt64, false, n.ledger.Head().Size-2)
	expect.Equal(t, "the archived openings", len(n.openings(audit.OpeningQuery{To: math.MaxInt64})), 3)

	n.forcibly("UPDATE archive_stretch SET entry = entry + 1")
	expect.Error(t, "a changed segment", errorOf(n.store.History().Newest(t.Context())), "not written with the database secret")
}

func TestRepairOfTheLogsLeavesArchivedEntriesOut(t *testing.T) {
	n := newNodeWithArchive(t, nil)
	n.grow(audit.TileWidth + 1)
	backups := []*dbstore.DB{n.backUp("")}
	n.archiveTile(0, nil)
	n.stop()
	n.forcibly("DELETE FROM ledger_leaf WHERE idx = 256; UPDATE ledger_leaf SET kind = 1 WHERE idx = 257")

	store := read(tables.Open(t.Context(), n.url))
	defer store.Close()
	n.eachFault("RepairLogs", func() error { return errorOf(store.RepairLogs(t.Context(), nil, backups)) })

	expect.Equal(t, "the stored entries", read(store.DB().Numbers(t.Context(), "SELECT idx FROM ledger_leaf ORDER BY idx")),
		[]uint64{0, 256, 257})
}

func TestTilesLeaveWithTheirBlockUnlessTheyHaveARecovery(t *testing.T) {
	n := newFaultyNode(t, nil)
	ctx := t.Context()
	read(n.ledger.Append(ctx, audit.Event(audit.OpRecovery, nil), archive.Put{To: archive.Block, Raw: []byte("{}")}))

	data := make([]byte, audit.TileWidth*tlog.HashSize)
	n.must(n.store.Update(ctx, func(tx audit.Tx) error {
		return tx.PutTiles([]audit.Tile{{N: 0, Data: data}, {N: 1, Data: data}, {N: audit.TileWidth, Data: data}})
	}))
	n.must(n.apply(archive.Cleared{To: archive.Block}))

	expect.Equal(t, "the tiles", read(n.store.DB().Numbers(ctx, "SELECT n FROM ledger_tile ORDER BY n")), []uint64{0, audit.TileWidth})
}
