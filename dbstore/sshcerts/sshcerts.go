// Package sshcerts has the SQL of the list of SSH certificates, whose rows are tagged, and of the protected table of their revocations.
package sshcerts

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"golang.org/x/crypto/ssh"

	"chancery/audit"
	"chancery/dbstore"
	"chancery/dbstore/dbkey"
	"chancery/sshca"
)

// TableSet declares the row changes that this package stores.
func TableSet() dbstore.TableSet {
	return dbstore.TableSet{
		Writers: []dbstore.Writer{
			dbstore.Write(put).KeepsCache(),
			dbstore.WriteAt(putRevocation).KeepsCache(),
		},
		Protected: []dbstore.Table{{Name: "ssh_revocation"}},
		Checks:    []dbstore.TableCheck{{Table: table, Intact: allAuthentic}},
		Adopt:     adoptRevocations,
		Tag:       tagCertificates,
		Restorable: []dbstore.Restorable{{
			Table: table, Columns: "tag, " + columns, Keys: []string{"serial"}, Belongs: isKept,
			Tag: func(key *dbkey.Key, values ...any) []byte { return key.Tag(tagLabel, values...) },
		}},
	}
}

// isKept reports whether a certificate is too recent to have been removed.
func isKept(_ context.Context, _ *dbstore.DB, row dbstore.Row) (bool, error) {
	ends, _ := row["ends"].(int64)
	return time.Since(time.Unix(ends, 0)) < sshca.KeptAfterEnd, nil
}

// Reader implements [sshca.Storage].
type Reader struct{ db *dbstore.DB }

// NewReader returns the reader of a database or of a snapshot.
func NewReader(db *dbstore.DB) *Reader { return &Reader{db: db} }

// sweptSpan is how far back certificates are removed. While the clock is ahead by much more, the certificates that still matter stay.
const sweptSpan = 150 * 24 * time.Hour

// sweepEvery spares most certificates the statement that removes old certificates.
const sweepEvery = 16

// put stores a certificate, and now and then removes old certificates.
func put(t *dbstore.Tx, p sshca.PutCertificate) error {
	c := p.Certificate
	from, until := sshca.Validity(c.Certificate)
	if old := from.Add(-sshca.KeptAfterEnd); c.Serial%sweepEvery == 0 {
		const sweep = "DELETE FROM ssh_certificate WHERE serial IN " +
			"(SELECT serial FROM ssh_certificate WHERE ends > ? AND ends < ? LIMIT 256)"
		if err := t.Put(sweep, old.Add(-sweptSpan).Unix(), old.Unix()); err != nil {
			return err
		}
	}

	principals := strings.Join(c.ValidPrincipals, ",")
	r := row{
		serial:      int64(c.Serial),
		kind:        string(sshca.TypeOf(c.Certificate)),
		principals:  principals,
		words:       strings.ToLower(principals + " " + c.KeyId + " " + c.Requester),
		fingerprint: ssh.FingerprintSHA256(c.Key),
		ends:        until.Unix(),
		overdue:     c.OverdueAt().Unix(),
		ca:          c.CA,
		role:        c.Role,
		issuer:      c.Issuer,
		requester:   c.Requester,
		evidence:    c.Evidence,
		entry:       int64(c.Entry),
		wire:        c.Marshal(),
	}

	values := r.values()
	values = append(values, t.RowKey().Tag(tagLabel, values...))
	return t.Put("INSERT INTO ssh_certificate ("+columns+", tag) VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)", values...)
}

// BySerial implements [sshca.Storage].
func (r *Reader) BySerial(ctx context.Context, serial sshca.Serial) (sshca.Certificate, error) {
	key := r.db.RowKey()
	var found rowList
	if err := r.db.Each(ctx, found.scan, selectRows(key)+"WHERE serial = ?", int64(serial)); err != nil {
		return sshca.Certificate{}, err
	}
	if len(found) == 0 {
		return sshca.Certificate{}, audit.ErrNotFound
	}

	if found[0].serial != int64(serial) || !found[0].isAuthentic(key) {
		return sshca.Certificate{}, r.db.Forged(table)
	}
	return found[0].certificate()
}

const notReplaced = `NOT EXISTS (SELECT 1 FROM ssh_certificate n
	WHERE n.type = 'host' AND c.type = 'host' AND n.principals = c.principals AND n.entry > c.entry)`

var likeSigns = strings.NewReplacer(`\`, `\\`, "%", `\%`, "_", `\_`)

// Find implements [sshca.Storage].
func (r *Reader) Find(ctx context.Context, q sshca.Query) ([]sshca.Certificate, error) {
	key := r.db.RowKey()
	where, args := conditionOf(q)
	query := selectRows(key) + "WHERE " + where + " ORDER BY entry DESC LIMIT ?"

	// Further rows make up for forged ones, because callers take a short page for the last.
	var out []sshca.Certificate
	for before := int64(q.Before); len(out) < q.Limit; {
		wanted := q.Limit - len(out)
		var page rowList
		if err := r.db.Each(ctx, page.scan, query, slices.Concat([]any{before}, args, []any{wanted})...); err != nil {
			return nil, err
		}

		for _, found := range page {
			before = found.entry
			if !found.isAuthentic(key) {
				_ = r.db.Forged(table) // status reports it
				continue
			}

			c, err := found.certificate()
			if err != nil {
				return nil, err
			}
			out = append(out, c)
		}
		if len(page) < wanted {
			break
		}
	}

	return out, nil
}

// conditionOf returns the WHERE clause of a query. Its first placeholder is for the entry before which the page begins, and args are
// for the others.
func conditionOf(q sshca.Query) (where string, args []any) {
	conditions := []string{"entry < ?"}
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

	return strings.Join(conditions, " AND "), args
}

func (r *row) certificate() (sshca.Certificate, error) {
	key, _ := ssh.ParsePublicKey(r.wire) // nil is not a certificate
	cert, ok := key.(*ssh.Certificate)
	if !ok || int64(cert.Serial) != r.serial { // or, in a database without tags, revoking it would hit another
		return sshca.Certificate{}, fmt.Errorf("%w: the row of SSH certificate %d holds something else", audit.ErrTampered, r.serial)
	}

	return sshca.Certificate{
		Certificate: cert, CA: r.ca, Role: r.role, Issuer: r.issuer, Requester: r.requester, Evidence: r.evidence, Entry: uint64(r.entry),
	}, nil
}
