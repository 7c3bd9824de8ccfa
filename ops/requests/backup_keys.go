package requests

import (
	"context"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/feature/request"
	"chancery/internal/phrase"
)

// backUp wraps the keys for a backup HSM.
var backUp = kind[admin.BackupParameters]{
	Name:     admin.Backup,
	Acts:     oneAct(func(p admin.BackupParameters) string { return quorum.BackupAct(p.Recipient, p.Serial) }),
	Describe: describeBackup,
	handle: func(s Services) request.Handler[admin.BackupParameters] {
		return request.Handler[admin.BackupParameters]{
			Check: s.Backups.checkBackup, Execute: s.Backups.backup, Obstacle: s.Backups.readyToBackUp,
		}
	},
}

func describeBackup(p admin.BackupParameters) request.Description {
	return request.Reversible(phrase.Of("back up keys to the backup HSM %s", p.Recipient),
		phrase.Of("Anyone with this backup HSM, its PINs and a backup can restore this CA’s keys."))
}

func (a Backups) checkBackup(ctx context.Context, p admin.BackupParameters) error {
	ctx, cancel := context.WithTimeout(ctx, inspectTime)
	defer cancel()

	missing, err := a.HSM.Backups.MissingBackups(ctx, p.Recipient)
	if err != nil {
		return err
	}

	all, err := a.HSM.Backups.Recipients(ctx)
	if err != nil {
		return err
	}

	for _, r := range all {
		if r.Name == p.Recipient && r.Serial != p.Serial {
			return phrase.Errorf("serial: backup recipient %s is token %s, but the request says %s",
				r.Name, r.Serial, audit.Text(p.Serial, 64))
		}
	}

	if len(missing) == 0 {
		return phrase.Errorf("recipient: %s already has every key; its manifest needs no approval", p.Recipient)
	}

	return nil
}

func (a Backups) readyToBackUp(ctx context.Context, effort admin.Effort, p admin.BackupParameters) error {
	return a.HSM.Backups.ReadyToBackUp(ctx, effort, p.Recipient, p.Serial)
}

func (a Backups) backup(ctx context.Context, g *admin.Grant, p admin.BackupParameters) (any, error) {
	keys, err := a.HSM.Backups.Backup(ctx, g, p.Recipient)
	if err != nil {
		return nil, err
	}
	return map[string]any{"recipient": p.Recipient, "keys": keys}, nil
}
