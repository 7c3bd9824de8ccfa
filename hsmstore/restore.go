package hsmstore

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/hsmstore/internal/keybackup"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/hsmstore/record"
)

// Restore starts a new audit log with the keys of a predecessor's backup. It is a genesis whose only HSM is the backup's recipient; others
// join later. The checkpoint key and the probe key are new, and the other keys are unwrapped into the token.
//
// The signed approval of the predecessor's officers is checked here, and again in the ceremony process. It is recorded with every signature
// and with the predecessor's entry 0, so a verifier needs only the predecessor's ID. g.Previous must be the predecessor's last checkpoint,
// g.UserList its user list, and g.Acts must list the acts of [Bootstrap.RestoreActs].
//
// The CA cannot start before [Bootstrap.FinishRestore]. After a crash, begin again with an empty database and journal; keys that
// are on the token by then are taken as they are. Errors wrap quorum.ErrNotGranted, ErrToken, audit.ErrExists.
func (bs *Bootstrap) Restore(ctx context.Context, grant *admin.Grant, g audit.Genesis, r Restoration) error {
	if head := bs.ledger.Head(); head.Size != 0 {
		return fmt.Errorf("restore: %w: the audit log has %d entries; restore into an empty database", audit.ErrExists, head.Size)
	}

	m, err := bs.restoreHSM(r)
	if err != nil {
		return err
	}

	// The keys of offline HSMs stay in their backups until an offline HSM joins.
	offline := slices.DeleteFunc(slices.Clone(r.Keys), func(k BackupKey) bool { return !k.Locked() })
	r.Keys = slices.DeleteFunc(slices.Clone(r.Keys), BackupKey.Locked)

	restore, err := keybackup.NewRestore(bs.ledger, bs.log, grant, m.forBackup(), g.UserList, r)
	if err != nil {
		return err
	}

	for _, a := range bs.RestoreActs(r.Manifest) {
		if !slices.Contains(g.Acts, a) {
			return fmt.Errorf("restore: %w: entry 0 must list %q", quorum.ErrNotGranted, a)
		}
	}

	bs.coordinator.actMu.Lock()
	defer bs.coordinator.actMu.Unlock()

	// 1. Generate this audit log's own keys. That must come first: it has no signed approval, and once the token has seen an approval in
	// step 2, it allows nothing without one.
	pending, own, err := bs.lifecycle.planAndSpend(grant, append(bs.checkpointSpecs(), bs.keys.probeSpec(m.cfg.Name)))
	if err != nil {
		return err
	}
	generators, err := bs.lifecycle.generateAtOrigins(ctx, protocol.Approval{Acts: own, UserListChain: restore.UserLists()}, pending)
	if err != nil {
		return err
	}
	defer generators.end()

	// 2. Unwrap the predecessor's keys under its officers' signed approval. The next attempt would generate other keys of its own, so these
	// keys must not stay if that fails.
	created, err := restore.Unwrap(ctx)
	if err != nil {
		return errors.Join(err, generators.undo(ctx, pending))
	}
	generators.end()

	var restored []*pendingKey
	for i, k := range r.Keys {
		restored = append(restored, restoredKey(m, k.KeyRecord, created[i]))
	}

	// 3. Write entry 0, which names the predecessor's last checkpoint. Then record the signed approval, the keys and the HSM.
	if err := bs.startLedger(ctx, grant, g, pending, func(*pendingKey) error { return nil }); err != nil {
		return err
	}
	if err := restore.RecordSignedApproval(ctx); err != nil {
		return err
	}

	for _, pk := range restored {
		if pk.rec.CreationEntry, err = bs.recordRestored(ctx, grant, pk, r); err != nil {
			return err
		}
	}

	for _, k := range offline {
		if err := bs.carryOfflineKey(ctx, grant, k, r); err != nil {
			return err
		}
	}

	if err := bs.enrol(ctx, grant); err != nil {
		return err
	}

	// 4. Prove the keys, which returns each to the state that it had in the backup.
	if _, err := bs.lifecycle.proveKeys(ctx, grant, append(pending, restored...)); err != nil {
		return err
	}

	bs.restore = restore
	return nil
}

// FinishRestore completes a restore, once the caller has restored issuers and revocations too. carried is the number of revocations, and
// the rows done commit with the last entry. Without that entry, audit verify does not accept the audit log.
//
// The token records that the signed approval was used before the entry is written. A crash in between costs a new approval. In the other
// order, it would leave a working CA and an approval that could start a second CA.
func (bs *Bootstrap) FinishRestore(ctx context.Context, carried uint64, done ...audit.RowChange) error {
	if bs.restore == nil {
		return errors.New("no restore was started here")
	}
	return bs.restore.Complete(ctx, carried, done)
}

// RestoreActs lists the acts of [Bootstrap.Restore].
func (bs *Bootstrap) RestoreActs(manifest [32]byte) []string {
	return append(bs.GenesisActs(), quorum.RestoreAct(manifest))
}

