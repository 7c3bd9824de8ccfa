package dbstore

import (
	"context"
	"fmt"

	"chancery/acme"
	"chancery/admin"
)

type acmeBindingRow struct {
	ID                                  string `gorm:"primaryKey"`
	Provisioner, Label, Grp, Creator    string
	Origin                              string
	Mac                                 []byte
	Reusable                            bool
	Created, Expires, Revoked, Accounts int64
}

func (acmeBindingRow) TableName() string { return "acme_binding" }

func (r acmeBindingRow) binding() (acme.Binding, error) {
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

func (w *acmeWriter) putBinding(b acme.Binding) error {
	origin, err := b.Origin.Text()
	if err != nil {
		return err
	}
	_, err = w.tx.exec(
		"INSERT INTO acme_binding (id, provisioner, mac, label, grp, reusable, creator, origin, created, expires, revoked, accounts) "+
			"VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, 0, 0)",
		b.ID, b.Provisioner, b.Key, b.Label, b.Group, b.Reusable, b.Creator, origin, micros(b.Created), micros(b.Expires))
	return err
}

// useBinding counts a new account against an external account key, if the key allows it.
func (w *acmeWriter) useBinding(a acme.Account) error {
	if a.Binding == "" {
		return nil
	}
	return w.tx.cas(
		"UPDATE acme_binding SET accounts = accounts + 1 WHERE id = ? AND provisioner = ? AND grp = ? AND revoked = 0 AND expires > ? "+
			"AND (reusable OR accounts = 0)",
		a.Binding, a.Provisioner, a.Group, micros(a.Created))
}

// ACMEBinding implements [acme.AccountRows].
func (s *ACMEReader) ACMEBinding(ctx context.Context, id string) (acme.Binding, error) {
	var r acmeBindingRow
	if err := mapError(s.ro.WithContext(ctx).Where("id = ?", id).Take(&r).Error); err != nil {
		return acme.Binding{}, fmt.Errorf("binding: %w", err)
	}
	return r.binding()
}

// ACMEBindings implements [acme.Inspector].
func (s *ACMEReader) ACMEBindings(ctx context.Context, after acme.Cursor, limit int) ([]acme.Binding, error) {
	var rows []acmeBindingRow
	err := afterCursor(s.ro.WithContext(ctx), after, limit).Find(&rows).Error
	if err != nil {
		return nil, mapError(err)
	}

	out := make([]acme.Binding, len(rows))
	for i, r := range rows {
		if out[i], err = r.binding(); err != nil {
			return nil, err
		}
	}
	return out, nil
}
