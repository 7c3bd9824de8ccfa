package integrity

import (
	"context"
	"slices"
	"testing"
	"time"

	"chancery/audit"
	"chancery/audit/archive"
	"chancery/test/kit/expect"
	"chancery/test/kit/inject"
)

// fillSegment fills the current tile, and copies its entries to the archive.
func (l *testLog) fillSegment(certificates ...archive.Certificate) *archive.Contents {
	c := &archive.Contents{From: uint64(len(l.contents)) * audit.TileWidth, Certificates: certificates}
	l.fillTo(c.From + audit.TileWidth)
	for _, leaf := range l.leaves[c.From:] {
		c.Leaves = append(c.Leaves, leaf.Bytes)
	}

	c.Checkpoints = []string{l.signedBy(testKey, l.head).note}
	l.contents[c.From] = c
	return c
}

// announce records an archive segment, and deletes the rows of the entries that leave the database.
func (l *testLog) announce(c *archive.Contents) {
	record := archive.Record{From: c.From, To: c.To(), Horizon: yesterday, Summary: must(Summarize(c))}
	entry, put, err := record.Announce()
	if err != nil {
		l.t.Fatal(err)
	}

	index := l.event("announcement", audit.OpArchive, tagsOf(entry.Fields))
	l.segments = append(l.segments, archive.Segment{Record: record, Raw: put.Raw, Entry: index, Cleared: true})
	for i := c.From; i < c.To(); i++ {
		l.deleted[i] = !record.Summary.Keeps(i)
	}
}

// archivedLog has two archive segments. Entries 1 to 3 stay in the database, and the certificate's entries 4 and 5 leave it.
func archivedLog(l *testLog) {
	l.begin("sign-root root")
	l.event("kept", audit.OpConfig, nil)
	root := l.issue("", 1, true, tags{audit.TagGrant: l.genesisGrant})
	l.announce(l.fillSegment(root, l.issue("", 2, false, nil)))
	l.announce(l.fillSegment())
}

func TestChangedArchiveRecordsAreReported(t *testing.T) {
	const tampered = "entry 0: audit log was changed outside the server"
	checkTampering(t, byBoth, archivedLog, map[string]tampering{
		"malformed":     then(tampered, func(l *testLog) { l.segmentErr = audit.ErrTampered }),
		"first deleted": then("none of the entries before them", func(l *testLog) { l.segments = l.segments[1:] }),
		"early entry":   then("does not fit the audit log", func(l *testLog) { l.segments[0].Entry = 1 }),
		"future entry":  then("does not fit the audit log", func(l *testLog) { l.segments[0].Entry = l.head.Size }),
		"overlap":       then("a second record", func(l *testLog) { l.segments[1].From-- }),
		"other record":  field("announcement", audit.TagSubject, otherHash, "not the one that it commits to"),
		"other files":   field("announcement", audit.TagManifest, otherHash, "not the one that it commits to"),
		"other range":   field("announcement", audit.TagCount, 1, "not the one that it commits to"),
		"late horizon":  then("had not expired", func(l *testLog) { l.segments[1].Horizon = tomorrow }),
		"early horizon": then("had not expired", func(l *testLog) { l.segments[1].Horizon = time.Time{} }),
		"not cleared":   then("marked as still in the database", func(l *testLog) { l.segments[0].Cleared = false }),
		"gap":           extra(audit.OpArchive, tags{audit.TagCovers: 1024, audit.TagCount: 256}, "the archive ended at 512"),
		"empty range":   extra(audit.OpArchive, tags{audit.TagCovers: 512, audit.TagCount: 0}, "the archive ended at 512"),
		"starts too early": then("does not fit the audit log", func(l *testLog) {
			l.segments[1].From--
			slices.Reverse(l.segments)
		}),
		"newest malformed": then(tampered, func(l *testLog) {
			l.segments = nil
			l.newestErr = audit.ErrTampered
		}),
	})
}

func TestChangedRowsOfArchivedEntriesAreReported(t *testing.T) {
	checkTampering(t, byBoth, archivedLog, map[string]tampering{
		"entry returns": then("although it has left for the archive", func(l *testLog) { l.deleted[4] = false }),
		"entry deleted": then("entry 1: it is missing", func(l *testLog) { l.deleted[1] = true }),
		"entry changed": then("stays in the database was changed", func(l *testLog) { l.leaves[1].Bytes = l.leaves[9].Bytes }),
		"invalid entry": field("kept", audit.TagGrant, otherHash, "was never made"),
		"all deleted": then("entry 1: it is missing", func(l *testLog) {
			for _, index := range l.segments[0].Summary.Kept[1:] {
				l.deleted[index] = true
			}
		}),
		"column":           then("column names", func(l *testLog) { l.certificates[1].Odd = "names" }),
		"certificate":      then("not those of the archived", func(l *testLog) { l.certificates[1].Hash = otherHash }),
		"CA certificate":   then("the stored certificate 01", func(l *testLog) { l.certificates[0].Hash = otherHash }),
		"duplicate":        then("two rows", func(l *testLog) { l.certificates = slices.Repeat(l.certificates, 2) }),
		"revocation added": then("which no entry does", func(l *testLog) { l.revocations = []RevocationRow{{Leaf: 1}} }),
		"certificate added": then("names it as its done leaf", func(l *testLog) {
			l.certificates = append(l.certificates, Artefact{Done: 1, Serial: []byte{1}})
		}),
		"serial deleted": then("it could be reused", func(l *testLog) { l.serials = nil }),
	})
}

