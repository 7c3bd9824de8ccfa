package certificates

import (
	"context"
	"crypto/x509"
	"database/sql"
	"errors"
	"math/bits"
	"slices"
	"strings"
	"time"

	"chancery/audit"
	"chancery/ca"
	"chancery/ca/credential"
	"chancery/dbstore"
	"chancery/dbstore/internal/column"
	"chancery/internal/certfile"
)

// serialsAtOnce is how many serials one statement looks up.
const serialsAtOnce = 256

// addRevocations gives certificates their status. A join would take it from the mirror.
func (s *Reader) addRevocations(ctx context.Context, certs []ca.StoredCertificate) error {
	serials := map[[32]byte][]any{}
	for _, c := range certs {
		serials[c.Issuer] = append(serials[c.Issuer], c.Serial)
	}

	found := map[string]*ca.Revocation{}
	for issuer, all := range serials {
		note := func(rows *sql.Rows) error {
			var serial []byte
			var revoked revocationColumns
			err := rows.Scan(&serial, &revoked.reason, &revoked.at, &revoked.since)
			found[serialKey(issuer, serial)] = revoked.revocation()
			return err
		}

		for some := range slices.Chunk(all, serialsAtOnce) {
			some = padded(some)
			args := slices.Concat([]any{issuer[:]}, some)
			query := "SELECT serial, reason, revoked_at, compromised_at FROM revocation WHERE issuer = ? AND serial IN " + marks(len(some))
			if err := s.db.Protected().Each(ctx, note, query, args...); err != nil {
				return err
			}
		}
	}

	for i, c := range certs {
		certs[i].Revoked = found[serialKey(c.Issuer, c.Serial)]
	}
	return nil
}

func serialKey(issuer [32]byte, serial []byte) string { return string(issuer[:]) + string(serial) }

// padded fills a list, which is not empty, up to a power of two, so that there are few different statements.
func padded(values []any) []any {
	size := 1 << bits.Len(uint(len(values)-1))
	return slices.Concat(values, slices.Repeat(values[:1], size-len(values)))
}

// marks returns a list of n placeholders, at least one.
func marks(n int) string { return "(?" + strings.Repeat(", ?", n-1) + ")" }

const findRevocation = "SELECT 1 FROM revocation WHERE issuer = ? AND serial = ?"

// rowFound interprets the error of a query for one row.
func rowFound(err error) (bool, error) {
	if errors.Is(err, audit.ErrNotFound) {
		return false, nil
	}
	return err == nil, err
}

// IsRevoked reports whether a serial is revoked or on hold, as a transaction sees it.
func IsRevoked(t *dbstore.Tx, issuer [32]byte, serial []byte) (bool, error) {
	return rowFound(t.Row([]any{new(int)}, findRevocation, issuer[:], serial))
}

// Unrevoked implements [ca.KeyRows].
func (s *Reader) Unrevoked(ctx context.Context, issuer [32]byte, serial []byte) (bool, error) {
	revoked, err := rowFound(s.db.Protected().One(ctx, []any{new(int)}, findRevocation, issuer[:], serial))
	if err != nil {
		return false, err
	}
	return !revoked, nil
}

// keyID is what a revocation keeps of a key's hash. Half is enough, and every node has all revocations in memory.
func keyID(spki [32]byte) []byte { return spki[:16] }

// revokedKey returns the columns key_id and client for the revocation of a certificate. The ID is nil if that is not known.
func revokedKey(c *x509.Certificate) (id []byte, client int) {
	if c == nil {
		return nil, 0
	}
	return keyID(ca.KeyOf(c)), column.Flag(slices.Contains(c.ExtKeyUsage, x509.ExtKeyUsageClientAuth))
}

func parseOrNil(der []byte) *x509.Certificate {
	c, err := certfile.Parse(der)
	if err != nil {
		return nil
	}
	return c
}

// AccessRevocations implements [credential.Checker.AccessRevocations]. It runs for every request with a client certificate.
func (s *Reader) AccessRevocations(ctx context.Context, spki [32]byte, since time.Time) (found []credential.Revocation, err error) {
	if s.db.RowKey() == nil {
		return s.revocationsByCertificate(ctx, spki, since)
	}

	err = s.db.Protected().Each(ctx, func(rows *sql.Rows) error {
		var w credential.Revocation
		err := rows.Scan(&w.Serial, &w.Reason)
		found = append(found, w)
		return err
	}, "SELECT serial, reason FROM revocation WHERE key_id = ? AND client = 1 AND revoked_at >= ? AND reason <> ?",
		keyID(spki), since.Unix(), int(ca.Superseded))
	return found, err
}

// revocationsByCertificate is for a database that is not protected, where the revocations of earlier releases lack their keys.
// CROSS JOIN makes SQLite begin with the key's few certificates, and not with all revocations.
func (s *Reader) revocationsByCertificate(ctx context.Context, spki [32]byte, since time.Time) (found []credential.Revocation, err error) {
	const query = `SELECT c.der, r.serial, r.reason FROM certificate c CROSS JOIN revocation r
		WHERE c.spki_hash = ? AND r.issuer = c.issuer AND r.serial = c.serial AND r.revoked_at >= ? AND r.reason <> ?`

	err = s.db.Each(ctx, func(rows *sql.Rows) error {
		var der []byte
		var w credential.Revocation
		if err := rows.Scan(&der, &w.Serial, &w.Reason); err != nil {
			return err
		}

		// A certificate that cannot be read may be a client's.
		if id, client := revokedKey(parseOrNil(der)); id == nil || client == 1 {
			found = append(found, w)
		}
		return nil
	}, query, spki[:], since.Unix(), int(ca.Superseded))
	return found, err
}
