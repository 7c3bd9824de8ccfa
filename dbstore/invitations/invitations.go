// Package invitations has the SQL of the one-time passwords with which devices and hosts enrol.
package invitations

import (
	"context"
	"database/sql"
	"strings"
	"time"

	"chancery/admin"
	"chancery/audit"
	"chancery/dbstore"
	"chancery/enrol/devices"
)

// TableSet declares the row changes that this package stores.
func TableSet() dbstore.TableSet {
	return dbstore.TableSet{
		Protected: []dbstore.Table{
			{Name: "invitation", Review: "invitations"},
		},
		Writers: []dbstore.Writer{
			dbstore.WriteAt(put).KeepsCache(),
			dbstore.Write(end).KeepsCache(),
			dbstore.Write(endAll).KeepsCache(),
		},
	}
}

// Reader implements [devices.Storage].
type Reader struct{ db *dbstore.DB }

// NewReader returns the reader of a database or of a snapshot.
func NewReader(db *dbstore.DB) *Reader { return &Reader{db: db} }

// endAll removes all invitations after a recovery: an invitation may have been used or revoked in the lost time.
func endAll(t *dbstore.Tx, _ audit.PutRecovery) error {
	_, err := t.Exec("DELETE FROM invitation")
	return err
}

func end(t *dbstore.Tx, p devices.EndInvitation) error {
	return t.CAS("UPDATE invitation SET ended = ?, serial = ? WHERE id = ? AND ended = 0", p.At.Unix(), p.Serial, p.ID)
}

// sweptSpan is how far back invitations are removed. While the clock is ahead by more, the invitations that still matter stay.
const sweptSpan = 150 * 24 * time.Hour

func put(t *dbstore.Tx, p devices.PutInvitation, at *audit.StoredLeaf) error {
	i := p.Invitation
	until := i.Created.Add(-devices.KeptAfterExpiry)
	from := until.Add(-sweptSpan)
	if _, err := t.Exec("DELETE FROM invitation WHERE expires > ? AND expires < ?", from.Unix(), until.Unix()); err != nil {
		return err
	}

	origin, err := i.Origin.Text()
	if err != nil {
		return err
	}
	_, err = t.Exec("INSERT INTO invitation ("+columns+") VALUES (?, ?, ?, ?, ?, ?, ?, ?, 0, '', ?)",
		i.ID, i.Password[:], i.Provisioner, strings.Join(i.Names, "\n"), i.Inviter, i.Created.Unix(), i.Expires.Unix(), int64(at.Index),
		origin)
	return err
}

const columns = "id, password, provisioner, names, inviter, created, expires, entry, ended, serial, origin"

// ByPassword implements [devices.Storage].
func (r *Reader) ByPassword(ctx context.Context, digest [32]byte) (devices.Invitation, error) {
	return r.one(ctx, "password = ?", digest[:])
}

// ByID implements [devices.Storage].
func (r *Reader) ByID(ctx context.Context, id string) (devices.Invitation, error) {
	return r.one(ctx, "id = ?", id)
}

// Before implements [devices.Storage].
func (r *Reader) Before(ctx context.Context, entry uint64, limit int) ([]devices.Invitation, error) {
	return r.where(ctx, "entry < ? ORDER BY entry DESC LIMIT ?", int64(entry), limit)
}

func (r *Reader) one(ctx context.Context, condition string, arg any) (devices.Invitation, error) {
	found, err := r.where(ctx, condition, arg)
	if err != nil {
		return devices.Invitation{}, err
	}
	if len(found) == 0 {
		return devices.Invitation{}, audit.ErrNotFound
	}
	return found[0], nil
}

func (r *Reader) where(ctx context.Context, condition string, args ...any) (out []devices.Invitation, err error) {
	err = r.db.Protected().Each(ctx, func(rows *sql.Rows) error {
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
