package dbstore

import (
	"context"
	"database/sql"
	"fmt"
	"time"

	"chancery/admin/sessions"
	"chancery/audit"
)

func (t *tx) applySessions(p audit.Projection) (handled bool, err error) {
	switch p := p.(type) {
	case sessions.Put:
		err = t.putSession(p)
	case sessions.Rotate:
		err = t.cas("UPDATE console_session SET id = ?, form = ?, stepped = ?, seen = ? WHERE id = ?",
			p.To[:], p.Form, p.At.UnixMicro(), p.At.UnixMicro(), p.From[:])
	case sessions.Touch:
		_, err = t.exec("UPDATE console_session SET seen = ? WHERE id = ? AND seen < ?", p.At.UnixMicro(), p.ID[:], p.At.UnixMicro())
	case sessions.Close:
		_, err = t.exec("DELETE FROM console_session WHERE id = ?", p.ID[:])
	case sessions.Spend:
		if _, err = t.exec("DELETE FROM console_challenge WHERE expires <= ?", p.At.Unix()); err == nil {
			_, err = t.exec("INSERT INTO console_challenge (hash, expires) VALUES (?, ?)", p.Challenge[:], p.Expires.Unix())
		}
	case sessions.PutView:
		err = t.putView(p)
	case sessions.DropView:
		_, err = t.exec("DELETE FROM console_view WHERE kind = ? AND subject = ? AND name = ?", p.Kind, p.Subject, p.Name)
	default:
		return false, nil
	}
	return true, err
}

func (t *tx) putView(p sessions.PutView) error {
	var others int
	if err := t.row([]any{&others}, "SELECT count(*) FROM console_view WHERE kind = ? AND subject = ? AND name <> ?",
		p.Kind, p.Subject, p.Name); err != nil {
		return err
	}
	if others >= sessions.MaxViews {
		return audit.ErrConflict
	}
	_, err := t.exec(
		"INSERT INTO console_view (kind, subject, name, query) VALUES (?, ?, ?, ?) ON CONFLICT (kind, subject, "+
			"name) DO UPDATE SET query = excluded.query", p.Kind, p.Subject, p.Name, p.Query)
	return err
}

func (t *tx) putSession(p sessions.Put) error {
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
		if _, err := t.exec(step.query, step.args...); err != nil {
			return err
		}
	}
	return nil
}

// Sessions keeps the console's sessions, for all nodes: it reads from the store, and writes through the ledger's queue, like
// everything else.
type Sessions struct {
	Store  *Store
	Ledger interface {
		Write(ctx context.Context, p ...audit.Projection) error
	}
}

// Session finds a session, or returns audit.ErrNotFound. The caller checks whether it has expired.
func (s Sessions) Session(ctx context.Context, id sessions.ID) (out sessions.Session, err error) {
	found := audit.ErrNotFound
	err = s.Store.each(ctx, func(rows *sql.Rows) error {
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
		out.Entry = hash32(entry)
		out.Created, out.Seen, out.Authenticated = time.UnixMicro(created).UTC(), time.UnixMicro(seen).UTC(), time.UnixMicro(stepped).UTC()
		return nil
	}, "SELECT kind, subject, credential, entry, created, seen, stepped, form, roles, op FROM console_session WHERE id = ?", id[:])
	if err == nil {
		err = found
	}
	return out, err
}

// Views lists the views of a person, by name.
func (s Sessions) Views(ctx context.Context, kind, subject string) (out []sessions.View, err error) {
	err = s.Store.each(ctx, func(rows *sql.Rows) error {
		var v sessions.View
		err := rows.Scan(&v.Name, &v.Query)
		out = append(out, v)
		return err
	}, "SELECT name, query FROM console_view WHERE kind = ? AND subject = ? ORDER BY name", kind, subject)
	return out, err
}

// Write makes changes durable, all or none.
func (s Sessions) Write(ctx context.Context, p ...audit.Projection) error {
	return s.Ledger.Write(ctx, p...)
}
