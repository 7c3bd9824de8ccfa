package integrity

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"reflect"
	"slices"
	"time"

	"golang.org/x/mod/sumdb/tlog"

	"chancery/audit"
	"chancery/audit/archive"
)

// errOvertaken means that a pass is in the middle of a segment that has been archived since it began there.
var errOvertaken = errors.New("the entries that were being read have been archived")

// archivedAt returns the segment that begins with the next entry, if that entry is archived. The record of a segment is only a row, which
// anyone who can write to the database could invent, so it is checked against the entry that announces it.
func (v *verifier) archivedAt(ctx context.Context) (s archive.Segment, archived bool, err error) {
	next := v.edge.Size()
	s, err = v.src.Archive.SegmentAt(ctx, next)
	switch {
	case errors.Is(err, audit.ErrNotFound):
		return s, false, v.checkArchiveEnds(ctx)
	case errors.Is(err, audit.ErrTampered):
		return s, false, violate(next, "%v", err)
	case err != nil:
		return s, false, err
	case next > v.archived:
		// The archive has no gaps. So either the entries just read have been archived meanwhile, or the record is forged.
		if _, err := v.src.Archive.SegmentAt(ctx, v.archived); !errors.Is(err, audit.ErrNotFound) {
			return s, false, cmp.Or(err, errOvertaken)
		}
		return s, false, violate(next, "the database has a record of archived %s, and none of the entries before them", s)
	}

	announcedAfterwards := s.Entry >= s.To && s.Entry < v.head.Size
	if s.From != next || !announcedAfterwards {
		return s, false, violate(next, "the database has a record of archived %s that does not fit the audit log", s)
	}

	if err := v.checkNoOverlap(ctx, s); err != nil {
		return s, false, err
	}

	var entry audit.Leaf
	err = v.src.Ledger.StoredLeaves(ctx, s.Entry, s.Entry+1, func(l audit.StoredLeaf) error {
		entry, _ = audit.DecodeLeaf(l.Bytes) // the pass checks it when it gets there
		return nil
	})
	if err != nil {
		return s, false, err
	}
	if !s.AnnouncedBy(entry) {
		return s, false, violate(s.Entry, "the record of the archived %s is not the one that it commits to", s)
	}

	// Certificates that expired before the horizon may leave the database. So the horizon advances only as far as the entries' dates.
	goesBack := s.Horizon.Before(v.horizon)
	advancesTooFar := s.Horizon.After(v.horizon) && s.Horizon.After(s.Summary.Last)
	if goesBack || advancesTooFar {
		return s, false, violate(s.Entry, "it lets certificates leave that had not expired by the date of the archived %s", s)
	}

	v.horizon = s.Horizon
	return s, true, nil
}

// checkNoOverlap checks that no other archive segment begins inside s. A pass would step over it, and yet readers would use it.
func (v *verifier) checkNoOverlap(ctx context.Context, s archive.Segment) error {
	last, err := v.src.Archive.SegmentAt(ctx, s.To-1)
	switch {
	case errors.Is(err, audit.ErrNotFound), errors.Is(err, audit.ErrTampered): // the other archive segment ends earlier, or is malformed
	case err != nil:
		return err
	case last.From == s.From:
		return nil
	}
	return violate(s.From, "the database has a second record for some of the archived %s", s)
}

// checkAnnouncement checks that each audit.OpArchive entry continues where the previous such entry ended, so that no entry is archived
// twice. A node compares a segment with the archive only once, and would trust a second record of it.
func (v *verifier) checkAnnouncement(index uint64, l audit.Leaf) error {
	if l.Op != audit.OpArchive {
		return nil
	}
	from, to := archive.Announced(l)
	if from != v.announced || to <= from {
		return violate(index, "it archives the entries from %d on, but the archive ended at %d", from, v.announced)
	}
	v.announced = to
	return nil
}

// checkArchiveEnds checks that no segment follows the entries that are not archived. No pass would reach such a segment, and yet its
// horizon would count.
func (v *verifier) checkArchiveEnds(ctx context.Context) error {
	newest, err := v.src.Archive.Newest(ctx)
	switch {
	case errors.Is(err, audit.ErrNotFound):
		return nil
	case errors.Is(err, audit.ErrTampered):
		return violate(v.edge.Size(), "%v", err)
	case err != nil:
		return err
	case newest.To > v.edge.Size():
		return violate(v.edge.Size(), "the database has a record of archived %s, and none of the entries before them", newest)
	}

	return nil
}

// checkLeftovers checks the hashes of archived entries that have yet to be deleted from the database. Readers prefer those rows
// to the archive, so they must be right too.
func (v *verifier) checkLeftovers(ctx context.Context, hashes map[uint64]tlog.Hash) error {
	var tile audit.Tile
	for _, index := range slices.Sorted(maps.Keys(hashes)) {
		if n := index / audit.TileWidth; tile.Data == nil || tile.N != n {
			data, err := v.src.Ledger.Tile(ctx, 0, n)
			if err != nil {
				return err
			}

			root, err := audit.TileRoot(ctx, v.src.Ledger, v.head.Size, n)
			if err != nil {
				return err
			}

			tile = audit.Tile{N: n, Data: data}
			if len(data) != audit.TileWidth*tlog.HashSize || tile.Root() != root {
				return violate(index, "its tile does not hash to the tree")
			}
		}

		if hashes[index] != tlog.Hash(tile.Data[index%audit.TileWidth*tlog.HashSize:]) {
			return violate(index, "it does not have the hash that its tile gives it")
		}
	}

	return nil
}

