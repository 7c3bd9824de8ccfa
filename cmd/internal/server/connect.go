package server

import (
	"context"
	"path/filepath"

	"chancery/acme"
	"chancery/admin"
	"chancery/ops/requests"
	"chancery/ops/setup"
)

// newConnections builds what connects programs. It reaches the board and the ACME server only when a request is checked or runs.
func newConnections(s *server, keys requests.Keys, machines func() *admin.Machines) *setup.Service {
	return &setup.Service{
		Keys: keys, Policies: policyActs(s), Machines: machines, Binding: s.db.ACME().ACMEBinding, Dev: s.dev,
		NewBinding: func(ctx context.Context, b acme.Binding) (acme.Binding, error) { return s.office.NewBinding(ctx, b) },
		SaveManifests: func(ctx context.Context) (string, error) {
			if dir := backupDir(s); dir != "" {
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
