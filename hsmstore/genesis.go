package hsmstore

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/hsmstore/internal/keybackup"
	"chancery/hsmstore/internal/process"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/statelog"
	"chancery/hsmstore/record"
)

// Bootstrap starts an audit log: with new keys (genesis), or with the keys of a predecessor's backup (restore).
type Bootstrap struct {
	ledger      *audit.Ledger
	log         *slog.Logger
	keys        *keyring
	cluster     *cluster
	coordinator *coordinator
	lifecycle   *Lifecycle
	membership  *Membership

	restore *keybackup.Restore // set by Restore
}

// GenesisActs lists the acts of [Bootstrap.Genesis] and the acts that generate further keys, to which the caller adds its own acts (roots
// to be signed).
func (bs *Bootstrap) GenesisActs(more ...KeySpec) []string {
	var acts []string
	for _, p := range bs.checkpointSpecs() {
		acts = append(acts, p.Act())
	}

	for _, m := range bs.cluster.list() {
		acts = append(acts, joinActs(m.cfg.Name, m.status().Serial, m.cfg.Role, []KeySpec{bs.keys.probeSpec(m.cfg.Name)})...)
	}
	for _, p := range more {
		acts = append(acts, p.Act())
	}

	return acts
}

// Genesis starts an audit log. It generates each HSM's checkpoint key and probe key, and generates and copies the further keys that the
// caller wants. Then it writes entry 0 with the public checkpoint keys, records the keys and the HSMs, and proves the keys like any others.
// g.CheckpointKeys is filled in here. g.Acts must list all acts of the grant; see [Bootstrap.GenesisActs].
//
// If generating or copying fails, the new keys are destroyed again. A crash before entry 0 leaves them on the tokens, where no audit log
// knows them, so start again with empty tokens. After entry 0, admin.ResumeGenesis and [Bootstrap.ResumeGenesis] continue.
func (bs *Bootstrap) Genesis(ctx context.Context, grant *admin.Grant, g audit.Genesis, more ...KeySpec) error {
	if head := bs.ledger.Head(); head.Size != 0 {
		return fmt.Errorf("genesis: %w: the audit log has %d entries", audit.ErrExists, head.Size)
	}
	for _, a := range bs.GenesisActs(more...) {
		if !slices.Contains(g.Acts, a) {
			return fmt.Errorf("genesis: %w: entry 0 must list %q", quorum.ErrNotGranted, a)
		}
	}

	// The workers of an operator's command would sign with a key that an intruder has listed in the database.
	limits := bs.lifecycle.signingPath.signingLimits
	if limits.ofOperator() && len(bs.keys.all()) > 0 {
		return fmt.Errorf("genesis: %w: the database has keys, and no audit log", audit.ErrTampered)
	}

	limits.inGenesis.Store(true)
	return bs.genesis(ctx, grant, g, append(bs.checkpointSpecs(), more...))
}

