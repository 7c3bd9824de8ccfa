package kms

import (
	"context"
	"slices"

	"chancery/audit"
	"chancery/hsmstore"
	"chancery/kms/blob"
)

// Switch disables and enables keys of the cluster as people name them. The name of a sealing key is also that of its first version,
// but anyone who disables it means the key that programs use.
type Switch struct {
	*hsmstore.Lifecycle
	service *Service
}

// Switch returns a lifecycle that knows the versions of this service's keys.
func (s *Service) Switch(keys *hsmstore.Lifecycle) Switch { return Switch{Lifecycle: keys, service: s} }

// versionsInService returns the versions of a sealing key that are in a state and not retired, oldest first. For any other name,
// such as NAME.v2, it returns none.
func (sw Switch) versionsInService(ctx context.Context, name string, state hsmstore.KeyState) (names []string, err error) {
	isSealing := func(k *hsmstore.Key) bool { return k.Name() == name && k.Purpose() == audit.PurposeSealing }
	if !slices.ContainsFunc(sw.service.cfg.Cluster.AllKeys(), isSealing) { // stopping other keys must not depend on policies
		return nil, nil
	}
	c, err := sw.service.catalogue(ctx)
	if err != nil {
		return nil, err
	}
	k := c.keys[blob.IDOf(name)]
	if k == nil || k.versions[0].Name() != name {
		return nil, nil
	}
	for _, v := range k.versions {
		if v.State() == state && !k.retired(v) {
			names = append(names, v.Name())
		}
	}
	return names, nil
}

// Disable stops a key. Of a sealing key it disables the oldest version in service, which stops all; see [Key.Enabled].
func (sw Switch) Disable(ctx context.Context, name, reason string) error {
	usable, err := sw.versionsInService(ctx, name, hsmstore.KeyUsable)
	if err != nil {
		return err
	}
	if len(usable) > 0 {
		name = usable[0]
	}
	return sw.Lifecycle.Disable(ctx, name, reason)
}

// Enable lets a key work again. Of a sealing key it enables every version in service.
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