func TestChangedArchiveFilesAreReported(t *testing.T) {
	checkTampering(t, byCommand, archivedLog, map[string]tampering{
		"certificate": then("that it records is missing", func(l *testLog) { l.contents[0].Certificates[1].DER = nil }),
		"entry":       then("does not hash to the tree", func(l *testLog) { l.contents[0].Leaves[9] = l.leaves[1].Bytes }),
		"summary":     then("not what the archive has", func(l *testLog) { l.segments[0].Summary.Nodes = nil }),
		"checkpoint": then("a checkpoint of other entries", func(l *testLog) {
			c := l.fillSegment()
			c.Checkpoints[0] = l.signedBy(testKey, audit.Head{Size: c.To()}).note
			l.announce(c)
		}),
	})
}

// leftover is an archived entry whose row is not deleted yet.
const leftover = 300

func unclearedSegment(l *testLog) {
	archivedLog(l)
	l.segments[1].Cleared = false
	l.deleted[leftover] = false
}

func TestSweeperChecksArchivedEntriesWithoutTheirFiles(t *testing.T) {
	scenario := func(l *testLog) {
		unclearedSegment(l)
		l.contents = nil
	}

	checkTampering(t, bySweeper, scenario, map[string]tampering{
		"tile deleted":   then("its tile: not found", func(l *testLog) { delete(l.tiles, [2]uint64{0, 0}) }),
		"tile truncated": then("its tile: ", func(l *testLog) { l.tiles[[2]uint64{0, 0}] = otherHash[:] }),
		"leftover entry": then("the hash that its tile gives it", func(l *testLog) { l.leaves[leftover].Bytes = nil }),
		"leftover tile": then("its tile does not hash to the tree", func(l *testLog) {
			first := audit.Tile{Data: l.tiles[[2]uint64{0, 0}]}.Root()
			l.tiles[[2]uint64{1, 0}] = slices.Concat(first[:], otherHash[:])
		}),
		"leftover tile truncated": then("its tile does not hash to the tree", func(l *testLog) {
			first := audit.Tile{Data: l.tiles[[2]uint64{0, 0}]}.Root()
			second := audit.Tile{Data: l.tiles[[2]uint64{0, 1}]}.Root()
			l.tiles[[2]uint64{1, 0}] = slices.Concat(first[:], second[:])
			l.tiles[[2]uint64{0, 1}] = second[:]
		}),
		"forged checkpoint": then("a checkpoint of the archived entries 0 to 255 is not signed", func(l *testLog) {
			l.segments[0].Summary.Vouching[0] = l.signedBy(otherKey, l.head).note
		}),
	})
}

func TestSweeperReportsASegmentWithoutPredecessor(t *testing.T) {
	l := newLog(t)
	l.begin()
	l.fillSegment()
	s := l.sweeper()
	s.advanceFront(t.Context())
	expect.Outcome(t, "before the segment", s.ledger.Broken(), "")

	l.announce(l.fillSegment())
	s.advanceFront(t.Context())
	expect.Error(t, "after the segment", s.ledger.Broken(), "none of the entries before them")
}

func TestSummarizeRefusesInconsistentContents(t *testing.T) {
	summarize := func(l *testLog) error {
		_, err := Summarize(l.contents[0])
		return err
	}
	scenario := func(l *testLog) {
		l.begin()
		l.fillSegment(l.issue("leaf", 1, false, nil))
	}

	checkTampering(t, verifiers{"Summarize": summarize}, scenario, map[string]tampering{
		"malformed entry": then("invalid leaf", func(l *testLog) { l.contents[0].Leaves[9] = nil }),
		"closed twice":    then("not an open intent", func(l *testLog) { l.contents[0].Leaves[9] = l.leaves[2].Bytes }),
		"no intent":       then("not an open intent", func(l *testLog) { l.contents[0].Leaves[1] = l.leaves[9].Bytes }),
		"other evidence":  then("the evidence", func(l *testLog) { l.contents[0].Evidence = []archive.Indexed{{Index: 1}} }),
		"no certificate":  then("that it records is missing", func(l *testLog) { l.contents[0].Certificates = nil }),
		"other hash":      field("leaf done", audit.TagArtefact, otherHash, "is not what is stored for it"),
		"other intent":    then("is not what is stored for it", func(l *testLog) { l.contents[0].Certificates[0].Intent-- }),
		"closes itself":   then("not an open intent", func(l *testLog) { l.contents[0].Leaves[1] = l.leaves[2].Bytes }),
		"duplicate":       then("two rows", func(l *testLog) { l.contents[0].Certificates = slices.Repeat(l.contents[0].Certificates, 2) }),
		"other content":   field("leaf", audit.TagTBSHash, otherHash, "not the one that was recorded"),
	})
}

