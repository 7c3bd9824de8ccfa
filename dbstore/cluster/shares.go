package dbstore

import (
	"context"
	"database/sql"
	"encoding/json"
	"fmt"

	"chancery/audit"
	"chancery/hsmstore"
	"chancery/hsmstore/record"
)

var _ hsmstore.ShareStore = (*ClusterReader)(nil)

// shareTables are where the sets of each PIN are.
var shareTables = map[hsmstore.PINOf]string{hsmstore.PINOfSO: "hsm_share", hsmstore.PINOfUser: "hsm_user_share"}

func (w *keyWriter) applyShares(p audit.Projection) (handled bool, err error) {
	put, ok := p.(record.PutShares)
	if !ok {
		return false, nil
	}
	data, err := json.Marshal(put.Set)
	if err != nil {
		return true, err
	}
	table := shareTables[put.Set.Of]
	// The set that comes into force supersedes the previous one; a pending set replaces an earlier pending set that never
	// came into force.
	drop := "DELETE FROM " + table + " WHERE member = ? AND current = 0"
	if put.Current {
		drop = "DELETE FROM " + table + " WHERE member = ?"
	}
	if _, err := w.tx.exec(drop, put.Set.Member); err != nil {
		return true, err
	}
	_, err = w.tx.exec("INSERT INTO "+table+" (member, current, data) VALUES (?, ?, ?)", put.Set.Member, flag(put.Current), string(data))
	return true, err
}

// Shares implements [hsmstore.ShareStore].
func (s *ClusterReader) Shares(ctx context.Context, member string, of hsmstore.PINOf) (current, next *hsmstore.ShareSet, err error) {
	err = s.each(ctx, func(r *sql.Rows) error {
		var now int
		var data string
		if err := r.Scan(&now, &data); err != nil {
			return err
		}
		var set hsmstore.ShareSet
		if err := json.Unmarshal([]byte(data), &set); err != nil {
			return fmt.Errorf("row of the shares of member %s: %w", member, err)
		}
		if now == 1 {
			current = &set
		} else {
			next = &set
		}
		return nil
	}, "SELECT current, data FROM "+shareTables[of]+" WHERE member = ?", member)
	return current, next, err
}
