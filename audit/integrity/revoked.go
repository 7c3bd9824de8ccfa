package integrity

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
	rowRevoked  rowKind = iota
	rowOrphaned         // revoked by an orphan entry
	rowReleased         // taken off hold
	rowBlocked
	rowFreed // unblocked
)

// rowEvent is an entry that revokes, releases, blocks or unblocks.
type rowEvent struct {
	index           uint64
	what            rowKind
	issuer          [32]byte // or the blocked key
	serial          []byte
	shard           uint64
	reason          string
	at              uint64 // seconds since 1970; 0: the entry does not say
	issuedElsewhere bool   // this audit log does not record the certificate's issuance
	ends            uint64 // seconds since 1970; if carried: when the certificate expires; 0: the entry does not say
	since           uint64 // seconds since 1970: when the key was compromised; 0: the entry does not say
	listedUntil     uint64 // seconds since 1970: CRLs must list it until then; 0: until it expires
}

func (e rowEvent) key() string { return string(e.issuer[:]) + string(e.serial) }

// isAbout reports whether the event concerns the certificate with this issuer and serial number.
func (e rowEvent) isAbout(issuer [32]byte, serial []byte) bool {
	return issuer == e.issuer && bytes.Equal(serial, e.serial)
}

// The names of reasons that replace others, or can be replaced (RFC 5280 §5.3.1).
const (
	reasonHold          = "certificateHold"
	reasonKeyCompromise = "keyCompromise"
)

// mayReplace reports whether a certificate that is revoked may be revoked again. A hold may become any final revocation, and a final
// revocation may only be raised to key compromise. A compromise may get a date, or an earlier date.
func (e rowEvent) mayReplace(before rowEvent) bool {
	switch {
	case e.reason == reasonHold:
		return false
	case before.reason == reasonHold:
		return true
	case e.since != 0:
		return before.since == 0 || e.since < before.since
	}
	return e.reason == reasonKeyCompromise && before.reason != reasonKeyCompromise
}

// secondsOf returns a time of a row as entries have it, where 0 stands for none.
func secondsOf(t time.Time) uint64 { return uint64(max(t.Unix(), 0)) }

// revocationHistory checks the rows of revocations, releases and blocked keys against the entries, one page of entries at a time.
//
// A row names the last entry that changed it, and is checked when the pass reaches that entry. Only revocations that a later entry
// changes are remembered until then, so memory does not grow with the number of revocations.
type revocationHistory struct {
	events  []rowEvent             // of the current page
	earlier map[string]rowEvent    // revocations that a later entry changes, by rowEvent.key
	moving  bool                   // the rows may change between two pages, as they do for the sweeper
	found   uint64                 // number of rows of revocations
	ends    map[[32]byte]time.Time // by issuer: when its certificate expires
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

// checkPage checks the events that were noted for the entries from..to-1 against the rows that name those entries.
func (p *revocationHistory) checkPage(ctx context.Context, src Source, from, to uint64) error {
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
			err = p.checkRevocation(ctx, src, e, rows)
		case rowReleased:
			err = p.checkRelease(ctx, src, e, rows)
		default:
			err = checkBlock(ctx, src, e, rows)
		}
		if err != nil {
			return err
		}
	}

	p.events = p.events[:0]

	// Each event has crossed off its row. A row that is left names an entry that does not support it.
	for leaf, row := range rows.revoked {
		return violate(leaf, "the database revokes %x, which no entry does", row.Serial)
	}

	for leaf, row := range rows.released {
		return violate(leaf, "the database releases the hold on %x, which no entry does", row.Serial)
	}
	for leaf, row := range rows.blocked {
		return violate(leaf, "the database has a record for key %x that no entry supports", row.SPKI)
	}

	return nil
}