// restoreHSM returns the recipient as the only HSM of the new cluster.
func (bs *Bootstrap) restoreHSM(r Restoration) (*hsm, error) {
	list := bs.cluster.list()
	if len(list) != 1 || list[0].status().Serial != r.Recipient.Serial {
		var have []string
		for _, m := range list {
			// If the only HSM has never opened its token, the reason for that helps more than a list of tokens.
			st := m.status()
			neverOpened := st.Serial == "" && st.Err != nil
			if len(list) == 1 && neverOpened {
				return nil, fmt.Errorf("%w: HSM %s: %w", ErrUnavailable, st.Name, st.Err)
			}
			have = append(have, fmt.Sprintf("%s (token %s)", m.cfg.Name, m.status().Serial))
		}

		return nil, fmt.Errorf(
			"%w: a restore begins with one HSM, the recipient %s with token %s; hsm.members names %v. List only the recipient; add "+
				"others afterwards with hsm add", ErrForeign, r.Recipient.Name, r.Recipient.Serial, have)
	}

	switch st := list[0].status(); {
	case st.State != Up:
		return nil, fmt.Errorf("%w: HSM %s is %s", ErrUnavailable, st.Name, st.State)
	case st.Role != RoleAll:
		return nil, fmt.Errorf("%w: hsm.members gives %s role: %s, but the keys of the backup are restored there; omit the role",
			ErrForeign, st.Name, st.Role)
	}

	return list[0], nil
}

// restoredKey describes a key of the predecessor that was unwrapped on m. Its proof returns it to the state that it had.
func restoredKey(m *hsm, was KeyRecord, created protocol.CreatedKey) *pendingKey {
	rec := was
	rec.Origin = m.cfg.Name
	rec.Members = []string{m.cfg.Name}
	rec.State = KeyUnproved
	rec.CreationEntry = 0
	rec.Adopted = nil
	return &pendingKey{
		spec: KeySpec{Name: rec.Name}, finalState: was.State, hsms: []*hsm{m}, origin: m,
		object: rec.Object(), created: created, rec: rec,
	}
}

// recordRestored writes the entry of a restored key and returns its index.
func (bs *Bootstrap) recordRestored(ctx context.Context, grant *admin.Grant, pk *pendingKey, r Restoration) (uint64, error) {
	f, err := creationFields(grant, pk, pk.origin, pk.created.Attributes)
	if err != nil {
		return 0, err
	}
	f.Hash(audit.TagManifest, r.Manifest)
	f.Text(audit.TagSource, r.Origin)
	f.Text(audit.TagState, string(pk.finalState))

	a, err := bs.ledger.Append(ctx, audit.Event(audit.OpRestore, f), record.PutKey{KeyRecord: pk.rec})
	if err != nil {
		return 0, fmt.Errorf("recording the restored key %q: %w", pk.rec.Name, err)
	}

	return a.Index, nil
}

// carryOfflineKey records the key of an offline HSM, without an HSM, and with its locked backup on what is now a former recipient.
func (bs *Bootstrap) carryOfflineKey(ctx context.Context, grant *admin.Grant, k BackupKey, r Restoration) error {
	rec := k.KeyRecord
	rec.Origin = r.Recipient.Name
	rec.CreationEntry = 0
	rec.Members = nil

	alg, err := keyalg.ByName(rec.Algorithm)
	if err != nil {
		return err
	}

	var f audit.Fields
	f.Hash(audit.TagKey, sha256.Sum256(rec.SPKI))
	f.Text(audit.TagKeyName, rec.Name)
	f.Bytes(audit.TagSPKI, rec.SPKI)
	f.Uint8(audit.TagPurpose, uint8(rec.Purpose))
	f.Bytes(audit.TagAlgorithm, alg.Identifier)
	f.Text(audit.TagState, string(rec.State))
	f.Text(audit.TagRole, string(RoleOffline))
	f.Text(audit.TagRecipient, r.Recipient.Name)
	f.Text(audit.TagSerialNumber, r.Recipient.Serial)
	f.Hash(audit.TagSubject, sha256.Sum256(k.Blob))
	f.Hash(audit.TagManifest, r.Manifest)
	f.Text(audit.TagSource, r.Origin)
	f.Hash(audit.TagGrant, grant.Hash())

	a, err := bs.ledger.Append(ctx, audit.Event(audit.OpRestore, f), record.PutKey{KeyRecord: rec},
		record.PutRecipient{Name: r.Recipient.Name, Serial: r.Recipient.Serial, Label: r.Recipient.Label, Removed: true},
		record.PutBackup{Key: rec.ID, Recipient: r.Recipient.Name, Way: k.Way, KEK: k.KEK, Blob: k.Blob})
	if err != nil {
		return fmt.Errorf("recording the offline key %q: %w", rec.Name, err)
	}

	rec.CreationEntry = a.Index
	key, err := newKey(bs.lifecycle.signingPath, rec)
	if err != nil {
		return fmt.Errorf("key %q: %w", rec.Name, err)
	}
	bs.keys.put(key)
	return nil
}
