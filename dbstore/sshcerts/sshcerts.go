// Package sshcerts has the SQL of the list of SSH certificates.
package sshcerts

import (
	"context"
	"database/sql"
	"fmt"
	"strings"
	"time"

	"golang.org/x/crypto/ssh"

	"chancery/audit"
	"chancery/dbstore"
	"chancery/sshca"
)

// Noun declares the projections that this package stores.
func Noun() dbstore.Noun {
	return dbstore.Noun{
		Writers: []dbstore.Writer{
			dbstore.Write(put).KeepsCache(),
		},
	}
}

// Reader implements [sshca.Storage].
type Reader struct{ db *dbstore.DB }

// NewReader returns the reader of a database or of a snapshot.
func NewReader(db *dbstore.DB) *Reader { return &Reader{db: db} }

// sweptSpan is how far back certificates are removed. While the clock is ahead by much more, those that still matter stay.
const sweptSpan = 150 * 24 * time.Hour

// sweepEvery spares most certificates the statement that removes old ones.
const sweepEvery = 16

// put stores a certificate, and now and then removes old ones.
func put(t *dbstore.Tx, p sshca.PutCertificate) error {
	c := p.Certificate
	from, until := sshca.Validity(c.Certificate)
	if old := from.Add(-sshca.KeptAfterEnd); c.Serial%sweepEvery == 0 {
		const sweep = "DELETE FROM ssh_certificate WHERE serial IN " +
			"(SELECT serial FROM ssh_certificate WHERE ends > ? AND ends < ? LIMIT 256)"
		if _, err := t.Exec(sweep, old.Add(-sweptSpan).Unix(), old.Unix()); err != nil {
			return err
		}
	}

	principals := strings.Join(c.ValidPrincipals, ",")
	_, err := t.Exec("INSERT INTO ssh_certificate (serial, type, principals, words, fingerprint, ends, overdue, "+columns+
		") VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)",
		int64(c.Serial), string(sshca.TypeOf(c.Certificate)), principals, strings.ToLower(principals+" "+c.KeyId+" "+c.Requester),
		ssh.FingerprintSHA256(c.Key), until.Unix(), c.OverdueAt().Unix(),
		c.CA, c.Role, c.Issuer, c.Requester, c.Evidence, int64(c.Entry), c.Marshal())

	return err
}

const columns = "ca, role, issuer, requester, evidence, entry, certificate"

// BySerial implements [sshca.Storage].
func (r *Reader) BySerial(ctx context.Context, serial sshca.Serial) (sshca.Certificate, error) {
	found, err := r.where(ctx, "serial = ?", int64(serial))
	if err != nil {
		return sshca.Certificate{}, err
	}
	if len(found) == 0 {
		return sshca.Certificate{}, audit.ErrNotFound
	}
	return found[0], nil
}

const notReplaced = `NOT EXISTS (SELECT 1 FROM ssh_certificate n
	WHERE n.type = 'host' AND c.type = 'host' AND n.principals = c.principals AND n.entry > c.entry)`

var likeSigns = strings.NewReplacer(`\`, `\\`, "%", `\%`, "_", `\_`)

// Find implements [sshca.Storage].
func (r *Reader) Find(ctx context.Context, q sshca.Query) ([]sshca.Certificate, error) {
	conditions := []string{"entry < ?"}
	args := []any{int64(q.Before)}
	add := func(condition string, values ...any) {
		conditions = append(conditions, condition)
		args = append(args, values...)
	}
	if text := audit.Text(strings.TrimSpace(q.Text), 256); text != "" {
		serial, _ := sshca.ParseSerial(text) // none has 0
		part := "%" + likeSigns.Replace(strings.ToLower(text)) + "%"
		key := "SHA256:" + strings.TrimPrefix(text, "SHA256:")
		begun := len(key)
		if key != text && begun < len("SHA256:")+8 { // a short word would find keys by chance
			begun = 0
		}
		add(`(serial = ? OR substr(fingerprint, 1, ?) = ? OR words LIKE ? ESCAPE '\')`, int64(serial), begun, key, part)
	}

	if q.Within != nil {
		var each []string
		var values []any
		for _, on := range q.Within {
			each = append(each, "? IN ('', issuer) AND ? IN ('', role)")
			values = append(values, on.Issuer, on.Profile)
		}
		add("("+strings.Join(each, " OR ")+")", values...)
	}

	if q.Type != "" {
		add("type = ?", string(q.Type))
	}
	if !q.EndsAfter.IsZero() {
		add("ends > ?", q.EndsAfter.Unix())
	}
	if !q.EndsBefore.IsZero() {
		add("ends <= ? AND "+notReplaced, q.EndsBefore.Unix())
	}
	if !q.OverdueAt.IsZero() {
		add("overdue <= ? AND overdue < ends AND "+notReplaced, q.OverdueAt.Unix())
	}

	if len(q.Serials) > 0 {
		var values []any
		for _, serial := range q.Serials {
			values = append(values, int64(serial))
		}
		add("serial IN (?"+strings.Repeat(", ?", len(values)-1)+")", values...)
	}

	return r.where(ctx, strings.Join(conditions, " AND ")+" ORDER BY entry DESC LIMIT ?", append(args, q.Limit)...)
}

func (r *Reader) where(ctx context.Context, condition string, args ...any) (out []sshca.Certificate, err error) {
	err = r.db.Each(ctx, func(rows *sql.Rows) error {
		var c sshca.Certificate
		var wire []byte
		var serial uint64
		if err := rows.Scan(&serial, &c.CA, &c.Role, &c.Issuer, &c.Requester, &c.Evidence, &c.Entry, &wire); err != nil {
			return err
		}

		key, _ := ssh.ParsePublicKey(wire) // nil is not a certificate
		cert, ok := key.(*ssh.Certificate)
		if !ok || cert.Serial != serial { // or revoking it would hit another
			return fmt.Errorf("%w: the row of SSH certificate %d holds something else", audit.ErrTampered, serial)
		}
		c.Certificate = cert
		out = append(out, c)
		return nil
	}, "SELECT serial, "+columns+" FROM ssh_certificate c WHERE "+condition, args...)

	return out, err
}
