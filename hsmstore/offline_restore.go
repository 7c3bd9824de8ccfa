package hsmstore

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/hsmstore/internal/keybackup"
	"chancery/hsmstore/internal/process"
	"chancery/hsmstore/internal/transfer"
	"chancery/hsmstore/protocol"
	"chancery/internal/refusal"
)

// An offline HSM that joins takes over the keys of offline HSMs that are lost, from their locked backups. That takes a vote, like every
// new HSM, and as many shares as an activation. The key passes through the backup HSM as a session object, and is never stored there.

// AwaitsOfflineHSM reports whether a restore has left the key in its locked backup, and no offline HSM has taken it over yet. The audit log
// decides that, and not the rows alone.
func (k *Key) AwaitsOfflineHSM() bool {
	if !k.Lost() || k.purpose != audit.PurposeIssuer {
		return false
	}
	role, _ := k.creationField(audit.TagRole)
	return Role(role) == RoleOffline
}

// creationField returns a field of the entry that created the key. The entry is read once.
func (k *Key) creationField(tag audit.Tag) (value []byte, ok bool) {
	entry := k.creation.Load()
	if entry == nil {
		read, err := k.signingPath.ledger.Leaf(k.signingPath.cluster.running, k.creationEntry)
		if err != nil {
			return nil, false
		}
		entry = &read
		k.creation.Store(entry)
	}
	return entry.Get(tag)
}

// strandedKeys returns the keys that an offline HSM would take over if they have a locked backup: those without an HSM, and those whose
// offline HSMs were all given up.
func (ms *Membership) strandedKeys(m *hsm) []*Key {
	if m.cfg.Role != RoleOffline {
		return nil
	}

	return slices.DeleteFunc(slices.Clone(ms.keys.all()), func(k *Key) bool {
		live := k.State() == KeyUsable || k.State() == KeyDisabled
		hasHSM := slices.ContainsFunc(ms.cluster.list(), func(holder *hsm) bool { return k.isOn(holder) && !holder.isGivenUp() })
		return !live || hasHSM || k.purpose != audit.PurposeIssuer
	})
}

// isGivenUp reports whether an offline HSM is fenced, or is no longer configured. With several nodes, only one of them configures it.
func (m *hsm) isGivenUp() bool {
	state := m.status().State
	return m.cfg.Role == RoleOffline && (state == Fenced || state == Absent && !m.cluster.severalNodes)
}

// CheckUserList refuses a change of users after which nobody could unlock a key that exists only in its backups. The error is then a
// *refusal.Error.
func (ms *Membership) CheckUserList(ctx context.Context, now, next quorum.UserList) error {
	for _, k := range ms.strandedKeys(&hsm{cfg: process.Launcher{Role: RoleOffline}}) {
		lost, err := ms.backups.LocksOut(ctx, k.id, now, next)
		if err != nil {
			return err
		}
		if lost {
			return refusal.New(refusal.BadProposal, "parameters", "the key %s exists only in its backup, and too few officers could "+
				"unlock that afterwards; first restore the key to a new offline HSM: chancery hsm add NAME", k.name)
		}
	}
	return nil
}

// lockedBackupsFor returns the backups of the keys that a joining HSM takes over.
func (ms *Membership) lockedBackupsFor(ctx context.Context, m *hsm) (all []*keybackup.Locked, err error) {
	for _, k := range ms.strandedKeys(m) {
		locked, err := ms.backups.FindLocked(ctx, k.record())
		if err != nil {
			return nil, err
		}
		if locked != nil {
			all = append(all, locked)
		}
	}

	slices.SortFunc(all, func(a, b *keybackup.Locked) int { return strings.Compare(a.Key.Name, b.Key.Name) })
	return all, nil
}

// KeysToRestore names the backups that an HSM would take over if it joined. The grant of [Membership.AddHSM] must list their acts.
func (ms *Membership) KeysToRestore(ctx context.Context, cfg HSMConfig) (keys []admin.OfflineKey, err error) {
	backups, err := ms.lockedBackupsFor(ctx, &hsm{cfg: process.Launcher{HSM: cfg}})
	if err != nil {
		return nil, err
	}
	for _, locked := range backups {
		keys = append(keys, locked.Named)
	}
	return keys, nil
}

// restoreOfflineKeys copies keys from their locked backups to a joining offline HSM, and returns them. It waits for the officers' shares of
// each key. auth has the act under which the HSM joins.
func (ms *Membership) restoreOfflineKeys(
	ctx context.Context, grant *admin.Grant, auth protocol.Approval, m *hsm, progress func(string),
) (restored []*Key, err error) {
	backups, err := ms.lockedBackupsFor(ctx, m)
	if err != nil {
		return nil, err
	}

	for _, locked := range backups {
		k := ms.keys.withID(locked.Key.ID)
		progress(fmt.Sprintf("the backup of key %s needs the shares of %d officers: chancery hsm share %s",
			k.name, locked.Shares.Threshold, locked.Shares.HSM))
		if err := ms.restoreOfflineKey(ctx, grant, auth, m, locked); err != nil {
			return nil, fmt.Errorf("restoring key %q: %w", k.name, err)
		}
		restored = append(restored, k)
	}
	return restored, nil
}

func (ms *Membership) restoreOfflineKey(
	ctx context.Context, grant *admin.Grant, auth protocol.Approval, m *hsm, locked *keybackup.Locked,
) error {
	act := locked.Named.Act()
	if err := grant.Spend(act); err != nil {
		return err
	}

	src, err := transfer.OpenSource(ctx, locked.Token, locked.Serial, auth.For(append([]string{act}, auth.Acts...)...))
	if err != nil {
		return err
	}
	defer src.End()

	proc, err := src.Process()
	if err != nil {
		return err
	}
	if err := ms.cluster.shares.CollectBackupKey(ctx, proc, locked.Shares); err != nil {
		return err
	}

	return ms.lifecycle.copier.Copy(ctx, src, m.cfg, m.status().Serial, auth, []protocol.KeyObject{locked.Key},
		func(key protocol.KeyObject, mechanism string, created protocol.CreatedKey) error {
			f := keyFields(grant, &pendingKey{rec: ms.keys.withID(key.ID).record()}, m, created.Attributes)
			f.Text(audit.TagRole, string(RoleOffline))
			f.Text(audit.TagRecipient, locked.Token.Name)
			f.Text(audit.TagMechanism, mechanism)
			_, err := ms.ledger.Append(ctx, audit.Event(audit.OpKeyReplicate, f))
			return err
		})
}
