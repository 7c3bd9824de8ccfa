package integrity

import (
	"bytes"
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"chancery/audit"
	"chancery/audit/archive"
	"chancery/test/kit/inject"
)

// database is a [Source] in memory. It has no constraints, so a test can change any row. Each read is an [inject.Point].
type database struct {
	head        audit.Head
	leaves      []audit.StoredLeaf
	deleted     map[uint64]bool      // the entries that have no row
	tiles       map[[2]uint64][]byte // by level and number
	openIntents map[uint64]string    // the node, by index
	checkpoints []checkpointRow
	openings    []audit.StoredOpenings
	recoveries  []uint64
	beyondHead  int
	unindexed   int               // how many uses of each batch the index lacks
	keptNotes   map[uint64]uint64 // by intent: the erasure that keeps its remaining notes

	certificates []Artefact
	serials      []SerialRow
	issuers      []IssuerRow
	revocations  []RevocationRow
	releases     []ReleaseRow
	blocked      []BlockedRow
	crls         []CRLRow
	crl          []byte

	keys       []KeyRow
	hsms       []HSMRow
	recipients []RecipientRow
	backups    []BackupRow

	userLists []audit.UserListRow
	proposals []ProposalRow
	votes     []VoteRow
	policies  []PolicyRow

	segments   []archive.Segment
	contents   map[uint64]*archive.Contents // by first entry
	segmentErr error                        // of SegmentAt
	newestErr  error                        // of Newest
}

type checkpointRow struct {
	size       uint64
	body, note string
}

func (d *database) source() Source {
	return Source{Ledger: d, Certificates: d, Revocations: d, Cluster: d, Approvals: d, Uses: d, Ranges: d, Archive: d}
}

func eachRow[R any](rows []R, fn func(R) error) error {
	if err := inject.Point("a query"); err != nil {
		return err
	}
	for _, row := range rows {
		if err := fn(row); err != nil {
			return err
		}
	}
	return nil
}

func where[R any](rows []R, matches func(R) bool) []R {
	return slices.DeleteFunc(slices.Clone(rows), func(row R) bool { return !matches(row) })
}

func lastRow[R any](rows []R) (row R, err error) {
	if len(rows) == 0 {
		return row, notFound()
	}
	return answer(rows[len(rows)-1])
}

// answer returns the result of a query for one value, unless it is the query's turn to fail.
func answer[T any](value T) (none T, err error) {
	if err := inject.Point("a query"); err != nil {
		return none, err
	}
	return value, nil
}

// notFound is answer for a query that finds nothing.
func notFound() error { return cmp.Or(inject.Point("a query"), audit.ErrNotFound) }

func (d *database) Snapshot(_ context.Context, fn func(Source) error) error { return fn(d.source()) }
func (d *database) Head(context.Context) (audit.Head, error)                { return answer(d.head) }
func (d *database) Recoveries(context.Context) ([]uint64, error)            { return answer(d.recoveries) }
func (d *database) UserListRows(context.Context) ([]audit.UserListRow, error) {
	return answer(d.userLists)
}

func (d *database) Beyond(context.Context, uint64) (int, string, error) {
	return d.beyondHead, "ledger_leaf", inject.Point("a query")
}

func (d *database) Leaves(_ context.Context, from, to uint64, fn func(uint64, []byte) error) error {
	return eachRow(d.leaves[from:to], func(l audit.StoredLeaf) error { return fn(l.Index, l.Bytes) })
}

func (d *database) StoredLeaves(_ context.Context, from, to uint64, fn func(audit.StoredLeaf) error) error {
	return eachRow(where(d.leaves[from:to], func(l audit.StoredLeaf) bool { return !d.deleted[l.Index] }), fn)
}

func (d *database) Tile(_ context.Context, level int, n uint64) ([]byte, error) {
	data, ok := d.tiles[[2]uint64{uint64(level), n}]
	if !ok {
		return nil, notFound()
	}
	return answer(data)
}

func (d *database) OpenRows(_ context.Context, fn func(uint64, string) error) error {
	return eachRow(slices.Sorted(maps.Keys(d.openIntents)), func(index uint64) error { return fn(index, d.openIntents[index]) })
}

func (d *database) Checkpoints(ctx context.Context, fn func(uint64, string, string) error) error {
	return d.CheckpointsBetween(ctx, 0, audit.NoIndex, fn)
}

func (d *database) CheckpointsBetween(_ context.Context, from, to uint64, fn func(uint64, string, string) error) error {
	rows := where(d.checkpoints, func(c checkpointRow) bool { return c.size >= from && c.size <= to })
	return eachRow(rows, func(c checkpointRow) error { return fn(c.size, c.body, c.note) })
}

func (d *database) LastCheckpoint(context.Context) (string, error) {
	row, err := lastRow(where(d.checkpoints, func(c checkpointRow) bool { return c.note != "" }))
	return row.note, err
}