// readKept checks what the database still has of an archive segment against its summary. It returns the entries that stay in the database,
// and all the segment's certificates that are still there.
func (v *verifier) readKept(ctx context.Context, s archive.Segment) (kept []audit.StoredLeaf, arts map[uint64]Artefact, err error) {
	var hash archive.KeptHasher
	leftovers := map[uint64]tlog.Hash{}
	err = v.src.Ledger.StoredLeaves(ctx, s.From, s.To, func(l audit.StoredLeaf) error {
		switch {
		case s.Summary.Keeps(l.Index):
			kept = append(kept, l)
			hash.Add(l.Index, l.Bytes)
		case s.Cleared:
			return violate(l.Index, "the database has a row for it, although it has left for the archive")
		default:
			leftovers[l.Index] = audit.LeafHash(l.Bytes)
		}
		return nil
	})
	if err != nil {
		return nil, nil, err
	}

	for i, index := range s.Summary.Kept {
		if i >= len(kept) || kept[i].Index != index {
			return nil, nil, violate(index, "it is missing")
		}
	}

	if hash.Sum() != s.Summary.KeptHash {
		return nil, nil, violate(s.From, "of the archived %s, one that stays in the database was changed", s)
	}

	newest, err := v.src.Archive.Newest(ctx)
	if err != nil {
		return nil, nil, err
	}

	// Only the newest archive segment can still be waiting for its rows to be deleted.
	if !s.Cleared && s.To != newest.To {
		return nil, nil, violate(s.From, "the archived %s are marked as still in the database, although later ones are archived", s)
	}
	if err := v.checkLeftovers(ctx, leftovers); err != nil {
		return nil, nil, err
	}

	// A certificate outlives its entries in the database until it expires. The summary has a hash over the certificates of each day of
	// expiry.
	arts = map[uint64]Artefact{}
	days := expiringHashes{}
	err = v.src.Certificates.Artefacts(ctx, s.From, s.To, func(a Artefact) error {
		if err := putUnique(arts, a.Done, a); err != nil {
			return err
		}
		if s.Summary.Keeps(a.Done) {
			return nil
		}
		if a.Odd != "" {
			return violate(a.Done, "column %s of certificate %x is not what was recorded", a.Odd, a.Serial)
		}

		days.add(a)
		return nil
	})
	if err != nil {
		return nil, nil, withPromise("P3", err)
	}
	if !slices.Equal(unexpired(days.sums(), newest.Horizon), unexpired(s.Summary.Expiring, newest.Horizon)) {
		return nil, nil, withPromise("P3", violate(s.From, "the certificates in the database are not those of the archived %s", s).
			In("certificate"))
	}

	return kept, arts, nil
}

// unexpired drops the days whose certificates may have left the database.
func unexpired(days []archive.Expiring, horizon time.Time) []archive.Expiring {
	return slices.DeleteFunc(slices.Clone(days), func(e archive.Expiring) bool { return e.Day < archive.Day(horizon) })
}

// passBySummary passes an archived segment without reading the archive: the entries that stay and the summary stand in for it. Each node
// checks once that the summary is true, with [CheckCopy]. The caller checks the notes, once it has read all entries that they cover.
//
// The sweeper trusts a segment's summary until this node has read the segment once. Missing files raise the alarm archive-unverified
// and fail "audit verify", but signing continues. The sweeper also skips the rows of certificates that had expired by the date of the
// newest archived entry, which "audit verify" does check.
func (v *verifier) passBySummary(ctx context.Context, s archive.Segment) error {
	kept, arts, err := v.readKept(ctx, s)
	if err != nil {
		return err
	}
	maps.DeleteFunc(arts, func(done uint64, _ Artefact) bool { return !s.Summary.Keeps(done) })
	if err := checkReserved(ctx, v.src, s.From, s.To); err != nil {
		return err
	}

	if err := v.skipTiles(ctx, s); err != nil {
		return err
	}

	// The segment's index of uses is in the archive. v.src need not be restored, because the next step brings its own source.
	tokens := v.tally.tokens()
	v.rows.gaps = true
	v.src.Uses = archivedIndex{}

	for _, l := range kept {
		if signedApprovalNamesRoot(l.Bytes) {
			if v.rows.approvals.root, err = audit.RootAt(ctx, v.src.Ledger, v.head.Size, l.Index); err != nil {
				return err
			}
		}
		if err := v.checkEntry(ctx, l, audit.LeafHash(l.Bytes), arts); err != nil {
			return err
		}
	}

	v.rows.gaps = false
	for done := range arts {
		return withPromise("P3", violate(done, "a certificate names it as its done leaf, which it is not"))
	}
	if err := v.rows.revocations.checkPage(ctx, v.src, s.From, s.To); err != nil {
		return withPromise("P4", err)
	}

	v.tally.addArchived(s.Summary, tokens)

	// The archive segment's checkpoints have left too. The summary keeps the checkpoints that a later checkpoint key may need in order to
	// count.
	for _, note := range s.Summary.Vouching {
		if _, err := v.signers.add(note); err != nil {
			return violate(s.From, "a checkpoint of the archived %s is not signed by the audit log's key: %v", s, err)
		}
	}

	v.archived = s.To
	v.segments++
	return nil
}

