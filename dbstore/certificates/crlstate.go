package certificates

import (
	"bytes"
	"context"
	"crypto/sha256"
	"database/sql"
	"fmt"
	"reflect"
	"time"

	"chancery/audit"
	"chancery/ca"
	"chancery/dbstore"
	"chancery/dbstore/dbkey"
	"chancery/dbstore/internal/column"
	"chancery/internal/sharedread"
)

// A CRL is too large for a protected table. So in a protected database crl_state decides, which has a digest in the place of the DER.
// The table crl follows it, for the DER and for those who read without the secret, such as auditors.

// crlTable returns the table that decides about CRLs.
func crlTable(key *dbkey.Key) string {
	if key == nil {
		return "crl"
	}
	return "crl_state"
}

const (
	// sharedColumns are the columns that both tables have, and sharedValues their placeholders.
	sharedColumns = "issuer, shard, delta, begun, number, this_update, next_update, cover, renew, until, base_number, base_cover"
	sharedValues  = "?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?"
	sharedCount   = 12

	oneCRL = " WHERE issuer = ? AND shard = ? AND delta = ?"
)

// digestOf returns the value of the column digest for a CRL.
func digestOf(der []byte) []byte {
	if len(der) == 0 {
		return nil
	}
	sum := sha256.Sum256(der)
	return sum[:]
}

// collectStates scans the shared columns and one more, from which digest derives the last value of a row of crl_state.
func collectStates(into *[][]any, digest func([]byte) []byte) func(*sql.Rows) error {
	return func(rows *sql.Rows) error {
		var last []byte
		var dest []any
		values := make([]any, sharedCount)
		for i := range values {
			dest = append(dest, &values[i])
		}
		if err := rows.Scan(append(dest, &last)...); err != nil {
			return err
		}

		*into = append(*into, append(values, digest(last)))
		return nil
	}
}

// copyShard has the table crl follow a change to the state of a shard.
func copyShard(t *dbstore.Tx, issuer [32]byte, shard int64) error {
	return copyStates(t, "issuer = ? AND shard = ?", issuer[:], shard)
}

// copyStates writes whole rows into the table crl, so that a row that was changed or deleted cannot hold back the next CRL.
func copyStates(t *dbstore.Tx, condition string, args ...any) error {
	if t.RowKey() == nil {
		return nil
	}

	var states [][]any
	err := t.Each(collectStates(&states, bytes.Clone), "SELECT "+sharedColumns+", digest FROM crl_state WHERE "+condition, args...)
	if err != nil {
		return err
	}

	const upsert = "INSERT INTO crl (" + sharedColumns + ") VALUES (" + sharedValues + `) ON CONFLICT (issuer, shard, delta) DO UPDATE
		SET begun = excluded.begun, number = excluded.number, this_update = excluded.this_update, next_update = excluded.next_update,
		cover = excluded.cover, renew = excluded.renew, until = excluded.until, base_number = excluded.base_number,
		base_cover = excluded.base_cover`
	for _, state := range states {
		if err := t.Put(upsert, state[:sharedCount]...); err != nil {
			return err
		}
	}
	return nil
}

// adoptCRLs fills crl_state from the table crl.
func adoptCRLs(t *dbstore.Tx) error {
	var states [][]any
	if err := t.Each(collectStates(&states, digestOf), "SELECT "+sharedColumns+", der FROM crl"); err != nil {
		return err
	}

	if _, err := t.Exec("DELETE FROM crl_state"); err != nil {
		return err
	}
	for _, state := range states {
		if _, err := t.Exec("INSERT INTO crl_state ("+sharedColumns+", digest) VALUES ("+sharedValues+", ?)", state...); err != nil {
			return err
		}
	}
	return nil
}

// crlsMatchState compares the table crl with the mirror of crl_state, which the core checks.
func crlsMatchState(ctx context.Context, snap *dbstore.DB) (bool, error) {
	const ordered = " ORDER BY issuer, shard, delta"

	var got, want [][]any
	if err := snap.Each(ctx, collectStates(&got, digestOf), "SELECT "+sharedColumns+", der FROM crl"+ordered); err != nil {
		return false, err
	}
	if err := snap.Each(ctx, collectStates(&want, bytes.Clone), "SELECT "+sharedColumns+", digest FROM crl_state"+ordered); err != nil {
		return false, err
	}
	return reflect.DeepEqual(got, want), nil
}

// The next CRL can commit between the reads of the state and of the DER, and the protected tables follow a commit a moment later. So a
// DER that does not match is forged only if the state then stays the same for this many pauses.
const (
	crlPauses = 50
	crlPause  = 20 * time.Millisecond
)

// authenticCRL returns a CRL of a protected database with its DER.
func (s *Reader) authenticCRL(ctx context.Context, k ca.CRLKey) (*ca.CRLRecord, error) {
	var mismatched *ca.CRLRecord
	for range crlPauses {
		if mismatched != nil { // the state must be newer than the DER that was read
			ctx = sharedread.AsOfNow(ctx)
		}

		state, err := s.oneCRL(ctx, k, "crl_state", "c.digest")
		if err != nil {
			return nil, err
		}
		if mismatched != nil && mismatched.Number == state.Number {
			time.Sleep(crlPause)
			continue
		}

		var der []byte
		err = s.db.Each(ctx, func(rows *sql.Rows) error { return rows.Scan(&der) },
			"SELECT der FROM crl"+oneCRL, k.Issuer[:], int64(k.Shard), column.Flag(k.Delta))
		if err != nil {
			return nil, err
		}

		if digest := state.DER; bytes.Equal(digestOf(der), digest) {
			state.DER = der
			return state, nil
		}
		mismatched = state
	}

	// This must not look like an outage, during which a node serves the older CRL that it has in memory.
	_ = s.db.Forged("crl")
	return nil, fmt.Errorf("%w: the table crl does not have CRL %d as it was signed", audit.ErrTampered, mismatched.Number)
}
