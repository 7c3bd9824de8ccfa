package history

import (
	"context"
	"database/sql"

	"chancery/audit/archive"
	"chancery/dbstore/internal/evidence"
)

// EachCertificate calls fn for each certificate whose done entry is in from..size-1, in that order. from is where a segment begins or the
// archive ends. fn must not query the database.
func (r *Reader) EachCertificate(ctx context.Context, from, size uint64, fn func(done uint64, der []byte) error) error {
	archived, err := r.EachSegmentFrom(ctx, from, func(s archive.Segment) error {
		certs, err := r.db.Archive().Certificates(ctx, s.Record)
		if err != nil {
			return err
		}

		for _, c := range certs {
			if err := fn(c.Done, c.DER); err != nil {
				return err
			}
		}

		return nil
	})
	if err != nil {
		return err
	}

	return r.eachIndexed(ctx, fn, "SELECT done, der FROM certificate WHERE done >= ? AND done < ? ORDER BY done", archived, size)
}

// EachEvidence is [Reader.EachCertificate] for the evidence of intents.
func (r *Reader) EachEvidence(ctx context.Context, from, size uint64, fn func(intent uint64, record []byte) error) error {
	archived, err := r.EachSegmentFrom(ctx, from, func(s archive.Segment) error {
		all, err := r.db.Archive().Evidence(ctx, s.Record)
		if err != nil {
			return err
		}

		for _, e := range all {
			if err := fn(e.Index, e.Value); err != nil {
				return err
			}
		}

		return nil
	})
	if err != nil {
		return err
	}

	return r.evidenceWhere(ctx, fn, "intent >= ? AND intent < ? ORDER BY intent", int64(archived), int64(size))
}

// evidenceWhere calls fn for the evidence of those serials that have some, and meet a condition. That may end with an order.
func (r *Reader) evidenceWhere(ctx context.Context, fn func(intent uint64, record []byte) error, condition string, args ...any) error {
	return r.db.Each(ctx, func(rows *sql.Rows) error {
		var intent uint64
		var stored evidence.Stored
		if err := rows.Scan(&intent, &stored.Column, &stored.Ending); err != nil {
			return err
		}

		record, _ := stored.Record() // the archiver and the verifier compare it with the intent
		return fn(intent, record)
	}, "SELECT intent, "+evidence.Columns(r.db)+" FROM serial WHERE evidence IS NOT NULL AND "+condition, args...)
}

func (r *Reader) eachIndexed(ctx context.Context, fn func(uint64, []byte) error, query string, from, to uint64) error {
	return r.db.Each(ctx, func(rows *sql.Rows) error {
		var v archive.Indexed
		if err := rows.Scan(&v.Index, &v.Value); err != nil {
			return err
		}
		return fn(v.Index, v.Value)
	}, query, int64(from), int64(to))
}
