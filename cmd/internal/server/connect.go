package server

import (
	"context"

	"chancery/admin"
	"chancery/cmd/features"
	"chancery/ops/requests"
	"chancery/ops/setup"
)

// newConnections builds what connects programs.
func (s *servingCA) newConnections(keys requests.Keys) *setup.Service {
	return &setup.Service{
		Declared: features.All(), Features: s.allFeatures(), On: s.on,
		Keys: keys, Policies: s.policyActs(), ServiceAccounts: s.serviceAccounts, Dev: s.dev,
		Traffic: setup.Traffic{
			Certificates: s.authority.Inventory.Certificates,
			Refusals:     s.db.Logins().Refusals,
			// The approvals service is built later, with the actions of this service.
			Requests: func(ctx context.Context, state admin.State) ([]*admin.Approval, error) {
				return s.approvals.List(ctx, state)
			},
		},
		SaveManifests: func(ctx context.Context) (string, error) {
			if dir := s.backupDir(); dir != "" {
				return dir, nil
			}
			dir := s.cfg.DefaultManifestDir()
			written, err := s.backups().SaveAll(ctx, dir)
			if len(written) == 0 {
				return "", err
			}
			return dir, err
		},
	}
}