// checkRevocation checks a revocation against its row, or remembers it if a later entry has changed that row.
func (p *revocationHistory) checkRevocation(ctx context.Context, src Source, e rowEvent, rows rowsOfPage) error {
	before, again := p.earlier[e.key()]
	delete(p.earlier, e.key())
	if again && e.what == rowOrphaned {
		p.earlier[e.key()] = before // the certificate was already revoked, and is unchanged
		return nil
	}

	want := e
	if again {
		if !e.mayReplace(before) {
			return violate(e.index, "it revokes %x, which entry %d already revoked", e.serial, before.index)
		}

		// The row keeps the date of the first revocation, unless that was only a hold.
		if before.reason != reasonHold {
			want.at = before.at
		}
		want.issuedElsewhere = before.issuedElsewhere
		want.ends = before.ends
		want.listedUntil = max(e.listedUntil, before.listedUntil)
	}

	if row, here := rows.revoked[e.index]; here && e.isAbout(row.Issuer, row.Serial) {
		delete(rows.revoked, e.index)
		p.found++
		return p.compare(row, want, again)
	}

	// No row names this entry. That is right only if the row names a later entry, which must then continue from this revocation.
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

// changedAfter reports whether, according to the database, a later entry has changed what e did to a serial number. For an
// orphan, a row of an earlier revocation will do too.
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

// compare checks the row of a revocation against what the entries say. again is set if the pass has seen an earlier revocation
// of the same certificate.
func (p *revocationHistory) compare(row RevocationRow, want rowEvent, again bool) error {
	// While the rows are changing, this pass may have accepted an earlier revocation with its row, and forgotten it. If that was
	// then raised to key compromise, the row still has the earlier date. The next pass checks it exactly.
	mayHaveMissedFirst := p.moving && !again
	raisedMeanwhile := mayHaveMissedFirst && want.reason == reasonKeyCompromise

	// For a certificate that was issued elsewhere, the expiry comes from the entry, or else is the expiry of its issuer.
	expires := row.Expires
	switch {
	case want.ends != 0:
		expires = time.Unix(int64(want.ends), 0)
	case want.issuedElsewhere:
		expires = p.ends[row.Issuer]
	}

	// An entry must not give a certificate that was issued here another expiry, which could take it off the CRL early.
	statesExpiry := want.issuedElsewhere && want.ends != 0
	contradictsCertificate := !row.Expires.IsZero() && !row.Expires.Equal(expires)
	if statesExpiry && contradictsCertificate {
		return violate(want.index, "it gives the wrong expiry time for certificate %x, which was issued here", row.Serial)
	}

	sameDate := want.at == 0 || row.At.Unix() == int64(want.at)
	keepsEarlierDate := raisedMeanwhile && row.At.Unix() < int64(want.at)
	validDate := sameDate || keepsEarlierDate
	keepsEarlierExpiry := raisedMeanwhile && want.issuedElsewhere
	validExpiry := row.NotAfter.Equal(expires) || keepsEarlierExpiry
	sameShard := row.Shard == want.shard && row.Place == want.shard
	validTerms := secondsOf(row.Since) == want.since && secondsOf(row.ListedUntil) >= want.listedUntil

	if row.Reason != want.reason || !validDate || !validExpiry || !sameShard || !validTerms {
		return violate(want.index, "the row of its revocation of %x does not match", row.Serial)
	}

	return nil
}

// checkRelease checks that only a hold is released, and that the database has the release or a later change.
func (p *revocationHistory) checkRelease(ctx context.Context, src Source, e rowEvent, rows rowsOfPage) error {
	before, known := p.earlier[e.key()]
	delete(p.earlier, e.key())

	// While the rows are changing, this pass may have accepted the hold with its row, and forgotten it.
	mayBeOnHold := p.moving
	if known {
		mayBeOnHold = before.reason == reasonHold
	}
	if !mayBeOnHold {
		return violate(e.index, "it releases the hold on %x, which is not on hold", e.serial)
	}

	row, here := rows.released[e.index]
	sameCertificate := e.isAbout(row.Issuer, row.Serial) && row.Shard == e.shard
	if here && sameCertificate {
		delete(rows.released, e.index)
		return nil
	}

	later, err := changedAfter(ctx, src, e)
	if err == nil && !later {
		err = violate(e.index, "it releases the hold on %x, which the database does not", e.serial)
	}

	return err
}

// checkBlock checks an entry that blocks or unblocks a subject's key against the row of that key.
func checkBlock(ctx context.Context, src Source, e rowEvent, rows rowsOfPage) error {
	blocks := e.what == rowBlocked
	want := BlockedRow{SPKI: e.issuer, Leaf: e.index, Blocked: blocks, Reason: e.reason}
	if row, here := rows.blocked[e.index]; here && row == want {
		delete(rows.blocked, e.index)
		return nil
	}

	row, err := src.Revocations.BlockedRow(ctx, e.issuer)
	if err != nil && !errors.Is(err, audit.ErrNotFound) {
		return err
	}

	// The row may name a later entry. It may also name an earlier entry, because blocking a key again leaves its row unchanged.
	if err == nil {
		changedLater := row.Leaf > e.index
		blockedEarlier := row.Leaf < e.index && row.Blocked
		repeatsBlock := blocks && blockedEarlier
		if changedLater || repeatsBlock {
			return nil
		}
	}

	return violate(e.index, "its record of key %x does not match the database", e.issuer)
}
