package hsmstore

import (
	"context"
	"fmt"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/hsmstore/internal/keybackup"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/keyalg"
)

// ErrNoRecipient means that no backup recipient has that name.
var ErrNoRecipient = keybackup.ErrNoRecipient

// ErrTokenUnavailable means that a backup HSM or its PIN is not on this machine.
var ErrTokenUnavailable = keybackup.ErrTokenUnavailable

// Backups wraps keys to recipients, which are tokens outside the cluster, and verifies that they can be restored there.
type Backups struct {
	*keybackup.Service
	cluster *cluster
	hooks   keybackup.Hooks
}

// InspectRecipient reads the token of a future backup recipient, and returns the act that the officers must approve for it.
func (bk *Backups) InspectRecipient(ctx context.Context, cfg HSMConfig) (Candidate, error) {
	cand, err := bk.cluster.inspect(ctx, protocol.Approval{}, cfg)
	if err != nil {
		return cand, err
	}
	cand.Acts = []string{quorum.BackupRecipientAct(cfg.Name, cand.Serial)}
	if err := bk.CheckDevice(cfg.Name, cand.profile); err != nil {
		return cand, fmt.Errorf("%w: %w", ErrStanding, err)
	}
	return cand, bk.MayDesignate(ctx, cfg.Name, cand.Serial)
}

// Rehearse proves the keys of a backup on their recipient without a server; see [keybackup.Rehearse].
func Rehearse(ctx context.Context, cfg HSMConfig, rec RecipientRecord, ledger audit.LedgerID, keys []BackupKey) ([]BackupCheck, error) {
	return keybackup.Rehearse(ctx, cfg, rec, ledger, keys)
}

// backedUp reports whether a key is wrapped to the backup recipients when it is created. That leaves out the keys that belong to this audit
// log or are confined to named HSMs, and Ed25519 keys, which no module wraps.
func (p KeySpec) backedUp() bool {
	if isHSMsOwn(p.Purpose) || p.HSMs != nil {
		return false
	}
	return p.Algorithm != keyalg.Ed25519
}

// backUpNewKeys wraps keys that are being generated to the recipients.
func backUpNewKeys(ctx context.Context, grant *admin.Grant, to keybackup.OpenRecipients, from sources, pending []*pendingKey) error {
	for m, src := range from {
		var objects []protocol.KeyObject
		for _, pk := range pending {
			if pk.origin == m && pk.backup {
				objects = append(objects, pk.object)
			}
		}
		if err := to.Wrap(ctx, grant, src, objects); err != nil {
			return err
		}
	}

	return nil
}

func (m *hsm) forBackup() keybackup.HSM {
	return keybackup.HSM{Launcher: m.cfg, Serial: m.status().Serial, Running: m.worker() != nil, Wraps: m.canWrap()}
}

// backupView implements [keybackup.Cluster].
type backupView struct{ s *Store }

func (v backupView) Lock(ctx context.Context, grant *admin.Grant) (unlock func(), err error) {
	return v.s.coordinator.lock(ctx, lockTimeout(grant))
}

func (v backupView) Retired() bool              { return v.s.cluster.retired.Load() }
func (v backupView) KeepIntent(index uint64)    { v.s.signingPath.ownIntents.Store(index, struct{}{}) }
func (v backupView) ReleaseIntent(index uint64) { v.s.signingPath.ownIntents.Delete(index) }
func (v backupView) Keys() []KeyRecord          { return v.s.keys.records() }

func (v backupView) HSMs() (out []keybackup.HSM) {
	for _, m := range v.s.cluster.list() {
		out = append(out, m.forBackup())
	}
	return out
}

func (v backupView) WrappingSource(key string) (keybackup.HSM, bool) {
	m := v.s.cluster.wrappingSource(v.s.keys.lookup(key))
	if m == nil {
		return keybackup.HSM{}, false
	}
	return m.forBackup(), true
}

func (v backupView) Identify(ctx context.Context, cfg HSMConfig) (keybackup.Token, error) {
	cand, err := v.s.cluster.inspect(ctx, protocol.Approval{}, cfg)
	return keybackup.Token{Serial: cand.Serial, Label: cand.Label, Profile: cand.profile}, err
}
