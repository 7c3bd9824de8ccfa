// Package sessions has the SQL of the console: its sessions, the challenges that passkeys have answered, and saved searches.
package sessions

import (
	"context"
	"database/sql"
	"fmt"
	"time"

	"chancery/admin/sessions"
	"chancery/audit"
	"chancery/dbstore"
	"chancery/dbstore/internal/column"
)

// TableSet declares the row changes that this package stores.
func TableSet() dbstore.TableSet {
	return dbstore.TableSet{
		Protected: []dbstore.Table{
			{Name: "console_session", Redact: redactForm},
			{Name: "console_challenge"},
		},
		Writers: []dbstore.Writer{
			dbstore.Write(putSession).KeepsCache(),
			dbstore.Write(rotateSession).KeepsCache(),
			dbstore.Write(touchSession).KeepsCache(),
			dbstore.Write(closeSession).KeepsCache(),
			dbstore.Write(endAll).KeepsCache(),
			dbstore.Write(spendChallenge).KeepsCache(),
			dbstore.Write(putView).KeepsCache(),
			dbstore.Write(dropView).KeepsCache(),
		},
	}
}

// redactForm removes the token that guards a session's forms against other sites. Without it, the session counts as ended.
func redactForm(row dbstore.Row) (keep bool) {
	row["form"] = ""
	return true
}

// endAll ends all sessions after a recovery: somebody may have signed out in the lost time, which leaves no entry.
func endAll(t *dbstore.Tx, _ audit.PutRecovery) error {
	_, err := t.Exec("DELETE FROM console_session")
	return err
}

// spendChallenge returns audit.ErrExists for a challenge that was answered before.
func spendChallenge(t *dbstore.Tx, p sessions.Spend) error {
	if _, err := t.Exec("DELETE FROM console_challenge WHERE expires <= ?", p.At.Unix()); err != nil {
		return err
	}
	_, err := t.Exec("INSERT INTO console_challenge (hash, expires) VALUES (?, ?)", p.Challenge[:], p.Expires.Unix())
	return err
}

func rotateSession(t *dbstore.Tx, p sessions.Rotate) error {
	return t.CAS("UPDATE console_session SET id = ?, form = ?, stepped = ?, seen = ? WHERE id = ?",
		p.To[:], p.Form, p.At.UnixMicro(), p.At.UnixMicro(), p.From[:])
}

func touchSession(t *dbstore.Tx, p sessions.Touch) error {
	_, err := t.Exec("UPDATE console_session SET seen = ? WHERE id = ? AND seen < ?", p.At.UnixMicro(), p.ID[:], p.At.UnixMicro())
	return err
}

func closeSession(t *dbstore.Tx, p sessions.Close) error {
	_, err := t.Exec("DELETE FROM console_session WHERE id = ?", p.ID[:])
	return err
}

func dropView(t *dbstore.Tx, p sessions.DropView) error {
	_, err := t.Exec("DELETE FROM console_view WHERE kind = ? AND subject = ? AND name = ?", p.Kind, p.Subject, p.Name)
	return err
}

func putView(t *dbstore.Tx, p sessions.PutView) error {
	var others int
	if err := t.Row([]any{&others}, "SELECT count(*) FROM console_view WHERE kind = ? AND subject = ? AND name <> ?",
		p.Kind, p.Subject, p.Name); err != nil {
		return err
	}
	if others >= sessions.MaxViews {
		return audit.ErrConflict
	}

	_, err := t.Exec(
		"INSERT INTO console_view (kind, subject, name, query) VALUES (?, ?, ?, ?) ON CONFLICT (kind, subject, "+
			"name) DO UPDATE SET query = excluded.query", p.Kind, p.Subject, p.Name, p.Query)
	return err
}

func putSession(t *dbstore.Tx, p sessions.Put) error {
	for _, step := range []struct {
		query string
		args  []any
	}{
		{"DELETE FROM console_session WHERE id = ? OR seen <= ? OR created <= ?",
			[]any{p.Replaces[:], p.Created.Add(-sessions.IdleTimeout).UnixMicro(), p.Created.Add(-sessions.MaxAge).UnixMicro()}},
		{"DELETE FROM console_session WHERE id IN (SELECT id FROM console_session WHERE kind = ? AND subject = ? ORDER BY seen DESC, " +
			"id LIMIT 1000000 OFFSET ?)", []any{p.Kind, p.Subject, sessions.MaxPerPerson - 1}},
		{"DELETE FROM console_session WHERE id IN (SELECT id FROM console_session ORDER BY seen DESC, id LIMIT 1000000 OFFSET ?)",
			[]any{sessions.Max - 1}},
		{"INSERT INTO console_session (id, kind, subject, credential, entry, created, seen, stepped, form, roles, op) VALUES (?, ?, ?, " +
			"?, ?, ?, ?, ?, ?, ?, ?)",
			[]any{
				p.ID[:], p.Kind, p.Subject, p.Credential, p.Entry[:], p.Created.UnixMicro(), p.Seen.UnixMicro(),
				p.Authenticated.UnixMicro(),
				p.Form, p.Roles, p.Op[:],
			}},
	} {
		if _, err := t.Exec(step.query, step.args...); err != nil {
			return err
		}
	}

	return nil
}

// Ledger is the queue through which all rows are written.
type Ledger interface {
	Write(ctx context.Context, p ...audit.RowChange) error
}

// Store keeps the console's sessions, for all nodes: it reads from the database, and writes through the audit log's queue, like everything
// else.
type Store struct {
	db     *dbstore.DB
	ledger Ledger
}

// NewStore returns the sessions of a database.
func NewStore(db *dbstore.DB, ledger Ledger) *Store { return &Store{db: db, ledger: ledger} }

// Session finds a session, or returns audit.ErrNotFound. The caller checks whether it has expired.
func (s *Store) Session(ctx context.Context, id sessions.ID) (out sessions.Session, err error) {
	found := audit.ErrNotFound
	err = s.db.Protected().Each(ctx, func(rows *sql.Rows) error {
		found = nil
		var entry, op []byte
		var created, seen, stepped int64
		if err := rows.Scan(&out.Kind, &out.Subject, &out.Credential, &entry, &created, &seen, &stepped, &out.Form, &out.Roles,
			&op); err != nil {
			return err
		}
		if copy(out.Op[:], op) != len(out.Op) {
			return fmt.Errorf("%w: the row of a session cannot be read", audit.ErrTampered)
		}

		out.Entry = column.Hash32(entry)
		out.Created, out.Seen, out.Authenticated = time.UnixMicro(created).UTC(), time.UnixMicro(seen).UTC(), time.UnixMicro(stepped).UTC()
		return nil
	}, "SELECT kind, subject, credential, entry, created, seen, stepped, form, roles, op FROM console_session "+
		"WHERE id = ? AND form <> ''", id[:])
	if err == nil {
		err = found
	}

	return out, err
}

// Views lists the views of a person, by name.
func (s *Store) Views(ctx context.Context, kind, subject string) (out []sessions.View, err error) {
	err = s.db.Each(ctx, func(rows *sql.Rows) error {
		var v sessions.View
		err := rows.Scan(&v.Name, &v.Query)
		out = append(out, v)
		return err
	}, "SELECT name, query FROM console_view WHERE kind = ? AND subject = ? ORDER BY name", kind, subject)
	return out, err
}

// Write makes changes durable, all or none.
func (s *Store) Write(ctx context.Context, p ...audit.RowChange) error {
	return s.ledger.Write(ctx, p...)
}
