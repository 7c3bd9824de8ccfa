package hsmstore

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/hsmstore/internal/process"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/record"
	"chancery/internal/phrase"
)

// DestroyReport is the result of destroying a key.
type DestroyReport struct {
	Copies  []string `json:"copies"`            // destroyed now: "member NAME token SERIAL"
	Left    []string `json:"left,omitempty"`    // HSMs with a copy that could not be destroyed
	Backups []string `json:"backups,omitempty"` // recipients whose backups still hold the key, wrapped
}

// Destroy destroys a key: it spends the act, disables the key, destroys the private and public object on every HSM, and records that with
// every copy and every backup recipient. Backups are not touched: anyone who can restore a backup has the key again, and
// [DriftChecker.Verify] then raises an alarm.
//
// If a copy cannot be destroyed the key stays disabled, the report and the error name the HSM, and Destroy may be called again with a new
// grant. Errors wrap ErrNoKey, quorum.ErrNotGranted, ErrUnavailable; a key that Config.InUse says is needed, and checkpoint and probe keys,
// which are retired with their HSM, are refused.
func (lc *Lifecycle) Destroy(ctx context.Context, grant *admin.Grant, name string) (DestroyReport, error) {
	unlock, err := lc.coordinator.lock(ctx, lockTimeout(grant))
	if err != nil {
		return DestroyReport{}, err
	}
	defer unlock()

	var report DestroyReport
	k, err := lc.keys.require(name)
	if err != nil {
		return report, err
	}
	if err := lc.checkDestroy(k); err != nil {
		return report, err
	}

	// The wait for the lock may have been long.
	if err := grant.CheckStanding(ctx); err != nil {
		return report, fmt.Errorf("key %q: %w", name, err)
	}
	act := quorum.DestroyKeyAct(name, k.spkiHash)
	if err := grant.Spend(act); err != nil {
		return report, fmt.Errorf("key %q: %w", name, err)
	}
	auth := lc.approvals.ForGrant(ctx, grant)

	// 1. Disable the key, so that no new operation starts. Operations in progress fail or finish. A lost key is left as it is, because
	// disabling one version of a key stops the other versions.
	if k.State() == KeyUsable && !k.Lost() {
		if err := lc.changeState(ctx, k, KeyUsable, KeyDisabled, "to be destroyed"); err != nil {
			return report, err
		}
	}

	if lc.recipientsOf != nil {
		report.Backups = lc.recipientsOf(k.id)
	}

	// 2. Destroy the copies, one HSM after the other. A crash leaves the key disabled.
	if err := lc.destroyUnrecordedCopies(ctx, auth.For(act), k); err != nil {
		return report, err
	}
	var gone []audit.RowChange
	var failed []error
	for _, hsm := range k.HSMs() {
		m := lc.cluster.hsm(hsm)
		if m == nil {
			report.Left = append(report.Left, hsm)
			failed = append(failed, fmt.Errorf("HSM %s is no longer in the cluster", hsm))
			continue
		}
		if err := lc.destroyOn(ctx, m, auth.For(act), k); err != nil {
			report.Left = append(report.Left, hsm)
			failed = append(failed, err)
			continue
		}

		lc.evictFromWorker(ctx, m, k)
		report.Copies = append(report.Copies, fmt.Sprintf("member %s token %s", hsm, m.status().Serial))
		gone = append(gone, record.KeyGone{ID: k.id, Member: hsm})
	}

	// 3. Record what was destroyed. The key counts as destroyed only if no copy is left.
	if err := lc.recordDestroyed(ctx, grant, k, report, gone); err != nil {
		return report, err
	}

	k.setHSMs(report.Left)
	if len(failed) > 0 {
		return report, fmt.Errorf(
			"key %q is disabled, and its copies on %s could not be destroyed; bring the HSMs up and destroy it again: %w",
			name, strings.Join(report.Left, ", "), errors.Join(failed...))
	}

	k.setState(KeyDestroyed)
	lc.log.Warn("key is destroyed", "key", name, "copies", report.Copies, "backups", report.Backups)
	return report, nil
}

