package certificates

import (
	"bytes"
	"context"
	"database/sql"
	"errors"
	"time"

	"chancery/audit"
	"chancery/ca"
	"chancery/dbstore"
	"chancery/dbstore/dbkey"
	"chancery/dbstore/internal/column"
	"chancery/dbstore/internal/tagged"
)

type certificateRow struct {
	Issuer    []byte
	Serial    []byte
	Done      int64
	Intent    int64
	Profile   string
	Requester string
	Names     string
	NotBefore int64
	NotAfter  int64
	SpkiHash  []byte
	Der       []byte
	Shard     int64
	Tag       []byte
	Renewed   bool // of the inventory
}

// selectCertificates returns the query for [certificateRow.fields] with a condition on certificate c.
func selectCertificates(key *dbkey.Key, condition string) string {
	return `SELECT c.issuer, c.serial, c.done, c.intent, c.profile, c.requester, c.names, c.not_before, c.not_after, c.spki_hash, c.der,
		c.shard, ` + tagged.Column(key, "c.tag") + `, i.successor IS NOT NULL FROM certificate c LEFT JOIN inventory i ON i.done = c.done
		WHERE ` + condition
}

func (r *certificateRow) fields() []any {
	return []any{&r.Issuer, &r.Serial, &r.Done, &r.Intent, &r.Profile, &r.Requester, &r.Names, &r.NotBefore, &r.NotAfter,
		&r.SpkiHash, &r.Der, &r.Shard, &r.Tag, &r.Renewed}
}

// values returns what the tag covers.
func (r *certificateRow) values() []any {
	return []any{r.Issuer, r.Serial, r.Done, r.Intent, r.Profile, r.Requester, r.Names, r.NotBefore, r.NotAfter, r.SpkiHash, r.Der, r.Shard}
}

func (r *certificateRow) authentic(key *dbkey.Key) bool {
	return certificateTable.Authentic(key, r.Tag, r.values()...)
}

func (r *certificateRow) stored() ca.StoredCertificate {
	return ca.StoredCertificate{
		Done:      uint64(r.Done),
		Place:     r.Done,
		Renewed:   r.Renewed,
		Issuer:    column.Hash32(r.Issuer),
		Serial:    r.Serial,
		Shard:     uint64(r.Shard),
		Intent:    uint64(r.Intent),
		Profile:   r.Profile,
		Requester: r.Requester,
		Names:     column.SplitNames(r.Names),
		NotBefore: time.Unix(r.NotBefore, 0).UTC(),
		NotAfter:  time.Unix(r.NotAfter, 0).UTC(),
		SPKI:      column.Hash32(r.SpkiHash),
		DER:       r.Der,
	}
}

// hasSerial reports whether a certificate is the certificate that was asked for. The database could answer with another, authentic
// certificate.
func hasSerial(c *ca.StoredCertificate, issuer [32]byte, serial []byte) bool {
	return c.Issuer == issuer && bytes.Equal(c.Serial, serial)
}

const bySerial = "c.issuer = ? AND c.serial = ?"

// Find returns the certificate that a condition on certificate c selects in a transaction, without its revocation. If there is no
// authentic one, it returns audit.ErrNotFound.
func Find(t *dbstore.Tx, condition string, args ...any) (*ca.StoredCertificate, error) {
	key := t.RowKey()
	var r certificateRow
	if err := t.Row(r.fields(), selectCertificates(key, condition), args...); err != nil {
		return nil, err
	}
	if !r.authentic(key) {
		return nil, audit.ErrNotFound
	}
	return new(r.stored()), nil
}

// findRow returns a certificate of the database without its revocation, or audit.ErrNotFound.
func (s *Reader) findRow(ctx context.Context, issuer [32]byte, serial []byte) (*ca.StoredCertificate, error) {
	key := s.db.RowKey()
	var r certificateRow
	if err := s.db.One(ctx, r.fields(), selectCertificates(key, bySerial), issuer[:], serial); err != nil {
		return nil, err
	}

	c := r.stored()
	if !r.authentic(key) || !hasSerial(&c, issuer, serial) {
		s.noteForged(certificateTable)
		return nil, audit.ErrNotFound
	}
	return &c, nil
}

// noteForged raises the alarm for a row that the caller then treats as missing.
func (s *Reader) noteForged(table tagged.Table) { _ = s.db.Forged(table.Name) }

// page is the result of a query for certificates.
type page struct {
	certs []ca.StoredCertificate // the authentic ones, with their revocations
	read  int                    // counts the forged rows too
	last  int64                  // the place of the last row
}

func (s *Reader) readPage(ctx context.Context, condition string, args ...any) (p page, err error) {
	key := s.db.RowKey()
	err = s.db.Each(ctx, func(rows *sql.Rows) error {
		var r certificateRow
		if err := rows.Scan(r.fields()...); err != nil {
			return err
		}

		p.read++
		p.last = r.Done
		if r.authentic(key) {
			p.certs = append(p.certs, r.stored())
		}
		return nil
	}, selectCertificates(key, condition), args...)
	if err != nil {
		return page{}, err
	}

	if len(p.certs) < p.read {
		s.noteForged(certificateTable)
	}
	return p, s.addRevocations(ctx, p.certs)
}

// minPage keeps a search for one certificate from passing over revoked ones with a statement each.
const minPage = 16

// firstOf reads pages, each from the last place of the previous one, until it has limit certificates that are wanted. So callers can
// take a short result for the end, whatever was left out.
func firstOf(
	limit int, from int64, wanted func(*ca.StoredCertificate) bool, next func(from int64, size int) (page, error),
) (out []ca.StoredCertificate, err error) {
	size := max(limit, minPage)
	for len(out) < limit {
		p, err := next(from, size)
		if err != nil {
			return nil, err
		}

		for i := range p.certs {
			if len(out) < limit && wanted(&p.certs[i]) {
				out = append(out, p.certs[i])
			}
		}
		if p.read < size {
			break
		}
		from = p.last
	}

	return out, nil
}

func anyCertificate(*ca.StoredCertificate) bool { return true }

// serialRow is what a reserved serial says.
type serialRow struct {
	intent   int64
	notAfter int64
	evidence []byte
	shard    int64
}

func (r serialRow) values(issuer [32]byte, serial []byte) []any {
	return []any{issuer[:], serial, r.intent, r.notAfter, r.evidence, r.shard}
}

const insertSerial = "INSERT INTO serial (issuer, serial, intent, not_after, evidence, shard, tag) VALUES (?, ?, ?, ?, ?, ?, ?)"

// withTag returns the values for insertSerial.
func (r serialRow) withTag(key *dbkey.Key, issuer [32]byte, serial []byte) []any {
	values := r.values(issuer, serial)
	return append(values, serialTable.Tag(key, values...))
}

var errForgedSerial = errors.New("the row of the table serial is not authentic")

// readSerial reads a reserved serial with a function like [dbstore.Tx.Row]. Errors: audit.ErrNotFound, errForgedSerial.
func readSerial(key *dbkey.Key, row func([]any, string, ...any) error, issuer [32]byte, serial []byte) (r serialRow, err error) {
	var tag []byte
	query := "SELECT intent, not_after, evidence, shard, " + tagged.Column(key, "tag") + " FROM serial WHERE issuer = ? AND serial = ?"
	if err := row([]any{&r.intent, &r.notAfter, &r.evidence, &r.shard, &tag}, query, issuer[:], serial); err != nil {
		return serialRow{}, err
	}

	if !serialTable.Authentic(key, tag, r.values(issuer, serial)...) {
		return serialRow{}, errForgedSerial
	}
	return r, nil
}
