package requests

import (
	"context"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/feature/request"
	"chancery/hsmstore"
	"chancery/internal/phrase"
)

// designateRecipient makes a token a backup HSM.
var designateRecipient = kind[admin.RecipientParameters]{
	Name:     admin.BackupRecipient,
	Acts:     oneAct(func(p admin.RecipientParameters) string { return quorum.BackupRecipientAct(p.Name, p.Serial) }),
	Describe: describeDesignation,
	handle: func(s Services) request.Handler[admin.RecipientParameters] {
		return request.Handler[admin.RecipientParameters]{
			Check: s.Backups.checkDesignate, Execute: s.Backups.designate,
			Obstacle: s.Backups.readyToDesignate, Recheck: s.Backups.recheckDesignate,
		}
	},
}

func describeDesignation(p admin.RecipientParameters) request.Description {
	return request.Reversible(phrase.Of("add the backup HSM %s", p.Name),
		phrase.Of("Anyone with this backup HSM, its PINs and a backup can restore this CA’s keys."))
}

func (a Backups) checkDesignate(ctx context.Context, p admin.RecipientParameters) error {
	ctx, cancel := context.WithTimeout(ctx, inspectTime)
	defer cancel()

	_, now, err := a.Tokens.RecipientCandidate(ctx, p.Name)
	if err != nil {
		return err
	}
	now.Why = p.Why // the reason is not a fact of the token
	if now != p {
		return phrase.Errorf("serial: the token of backup recipient %s is now %s, but the request says %s; ask for it again",
			p.Name, now.Serial, audit.Text(p.Serial, 64))
	}

	return nil
}

func (a Backups) recheckDesignate(ctx context.Context, p admin.RecipientParameters) error {
	return a.HSM.Backups.MayDesignate(ctx, p.Name, p.Serial)
}

func (a Backups) readyToDesignate(ctx context.Context, effort admin.Effort, p admin.RecipientParameters) error {
	return a.HSM.Backups.ReadyToDesignate(ctx, effort, p.Name, p.Serial)
}

func (a Backups) designate(ctx context.Context, g *admin.Grant, p admin.RecipientParameters) (any, error) {
	cfg, now, err := a.Tokens.RecipientCandidate(ctx, p.Name)
	if err != nil {
		return nil, err
	}
	now.Why = p.Why
	if now != p {
		return nil, phrase.Errorf("%w: the officers approved token %s, but %s was found", hsmstore.ErrToken, p.Serial, now.Serial)
	}

	rec, err := a.HSM.Backups.Designate(ctx, g, cfg)
	if err != nil {
		return nil, err
	}

	return map[string]any{"recipient": rec.Name, "serial": rec.Serial, "next": "chancery hsm backup " + rec.Name}, nil
}
