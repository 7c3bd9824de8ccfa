package archiver

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"time"

	"chancery/audit"
	"chancery/audit/archive"
)

// Rows are deleted in steps of a few milliseconds, because everything that is signed waits for the same transaction.
const (
	entriesAtOnce      = 512
	usesAtOnce         = 1000
	serialsAtOnce      = 100
	ordersAtOnce       = 20
	certificatesAtOnce = 25
)

// finish removes what is left of an archive segment in the database.
func (a *Archiver) finish(ctx context.Context, s archive.Segment) error {
	if err := a.claimStore(ctx); err != nil {
		return err
	}

	if !s.Cleared {
		c, err := a.readVerified(ctx, s.Record)
		if err != nil {
			return err
		}
		if err := a.clear(ctx, s, c); err != nil {
			return err
		}
	}

	return a.movePersonal(ctx, s)
}

// clear deletes the entries of an archive segment whose copy was just verified, and what belongs to them.
func (a *Archiver) clear(ctx context.Context, s archive.Segment, c *archive.Contents) error {
	var steps [][]audit.RowChange
	add := func(p audit.RowChange) { steps = append(steps, []audit.RowChange{p}) }
	index, err := c.Index()
	if err != nil {
		return err
	}

	for rows := range slices.Chunk(index, usesAtOnce) {
		add(archive.DropUses{Rows: rows})
	}

	steps = slices.AppendSeq(steps, slices.Chunk(failedSerials(s, c), serialsAtOnce))
	for orders := range slices.Chunk(c.Orders, ordersAtOnce) {
		drop := archive.DropOrders{Before: a.notAfterRetention(s.Summary.Last)}
		for _, o := range orders {
			drop.IDs = append(drop.IDs, o.ID)
		}
		add(drop)
	}

	for from := s.From; from < s.To; from += entriesAtOnce {
		to := min(from+entriesAtOnce, s.To)
		first, _ := slices.BinarySearch(s.Summary.Kept, from)
		end, _ := slices.BinarySearch(s.Summary.Kept, to)
		add(archive.DropEntries{From: from, To: to, Except: s.Summary.Kept[first:end]})
	}

	add(archive.Cleared{From: s.From, To: s.To})
	for _, step := range steps {
		if err := a.write(ctx, step...); err != nil {
			return err
		}
	}

	return nil
}

// failedSerials returns the deletions of the serials for which nothing was signed.
func failedSerials(s archive.Segment, c *archive.Contents) (out []audit.RowChange) {
	for _, raw := range c.Leaves {
		l, err := audit.DecodeLeaf(raw)
		if err != nil {
			continue
		}
		if l.Kind != audit.KindFailed || l.Op != audit.OpCertificate || l.Closes < c.From {
			continue
		}
		if s.Summary.Keeps(l.Closes) {
			continue
		}

		in, _ := audit.DecodeLeaf(c.Leaves[l.Closes-c.From]) // the summary has read them all
		drop := archive.DropSerial{Intent: l.Closes}
		drop.Issuer, _ = in.Hash(audit.TagIssuer)
		drop.Serial, _ = in.Get(audit.TagSerial)
		out = append(out, drop)
	}

	return out
}

// movePersonal archives the openings of an archive segment: at first, and again after each erasure in it.
func (a *Archiver) movePersonal(ctx context.Context, s archive.Segment) (err error) {
	switch s.Personal.Place {
	case archive.InArchive:
		return nil

	case archive.InBoth: // the rows go only if the copy is still there
		if _, err := a.Files.Fresh().Personal(ctx, s); err != nil {
			return err
		}

	case archive.InDatabase:
		var all []audit.StoredOpenings
		err := a.Storage.Openings(ctx, audit.OpeningQuery{From: s.From, To: s.To}, func(o audit.StoredOpenings) error {
			all = append(all, o)
			return nil
		})
		if err != nil {
			return err
		}

		err = a.store(ctx, func() (err error) {
			s.Personal, err = a.Files.WritePersonal(ctx, s, all)
			return err
		})
		if err != nil {
			return err
		}

		audit.Failpoint("archive-personal")
		if err := a.write(ctx, archive.PutPersonal{Segment: s.From, Personal: s.Personal}); err != nil {
			return err
		}
	}

	for from := s.From; from < s.To; from += entriesAtOnce {
		drop := archive.DropPersonal{Segment: s.From, Key: s.Personal.Key, From: from, To: min(from+entriesAtOnce, s.To)}
		if err := a.write(ctx, drop); err != nil {
			return err
		}
	}

	return nil
}

