package hsmstore

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/hsmstore/internal/keybackup"
	"chancery/hsmstore/internal/process"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/record"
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

// Why an HSM's keys get no backup. Manifests and the console show these texts.
const (
	hsmCannotWrap  = "its HSMs cannot wrap it; use their vendor's backup"
	cannotWrapKind = "its HSM does not wrap keys of this algorithm"
	notExtractable = "it was generated as non-extractable"
)

// whyNotWrapped reports why an HSM cannot wrap a key for a backup, or "".
func (m *hsm) whyNotWrapped(algorithm string, pinned bool) string {
	switch {
	case !m.canWrap():
		return hsmCannotWrap
	case keybackup.DependsOnDevice(algorithm, pinned) && !m.wrapsAlgorithm(algorithm):
		return cannotWrapKind
	}
	return ""
}

// wrapTrial is the result of a protocol.CmdTryWrap.
type wrapTrial struct {
	worker *process.Link // that was running then
	wraps  bool
}

// wrapsAlgorithm has the device wrap a throwaway key, once for each start of its worker: the module may have been upgraded meanwhile. An
// HSM that could never be asked counts as able, so that its keys are reported as missing from the backups.
func (m *hsm) wrapsAlgorithm(algorithm string) bool {
	worker := m.worker()
	cached, tried := m.wrapTrials.Load(algorithm)
	last, _ := cached.(wrapTrial)
	if worker == nil || worker == last.worker {
		return last.wraps || !tried
	}

	ctx, cancel := context.WithTimeout(m.cluster.running, process.StartTimeout)
	defer cancel()

	trial := wrapTrial{worker: worker}
	c, err := process.StartCeremony(ctx, m.cfg, m.status().Serial, protocol.Approval{}, false)
	if err == nil {
		defer c.End()
		err = c.Do(ctx, protocol.CmdTryWrap, algorithm, &trial.wraps)
	}
	if err != nil {
		m.log.Warn("the HSM could not be tested for wrapping, so such keys get no backup", "algorithm", algorithm, "err", err)
	}

	m.wrapTrials.Store(algorithm, trial)
	return trial.wraps
}

// whyNone reports why a key that is created on an HSM is not wrapped to the backup recipients, or "".
func (bk *Backups) whyNone(origin *hsm, spec KeySpec) string {
	if isHSMsOwn(spec.Purpose) {
		return record.LedgersOwn
	}
	pinned := spec.HSMs != nil
	return cmp.Or(origin.whyNotWrapped(spec.Algorithm, pinned), bk.WhyNotHeld(spec.Algorithm, pinned))
}

// needsRecipients reports whether a new key may get a backup. A key that cannot be generated at all is refused later.
func (lc *Lifecycle) needsRecipients(spec KeySpec) bool {
	hsms, err := lc.hsmsFor(spec)
	return err == nil && lc.backups.whyNone(originAmong(hsms), spec) == ""
}

// WhyNoBackup reports why no backup HSM could hold a new key, or "". Officers read that before they vote.
func (lc *Lifecycle) WhyNoBackup(ctx context.Context, spec KeySpec) string {
	hsms, err := lc.hsmsFor(spec)
	if err != nil {
		return ""
	}
	if keybackup.DependsOnDevice(spec.Algorithm, spec.HSMs != nil) {
		lc.backups.LearnProfiles(ctx)
	}
	return lc.backups.whyNone(originAmong(hsms), spec)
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
	k := v.s.keys.lookup(key)
	if m := v.s.cluster.wrappingSource(k); m != nil {
		return m.forBackup(), true
	}
	if m := v.s.cluster.offlineHolder(k); m != nil {
		return m.forBackup(), false
	}
	return keybackup.HSM{}, false
}

func (v backupView) WhyNotWrapped(k KeyRecord) string {
	why := hsmCannotWrap
	for _, m := range v.s.cluster.list() {
		if !slices.Contains(k.Members, m.cfg.Name) {
			continue
		}
		if m.cfg.Role == RoleOffline && v.s.keys.lookup(k.Name).isNonExtractable() {
			return notExtractable
		}
		if why = m.whyNotWrapped(k.Algorithm, k.Confined); why == "" {
			break
		}
	}
	return why
}

// isNonExtractable reads from the entry of an offline key's generation whether the key can leave its HSM; up to release 0.5.0, none could.
// While the entry cannot be read, the key counts as extractable, and so as missing from the backups.
func (k *Key) isNonExtractable() bool {
	attributes, _ := k.creationField(audit.TagAttributes)
	items, _ := audit.ParseList(attributes) // a restored key has none
	return slices.ContainsFunc(items, func(item []byte) bool { return string(item) == "EXTRACTABLE=false" })
}

func (v backupView) Identify(ctx context.Context, cfg HSMConfig) (keybackup.Token, error) {
	cand, err := v.s.cluster.inspect(ctx, protocol.Approval{}, cfg)
	return keybackup.Token{Serial: cand.Serial, Label: cand.Label, Profile: cand.profile}, err
}
