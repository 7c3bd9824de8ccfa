package keys

import (
	"context"
	"slices"

	"chancery/admin"
	"chancery/api/rbac"
	"chancery/hsmstore"
)

// A role can be limited to a name. A key that the caller has no permission on seems not to exist.

// Allows reports whether a principal has a permission on the key with all its versions.
func (k Key) Allows(by admin.Principal, needs rbac.Permission) bool {
	return by.May(needs, rbac.Resource{Key: k.Name})
}

// ReadableVersions returns the versions that a principal may read: all of them, or the versions that its roles name.
func (k Key) ReadableVersions(by admin.Principal) []Version {
	return slices.DeleteFunc(slices.Clone(k.Versions), func(v Version) bool {
		return !k.Allows(by, rbac.ReadKeys) && !by.May(rbac.ReadKeys, rbac.Resource{Key: v.ClusterKey})
	})
}

// FindFor is [Service.Find] for a principal who may read the key.
func (s Service) FindFor(ctx context.Context, by admin.Principal, name string) (Key, error) {
	return s.FindWith(ctx, by, name, rbac.ReadKeys)
}

// FindWith is [Service.Find] for a principal who has any of the permissions on the key.
func (s Service) FindWith(ctx context.Context, by admin.Principal, name string, anyOf ...rbac.Permission) (Key, error) {
	k, err := s.Find(ctx, name)
	if err != nil {
		return Key{}, err
	}
	if !slices.ContainsFunc(anyOf, func(needs rbac.Permission) bool { return k.Allows(by, needs) }) {
		return Key{}, errNoKey(name)
	}
	return k, nil
}

// ClusterKey finds one version by its name in the cluster, for a principal whose role covers exactly that name. It reads no policies, so
// that an emergency stop does not depend on them.
func (s Service) ClusterKey(by admin.Principal, name string) (hsmstore.KeyInfo, bool) {
	on := rbac.Resource{Key: name}
	visible := by.May(rbac.ReadKeys, on) || by.May(rbac.ManageKeys, on)

	for _, k := range s.Keys() {
		if visible && k.Name == name {
			return k, true
		}
	}
	return hsmstore.KeyInfo{}, false
}
