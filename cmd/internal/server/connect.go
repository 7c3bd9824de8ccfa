package server

import (
	"context"
	"path/filepath"

	"chancery/ops/requests"
	"chancery/ops/setup"
)

// newConnections builds what connects programs.
func (s *servingCA) newConnections(keys requests.Keys) *setup.Service {
	return &setup.Service{
		Keys: keys, Policies: s.policyActs(), Machines: s.machines, Binding: s.db.ACME().ACMEBinding, Dev: s.dev,
		Stores: s.sealer.Stores, NewBinding: s.acme.Office.NewBinding,
		SaveManifests: func(ctx context.Context) (string, error) {
			if dir := s.backupDir(); dir != "" {
				return dir, nil
			}
			dir := filepath.Join(filepath.Dir(s.cfg.Ledger.Journal), "manifests") // on the disk that is to outlive the machine
			written, err := s.backups().SaveAll(ctx, dir)
			if len(written) == 0 {
				return "", err
			}
			return dir, err
		},
	}
}
