package verify

import (
	"bytes"
	"context"
	"errors"
	"time"

	"chancery/audit"
)

// rowKind is what an entry does to a row of revocations or blocked keys.
type rowKind uint8

const (
	rowRevoked rowKind = iota
	rowOrphaned
	rowReleased
	rowBlocked
	rowFreed
)

// rowEvent is an entry that revokes, releases, blocks or unblocks.
type rowEvent struct {
	index   uint64
	what    rowKind
	issuer  [32]byte // or the blocked key
	serial  []byte
	shard   uint64
	reason  string
	at      uint64 // seconds since 1970; 0: the entry does not say
	carried bool   // a predecessor issued the certificate
	ends    uint64 // seconds since 1970; if carried: when the certificate expires; 0: the entry does not say
}

func (e rowEvent) key() string { return string(e.issuer[:]) + string(e.serial) }

// The names of reasons that replace others, or can be replaced (RFC 5280 §5.3.1).
const (
	reasonHold          = "certificateHold"
	reasonKeyCompromise = "keyCompromise"
)

// revocationHistory checks the rows of revocations, releases and blocked keys against the entries, a page of them at a time.
// A row names the last entry that changed it: so it is checked with that one, and what earlier entries say is kept only until
// then. Memory does not grow with the number of revocations.
type revocationHistory struct {
	events  []rowEvent          // of the current page
	earlier map[string]rowEvent // revocations that a later entry changed
	moving  bool                // the rows may change between two pages
	found   uint64              // rows of revocations
	ends    map[[32]byte]time.Time
}

func newRevocationHistory() *revocationHistory {
	return &revocationHistory{earlier: map[string]rowEvent{}, ends: map[[32]byte]time.Time{}}
}

func (p *revocationHistory) note(e rowEvent) {
	if p != nil {
		e.serial = bytes.Clone(e.serial)
		p.events = append(p.events, e)
	}
}

// rowsOfPage are the rows that name an entry of a page.
type rowsOfPage struct {
	revoked  map[uint64]RevocationRow
	released map[uint64]ReleaseRow
	blocked  map[uint64]BlockedRow
}

func readRows(ctx context.Context, src Source, from, to uint64) (rowsOfPage, error) {
	p := rowsOfPage{map[uint64]RevocationRow{}, map[uint64]ReleaseRow{}, map[uint64]BlockedRow{}}
	err := errors.Join(src.Revocations.RevocationRows(ctx, from, to,
		func(r RevocationRow) error { return putUnique(p.revoked, r.Leaf, r) }),
		src.Revocations.ReleaseRows(ctx, from, to, func(r ReleaseRow) error { return putUnique(p.released, r.Leaf, r) }),
		src.Revocations.BlockedRows(ctx, from, to, func(r BlockedRow) error { return putUnique(p.blocked, r.Leaf, r) }))
	return p, err
}

func putUnique[R any](m map[uint64]R, leaf uint64, r R) error {
	if _, twice := m[leaf]; twice {
		return violate(leaf, "two rows of the database claim it")
	}
	m[leaf] = r
	return nil
}

// page holds the rows that name an entry of from..to-1 against the entries, which were noted.
func (p *revocationHistory) page(ctx context.Context, src Source, from, to uint64) error {
	if p == nil {
		return nil
	}

	rows, err := readRows(ctx, src, from, to)
	if err != nil {
		return err
	}

	for _, e := range p.events {
		switch e.what {
		case rowRevoked, rowOrphaned:
			err = p.revocation(ctx, src, e, rows)
		case rowReleased:
			err = p.release(ctx, src, e, rows)
		default:
			err = blocking(ctx, src, e, rows)
		}
		if err != nil {
			return err
		}
	}

	p.events = p.events[:0]
	for leaf, row := range rows.revoked {
		return violate(leaf, "the database revokes %x, which no entry does", row.Serial)
	}

	for leaf, row := range rows.released {
		return violate(leaf, "the database ends the hold of %x, which no entry does", row.Serial)
	}
	for leaf, row := range rows.blocked {
		return violate(leaf, "the database has a record for key %x that no entry supports", row.SPKI)
	}

	return nil
}

