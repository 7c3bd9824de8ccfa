// Package notifications has the SQL of notifications: the troubles that have been announced, so that only one node announces each, and the
// search for certificates whose owners are due a reminder.
package notifications

import (
	"context"
	"database/sql"
	"errors"
	"time"

	"chancery/audit"
	"chancery/ca"
	"chancery/dbstore"
	"chancery/dbstore/internal/column"
	"chancery/ops/notifications"
)

// TableSet declares the row changes that this package stores.
func TableSet() dbstore.TableSet {
	return dbstore.TableSet{
		Writers: []dbstore.Writer{
			dbstore.Write(putTrouble).KeepsCache(),
			dbstore.Write(endTrouble).KeepsCache(),
			dbstore.Write(touchTrouble).KeepsCache(),
			dbstore.Write(putReminderScan).KeepsCache(),
		},
	}
}

// Reader implements [notifications.Storage].
type Reader struct{ db *dbstore.DB }

// NewReader returns the reader of a database or of a snapshot.
func NewReader(db *dbstore.DB) *Reader { return &Reader{db: db} }

var _ notifications.Storage = (*Reader)(nil)

func putTrouble(t *dbstore.Tx, p notifications.PutTrouble) error {
	return onlyIf(t, p.Then,
		"INSERT INTO notice_standing (event, subject, text, node, since, seen) VALUES (?, ?, ?, ?, ?, "+
			"?) ON CONFLICT (event, subject) DO NOTHING",
		string(p.Event), p.Subject, p.Text, p.Node, p.At.UnixMicro(), p.At.UnixMicro())
}

func endTrouble(t *dbstore.Tx, p notifications.EndTrouble) error {
	return onlyIf(t, p.Then, "DELETE FROM notice_standing WHERE event = ? AND subject = ?", string(p.Event), p.Subject)
}

func touchTrouble(t *dbstore.Tx, p notifications.TouchTrouble) error {
	_, err := t.Exec("UPDATE notice_standing SET node = ?, seen = ? WHERE event = ? AND subject = ?",
		p.Node, p.At.UnixMicro(), string(p.Event), p.Subject)
	return err
}

func putReminderScan(t *dbstore.Tx, p notifications.PutReminderScan) error {
	_, err := t.Exec(
		"INSERT INTO notice_look (reminder, at) VALUES (?, ?) ON CONFLICT (reminder) DO UPDATE SET at = excluded.at WHERE "+
			"notice_look.at < excluded.at OR notice_look.at > ?", p.Reminder, p.At.Unix(), p.At.Add(notifications.ScanSkew).Unix())
	return err
}

// onlyIf applies row changes if the statement changed a row: if several nodes try, only one succeeds.
func onlyIf(t *dbstore.Tx, then []audit.RowChange, query string, args ...any) error {
	n, err := t.Exec(query, args...)
	if err != nil || n == 0 {
		return err
	}
	for _, p := range then {
		if err := t.Apply(p, nil); err != nil {
			return err
		}
	}
	return nil
}

// StoredTroubles implements [notifications.Storage].
func (s *Reader) StoredTroubles(ctx context.Context) (out []notifications.StoredTrouble, err error) {
	err = s.db.Each(ctx, func(rows *sql.Rows) error {
		var n notifications.StoredTrouble
		var since, seen int64
		if err := rows.Scan(&n.Event, &n.Subject, &n.Text, &n.Node, &since, &seen); err != nil {
			return err
		}
		n.Since, n.Seen = time.UnixMicro(since).UTC(), time.UnixMicro(seen).UTC()
		out = append(out, n)
		return nil
	}, "SELECT event, subject, text, node, since, seen FROM notice_standing")

	return out, err
}

// LastReminderScan implements [notifications.Storage].
func (s *Reader) LastReminderScan(ctx context.Context, reminder string) (time.Time, error) {
	var at int64
	err := dbstore.MapError(s.db.QueryRow(ctx, "SELECT at FROM notice_look WHERE reminder = ?", reminder).Scan(&at))
	if errors.Is(err, audit.ErrNotFound) {
		return time.Time{}, nil
	}
	return time.Unix(at, 0).UTC(), err
}

// DueForReminder implements [notifications.Storage]. The index on not_after bounds what is read; the
// successor is looked for only where the time has come. A certificate without names counts if it has a common name and is not
// of one of our own keys, which health watches; its successor is the inventory's.
func (s *Reader) DueForReminder(ctx context.Context, q notifications.ReminderQuery, fn func(ca.StoredCertificate) error) error {
	maxLead, from, to := int64(q.MaxLead/time.Second), q.From.Unix(), q.To.Unix()
	requester := "%"
	if q.ACME {
		requester = "acme:%"
	}

	// A successor n is found by its chain in the inventory, or among the few certificates that the inventory does not have yet. The + 0 and
	// the upper bound of done keep the planners from reading all later certificates for each certificate that is due.
	const succeeds = `c.names <> '' AND n.names = c.names AND n.profile = c.profile AND n.not_after + 0 > c.not_after
		AND NOT EXISTS (SELECT 1 FROM revocation r WHERE r.issuer = n.issuer AND r.serial = n.serial)`
	return s.db.Each(ctx, func(rows *sql.Rows) error {
		var issuer, serial []byte
		var names string
		var notBefore, notAfter int64
		c := ca.StoredCertificate{}
		if err := rows.Scan(&issuer, &serial, &c.Profile, &c.Requester, &names, &notBefore, &notAfter, &c.DER); err != nil {
			return err
		}

		copy(c.Issuer[:], issuer)
		c.Serial = serial
		c.Names = column.SplitNames(names)
		c.NotBefore = time.Unix(notBefore, 0).UTC()
		c.NotAfter = time.Unix(notAfter, 0).UTC()
		return fn(c)
	}, `WITH unlisted AS MATERIALIZED (SELECT issuer, serial, profile, names, not_after FROM certificate
			WHERE done > (SELECT done FROM inventory_mark WHERE id = 1) AND done <= (SELECT max(done) FROM certificate))
		SELECT issuer, serial, profile, requester, names, not_before, not_after, CASE WHEN names = '' THEN der END FROM (
			SELECT *, not_after - CASE WHEN (not_after - not_before) * ? / ? < ? THEN (not_after - not_before) * ? / ? ELSE ? END AS due
			FROM certificate WHERE not_after > ? AND not_after <= ? AND not_after - not_before >= ? AND requester LIKE ?) c
		WHERE due > ? AND due <= ? AND (names <> '' OR requester <> 'ceremony' AND requester NOT LIKE 'key:%'
			AND EXISTS (SELECT 1 FROM inventory i WHERE i.done = c.done AND i.cn <> '' AND i.successor IS NULL))
		AND NOT EXISTS (SELECT 1 FROM revocation r WHERE r.issuer = c.issuer AND r.serial = c.serial)
		AND (SELECT count(*) FROM inventory l CROSS JOIN certificate n WHERE n.done = l.done
			AND l.chain = (SELECT i.chain FROM inventory i WHERE i.done = c.done) AND l.not_after + 0 > c.not_after AND `+succeeds+`) = 0
		AND NOT EXISTS (SELECT 1 FROM unlisted n WHERE `+succeeds+`)`,
		q.Share.Num, q.Share.Den, maxLead, q.Share.Num, q.Share.Den, maxLead, from, to+maxLead, int64(q.Shortest/time.Second), requester,
		from, to)
}
