package dbstore

import (
	"context"
	"database/sql"

	"chancery/acme"
	"chancery/admin/workload"
	"chancery/audit"
	"chancery/ca"
)

// applyRestore applies the projections of a restore from a predecessor, and of a recovery from an older database.
func (t *tx) applyRestore(p audit.Projection, at *audit.StoredLeaf) (handled bool, err error) {
	switch p := p.(type) {
	case ca.PutRestoredIssuer:
		if err = t.ca().putIssuer(p.PutIssuer, p.CRLNumber, p.CRLThis, p.Until); err == nil {
			for _, shard := range p.Shards {
				if err = t.ca().putShard(p.SPKI, shard, p.CRLThis, p.Until); err != nil {
					break
				}
			}
		}
		if err == nil {
			err = t.ca().putAdoption(p.SPKI, p.Adoption, at)
		}
		if err == nil {
			err = t.ca().putRestoredCross(p, at)
		}
	case ca.PutRenewedIssuer:
		err = t.ca().renewIssuer(p, at)
	case ca.PutForeign:
		err = t.ca().putForeign(p)
	case ca.CarryRevocation:
		err = t.ca().carryRevocation(p, at)
	case audit.PutLasting:
		err = t.put("INSERT INTO ledger_lasting (idx, data) VALUES (?, ?)", int64(at.Index), p.Rows)
	case audit.PutRecovery:
		err = t.putRecovery(p, at)
	case ca.RaiseCRLs:
		if err = t.cas(
			"UPDATE issuer SET crl_number = ? WHERE spki_hash = ? AND crl_number < ? AND NOT EXISTS (SELECT 1 FROM crl WHERE "+
				"issuer = ? AND begun > ?)",
			int64(p.Number), p.Issuer[:], int64(p.Number), p.Issuer[:], p.This.Unix()); err == nil {
			_, err = t.exec("UPDATE crl SET begun = ? WHERE issuer = ?", p.This.Unix(), p.Issuer[:])
		}
	case ca.LoseSerial:
		if _, err = t.exec("INSERT INTO serial (issuer, serial, intent, not_after, shard) VALUES (?, ?, ?, ?, ?) ON CONFLICT DO NOTHING",
			p.Issuer[:], p.Serial, int64(at.Index), p.NotAfter.Unix(), int64(p.Shard)); err == nil {
			err = t.ca().putRevocation(ca.RevokeSerial{Issuer: p.Issuer, Serial: p.Serial, Reason: p.Reason, At: p.At}, p.NotAfter.Unix(),
				int64(p.Shard), at)
		}
	default:
		return false, nil
	}
	return true, err
}

// putRecovery also ends what people and ACME clients may have given up in the lost time without an entry: console sessions,
// command-line logins, short tokens, invitations and authorizations. All are easy to get again.
func (t *tx) putRecovery(p audit.PutRecovery, at *audit.StoredLeaf) error {
	if _, err := t.exec("INSERT INTO ledger_recovery (leaf) VALUES (?)", int64(at.Index)); err != nil {
		return err
	}
	// Checkpoints of a lost tail would conflict with those of the new entries.
	if _, err := t.exec("DELETE FROM ledger_checkpoint WHERE size > ?", int64(at.Index-p.Replayed)); err != nil {
		return err
	}
	if _, err := t.applyWorkloads(workload.EndAll()); err != nil {
		return err
	}
	for _, query := range []string{
		"DELETE FROM console_session",
		"DELETE FROM cli_login",
		"DELETE FROM invitation",
		"UPDATE acme_challenge SET " + set(acme.GivenUp.Challenge) + " WHERE " + in(acme.GivenUp.Challenge),
		"UPDATE acme_authz SET " + set(acme.GivenUp.Authz) + " WHERE " + in(acme.GivenUp.Authz),
		"UPDATE acme_order SET " + set(acme.GivenUp.Order) + " WHERE " + in(acme.GivenUp.Order),
	} {
		if _, err := t.exec(query); err != nil {
			return err
		}
	}
	return nil
}

// LastingEntries implements [audit.LastingReader].
func (s *AdminReader) LastingEntries(ctx context.Context, from, to uint64, fn func(audit.Lasting) error) error {
	return s.each(ctx, func(r *sql.Rows) error {
		var e audit.Lasting
		var rows []byte
		if err := r.Scan(&e.Index, &e.Leaf, &rows); err != nil {
			return err
		}
		e.Rows = rows
		return fn(e)
	}, "SELECT k.idx, l.leaf, k.data FROM ledger_lasting k JOIN ledger_leaf l ON l.idx = k.idx WHERE k.idx >= ? AND k.idx < ? "+
		"ORDER BY k.idx", int64(from), int64(to))
}

// Recoveries implements [audit.Storage].
func (s *Store) Recoveries(ctx context.Context) (out []uint64, err error) {
	rows, err := s.rodb.QueryContext(ctx, "SELECT leaf FROM ledger_recovery ORDER BY leaf")
	if err != nil {
		return nil, mapError(err)
	}
	defer rows.Close()
	for rows.Next() {
		var leaf uint64
		if err := rows.Scan(&leaf); err != nil {
			return nil, mapError(err)
		}
		out = append(out, leaf)
	}
	return out, mapError(rows.Err())
}