// revocation checks that the row is as the last entry says, with the date of the first unless that was a hold.
func (p *revocationHistory) revocation(ctx context.Context, src Source, e rowEvent, rows rowsOfPage) error {
	before, again := p.earlier[e.key()]
	delete(p.earlier, e.key())
	if again && e.what == rowOrphaned {
		p.earlier[e.key()] = before // it was already revoked, and is unchanged
		return nil
	}

	want := e
	if again {
		if before.reason != reasonHold && (e.reason != reasonKeyCompromise || before.reason == reasonKeyCompromise) ||
			e.reason == reasonHold {
			return violate(e.index, "it revokes %x, which entry %d already revoked", e.serial, before.index)
		}
		if before.reason != reasonHold {
			want.at = before.at
		}
		want.carried, want.ends = before.carried, before.ends
	}

	if row, here := rows.revoked[e.index]; here && row.Issuer == e.issuer && bytes.Equal(row.Serial, e.serial) {
		delete(rows.revoked, e.index)
		p.found++
		return p.compare(row, want, again)
	}

	later, err := changedAfter(ctx, src, e)
	if err != nil {
		return err
	}
	if !later {
		return violate(e.index, "it revokes %x, which the database does not", e.serial)
	}

	p.earlier[e.key()] = want
	return nil
}

// changedAfter reports whether a later entry changed what e did to a serial; for an orphan an
// earlier one may have done it.
func changedAfter(ctx context.Context, src Source, e rowEvent) (bool, error) {
	row, err := src.Revocations.RevocationRow(ctx, e.issuer, e.serial)
	if err == nil {
		return row.Leaf > e.index || e.what == rowOrphaned, nil
	}
	if !errors.Is(err, audit.ErrNotFound) {
		return false, err
	}

	released, err := src.Revocations.ReleaseRow(ctx, e.issuer, e.serial)
	if errors.Is(err, audit.ErrNotFound) {
		return false, nil
	}

	return released.Leaf > e.index, err
}

func (p *revocationHistory) compare(row RevocationRow, want rowEvent, again bool) error {
	// While the rows are changing, this pass may have seen an earlier revocation in place, whose date stays under a key
	// compromise. The next pass checks it against that.
	early := p.moving && !again && want.reason == reasonKeyCompromise
	expires := row.Expires
	switch { // the certificate is in the predecessor's database
	case want.ends != 0:
		expires = time.Unix(int64(want.ends), 0)
	case want.carried:
		expires = p.ends[row.Issuer]
	}

	at := want.at == 0 || row.At.Unix() == int64(want.at) || early && row.At.Unix() < int64(want.at)
	if want.carried && want.ends != 0 && !row.Expires.IsZero() && !row.Expires.Equal(expires) {
		return violate(want.index, "it gives the wrong expiry time for certificate %x, which was issued here", row.Serial)
	}
	if row.Reason != want.reason || !at || !row.NotAfter.Equal(expires) && !(early && want.carried) || row.Shard != want.shard ||
		row.Place != want.shard {
		return violate(want.index, "the row of its revocation of %x does not match", row.Serial)
	}

	return nil
}

// release checks that only holds are released.
func (p *revocationHistory) release(ctx context.Context, src Source, e rowEvent, rows rowsOfPage) error {
	before, known := p.earlier[e.key()]
	delete(p.earlier, e.key())
	if known && before.reason != reasonHold || !known && !p.moving {
		return violate(e.index, "it ends the hold of %x, which is not on hold", e.serial)
	}
	if row, here := rows.released[e.index]; here && row.Issuer == e.issuer && bytes.Equal(row.Serial, e.serial) && row.Shard == e.shard {
		delete(rows.released, e.index)
		return nil
	}

	later, err := changedAfter(ctx, src, e)
	if err == nil && !later {
		err = violate(e.index, "it ends the hold of %x, which the database does not", e.serial)
	}

	return err
}

// blocking checks that a blocked key stays as the first entry says, until one unblocks it.
func blocking(ctx context.Context, src Source, e rowEvent, rows rowsOfPage) error {
	blocks := e.what == rowBlocked
	if row, here := rows.blocked[e.index]; here && row.SPKI == e.issuer && row.Blocked == blocks && row.Reason == e.reason {
		delete(rows.blocked, e.index)
		return nil
	}

	row, err := src.Revocations.BlockedRow(ctx, e.issuer)
	if err != nil && !errors.Is(err, audit.ErrNotFound) {
		return err
	}
	if err == nil && (row.Leaf > e.index || row.Leaf < e.index && blocks && row.Blocked) {
		return nil
	}

	return violate(e.index, "its record of key %x does not match the database", e.issuer)
}