// skipTiles adds the tiles of an archive segment to the tree. The checkpoints after it show whether they are right.
func (v *verifier) skipTiles(ctx context.Context, s archive.Segment) error {
	for n := s.From / audit.TileWidth; n < s.To/audit.TileWidth; n++ {
		root, err := audit.TileRoot(ctx, v.src.Ledger, v.head.Size, n)
		if errors.Is(err, audit.ErrNotFound) || errors.Is(err, audit.ErrTampered) {
			return violate(n*audit.TileWidth, "its tile: %v", err)
		}
		if err != nil {
			return err
		}

		for _, t := range v.edge.AddTile(root) {
			if err := v.checkTile(ctx, t); err != nil {
				return err
			}
		}
	}

	return nil
}

// readArchived checks an archived segment like any other entries, reading them from the archive.
func (v *verifier) readArchived(ctx context.Context, s archive.Segment) error {
	c, err := v.src.Archive.Contents(ctx, s.Record)
	if err != nil {
		return v.passUnread(ctx, s, err)
	}
	if err := CheckCopy(ctx, v.src.Ledger, v.head.Size, s.Record, c); err != nil {
		return err
	}
	if err := v.checkKeptRows(ctx, s, c); err != nil {
		return err
	}

	if s.Personal.KeyState != archive.KeyKnown {
		v.openings.keyless = append(v.openings.keyless, Unread{s.From, s.To})
		v.report.Keyless += s.To - s.From
	}

	live := v.src
	defer func() { v.src = live }()

	copied := copySource{LedgerReader: live.Ledger, CertificateReader: live.Certificates, contents: c}
	v.src.Ledger = copied
	v.src.Certificates = copied
	v.src.Uses = archivedIndex{}
	if err := v.checkPage(ctx, s.From, s.To); err != nil {
		return err
	}

	// The row of a serial number may leave the database with its entry, so the final check must not demand it.
	for intent := s.From; intent < s.To; intent++ {
		r, reserves := v.rows.serials[intent]
		if reserves && !s.Summary.Keeps(intent) {
			r.archived = true
			v.rows.serials[intent] = r
		}
	}

	v.archived = s.To
	v.segments++
	return nil
}

// checkKeptRows checks what the database still has of an archive segment, as the sweeper does, and the expired certificates too.
func (v *verifier) checkKeptRows(ctx context.Context, s archive.Segment, c *archive.Contents) error {
	_, arts, err := v.readKept(ctx, s)
	if err != nil {
		return err
	}

	for _, cert := range c.Certificates {
		row, stored := arts[cert.Done]
		mustMatch := stored || s.Summary.Keeps(cert.Done)
		if mustMatch && !reflect.DeepEqual(row, archivedArtefact(cert)) {
			return withPromise("P3", violate(cert.Done, "the stored certificate %s is missing or was changed", cert.Serial))
		}
		delete(arts, cert.Done)
	}

	for done := range arts {
		return withPromise("P3", violate(done, "a certificate names it as its done leaf, which it is not"))
	}

	return checkReserved(ctx, v.src, s.From, s.To)
}

// copySource serves entries and certificates from the copy of an archive segment.
type copySource struct {
	LedgerReader
	CertificateReader
	contents *archive.Contents
}

func (s copySource) StoredLeaves(_ context.Context, from, to uint64, fn func(audit.StoredLeaf) error) error {
	for index := from; index < to; index++ {
		raw := s.contents.Leaves[index-s.contents.From]
		l, err := audit.DecodeLeaf(raw)
		if err != nil {
			return violate(index, "%v", err)
		}
		if err := fn(audit.StoredLeaf{Index: index, Kind: l.Kind, Closes: l.Closes, Bytes: raw}); err != nil {
			return err
		}
	}

	return nil
}

func (s copySource) Artefacts(_ context.Context, _, _ uint64, fn func(Artefact) error) error {
	for _, c := range s.contents.Certificates {
		if err := fn(archivedArtefact(c)); err != nil {
			return err
		}
	}
	return nil
}

// archivedIndex stands in for the index of uses of an archive segment, and reports every subject as indexed. [archive.Archive.Read]
// compares the real index with the entries.
type archivedIndex struct{}

func (archivedIndex) IndexedUses(_ context.Context, _ uint64, subjects []int64) (int, error) {
	return len(subjects), nil
}
