package dbstore

import (
	"context"
	"errors"
	"strings"

	"chancery/audit"
	"chancery/audit/archive"
	"chancery/ca"
	"chancery/dbstore/history"
	"chancery/internal/certfile"
)

// History returns the reader of a database together with its archive.
func History(s *Store) history.Reader { return historyOf(&s.pools) }

func historyOf(s *pools) history.Reader {
	r := history.Reader{Each: s.each, Files: s.Archive, Older: s.older}
	r.Snapshot = func(ctx context.Context, fn func(history.Reader) error) error {
		if s.rodb.pinned {
			return fn(r)
		}
		return s.rodb.snapshot(ctx, func(snap reads) error { return fn(historyOf(&pools{rodb: snap, Archive: s.Archive})) })
	}
	return r
}

func (t *tx) history() history.Writer {
	return history.Writer{
		Exec:               t.exec,
		Row:                t.row,
		DropAuthorizations: t.acme().purgeAuthzs,
		Unlist:             t.ca().unlist,
		Postgres:           t.s.name == "postgres",
		TextIndex:          t.s.name == "sqlite" && t.s.parts,
		Pragma: func(text string) error {
			_, err := t.s.conn.ExecContext(t.ctx, "PRAGMA "+text)
			return mapError(err)
		},
	}
}

// Recaller returns the value of [audit.Options.Recall].
func Recaller(s *Store) func(context.Context, uint64) error {
	return func(ctx context.Context, index uint64) error { return recall(ctx, s, index) }
}

func recall(ctx context.Context, s *Store, index uint64) error {
	stretch, err := History(s).StretchAt(ctx, index)
	if errors.Is(err, audit.ErrNotFound) {
		return nil
	}
	if err != nil {
		return err
	}
	if stretch.Personal.Place == archive.InDatabase {
		return nil
	}
	all, err := s.Archive.Personal(ctx, stretch)
	if err != nil {
		return err
	}
	return s.Update(ctx, func(t audit.Tx) error {
		if _, err := t.Head(); err != nil { // takes the lock
			return err
		}
		return t.(*tx).history().Recall(stretch, all)
	})
}

// asStored returns an archived certificate as if the database still had it.
func asStored(a archive.Certificate) (ca.StoredCertificate, error) {
	c, err := certfile.Parse(a.DER)
	if err != nil {
		return ca.StoredCertificate{}, errors.Join(audit.ErrTampered, err)
	}
	spki := hashOf(c.RawSubjectPublicKeyInfo)
	return certificateRow{
		Issuer: a.Issuer[:], Serial: c.SerialNumber.Bytes(), Done: int64(a.Done), Intent: int64(a.Intent), Profile: a.Profile,
		Requester: a.Requester, Names: strings.Join(a.Names, ","), NotBefore: c.NotBefore.Unix(), NotAfter: c.NotAfter.Unix(),
		SpkiHash: spki[:], Der: a.DER, Shard: int64(audit.ShardOf(c)),
	}.stored(), nil
}
