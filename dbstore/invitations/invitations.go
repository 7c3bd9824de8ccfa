// Package invitations has the SQL of devices' one-time passwords.
package invitations

import (
	"context"
	"database/sql"
	"strings"
	"time"

	"chancery/admin"
	"chancery/audit"
	"chancery/enrol/devices"
)

// Writer applies projections within a transaction.
type Writer struct {
	Exec func(query string, args ...any) (int64, error)
	CAS  func(query string, args ...any) error // audit.ErrConflict unless exactly one row changes
}

// Apply stores a projection, if it is one of an invitation.
func (w Writer) Apply(p audit.Projection, at *audit.StoredLeaf) (handled bool, err error) {
	switch p := p.(type) {
	case devices.PutInvitation:
		return true, w.put(p.Invitation, at.Index)
	case devices.EndInvitation:
		return true, w.CAS("UPDATE invitation SET ended = ?, serial = ? WHERE id = ? AND ended = 0", p.At.Unix(), p.Serial, p.ID)
	}
	return false, nil
}

// sweptSpan is how far back invitations are removed. While the clock is ahead by more, those that still matter stay.
const sweptSpan = 150 * 24 * time.Hour

func (w Writer) put(i devices.Invitation, entry uint64) error {
	until := i.Created.Add(-devices.KeptAfterExpiry)
	from := until.Add(-sweptSpan)
	if _, err := w.Exec("DELETE FROM invitation WHERE expires > ? AND expires < ?", from.Unix(), until.Unix()); err != nil {
		return err
	}

	origin, err := i.Origin.Text()
	if err != nil {
		return err
	}
	_, err = w.Exec("INSERT INTO invitation ("+columns+") VALUES (?, ?, ?, ?, ?, ?, ?, ?, 0, '', ?)",
		i.ID, i.Password[:], i.Provisioner, strings.Join(i.Names, "\n"), i.Inviter, i.Created.Unix(), i.Expires.Unix(), int64(entry),
		origin)
	return err
}

const columns = "id, password, provisioner, names, inviter, created, expires, entry, ended, serial, origin"

// Reader implements [devices.Storage].
type Reader struct {
	Each func(ctx context.Context, fn func(*sql.Rows) error, query string, args ...any) error
}

// ByPassword implements [devices.Storage].
func (r Reader) ByPassword(ctx context.Context, digest [32]byte) (devices.Invitation, error) {
	return r.one(ctx, "password = ?", digest[:])
}

// ByID implements [devices.Storage].
func (r Reader) ByID(ctx context.Context, id string) (devices.Invitation, error) {
	return r.one(ctx, "id = ?", id)
}

// Before implements [devices.Storage].
func (r Reader) Before(ctx context.Context, entry uint64, limit int) ([]devices.Invitation, error) {
	return r.where(ctx, "entry < ? ORDER BY entry DESC LIMIT ?", int64(entry), limit)
}

func (r Reader) one(ctx context.Context, condition string, arg any) (devices.Invitation, error) {
	found, err := r.where(ctx, condition, arg)
	if err != nil {
		return devices.Invitation{}, err
	}
	if len(found) == 0 {
		return devices.Invitation{}, audit.ErrNotFound
	}
	return found[0], nil
}

func (r Reader) where(ctx context.Context, condition string, args ...any) (out []devices.Invitation, err error) {
	err = r.Each(ctx, func(rows *sql.Rows) error {
		var i devices.Invitation
		var password []byte
		var names, origin string
		var created, expires, ended int64
		err := rows.Scan(&i.ID, &password, &i.Provisioner, &names, &i.Inviter, &created, &expires, &i.Entry, &ended, &i.Serial, &origin)
		if err != nil {
			return err
		}
		if i.Origin, err = admin.ParseOrigin(origin); err != nil {
			return err
		}

		copy(i.Password[:], password)
		i.Names = strings.Split(names, "\n")
		i.Created = time.Unix(created, 0).UTC()
		i.Expires = time.Unix(expires, 0).UTC()
		if ended != 0 {
			i.Ended = time.Unix(ended, 0).UTC()
		}
		out = append(out, i)
		return nil
	}, "SELECT "+columns+" FROM invitation WHERE "+condition, args...)
	return out, err
}
