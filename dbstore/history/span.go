package history

import (
	"context"
	"fmt"
	"strings"

	"chancery/audit"
	"chancery/audit/archive"
)

// Span returns the records of the entries from..to-1. It reads only the archive segments that have these entries.
func (r *Reader) Span(ctx context.Context, from, to uint64) (archive.Span, error) {
	for {
		archived, err := r.Size(ctx)
		if err != nil {
			return archive.Span{}, err
		}

		var span archive.Span
		if err := r.addArchived(ctx, &span, from, min(to, archived)); err != nil {
			return archive.Span{}, err
		}
		if err := r.addStored(ctx, &span, max(from, archived), to); err != nil {
			return archive.Span{}, err
		}

		// Rows that have left for the archive meanwhile would be missing, and a verifier takes that for hiding them.
		now, err := r.Size(ctx)
		if err != nil {
			return archive.Span{}, err
		}
		if now == archived {
			return span, nil
		}
	}
}

func (r *Reader) addStored(ctx context.Context, span *archive.Span, from, to uint64) error {
	err := r.eachIndexed(ctx, func(done uint64, der []byte) error {
		span.Certificates = append(span.Certificates, archive.Indexed{Index: done, Value: der})
		return nil
	}, "SELECT done, der FROM certificate WHERE done >= ? AND done < ? ORDER BY done", from, to)
	if err != nil {
		return err
	}

	var entries archive.Contents
	entries.From = from
	err = r.eachIndexed(ctx, func(_ uint64, leaf []byte) error {
		entries.Leaves = append(entries.Leaves, leaf)
		return nil
	}, "SELECT idx, leaf FROM ledger_leaf WHERE idx >= ? AND idx < ? ORDER BY idx", from, to)
	if err != nil {
		return err
	}
	if err := r.collectEvidence(ctx, &entries); err != nil {
		return err
	}
	span.Evidence = append(span.Evidence, entries.Evidence...)

	return r.eachIndexed(ctx, func(_ uint64, note []byte) error {
		span.Checkpoints = append(span.Checkpoints, string(note))
		return nil
	}, "SELECT size, note FROM ledger_checkpoint WHERE size > ? AND size <= ? AND note <> '' ORDER BY size", from, to)
}

func (r *Reader) addArchived(ctx context.Context, span *archive.Span, from, to uint64) error {
	for from < to {
		s, err := r.SegmentAt(ctx, from)
		if err != nil {
			return err
		}
		if err := r.addSegment(ctx, span, s.Record, from, to); err != nil {
			return err
		}
		from = s.To
	}
	return nil
}

func (r *Reader) addSegment(ctx context.Context, span *archive.Span, s archive.Record, from, to uint64) error {
	wanted := func(index uint64) bool { return from <= index && index < to }

	certificates, err := r.db.Archive().Certificates(ctx, s)
	if err != nil {
		return err
	}
	for _, c := range certificates {
		if wanted(c.Done) {
			span.Certificates = append(span.Certificates, archive.Indexed{Index: c.Done, Value: c.DER})
		}
	}

	evidence, err := r.db.Archive().Evidence(ctx, s)
	if err != nil {
		return err
	}
	for _, e := range evidence {
		if wanted(e.Index) {
			span.Evidence = append(span.Evidence, e)
		}
	}

	notes, err := r.db.Archive().Checkpoints(ctx, s)
	if err != nil {
		return err
	}
	for _, note := range notes {
		body, _, _ := strings.Cut(note, "\n\n")
		c, err := audit.ParseCheckpoint(body + "\n")
		if err != nil {
			return fmt.Errorf("%w: an archived checkpoint: %w", audit.ErrTampered, err)
		}
		if wanted(c.Size - 1) {
			span.Checkpoints = append(span.Checkpoints, note)
		}
	}

	return nil
}
