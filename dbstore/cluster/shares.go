package cluster

import (
	"context"
	"database/sql"
	"encoding/json"
	"fmt"

	"chancery/dbstore"
	"chancery/dbstore/internal/column"
	"chancery/hsmstore"
	"chancery/hsmstore/record"
)

var _ hsmstore.ShareStore = (*Reader)(nil)

// shareTables are where the sets of each PIN are.
var shareTables = map[hsmstore.PINOf]string{hsmstore.PINOfSO: "hsm_share", hsmstore.PINOfUser: "hsm_user_share"}

func putShares(t *dbstore.Tx, p record.PutShares) error {
	data, err := json.Marshal(p.Set)
	if err != nil {
		return err
	}
	table := shareTables[p.Set.Of]

	// The set that comes into force supersedes the previous one; a pending set replaces an earlier pending set that never
	// came into force.
	drop := "DELETE FROM " + table + " WHERE member = ? AND current = 0"
	if p.Current {
		drop = "DELETE FROM " + table + " WHERE member = ?"
	}
	if _, err := t.Exec(drop, p.Set.HSM); err != nil {
		return err
	}

	_, err = t.Exec("INSERT INTO "+table+" (member, current, data) VALUES (?, ?, ?)", p.Set.HSM, column.Flag(p.Current), string(data))
	return err
}

// Shares implements [hsmstore.ShareStore].
func (s *Reader) Shares(ctx context.Context, hsm string, of hsmstore.PINOf) (current, next *hsmstore.ShareSet, err error) {
	err = s.db.Protected().Each(ctx, func(r *sql.Rows) error {
		var now int
		var data string
		if err := r.Scan(&now, &data); err != nil {
			return err
		}

		var set hsmstore.ShareSet
		if err := json.Unmarshal([]byte(data), &set); err != nil {
			return fmt.Errorf("row of the shares of HSM %s: %w", hsm, err)
		}

		if now == 1 {
			current = &set
		} else {
			next = &set
		}

		return nil
	}, "SELECT current, data FROM "+shareTables[of]+" WHERE member = ?", hsm)

	return current, next, err
}
