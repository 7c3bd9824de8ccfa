package requests

import (
	"context"
	"fmt"

	"chancery/admin"
	"chancery/audit"
	"chancery/feature/request"
	"chancery/hsmstore"
)

// Backups designates backup recipients, wraps keys to them, and retires a cluster that was restored elsewhere.
type Backups struct {
	HSM         *hsmstore.Store
	Tokens      RecipientTokens
	Ledger      *audit.Ledger
	Checkpoints *audit.Checkpointer
}

// Actions implements [Group].
func (a Backups) Actions() map[string]admin.Action {
	return map[string]admin.Action{
		admin.BackupRecipient: designateRecipient.Bind(request.Handler[admin.RecipientParameters]{
			Check: a.checkDesignate, Execute: a.designate, Obstacle: a.readyToDesignate, Recheck: a.recheckDesignate,
		}),
		admin.RemoveRecipient: removeRecipient.Bind(request.Handler[admin.RecipientParameters]{
			Check: a.checkRemoveRecipient, Execute: a.removeRecipient,
		}),
		admin.Backup: backUp.Bind(request.Handler[admin.BackupParameters]{
			Check: a.checkBackup, Execute: a.backup, Obstacle: a.readyToBackUp,
		}),
		admin.RetireCluster: retireCluster.Bind(request.Handler[admin.RetireParameters]{
			Execute: a.retire,
		}),
	}
}

// WithManifests has save write manifests as the last step of each act that has given the backup tokens more keys. So a new
// encryption key works when its request is done, and not only after the daily backup.
func WithManifests(actions map[string]admin.Action, hsm *hsmstore.Store, save func(context.Context)) map[string]admin.Action {
	for name, action := range actions {
		execute := action.Execute
		action.Execute = func(ctx context.Context, g *admin.Grant, parameters []byte) (any, error) {
			before := len(hsm.Keys())
			result, err := execute(ctx, g, parameters)
			if err == nil && (name == admin.Backup || len(hsm.Keys()) > before) {
				save(ctx)
			}
			return result, err
		}

		actions[name] = action
	}

	return actions
}

func (a Backups) checkDesignate(ctx context.Context, p admin.RecipientParameters) error {
	ctx, cancel := context.WithTimeout(ctx, inspectTime)
	defer cancel()

	_, now, err := a.Tokens.RecipientCandidate(ctx, p.Name)
	if err != nil {
		return err
	}
	now.Why = p.Why // it is not a fact of the token
	if now != p {
		return fmt.Errorf("serial: the token of backup recipient %s is now %s, but the request says %s; ask for it again",
			p.Name, now.Serial, audit.Text(p.Serial, 64))
	}

	return nil
}

func (a Backups) designate(ctx context.Context, g *admin.Grant, p admin.RecipientParameters) (any, error) {
	cfg, now, err := a.Tokens.RecipientCandidate(ctx, p.Name)
	if err != nil {
		return nil, err
	}
	now.Why = p.Why
	if now != p {
		return nil, fmt.Errorf("%w: the officers approved token %s, but %s was found", hsmstore.ErrToken, p.Serial, now.Serial)
	}

	rec, err := a.HSM.Backups.Designate(ctx, g, cfg)
	if err != nil {
		return nil, err
	}

	return map[string]any{"recipient": rec.Name, "serial": rec.Serial, "next": "chancery hsm backup " + rec.Name}, nil
}

func (a Backups) checkRemoveRecipient(ctx context.Context, p admin.RecipientParameters) error {
	ctx, cancel := context.WithTimeout(ctx, inspectTime)
	defer cancel()

	all, err := a.HSM.Backups.Recipients(ctx)
	if err != nil {
		return err
	}

	for _, r := range all {
		if r.Name == p.Name && r.Serial == p.Serial && !r.Removed {
			return nil
		}
	}

	return fmt.Errorf("name: there is no backup recipient %q with token %q", audit.Text(p.Name, 64), audit.Text(p.Serial, 64))
}

func (a Backups) removeRecipient(ctx context.Context, g *admin.Grant, p admin.RecipientParameters) (any, error) {
	return map[string]string{"removed": p.Name}, a.HSM.Backups.RemoveRecipient(ctx, g, p.Name)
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
			return fmt.Errorf("serial: backup recipient %s is token %s, but the request says %s",
				r.Name, r.Serial, audit.Text(p.Serial, 64))
		}
	}

	if len(missing) == 0 {
		return fmt.Errorf("recipient: %s already has every key; its manifest needs no approval", p.Recipient)
	}

	return nil
}

func (a Backups) backup(ctx context.Context, g *admin.Grant, p admin.BackupParameters) (any, error) {
	keys, err := a.HSM.Backups.Backup(ctx, g, p.Recipient)
	if err != nil {
		return nil, err
	}
	return map[string]any{"recipient": p.Recipient, "keys": keys}, nil
}

func (a Backups) retire(ctx context.Context, g *admin.Grant, p admin.RetireParameters) (any, error) {
	if err := a.HSM.Retire(ctx, g, p.Reason, a.Checkpoints.Sign); err != nil {
		return nil, err
	}
	return map[string]string{"retired": a.Ledger.Origin()}, nil
}

// RecipientTokens inspects the tokens that hsm.backups names. Each call reads the configuration again.
type RecipientTokens interface {
	RecipientCandidate(ctx context.Context, name string) (hsmstore.MemberConfig, admin.RecipientParameters, error)
}