func TestWhatIsLeftListsTheSegmentsThatCannotBeRead(t *testing.T) {
	for name, c := range map[string]struct {
		lost []uint64
		want []Unread
	}{
		"none":       {},
		"the first":  {[]uint64{0}, []Unread{{0, 256}}},
		"the second": {[]uint64{256}, []Unread{{256, 512}}},
		"both":       {[]uint64{0, 256}, []Unread{{0, 512}}},
	} {
		l := newLog(t)
		l.begin()
		first := l.fillSegment()
		l.checkpoint(l.head)
		l.announce(first)
		l.announce(l.fillSegment())
		for _, from := range c.lost {
			delete(l.contents, from)
		}

		_, unread, err := WhatIsLeft(t.Context(), l.source(), nil)
		expect.Outcome(t, "WhatIsLeft without "+name, err, "")
		expect.Equal(t, "the unread entries without "+name, unread, c.want)
		expect.Equal(t, "whether Ledger fails without "+name, archive.IsLost(verifyOffline(l)), c.lost != nil)

		l.checkpoint(audit.Head{Size: l.head.Size})
		_, _, err = WhatIsLeft(t.Context(), l.source(), nil)
		expect.Error(t, "a later false checkpoint without "+name, err, "do not hash to the checkpoint")
	}
}

func TestCertificatesMayLeaveOnlyAfterTheirLastDay(t *testing.T) {
	days := []archive.Expiring{{Day: archive.Day(yesterday)}, {Day: archive.Day(today)}, {Day: archive.Day(tomorrow)}}
	expect.Equal(t, "the days that must be in the database", unexpired(days, today), days[1:])
}

func TestCancelledPassTakesNoSegmentForLost(t *testing.T) {
	l := newLog(t)
	archivedLog(l)
	clear(l.contents)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()

	_, unread, err := WhatIsLeft(ctx, l.source(), nil)
	expect.ErrorIs(t, "WhatIsLeft", err, archive.ErrUnreadable)
	expect.Equal(t, "the unread entries", unread, nil)
}

func TestSegmentThatFillsABlockReportsEachFailedReadOfATile(t *testing.T) {
	l := newLog(t)
	for range archive.Block {
		for _, tile := range l.edge.Add(otherHash) {
			l.tiles[[2]uint64{uint64(tile.Level), tile.N}] = tile.Data
		}
	}

	err := inject.EachFault(t, "skipTiles", func() error {
		v := newVerifier(l.source())
		v.head = l.edge.Head()
		return v.skipTiles(t.Context(), archive.Segment{To: archive.Block})
	})
	expect.Outcome(t, "skipTiles", err, "")
}

func TestReadOfACopyEndsAtTheFirstError(t *testing.T) {
	l := newLog(t)
	archivedLog(l)
	copied := copySource{contents: l.contents[0]}
	refuse := func(audit.StoredLeaf) error { return inject.ErrInjected }
	refuseCertificate := func(Artefact) error { return inject.ErrInjected }

	expect.ErrorIs(t, "StoredLeaves", copied.StoredLeaves(t.Context(), 0, 2, refuse), inject.ErrInjected)
	expect.ErrorIs(t, "Artefacts", copied.Artefacts(t.Context(), 0, 9, refuseCertificate), inject.ErrInjected)

	copied.contents.Leaves[1] = nil
	expect.Error(t, "StoredLeaves of a malformed entry", copied.StoredLeaves(t.Context(), 1, 2, refuse), "invalid leaf")
}

func TestCopyWhoseSummaryCannotBeEncodedDoesNotPass(t *testing.T) {
	l := newLog(t)
	l.begin()
	l.now = time.Date(10000, 1, 1, 0, 0, 0, 0, time.UTC)
	c := l.fillSegment()
	record := archive.Record{To: c.To(), Summary: must(Summarize(c))}

	expect.Error(t, "CheckCopy", CheckCopy(t.Context(), l, l.head.Size, record, c), "encoding the summary")
}
