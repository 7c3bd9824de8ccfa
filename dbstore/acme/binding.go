package acme

import (
	"context"
	"fmt"

	"chancery/acme"
	"chancery/admin"
	"chancery/dbstore"
)

type bindingRow struct {
	ID                                  string `gorm:"primaryKey"`
	Provisioner, Label, Grp, Creator    string
	Origin                              string
	Mac                                 []byte
	Reusable                            bool
	Created, Expires, Revoked, Accounts int64
}

func (bindingRow) TableName() string { return "acme_binding" }

func (r bindingRow) binding() (acme.Binding, error) {
	origin, err := admin.ParseOrigin(r.Origin)
	if err != nil {
		return acme.Binding{}, err
	}

	return acme.Binding{
		ID:          r.ID,
		Provisioner: r.Provisioner,
		Key:         r.Mac,
		Label:       r.Label,
		Group:       r.Grp,
		Reusable:    r.Reusable,
		Creator:     r.Creator,
		Origin:      origin,
		Created:     fromMicros(r.Created),
		Expires:     fromMicros(r.Expires),
		Revoked:     fromMicros(r.Revoked),
		Accounts:    int(r.Accounts),
	}, nil
}

// redactBinding keeps the secret out of the database. A key without its secret registers nothing.
func redactBinding(row dbstore.Row) (keep bool) {
	row["mac"] = []byte{}
	return true
}

func putBinding(t *dbstore.Tx, p acme.PutBinding) error {
	b := p.Binding
	origin, err := b.Origin.Text()
	if err != nil {
		return err
	}
	_, err = t.Exec(
		"INSERT INTO acme_binding (id, provisioner, mac, label, grp, reusable, creator, origin, created, expires, revoked, accounts) "+
			"VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, 0, 0)",
		b.ID, b.Provisioner, b.Key, b.Label, b.Group, b.Reusable, b.Creator, origin, micros(b.Created), micros(b.Expires))
	return err
}

// useBinding counts a new account against an external account key, if the key allows it.
func useBinding(t *dbstore.Tx, a acme.Account) error {
	if a.Binding == "" {
		return nil
	}
	return t.CAS(
		"UPDATE acme_binding SET accounts = accounts + 1 WHERE id = ? AND provisioner = ? AND grp = ? AND revoked = 0 AND expires > ? "+
			"AND (reusable OR accounts = 0) AND length(mac) > 0",
		a.Binding, a.Provisioner, a.Group, micros(a.Created))
}

// ACMEBinding implements [acme.AccountRows].
func (s *Reader) ACMEBinding(ctx context.Context, id string) (acme.Binding, error) {
	var r bindingRow
	err := s.db.Protected().Read(ctx, func(db *dbstore.DB, _ uint64) error {
		return dbstore.MapError(db.ORM(ctx).Where("id = ?", id).Take(&r).Error)
	})
	if err != nil {
		return acme.Binding{}, fmt.Errorf("binding: %w", err)
	}
	return r.binding()
}

// ACMEBindings implements [acme.Inspector].
func (s *Reader) ACMEBindings(ctx context.Context, after acme.Cursor, limit int) ([]acme.Binding, error) {
	var rows []bindingRow
	err := s.db.Protected().Read(ctx, func(db *dbstore.DB, _ uint64) error {
		return afterCursor(db.ORM(ctx), after, limit).Find(&rows).Error
	})
	if err != nil {
		return nil, dbstore.MapError(err)
	}

	out := make([]acme.Binding, len(rows))
	for i, r := range rows {
		// A key whose MAC went with a lost database secret registers nothing, so it must not be listed as valid.
		if len(r.Mac) == 0 && s.db.RowKey() != nil {
			r.Expires = r.Created
		}
		if out[i], err = r.binding(); err != nil {
			return nil, err
		}
	}
	return out, nil
}

func revokeBinding(t *dbstore.Tx, p acme.RevokeBinding) error {
	return t.Swap("UPDATE acme_binding SET revoked = ? WHERE id = ? AND revoked = 0", micros(p.At), p.ID)
}