// checkDestroy checks the preconditions, before anything is changed.
func (lc *Lifecycle) checkDestroy(k *Key) error {
	if k.State() == KeyDestroyed {
		return phrase.Errorf("%w: key %q is already destroyed", ErrNoKey, k.name)
	}
	if k.purpose == audit.PurposeProbe {
		return phrase.Errorf("key %q is the probe key of an HSM; it is removed with the HSM", k.name)
	}
	if k.purpose == audit.PurposeCheckpoint {
		return phrase.Errorf("key %q signs the checkpoints of this audit log; it is removed with its HSM", k.name)
	}

	if lc.inUse != nil {
		if why := lc.inUse(k.name); why != "" {
			return phrase.Errorf("key %q is in use: %s; stop that use first", k.name, phrase.Message(why))
		}
	}

	for _, hsm := range k.HSMs() {
		if m := lc.cluster.hsm(hsm); m != nil && m.worker() == nil {
			return phrase.Errorf("%w: key %q: HSM %s is %s; every HSM that holds the key must be up, so that no copy stays behind",
				ErrUnavailable, k.name, hsm, m.status().State)
		}
	}

	return nil
}

// destroyUnrecordedCopies removes an unfinished key from the HSMs that are not known to hold it. Its generation or import may have failed
// between making a copy and recording it. On an HSM that is not up, the drift check reports such a copy later.
func (lc *Lifecycle) destroyUnrecordedCopies(ctx context.Context, auth protocol.Approval, k *Key) error {
	if k.State() != KeyUnproved || k.adopted != nil {
		return nil
	}

	for _, m := range lc.cluster.list() {
		getsCopies := m.replicates() && !m.native() && m.mayHold(k.purpose)
		if k.isOn(m) || !getsCopies || m.worker() == nil {
			continue
		}

		if err := lc.destroyOn(ctx, m, auth, k); err != nil {
			return fmt.Errorf("key %q: looking for an unfinished copy on HSM %s: %w", k.name, m.cfg.Name, err)
		}
		lc.evictFromWorker(ctx, m, k)
	}
	return nil
}

// destroyOn destroys a key's objects on one HSM.
func (lc *Lifecycle) destroyOn(ctx context.Context, m *hsm, auth protocol.Approval, k *Key) error {
	c, err := process.StartCeremony(ctx, m.cfg, m.status().Serial, auth, false)
	if err != nil {
		return err
	}
	defer c.End()

	q := protocol.DestroyKey{Name: k.name, Pin: k.pinnedKey(), Label: protocol.KeyLabel(k.purpose, k.name)}
	return c.Do(ctx, protocol.CmdDestroy, q, &json.RawMessage{})
}

// evictFromWorker restarts a worker whose module still shows a destroyed key. Otherwise the next drift check would report that
// the key has come back.
func (lc *Lifecycle) evictFromWorker(ctx context.Context, m *hsm, k *Key) {
	left, err := lc.cluster.objectsOn(ctx, m.cfg.Name, k.objectsRequest())
	if err == nil && len(left) > 0 {
		err = lc.cluster.restartWorker(ctx, m)
	}
	if err != nil {
		m.log.Warn("the worker could not be asked whether it still sees a destroyed key", "key", k.name, "err", err)
	}
}

// recordDestroyed writes the entry of a destruction, or of the part that succeeded.
func (lc *Lifecycle) recordDestroyed(ctx context.Context, grant *admin.Grant, k *Key, r DestroyReport, gone []audit.RowChange) error {
	op := audit.OpKeyDestroy
	state := KeyDestroyed
	reason := "every copy was destroyed"
	if len(r.Left) > 0 {
		op = audit.OpKeyState
		state = k.State()
		reason = "destroyed, but not on " + strings.Join(r.Left, ", ")
	} else {
		// The row changes only if the key is still not usable, unless it is a lost one, which Destroy has not disabled.
		from := []KeyState{KeyUnproved, KeyDisabled, KeyQuarantined}
		if k.Lost() {
			from = append(from, KeyUsable)
		}
		gone = append(gone, record.SetKeyState{ID: k.id, From: from, To: KeyDestroyed})
	}

	f := k.stateFields(state, reason)
	f.Hash(audit.TagGrant, grant.Hash())
	copies := listItems(r.Copies)

	// The entry also names the backups, because the key can still be restored from them.
	for _, b := range r.Backups {
		copies = append(copies, []byte("backup "+b))
	}

	f.List(audit.TagCopies, copies...)
	if _, err := lc.ledger.Append(context.WithoutCancel(ctx), audit.Event(op, f), gone...); err != nil {
		return fmt.Errorf("recording the destruction of key %q: %w", k.name, err)
	}

	return nil
}

// listItems converts strings to the items of a list field of an entry.
func listItems(items []string) [][]byte {
	out := make([][]byte, len(items))
	for i, s := range items {
		out[i] = []byte(s)
	}
	return out
}
