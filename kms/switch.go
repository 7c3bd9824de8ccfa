package kms

import (
	"context"
	"maps"
	"slices"
	"strings"

	"chancery/audit"
	"chancery/hsmstore"
	"chancery/hsmstore/versions"
	"chancery/kms/blob"
)

// Switch disables and enables keys of the cluster as users name them. The name of a key is also the name of its first version, but anyone
// who disables it means the key that programs use.
type Switch struct {
	*hsmstore.Lifecycle
	service *Service
}

// Switch returns a lifecycle that knows the versions of this service's keys.
func (s *Service) Switch(keys *hsmstore.Lifecycle) Switch { return Switch{Lifecycle: keys, service: s} }

// versionsInService returns the versions of a key that are in a state and not retired, oldest first. For any other name, such as
// NAME.v2, it returns none.
func (sw Switch) versionsInService(ctx context.Context, name string, state hsmstore.KeyState) (names []string, err error) {
	// Another node may have switched the key a moment ago.
	if err := sw.Refresh(ctx); err != nil {
		return nil, err
	}

	all := sw.service.cfg.Cluster.AllKeys()
	isLater := func(k *hsmstore.Key) bool { return strings.HasPrefix(k.Name(), name+".v") }
	if !slices.ContainsFunc(all, isLater) { // stopping other keys must not depend on policies
		return nil, nil
	}

	c, err := sw.service.catalogue(ctx)
	if err != nil {
		return nil, err
	}

	schedule, _ := versions.InForce(c.policies, name) // if the schedule cannot be read, no version is retired
	oldest := schedule.Oldest
	if k := c.keys[blob.IDOf(name)]; k != nil {
		oldest = k.Oldest()
	}

	first := slices.IndexFunc(all, func(k *hsmstore.Key) bool { return k.Name() == name })
	byNumber := map[int]string{}
	for _, k := range all {
		owner, number := versions.Owner(c.policies, k.Name(), k.Purpose(), k.Algorithm())
		if owner == name && number >= oldest && k.State() == state && (first < 0 || k.Purpose() == all[first].Purpose()) {
			byNumber[number] = k.Name()
		}
	}

	for _, number := range slices.Sorted(maps.Keys(byNumber)) {
		names = append(names, byNumber[number])
	}

	return names, nil
}

// Disable stops a key. For most keys it disables every version in service, so that destroying one version later does not bring
// another into use.
//
// For an encryption key it disables only the oldest version in service, and the versions that are prepared for a later rotation.
// Disabling the oldest stops the whole key (see [Key.Enabled]), and begins the waiting time before destruction.
func (sw Switch) Disable(ctx context.Context, name, reason string) error {
	usable, err := sw.versionsInService(ctx, name, hsmstore.KeyUsable)
	if err != nil {
		return err
	}
	if len(usable) == 0 {
		return sw.Lifecycle.Disable(ctx, name, reason)
	}

	// The key is looked up by its ID, because its name could also be an alias or the name of a tenant key. Keys of most other
	// purposes are not found. A lookup that fails must not prevent an emergency stop, so every version is then disabled.
	key, lookupErr := sw.service.Inventory().keyByID(ctx, blob.IDOf(name))
	encrypts := lookupErr == nil && key.Purpose == audit.PurposeEncryption

	for i, version := range usable {
		_, number := versions.Split(version)
		stoppedWithOldest := encrypts && !key.waits(Version{Number: number})
		if i > 0 && stoppedWithOldest {
			continue
		}
		if err := sw.Lifecycle.Disable(ctx, version, reason); err != nil {
			return err
		}
	}

	return nil
}

// Enable lets a key work again. It enables every version in service.
func (sw Switch) Enable(ctx context.Context, name, reason string) error {
	disabled, err := sw.versionsInService(ctx, name, hsmstore.KeyDisabled)
	if err != nil {
		return err
	}
	if len(disabled) == 0 {
		return sw.Lifecycle.Enable(ctx, name, reason)
	}

	for _, version := range disabled {
		if err := sw.Lifecycle.Enable(ctx, version, reason); err != nil {
			return err
		}
	}

	return nil
}
