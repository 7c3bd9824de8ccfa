package server

import (
	"cmp"
	"context"

	"chancery/cmd/features"
	"chancery/ops/admintoken"
	"chancery/ops/backup"
)

func (s *openCA) backups() *backup.Service {
	access := backup.Access{Policies: s.policies, ServiceAccounts: s.db.ServiceAccounts(), Pepper: s.encryption.Pepper}
	if !s.dev {
		access.ServiceAccounts = admintoken.ManifestAccounts{All: access.ServiceAccounts, Settings: s.db, Users: s.db.Users()}
	}

	return &backup.Service{
		HSM: s.hsm, Authority: s.authority, Publisher: s.crls, Ledger: s.ledger, Checkpoints: s.checkpoint, Keyless: s.keyless,
		Rows:     backup.Rows{Storage: s.db.CA(), Entries: s.db, Users: s.db.Users(), Access: access},
		Settings: s.db,
		Features: features.All(),
		Stored:   storedFeatures(s.db, s.otherKinds),
	}
}

func (s *servingCA) runBackups(ctx context.Context) error {
	return s.backups().RunDaily(ctx, s.cfg.ManifestDir(), s.outbound.copies, &s.unwrittenBackup, s.log)
}

// saveManifests writes manifests, if the configuration gives them a folder. Health reports the keys that a failure leaves without a
// manifest.
func (s *openCA) saveManifests(ctx context.Context) {
	dir := s.backupDir()
	if dir == "" {
		return
	}
	if _, err := s.backups().SaveAll(ctx, dir); err != nil {
		s.log.Error("ALARM: backup failed", "err", err)
	}
}

// backupDir returns the folder of the manifests as the configuration has it now, like the backup HSMs.
func (n *node) backupDir() string {
	cfg, err := n.reload()
	if err != nil {
		return n.cfg.ManifestDir()
	}
	return cmp.Or(cfg.ManifestDir(), n.cfg.ManifestDir())
}
