package signing

import (
	"context"
	"slices"

	"chancery/admin"
	"chancery/api/rbac"
)

// Catalog shows callers the keys that they may sign with, and the signatures of those keys.
type Catalog struct{ Source CatalogSource }

// CatalogSource is implemented by [*Signer].
type CatalogSource interface {
	List(ctx context.Context) ([]KeyView, error)
	Show(ctx context.Context, name string) (*KeyView, error)
	Newest(ctx context.Context, before uint64, limit int, may func(key string) bool) (out []Made, next uint64, err error)
}

// Keys lists the caller's keys.
func (c Catalog) Keys(ctx context.Context, by admin.Principal) ([]KeyView, error) {
	all, err := c.Source.List(ctx)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(slices.Clone(all), func(key KeyView) bool { return !maySign(by, key.Name) }), nil
}

// Key describes one of the caller's keys. Errors: [*admin.PermissionError], [ErrNoKey].
func (c Catalog) Key(ctx context.Context, by admin.Principal, name string) (*KeyView, error) {
	if err := by.Require(rbac.SignDocuments, rbac.Resource{Key: name}); err != nil {
		return nil, err
	}
	return c.Source.Show(ctx, name)
}

// Signatures lists the signatures before an audit log entry, newest first. next is where to continue, or 0 at the end.
func (c Catalog) Signatures(ctx context.Context, by admin.Principal, before uint64, limit int) (found []Made, next uint64, err error) {
	return c.Source.Newest(ctx, before, limit, func(key string) bool { return maySign(by, key) })
}

func maySign(by admin.Principal, key string) bool {
	return by.May(rbac.SignDocuments, rbac.Resource{Key: key})
}
