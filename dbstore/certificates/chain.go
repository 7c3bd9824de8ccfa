package certificates

import (
	"context"
	"database/sql"
	"encoding/hex"
	"fmt"
	"slices"
	"time"

	"chancery/audit"
	"chancery/ca"
	"chancery/ca/credential"
	"chancery/dbstore/internal/column"
	"chancery/dbstore/internal/evidence"
	"chancery/dbstore/internal/tagged"
)

// renewalSQL has the expressions of the index serial_renewal, which a query must repeat word for word. The index is on the evidence itself,
// so it also has the renewals that earlier releases have recorded. It only proposes rows: [credential.AncestorIn] decides.
type renewalSQL struct {
	mayRenew  string // the evidence mentions another certificate
	namesRoot string // it names the first certificate of its chain, and not only its predecessor
	ancestor  string // the serial of that certificate, in hex
}

func (s *Reader) renewalSQL() renewalSQL {
	find := "instr(evidence, CAST('%s' AS BLOB))"
	if s.db.Postgres() {
		find = "position('%s'::bytea IN evidence)"
	}

	first := fmt.Sprintf(find, "first-certificate ")
	previous := fmt.Sprintf(find, "certificate ")
	return renewalSQL{
		mayRenew:  previous + " > 0",
		namesRoot: first + " > 0",
		ancestor: fmt.Sprintf("(CASE WHEN %[1]s > 0 THEN substr(evidence, %[1]s + 18, 32) ELSE substr(evidence, %[2]s + 12, 32) END)",
			first, previous),
	}
}

// RenewalLinks implements [ca.ChainRows].
func (s *Reader) RenewalLinks(ctx context.Context, serials []string, at time.Time) ([]ca.RenewalLink, error) {
	var octets, texts []any
	for _, serial := range serials {
		number, err := hex.DecodeString(serial)
		if err != nil {
			return nil, fmt.Errorf("reading the serial %q: %w", serial, err)
		}
		octets = append(octets, number)
		texts = append(texts, []byte(serial))
	}
	octets = padded(octets)
	texts = padded(texts)

	own, err := s.readLinks(ctx, "issuer IN (SELECT spki_hash FROM issuer) AND serial IN "+marks(len(octets)), octets...)
	if err != nil {
		return nil, err
	}

	// An expired renewal matters only if its own renewals may name it in place of the first certificate.
	index := s.renewalSQL()
	condition := fmt.Sprintf("%s AND %s IN %s AND (not_after >= ? OR NOT %s)",
		index.mayRenew, index.ancestor, marks(len(texts)), index.namesRoot)
	later, err := s.readLinks(ctx, condition, append(texts, at.Unix())...)
	if err != nil {
		return nil, err
	}

	unasked := func(l ca.RenewalLink) bool {
		return !slices.Contains(serials, l.Serial) && !slices.Contains(serials, l.Ancestor)
	}
	return slices.DeleteFunc(append(own, later...), unasked), nil
}

// UnexpiredRenewals implements [ca.ChainRows].
func (s *Reader) UnexpiredRenewals(ctx context.Context, at time.Time) ([]ca.RenewalLink, error) {
	index := s.renewalSQL()
	return s.readLinks(ctx, fmt.Sprintf("%s AND %s >= ? AND not_after >= ?", index.mayRenew, index.ancestor), []byte("0"), at.Unix())
}

// readLinks reads the renewals among the authentic rows of the table serial that a condition selects.
func (s *Reader) readLinks(ctx context.Context, condition string, args ...any) (links []ca.RenewalLink, err error) {
	key := s.db.RowKey()
	query := "SELECT issuer, serial, intent, not_after, evidence, shard, " + tagged.Column(key, "tag") + " FROM serial WHERE " + condition

	forged := false
	err = s.db.Each(ctx, func(rows *sql.Rows) error {
		var issuer, serial, tag []byte
		var row serialRow
		if err := rows.Scan(&issuer, &serial, &row.intent, &row.notAfter, &row.evidence, &row.shard, &tag); err != nil {
			return err
		}
		if !serialTable.Authentic(key, tag, row.values(column.Hash32(issuer), serial)...) {
			forged = true
			return nil
		}
		if len(row.evidence) == 0 {
			return nil
		}

		facts, err := audit.ParseEvidence(evidence.Beginning(row.evidence))
		if err != nil {
			return fmt.Errorf("reading the evidence of certificate %x: %w", serial, err)
		}
		if ancestor := credential.AncestorIn(facts); ancestor != "" {
			links = append(links, ca.RenewalLink{Serial: hex.EncodeToString(serial), Ancestor: ancestor, Evidence: facts})
		}
		return nil
	}, query, args...)
	if err != nil {
		return nil, err
	}

	// The forged row could be a renewal that its holder wants to hide.
	if forged {
		return nil, s.db.Forged(serialTable.Name)
	}
	return links, nil
}

// ChainRevocations implements [ca.ChainRows]. It joins the mirror, which is good enough for a second line of defence: the certificates of a
// revoked chain have revocations of their own. The table certificate rules out the serials that a crash has left.
func (s *Reader) ChainRevocations(ctx context.Context, first string, at time.Time) ([]ca.RevokedSerial, error) {
	octets, err := hex.DecodeString(first)
	if err != nil {
		return nil, fmt.Errorf("reading the serial %q: %w", first, err)
	}

	index := s.renewalSQL()
	query := fmt.Sprintf(`SELECT r.serial, r.reason, r.revoked_at, r.compromised_at, r.leaf, r.shard
		FROM (SELECT issuer, serial FROM serial WHERE %s AND %s = ? UNION ALL SELECT spki_hash, ? FROM issuer) m CROSS JOIN revocation r
		WHERE r.issuer = m.issuer AND r.serial = m.serial AND %s
		AND EXISTS (SELECT 1 FROM certificate c WHERE c.issuer = r.issuer AND c.serial = r.serial)`,
		index.mayRenew, index.ancestor, endsAccess)
	return revokedSerials(ctx, s.db.Each, query, []byte(first), octets, at.Unix())
}

// endsAccess selects the revocations that are meant to lock a holder out at a time: all but superseded (4) and expired holds (6).
const endsAccess = "r.reason <> 4 AND (r.reason <> 6 OR r.not_after >= ?)"

// AccessEndings implements [ca.ChainRows].
func (s *Reader) AccessEndings(ctx context.Context, issuer [32]byte, after []byte, at time.Time, limit int) ([]ca.RevokedSerial, error) {
	const query = `SELECT r.serial, r.reason, r.revoked_at, r.compromised_at, r.leaf, r.shard FROM revocation r
		WHERE r.issuer = ? AND r.serial > ? AND ` + endsAccess + " ORDER BY r.serial LIMIT ?"
	return revokedSerials(ctx, s.db.Protected().Each, query, issuer[:], after, at.Unix(), limit)
}
