package acme

import (
	"context"
	"database/sql"
	"time"

	"chancery/audit/archive"
	"chancery/dbstore"
)

// maxOrders is how many orders go with one archive segment: twice as many as it can have certificates, so that a backlog shrinks.
const maxOrders = 16384

// FinishedOrders returns the oldest valid orders that have expired with all their authorizations, so that no new order can reuse one of
// those authorizations. An order that still has its request is from before evidence was kept, and stays in its place.
func (s *Reader) FinishedOrders(ctx context.Context, ended time.Time) (out []archive.Order, err error) {
	at := ended.UnixMicro()
	err = s.db.Each(ctx, func(rows *sql.Rows) error {
		var o archive.Order
		var a archive.Authorization
		var created, validated int64
		if err := rows.Scan(&o.ID, &o.Account, &o.Provisioner, &created, &o.Serial, &o.Replaces, &a.ID, &a.Name, &a.Challenge,
			&validated); err != nil {
			return err
		}

		if len(out) == 0 || out[len(out)-1].ID != o.ID {
			o.Created = time.UnixMicro(created).UTC()
			out = append(out, o)
		}

		if validated != 0 {
			a.Validated = time.UnixMicro(validated).UTC()
		}
		if last := &out[len(out)-1]; a.ID != "" {
			last.Authorizations = append(last.Authorizations, a)
		}
		return nil
	}, `SELECT o.id, o.account, o.provisioner, o.created, o.serial, o.replaces, coalesce(a.id, ''), coalesce(a.name, ''),
			coalesce(c.type, ''), coalesce(c.validated, 0)
		FROM (SELECT id, account, provisioner, created, serial, replaces FROM acme_order x
			WHERE created < ? AND expires < ? AND status = 'valid' AND csr IS NULL AND NOT EXISTS
				(SELECT 1 FROM acme_order_authz oa JOIN acme_authz a ON a.id = oa.authz WHERE oa.order_id = x.id AND a.expires >= ?)
			ORDER BY created, id LIMIT ?) o
		LEFT JOIN acme_order_authz oa ON oa.order_id = o.id LEFT JOIN acme_authz a ON a.id = oa.authz
		LEFT JOIN acme_challenge c ON c.authz = a.id AND c.status = 'valid'
		ORDER BY o.created, o.id, a.name, a.id`, at, at, at, maxOrders)

	return out, err
}

func dropOrders(t *dbstore.Tx, p archive.DropOrders) error {
	for _, id := range p.IDs {
		n, err := t.Exec("DELETE FROM acme_order WHERE id = ? AND status = 'valid'", id)
		if err != nil {
			return err
		}
		if n == 0 {
			continue
		}
		if err := purgeAuthzs(t, id, p.Before.UnixMicro()); err != nil {
			return err
		}
	}

	return nil
}