func (d *database) Openings(_ context.Context, q audit.OpeningQuery, fn func(audit.StoredOpenings) error) error {
	if erasure, ok := d.keptNotes[q.Entry]; ok {
		q = audit.OpeningsAt(erasure)
	}
	return eachRow(where(d.openings, func(o audit.StoredOpenings) bool { return o.Index >= q.From && o.Index < q.To }), fn)
}

func (d *database) IndexedUses(_ context.Context, _ uint64, subjects []int64) (int, error) {
	return answer(len(subjects) - d.unindexed)
}

func (d *database) Unreserved(ctx context.Context, from, to uint64, fn func(uint64, []byte) error) error {
	return d.Artefacts(ctx, from, to, func(a Artefact) error {
		if slices.ContainsFunc(d.serials, func(s SerialRow) bool { return bytes.Equal(s.Serial, a.Serial) }) {
			return nil
		}
		return fn(a.Done, a.Serial)
	})
}

func (d *database) RevocationRow(_ context.Context, _ [32]byte, serial []byte) (RevocationRow, error) {
	return lastRow(where(d.revocations, func(r RevocationRow) bool { return bytes.Equal(r.Serial, serial) }))
}

func (d *database) ReleaseRow(_ context.Context, _ [32]byte, serial []byte) (ReleaseRow, error) {
	return lastRow(where(d.releases, func(r ReleaseRow) bool { return bytes.Equal(r.Serial, serial) }))
}

func (d *database) BlockedRow(_ context.Context, spki [32]byte) (BlockedRow, error) {
	return lastRow(where(d.blocked, func(r BlockedRow) bool { return r.SPKI == spki }))
}

func (d *database) ShardRevocations(_ context.Context, _ [32]byte, shard uint64, fn func(RevocationRow) error) error {
	return eachRow(where(d.revocations, func(r RevocationRow) bool { return shard == 0 || r.Shard == shard }), fn)
}

func (d *database) ShardEnds(context.Context, [32]byte, uint64) (time.Time, error) {
	return answer(nextYear)
}

func (d *database) CRLBytes(context.Context, [32]byte, uint64, bool) ([]byte, error) {
	return answer(d.crl)
}

func (d *database) SegmentAt(_ context.Context, index uint64) (archive.Segment, error) {
	if d.segmentErr != nil {
		return archive.Segment{}, d.segmentErr
	}
	return lastRow(where(d.segments, func(s archive.Segment) bool { return index >= s.From && index < s.To }))
}

func (d *database) Newest(context.Context) (archive.Segment, error) {
	if d.newestErr != nil {
		return archive.Segment{}, d.newestErr
	}
	return lastRow(d.segments)
}

func (d *database) Contents(_ context.Context, r archive.Record) (*archive.Contents, error) {
	if d.contents[r.From] == nil {
		return nil, &archive.FileError{Cause: archive.ErrMissing}
	}
	return answer(d.contents[r.From])
}

func (d *database) Artefacts(_ context.Context, from, to uint64, fn func(Artefact) error) error {
	return eachRow(where(d.certificates, func(r Artefact) bool { return r.Done >= from && r.Done < to }), fn)
}

func (d *database) RevocationRows(_ context.Context, from, to uint64, fn func(RevocationRow) error) error {
	return eachRow(where(d.revocations, func(r RevocationRow) bool { return r.Leaf >= from && r.Leaf < to }), fn)
}

func (d *database) ReleaseRows(_ context.Context, from, to uint64, fn func(ReleaseRow) error) error {
	return eachRow(where(d.releases, func(r ReleaseRow) bool { return r.Leaf >= from && r.Leaf < to }), fn)
}

func (d *database) BlockedRows(_ context.Context, from, to uint64, fn func(BlockedRow) error) error {
	return eachRow(where(d.blocked, func(r BlockedRow) bool { return r.Leaf >= from && r.Leaf < to }), fn)
}

func (d *database) SerialRows(_ context.Context, fn func(SerialRow) error) error {
	return eachRow(d.serials, fn)
}

func (d *database) IssuerRows(_ context.Context, fn func(IssuerRow) error) error {
	return eachRow(d.issuers, fn)
}

func (d *database) CRLRows(_ context.Context, fn func(CRLRow) error) error {
	return eachRow(d.crls, fn)
}

func (d *database) KeyRows(_ context.Context, fn func(KeyRow) error) error {
	return eachRow(d.keys, fn)
}

func (d *database) HSMRows(_ context.Context, fn func(HSMRow) error) error {
	return eachRow(d.hsms, fn)
}

func (d *database) RecipientRows(_ context.Context, fn func(RecipientRow) error) error {
	return eachRow(d.recipients, fn)
}

func (d *database) BackupRows(_ context.Context, fn func(BackupRow) error) error {
	return eachRow(d.backups, fn)
}

func (d *database) ProposalRows(_ context.Context, fn func(ProposalRow) error) error {
	return eachRow(d.proposals, fn)
}

func (d *database) VoteRows(_ context.Context, fn func(VoteRow) error) error {
	return eachRow(d.votes, fn)
}

func (d *database) PolicyRows(_ context.Context, fn func(PolicyRow) error) error {
	return eachRow(d.policies, fn)
}