func (bs *Bootstrap) genesis(ctx context.Context, grant *admin.Grant, g audit.Genesis, specs []KeySpec) error {
	bs.coordinator.actMu.Lock()
	defer bs.coordinator.actMu.Unlock()

	// 1. Generate and copy the keys. This must come before the audit log, because entry 0 names the checkpoint keys.
	for _, m := range bs.cluster.list() {
		specs = append(specs, bs.keys.probeSpec(m.cfg.Name))
	}

	pending, acts, err := bs.lifecycle.planAndSpend(grant, specs)
	if err != nil {
		return err
	}

	// The Approval has no signed approval. A ceremony process accepts that until SealGenesis, and learns the first user list from it.
	auth := protocol.Approval{Acts: acts, UserList: hex.EncodeToString(g.UserList[:])}
	if err := checkTargets(ctx, pending); err != nil {
		return err
	}

	copies, err := bs.generateAndCopy(ctx, auth, pending)
	if err := cmp.Or(err, ctx.Err()); err != nil {
		return errors.Join(err, bs.discard(context.WithoutCancel(ctx), auth, pending))
	}

	// 2. Write entry 0, and then the entries for what was done before there was an audit log. The keys can no longer be discarded, so an
	// interruption waits until they are recorded.
	ctx = context.WithoutCancel(ctx)
	err = bs.startLedger(ctx, grant, g, pending, func(pk *pendingKey) error {
		for _, c := range copies[pk] {
			if err := bs.lifecycle.recordCopy(ctx, grant, c, pk); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return err
	}

	if err := bs.enrol(ctx, grant); err != nil {
		return err
	}

	// 3. Prove the keys, which makes them usable.
	_, err = bs.lifecycle.proveKeys(ctx, grant, pending)
	return err
}

// generateAndCopy generates the keys of a genesis and copies them. It records nothing, and returns the copies of each key.
func (bs *Bootstrap) generateAndCopy(
	ctx context.Context, auth protocol.Approval, pending []*pendingKey,
) (map[*pendingKey][]keyCopy, error) {
	sources, err := openSources(ctx, auth, pending)
	defer sources.end()
	if err != nil {
		return nil, err
	}

	// An interruption waits for the keys. Otherwise it would end the only process that knows which of them exist.
	generators, err := bs.lifecycle.generateAtOrigins(context.WithoutCancel(ctx), auth, pending)
	if err != nil {
		return nil, err
	}
	generators.end() // the keys are about to have copies, so discard removes them from here on

	copies := map[*pendingKey][]keyCopy{}
	err = bs.lifecycle.copyToHSMs(ctx, sources, auth, pending, func(c keyCopy, pk *pendingKey) error {
		copies[pk] = append(copies[pk], c)
		return nil
	})
	return copies, err
}

// discard destroys the keys that a genesis has generated before it failed, on every HSM that was to hold them: a copy may exist that was
// never reported. They are found by the random CKA_ID of this attempt, and checked by label and public key, so no other key is touched, not
// even a key of the same name. It must not be called once entry 0 may exist.
func (bs *Bootstrap) discard(ctx context.Context, auth protocol.Approval, pending []*pendingKey) error {
	var failures []error
	for _, m := range bs.cluster.list() {
		var keys []protocol.KeyObject
		for _, pk := range pending {
			generated := pk.fresh && pk.object.SPKI != nil
			if generated && slices.Contains(pk.hsms, m) {
				keys = append(keys, pk.object)
			}
		}
		if len(keys) == 0 {
			continue
		}

		// The error is only quoted, so that the cause of the failed genesis still decides the exit code.
		if err := destroyUnrecorded(ctx, m, auth, keys); err != nil {
			failures = append(failures, errKeysLeft(m, keys, err))
		}
	}

	return errors.Join(failures...)
}

// idsOf lists the CKA_IDs of keys in hex, as pkcs11-tool takes them.
func idsOf(keys []protocol.KeyObject) string {
	var ids []string
	for _, o := range keys {
		ids = append(ids, hex.EncodeToString(o.ID[:]))
	}
	return strings.Join(ids, ", ")
}

// destroyUnrecorded destroys keys on an HSM under the Approval of a genesis, which needs no signed approval.
func destroyUnrecorded(ctx context.Context, m *hsm, auth protocol.Approval, keys []protocol.KeyObject) error {
	auth.Acts = nil
	for _, o := range keys {
		auth.Acts = append(auth.Acts, quorum.DestroyKeyAct(o.Name, sha256.Sum256(o.SPKI)))
	}

	c, err := process.StartCeremony(ctx, m.cfg, m.status().Serial, auth, false)
	if err != nil {
		return err
	}
	defer c.End()

	for _, o := range keys {
		if err := c.Do(ctx, protocol.CmdDestroy, o.Destruction(), &struct{}{}); err != nil {
			return err
		}
	}

	return nil
}

// checkTargets logs the SO in on each HSM that is to receive copies, so that a wrong PIN shows before any key is generated. That needs no
// Approval, and so binds no state log to the officers of an attempt that ends here.
func checkTargets(ctx context.Context, pending []*pendingKey) error {
	checked := map[*hsm]bool{}
	for _, pk := range pending {
		for _, m := range pk.targets() {
			// A weak_unwrap HSM receives keys without its SO. A login at the device is not rehearsed, so that officers are asked to come
			// only once.
			noPINToCheck := m.cfg.WeakUnwrap || m.cfg.DeviceSO
			if checked[m] || noPINToCheck {
				continue
			}
			checked[m] = true
			c, err := process.StartCeremony(ctx, m.cfg, m.status().Serial, protocol.Approval{}, true)
			if err != nil {
				return err
			}
			c.End()
		}
	}

	return nil
}

// startLedger writes entry 0 together with the rows of the checkpoint keys, which gives the audit log its ID and origin. Then it records
// the generation of each key, and calls recorded for it.
func (bs *Bootstrap) startLedger(
	ctx context.Context, grant *admin.Grant, g audit.Genesis, pending []*pendingKey, recorded func(*pendingKey) error,
) error {
	g.CheckpointKeys = nil
	var rows []audit.RowChange
	for _, pk := range pending {
		if pk.rec.Purpose == audit.PurposeCheckpoint {
			g.CheckpointKeys = append(g.CheckpointKeys, pk.rec.SPKI)
			rows = append(rows, record.PutKey{KeyRecord: pk.rec})
		}
	}

	if err := bs.ledger.Genesis(ctx, g, rows...); err != nil {
		return fmt.Errorf("writing the genesis entry: %w", err)
	}

	for _, pk := range pending {
		// A checkpoint key has its row already, and entry 0 remains its creation entry.
		var row []audit.RowChange
		inEntryZero := pk.rec.Purpose == audit.PurposeCheckpoint
		if !inEntryZero {
			row = append(row, record.PutKey{KeyRecord: pk.rec})
		}

		index, err := bs.lifecycle.recordGeneration(ctx, grant, pk, row...)
		if err != nil {
			return err
		}

		if !inEntryZero {
			pk.rec.CreationEntry = index
		}
		if err := recorded(pk); err != nil {
			return err
		}
	}

	return nil
}

// ResumeGenesis continues where a crash after entry 0 stopped [Bootstrap.Genesis]. grant comes from admin.ResumeGenesis;
// [Bootstrap.ActDone] tells it what is done.
func (bs *Bootstrap) ResumeGenesis(ctx context.Context, grant *admin.Grant) error {
	bs.lifecycle.signingPath.signingLimits.inGenesis.Store(true)

	// The checkpoint keys are finished first. They were stored with entry 0, so they exist whenever the crash came.
	known := false
	var unproved []KeySpec
	for _, k := range bs.keys.all() {
		if k.purpose != audit.PurposeCheckpoint {
			continue
		}

		known = true
		if k.State() == KeyUnproved {
			spec := KeySpec{Name: k.name, Purpose: k.purpose, Algorithm: k.alg.Name}
			if k.confined { // an older genesis made one unconfined key for all HSMs
				spec.HSMs = k.HSMs()
			}
			unproved = append(unproved, spec)
		}
	}

	if !known {
		return fmt.Errorf("resuming genesis: %w: a checkpoint key, which entry 0 names", ErrNoKey)
	}

	if len(unproved) > 0 {
		if _, err := bs.lifecycle.GenerateKeys(ctx, grant, unproved...); err != nil {
			return err
		}
	}

	bs.coordinator.actMu.Lock()
	defer bs.coordinator.actMu.Unlock()

	if err := bs.enrol(ctx, grant); err != nil {
		return err
	}

	// A probe key that is usable already was finished before the crash. An offline HSM gets its key in [Bootstrap.ActivateOffline].
	var probes []KeySpec
	for _, m := range bs.cluster.list() {
		if p := bs.keys.probeSpec(m.cfg.Name); m.replicates() && !bs.ActDone(p.Act()) {
			probes = append(probes, p)
		}
	}

	_, err := bs.lifecycle.generate(ctx, grant, protocol.Approval{}, probes)
	return err
}

// ActDone reports whether the generation that an act allows is done: its key is usable. Other acts are not known here.
func (bs *Bootstrap) ActDone(act string) bool {
	for _, k := range bs.keys.all() {
		onAllHSMs := quorum.GenerateKeyAct(k.name, k.purpose.String(), k.alg.Name, k.subject)
		generatesKey := act == onAllHSMs || strings.HasPrefix(act, onAllHSMs+" on ")
		if generatesKey && k.usable() {
			return true
		}
	}
	return false
}

// enrol records the HSMs; HSMs whose act is spent were enrolled before a crash.
func (bs *Bootstrap) enrol(ctx context.Context, grant *admin.Grant) error {
	for _, m := range bs.cluster.list() {
		err := grant.Spend(quorum.AddHSMAct(m.cfg.Name, m.status().Serial, string(m.cfg.Role)))
		if errors.Is(err, quorum.ErrNotGranted) {
			continue
		}
		st := m.status()
		if err := bs.cluster.recordHSM(ctx, grant, st, StandingActive); err != nil {
			return err
		}
	}

	return nil
}

// SealGenesis tells every HSM that genesis is over: its ceremonies require the officers' signed approval from now on. Call it when the CA
// is complete; a second call does nothing.
func (bs *Bootstrap) SealGenesis(ctx context.Context) error {
	// A signer serves the server only once an operator's command has founded its state log.
	if err := bs.cluster.approvals.Deliver(ctx); err != nil && !bs.cluster.approvals.IsOutage(err) {
		return fmt.Errorf("sending the officers to the signer: %w", err)
	}

	for _, m := range bs.cluster.list() {
		a, err := statelog.Read(m.cfg.JournalPath + protocol.StateLogSuffix)
		if err != nil {
			return err
		}
		if a.Sealed {
			continue
		}

		// An offline HSM may stay inactive for years. Any other HSM without a worker is told when the server next calls this, at its
		// next start, or by its first signed approval.
		l := m.worker()
		if l == nil && m.cfg.Role == RoleOffline && !m.cfg.Signer.IsRemote() {
			if err := sealWithoutWorker(m.cfg.HSM); err != nil {
				return fmt.Errorf("completing the genesis of HSM %s: %w", m.cfg.Name, err)
			}
		}
		if l == nil {
			continue
		}

		var ok json.RawMessage
		if err := l.Control(ctx, protocol.OpSeal, struct{}{}, &ok); err != nil {
			return fmt.Errorf("completing the genesis of HSM %s: %w", m.cfg.Name, err)
		}
	}

	return nil
}

// checkpointSpecs returns the checkpoint keys of a genesis.
func (bs *Bootstrap) checkpointSpecs() (out []KeySpec) {
	for _, m := range bs.cluster.list() {
		if bs.cluster.getsCheckpointKey(m.cfg.Role) {
			out = append(out, bs.keys.checkpointSpec(m.cfg.Name, m.hasEdwards()))
		}
	}
	return out
}
