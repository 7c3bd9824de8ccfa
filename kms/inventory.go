package kms

import (
	"context"
	"errors"
	"maps"
	"slices"
	"uuid"

	"chancery/audit"
	"chancery/feature"
	"chancery/kms/blob"
	"chancery/kms/tenant"
)

// Inventory finds and describes keys without asking who wants to know. It is for the server's own work, such as health checks and
// the checks before a vote, and it cannot use a key. What a caller asks for goes through [Service], which adds the check of access.
type Inventory struct{ service *Service }

// Inventory returns the reader that needs no principal.
func (s *Service) Inventory() Inventory { return Inventory{service: s} }

// Keys lists the keys of the cluster, by name.
func (inv Inventory) Keys(ctx context.Context) ([]*Key, error) {
	c, err := inv.service.catalogue(ctx)
	if err != nil {
		return nil, err
	}

	all := slices.SortedFunc(maps.Values(c.keys), byName)
	return slices.DeleteFunc(all, func(k *Key) bool { return !k.isProved() }), nil
}

// Key finds a key by a name, and a tenant key also by its ID. A missing key is a refusal with the code NoSuchItem.
func (inv Inventory) Key(ctx context.Context, name string) (*Key, error) {
	c, err := inv.service.catalogue(ctx)
	if err != nil {
		return nil, err
	}
	if k := c.officersKey(name); k != nil {
		return inv.keyByID(ctx, k.ID)
	}

	if id, err := uuid.Parse(name); err == nil && blob.KeyID(id).OfTenant() {
		return inv.keyByID(ctx, blob.KeyID(id))
	}
	if !nameShape.MatchString(name) {
		return nil, errNoKey
	}

	// The names of a destroyed key are free again.
	t, err := inv.service.cfg.Storage.TenantKeyNamed(ctx, name)
	if err == nil && t.State(inv.service.cfg.Now()) == tenant.Destroyed {
		return nil, errNoKey
	}

	return c.keyOfRecord(t, err)
}

func (inv Inventory) keyByID(ctx context.Context, id blob.KeyID) (*Key, error) {
	c, err := inv.service.catalogue(ctx)
	if err != nil {
		return nil, err
	}

	if id.OfTenant() {
		return c.keyOfRecord(inv.service.cfg.Storage.TenantKey(ctx, id))
	}
	if k := c.keys[id]; k != nil && k.isProved() {
		return k, nil
	}
	return nil, errNoKey
}

// keyOfRecord turns the result of reading a tenant key's record into the result of looking for a key.
func (c *catalogue) keyOfRecord(t tenant.Key, err error) (*Key, error) {
	if errors.Is(err, audit.ErrNotFound) {
		return nil, errNoKey
	}
	if err != nil {
		return nil, err
	}

	family := c.familyOf(&t)
	if family == nil {
		return nil, errNoKey
	}
	return family.tenantKey(t), nil
}

// Standings returns the state of each version of the encryption and decryption keys, by its name in the cluster.
func (inv Inventory) Standings(ctx context.Context) (map[string]feature.Standing, error) {
	keys, err := inv.Keys(ctx)
	if err != nil {
		return nil, err
	}

	var all Descriptions
	for _, k := range keys {
		if k.Purpose == audit.PurposeDigest {
			continue
		}

		d, err := inv.service.describe(ctx, k)
		if err != nil {
			return nil, err
		}
		all = append(all, d)
	}

	return all.Standings(), nil
}

// Show describes an encryption or decryption key of the cluster, with the last uses of each version.
func (inv Inventory) Show(ctx context.Context, name string) (Description, error) {
	k, err := inv.Key(ctx, name)
	if err != nil {
		return Description{}, err
	}
	return inv.describeWithUses(ctx, k)
}

func (inv Inventory) describeWithUses(ctx context.Context, k *Key) (Description, error) {
	if k.Purpose == audit.PurposeDigest || k.Tenant != nil {
		return Description{}, errNoKeyToRead
	}

	d, err := inv.service.describe(ctx, k)
	if err != nil {
		return Description{}, err
	}

	for i := range d.Versions {
		if err := inv.service.addTimesAndUses(ctx, k, &d.Versions[i]); err != nil {
			return Description{}, err
		}
	}

	return d, nil
}
