package logins

import (
	"context"
	"database/sql"
	"time"

	"chancery/admin/logins"
	"chancery/audit"
	"chancery/dbstore"
	"chancery/dbstore/internal/column"
)

// putLogin also removes the logins that have expired.
func putLogin(t *dbstore.Tx, p logins.Put) error {
	if _, err := t.Exec("DELETE FROM cli_login WHERE expires <= ?", p.Created.Unix()); err != nil {
		return err
	}

	_, err := t.Exec("INSERT INTO cli_login (id, op, token, code, device, address, created, expires, kind, subject, entry, roles) "+
		"VALUES (?, ?, ?, ?, ?, ?, ?, ?, '', '', ?, '')",
		p.ID, p.Op[:], p.Token[:], p.Code, p.Device, p.Address, p.Created.Unix(), p.Expires.Unix(), p.Entry[:])
	return err
}

func confirmLogin(t *dbstore.Tx, p logins.Confirm) error {
	return t.CAS("UPDATE cli_login SET code = NULL, created = ?, expires = ?, kind = ?, subject = ?, entry = ?, roles = ? "+
		"WHERE id = ? AND code = ?", p.Created.Unix(), p.Expires.Unix(), p.Kind, p.Subject, p.Entry[:], p.Roles, p.ID, p.Code)
}

func endLogin(t *dbstore.Tx, p logins.End) error {
	return t.CAS("DELETE FROM cli_login WHERE id = ? AND coalesce(code, '') = ?", p.ID, p.Code)
}

// ByToken implements [logins.Storage].
func (s *Reader) ByToken(ctx context.Context, token logins.Digest) (logins.Login, error) {
	return s.one(ctx, "token = ?", token[:])
}

// ByCode implements [logins.Storage].
func (s *Reader) ByCode(ctx context.Context, code string) (logins.Login, error) {
	return s.one(ctx, "code = ?", code)
}

// Confirmed implements [logins.Storage].
func (s *Reader) Confirmed(ctx context.Context) ([]logins.Login, error) {
	return s.where(ctx, "code IS NULL ORDER BY created DESC, id")
}

func (s *Reader) one(ctx context.Context, condition string, arg any) (logins.Login, error) {
	found, err := s.where(ctx, condition, arg)
	if err != nil {
		return logins.Login{}, err
	}
	if len(found) == 0 {
		return logins.Login{}, audit.ErrNotFound
	}
	return found[0], nil
}

func (s *Reader) where(ctx context.Context, condition string, args ...any) (out []logins.Login, err error) {
	err = s.db.Protected().Each(ctx, func(rows *sql.Rows) error {
		var l logins.Login
		var op, token, entry []byte
		var created, expires int64
		err := rows.Scan(&l.ID, &op, &token, &l.Code, &l.Device, &l.Address, &created, &expires, &l.Kind, &l.Subject, &entry, &l.Roles)
		copy(l.Op[:], op)
		l.Token = column.Hash32(token)
		l.Entry = column.Hash32(entry)
		l.Created = time.Unix(created, 0).UTC()
		l.Expires = time.Unix(expires, 0).UTC()
		out = append(out, l)
		return err
	}, "SELECT id, op, token, coalesce(code, ''), device, address, created, expires, kind, subject, entry, roles FROM cli_login WHERE "+
		condition, args...)

	return out, err
}