// prunedTo says which certificates have been considered.
type prunedTo struct {
	day      int64
	archived uint64
	at       time.Time
}

// prune deletes the certificates that expired before the horizon, after comparing each with its copy. The horizon is a date from the audit
// log, so a clock that jumps ahead takes no valid certificate away.
func (a *Archiver) prune(ctx context.Context, newest archive.Segment) error {
	const page = 4096
	before := archive.DayBegins(a.notAfterRetention(newest.Horizon))
	done := a.pruned.day == archive.Day(before) && a.pruned.archived == newest.To
	if newest.To == 0 || done && time.Since(a.pruned.at) < time.Hour { // the inventory may have been behind
		return nil
	}

	for after := (archive.Expired{}); ; {
		expired, err := a.Storage.Expired(ctx, newest.To, before, after, page)
		if err != nil {
			return err
		}
		if len(expired) == 0 {
			a.pruned = prunedTo{archive.Day(before), newest.To, time.Now()}
			return nil
		}

		after = expired[len(expired)-1]
		slices.SortFunc(expired, func(x, y archive.Expired) int { return cmp.Compare(x.Done, y.Done) })

		for len(expired) > 0 {
			if expired, err = a.pruneSegment(ctx, expired, before); err != nil {
				return err
			}
		}
	}
}

// pruneSegment deletes the certificates that are in the archive segment of the first certificate, and returns the others.
func (a *Archiver) pruneSegment(ctx context.Context, expired []archive.Expired, before time.Time) (rest []archive.Expired, err error) {
	if err := a.claimStore(ctx); err != nil {
		return nil, err
	}

	s, err := a.Storage.SegmentAt(ctx, expired[0].Done)
	if err != nil {
		return nil, err
	}

	end, _ := slices.BinarySearchFunc(expired, s.To, func(e archive.Expired, to uint64) int { return cmp.Compare(e.Done, to) })
	copies, err := a.certificateCopies(ctx, s)
	if archive.IsDamage(err) { // these certificates stay, and others can go
		a.noteDamage(s.From, err)
		return expired[end:], nil
	}
	if err != nil {
		return nil, err
	}

	for some := range slices.Chunk(expired[:end], certificatesAtOnce) {
		drop := archive.DropCertificates{Segment: s.From, Before: before}
		for _, e := range some {
			if copies[e.Done] != e.Hash {
				return nil, fmt.Errorf("%w: the certificate of entry %d is not the one in the archive", audit.ErrTampered, e.Done)
			}
			drop.Done = append(drop.Done, e.Done)
		}

		if err := a.write(ctx, drop); err != nil {
			return nil, err
		}
	}

	return expired[end:], nil
}

// certificateCopies reads the certificates of an archive segment and their evidence from the store, and returns their hashes by done entry.
func (a *Archiver) certificateCopies(ctx context.Context, s archive.Segment) (map[uint64]archive.Hash, error) {
	files := a.Files.Fresh()
	certs, err := files.Certificates(ctx, s.Record)
	if err != nil {
		return nil, err
	}
	if _, err := files.Evidence(ctx, s.Record); err != nil {
		return nil, err
	}

	hashes := make(map[uint64]archive.Hash, len(certs))
	for _, c := range certs {
		hashes[c.Done] = sha256.Sum256(c.DER)
	}

	return hashes, nil
}
