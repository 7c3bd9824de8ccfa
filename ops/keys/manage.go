package keys

import (
	"context"

	"chancery/admin"
	"chancery/api/rbac"
)

// Switch changes a key in the HSM cluster; *hsmstore.Lifecycle is one. It checks no permission.
type Switch interface {
	Disable(ctx context.Context, name, reason string) error
	Enable(ctx context.Context, name, reason string) error
	Describe(ctx context.Context, name, text string) error
}

// Manager makes the changes to a key that need no approval. Each method takes the name of a key, or of one of its versions.
type Manager struct {
	Keys   Service
	Switch Switch
}

// Disable stops the use of a key.
func (m Manager) Disable(ctx context.Context, by admin.Principal, name, reason string) error {
	if err := m.Keys.MayManage(ctx, by, name); err != nil {
		return err
	}
	return m.Switch.Disable(ctx, name, reason)
}

// Enable lets a disabled key be used again.
func (m Manager) Enable(ctx context.Context, by admin.Principal, name, reason string) error {
	if err := m.Keys.MayManage(ctx, by, name); err != nil {
		return err
	}
	return m.Switch.Enable(ctx, name, reason)
}

// Describe sets the description of a key, which is not recorded in the audit log.
func (m Manager) Describe(ctx context.Context, by admin.Principal, name, text string) error {
	if err := m.Keys.MayManage(ctx, by, name); err != nil {
		return err
	}
	return m.Switch.Describe(ctx, name, text)
}

// MayManage returns nil if a principal's role covers the name, or the key of which the name is a version. A key that the principal may
// not even read seems not to exist.
func (s Service) MayManage(ctx context.Context, by admin.Principal, name string) error {
	// This case reads no policies, so that an emergency stop does not depend on them.
	_, visible := s.ClusterKey(by, name)
	denied := by.Require(rbac.ManageKeys, rbac.Resource{Key: name})
	if visible && denied == nil {
		return nil
	}

	_, err := s.FindWith(ctx, by, name, rbac.ManageKeys)
	if err != nil && visible {
		return denied
	}
	return err
}

// MaySignCSR returns nil if a principal's role covers exactly this name. So a role for a key gets a CSR only from the version in use.
func (s Service) MaySignCSR(by admin.Principal, name string) error {
	if _, visible := s.ClusterKey(by, name); !visible {
		return errNoKey(name)
	}
	return by.Require(rbac.ManageKeys, rbac.Resource{Key: name})
}
