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

// UseArchive says where to read what has left the database. It is called before anything is read.
func (s *Store) UseArchive(a *archive.Archive) { s.files = a }

// History returns the reader of the archive.
func (s *pools) History() history.Reader {
	r := history.Reader{Each: s.each, Files: s.files, Older: s.older}
	r.Snapshot = func(ctx context.Context, fn func(history.Reader) error) error {
		if s.rodb.pinned {
			return fn(r)
		}
		return s.rodb.snapshot(ctx, func(snap reads) error { return fn((&pools{rodb: snap, files: s.files}).History()) })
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

// Recall implements [audit.Storage].
func (s *Store) Recall(ctx context.Context, index uint64) error {
	stretch, err := s.History().StretchAt(ctx, index)
	if errors.Is(err, audit.ErrNotFound) {
		return nil
	}
	if err != nil || stretch.Personal.Place == archive.InDatabase {
		return err
	}
	all, err := s.files.Personal(ctx, stretch)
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
