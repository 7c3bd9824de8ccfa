package hsmstore

import (
	"context"
	"fmt"
	"slices"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/statelog"
	"chancery/internal/phrase"
)

// TryRecipient checks that a genesis could designate a token as a backup recipient: it logs in with both PINs, and sends throwaway keys
// there. Nothing stays on any token. Call it before entry 0 is written, because a genesis cannot end without the recipients that entry 0
// lists. The caller adds the acts of the result to the acts of the genesis.
func (bs *Bootstrap) TryRecipient(ctx context.Context, cfg HSMConfig) (Candidate, error) {
	if head := bs.ledger.Head(); head.Size != 0 {
		return Candidate{}, fmt.Errorf("%w: the audit log already exists; ask the officers to designate %s", quorum.ErrNotGranted, cfg.Name)
	}

	backups := bs.lifecycle.backups
	cand, err := backups.InspectRecipient(ctx, cfg)
	if err != nil {
		return Candidate{}, err
	}

	// The Approval names no user list, so that the tokens' state logs are not bound to the officers of an attempt that ends here.
	return cand, backups.hooks.Try(ctx, cfg, cand.asRecipient(), protocol.Approval{Acts: cand.Acts})
}

func (c Candidate) asRecipient() RecipientRecord {
	return RecipientRecord{Name: c.Name, Serial: c.Serial, Label: c.Label}
}

// BackUp designates the recipients that entry 0 lists, wraps the keys of the genesis to them, and proves each blob there. Call it
// when the keys are usable, and before [Bootstrap.SealGenesis]. After a crash it does what is left, and needs no token if
// nothing is.
//
// The keys are wrapped under the acts that generated them, like all later keys. Entry 0 has no quorum.BackupAct, which would
// cover every key that the CA will ever have.
func (bs *Bootstrap) BackUp(ctx context.Context, grant *admin.Grant, recipients []HSMConfig, keys []KeySpec) error {
	unlock, err := bs.coordinator.lock(ctx, lockTimeout(grant))
	if err != nil {
		return err
	}
	defer unlock()

	var missing []string
	for _, cfg := range recipients {
		if err := bs.designate(ctx, grant, cfg); err != nil {
			return fmt.Errorf("backup HSM %s: %w", cfg.Name, err)
		}

		lacks, err := bs.lifecycle.backups.MissingBackups(ctx, cfg.Name)
		if err != nil {
			return err
		}
		missing = append(missing, lacks...)
	}
	audit.Failpoint("genesis-designated")

	keys = slices.DeleteFunc(slices.Clone(keys), func(k KeySpec) bool { return !slices.Contains(missing, k.Name) })
	if err := bs.wrapToRecipients(ctx, grant, keys); err != nil {
		return err
	}
	audit.Failpoint("genesis-backed-up")

	for _, cfg := range recipients {
		if err := sealWithoutWorker(cfg); err != nil {
			return fmt.Errorf("completing the genesis of backup HSM %s: %w", cfg.Name, err)
		}
	}
	return nil
}

// designate records a recipient, unless that was done before a crash.
func (bs *Bootstrap) designate(ctx context.Context, grant *admin.Grant, cfg HSMConfig) error {
	backups := bs.lifecycle.backups
	designated, err := backups.Recipients(ctx)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(designated, func(r RecipientRecord) bool { return r.Name == cfg.Name }) {
		return nil
	}

	cand, err := backups.InspectRecipient(ctx, cfg)
	if err != nil {
		return err
	}
	if err := grant.Spend(quorum.BackupRecipientAct(cand.Name, cand.Serial)); err != nil {
		return fmt.Errorf("%w: the audit log was started with another token than %s; continue with that one", ErrToken, cand.Serial)
	}

	return backups.hooks.RecordDesignation(ctx, grant, cand.asRecipient())
}

// wrapToRecipients wraps usable keys to each recipient that lacks them.
func (bs *Bootstrap) wrapToRecipients(ctx context.Context, grant *admin.Grant, specs []KeySpec) error {
	var acts []string
	var pending []*pendingKey
	for _, spec := range specs {
		k, err := bs.keys.require(spec.Name)
		if err != nil {
			return err
		}
		from := bs.cluster.wrappingSource(k)
		if from == nil {
			return phrase.Errorf("%w: no HSM that can wrap key %s is up", ErrUnavailable, spec.Name)
		}

		object := k.record().Object()
		object.Act = spec.Act()
		acts = append(acts, object.Act)
		pending = append(pending, &pendingKey{origin: from, object: object, backup: true})
	}

	auth := bs.lifecycle.approvals.ForGrant(ctx, grant).For(acts...)
	recipients, err := bs.lifecycle.backups.hooks.Open(ctx, auth, len(pending) > 0)
	if err != nil {
		return err
	}
	defer recipients.End()

	sources, err := openSources(ctx, auth, pending)
	defer sources.end()
	if err != nil {
		return err
	}

	return backUpNewKeys(ctx, grant, recipients, sources, pending)
}

// sealWithoutWorker makes the ceremonies on a token require the officers' signed approval from now on. A backup HSM and an inactive
// offline HSM have no worker that could record that.
func sealWithoutWorker(cfg HSMConfig) error {
	a, err := statelog.Read(cfg.JournalPath + protocol.StateLogSuffix)
	if err != nil {
		return err
	}
	if a.Sealed {
		return nil
	}
	return cfg.Signer.AsItsUser(func() error { return a.Append("sealed") })
}
