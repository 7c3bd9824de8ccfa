package requests

import (
	"context"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/feature/request"
	"chancery/internal/phrase"
)

// removeRecipient stops the backups to a backup HSM.
var removeRecipient = kind[admin.RecipientParameters]{
	Name:     admin.RemoveRecipient,
	Acts:     oneAct(func(p admin.RecipientParameters) string { return quorum.RemoveRecipientAct(p.Name, p.Serial) }),
	Describe: describeRecipientRemoval,
	figures:  (*Describer).recipientsLeft,
	handle: func(s Services) request.Handler[admin.RecipientParameters] {
		return request.Handler[admin.RecipientParameters]{Check: s.Backups.checkRemoveRecipient, Execute: s.Backups.removeRecipient}
	},
}

func describeRecipientRemoval(p admin.RecipientParameters) request.Description {
	return request.Reversible(phrase.Of("remove the backup HSM %s", p.Name),
		phrase.Of("New keys are no longer backed up to it. Its existing backups can still be restored."))
}

func (d *Describer) recipientsLeft(ctx context.Context, p admin.RecipientParameters) ([]phrase.Phrase, error) {
	all, err := d.Recipients(ctx)
	if err != nil {
		return nil, err
	}

	var left []string
	for _, r := range all {
		if !r.Removed && r.Name != p.Name {
			left = append(left, r.Name)
		}
	}
	if left == nil {
		return []phrase.Phrase{phrase.Of("This is the last backup HSM, so new keys will not be backed up.")}, nil
	}
	return []phrase.Phrase{phrase.Of("Remaining backup HSMs: %s.", phrase.List(left))}, nil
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

	return phrase.Errorf("name: there is no backup recipient %q with token %q", audit.Text(p.Name, 64), audit.Text(p.Serial, 64))
}

func (a Backups) removeRecipient(ctx context.Context, g *admin.Grant, p admin.RecipientParameters) (any, error) {
	return map[string]string{"removed": p.Name}, a.HSM.Backups.RemoveRecipient(ctx, g, p.Name)
}
