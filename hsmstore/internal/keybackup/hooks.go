package keybackup

import (
	"context"
	"fmt"
	"slices"

	"chancery/admin"
	"chancery/hsmstore/hsmconfig"
	"chancery/hsmstore/internal/transfer"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/record"
)

// Hooks are the steps of backups within other operations of the store. Their caller holds the lock and spends the grant.
type Hooks struct{ service *Service }

// EndVerification waits for a verification that is in progress, and lets no other verification begin.
func (h Hooks) EndVerification() {
	// The lock is never released, because the cluster is being retired.
	h.service.verifying.Lock()
}

// Try is the test of [Service.Designate]. A genesis runs it before there is an audit log.
func (h Hooks) Try(ctx context.Context, cfg hsmconfig.HSM, rec record.RecipientRecord, auth protocol.Approval) error {
	return h.service.tryRecipient(ctx, cfg, rec, auth)
}

// RecordDesignation is the rest of [Service.Designate], for a token that has passed [Hooks.Try].
func (h Hooks) RecordDesignation(ctx context.Context, grant *admin.Grant, rec record.RecipientRecord) error {
	_, err := h.service.recordDesignation(ctx, grant, rec)
	return err
}

// OpenRecipients are the ceremony processes of all recipients. They must be ended.
type OpenRecipients struct {
	service *Service
	list    []*transfer.Recipient
}

// Open opens every recipient, if needed, for the keys that some acts will create. Keys are wrapped when they are generated,
// so an unavailable recipient stops generation before anything happens.
func (h Hooks) Open(ctx context.Context, auth protocol.Approval, needed bool) (OpenRecipients, error) {
	if !needed {
		return OpenRecipients{}, nil
	}

	all, err := h.service.Recipients(ctx)
	if err != nil {
		return OpenRecipients{}, fmt.Errorf("reading backup recipients: %w", err)
	}

	open := OpenRecipients{service: h.service}
	for _, rec := range all {
		if rec.Removed {
			continue
		}
		if err := h.service.checkDesignation(ctx, rec); err != nil {
			open.End()
			return OpenRecipients{}, err
		}

		r, err := h.service.openRecipient(ctx, rec, auth, true)
		if err != nil {
			open.End()
			return OpenRecipients{}, fmt.Errorf(
				"backup recipient %s: new keys are wrapped to it when they are generated, so its token must be reachable with both PINs "+
					"now; nothing was done. Bring it up, or end its designation with the officers (chancery hsm backup %s --remove): %w",
				rec.Name, rec.Name, err)
		}

		open.list = append(open.list, r)
	}

	return open, nil
}

// Any reports whether there is a recipient.
func (o OpenRecipients) Any() bool { return len(o.list) > 0 }

// End ends the processes.
func (o OpenRecipients) End() {
	for _, r := range o.list {
		r.Proc.End()
	}
}

// Wrap wraps new keys of one HSM to each recipient that does not have them yet.
func (o OpenRecipients) Wrap(ctx context.Context, grant *admin.Grant, src *transfer.Source, keys []protocol.KeyObject) error {
	for _, r := range o.list {
		missing := slices.DeleteFunc(slices.Clone(keys), func(k protocol.KeyObject) bool { return r.Has[k.ID] })
		if len(missing) == 0 {
			continue
		}
		if err := o.service.wrapTo(ctx, grant, src, r, missing); err != nil {
			return fmt.Errorf("wrapping new keys to backup recipient %s: %w", r.Name, err)
		}
	}
	return nil
}
