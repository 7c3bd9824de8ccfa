package hsmstore

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"chancery/admin"
	"chancery/audit"
	"chancery/hsmstore/internal/keybackup"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/record"
)

// Restore begins a ledger with the keys of a predecessor. It is [Bootstrap.Genesis], but besides the checkpoint key and the
// probe key, which are new, the keys of the backup are unwrapped into the recipient's token, which is the only member; others
// join later. The officers' warrant is checked here, and again in the ceremony process. g.Previous must be the predecessor's
// last checkpoint, g.Roster its roster, and g.Acts must list the acts of [Bootstrap.RestoreActs].
//
// After a crash begin again with an empty database and journal; keys that are on the
// token by then are taken as they are. Errors wrap admin.ErrNotGranted, ErrToken,
// audit.ErrExists.
func (bs *Bootstrap) Restore(ctx context.Context, grant *admin.Grant, g audit.Genesis, r Restoration) error {
	if head := bs.ledger.Head(); head.Size != 0 {
		return fmt.Errorf("restore: %w: the ledger has %d leaves; restore into an empty database", audit.ErrExists, head.Size)
	}

	m, err := bs.restoreMember(r)
	if err != nil {
		return err
	}
	restore, err := keybackup.NewRestore(bs.ledger, bs.log, grant, m.forBackup(), g.Roster, r)
	if err != nil {
		return err
	}

	for _, a := range bs.RestoreActs(r.Manifest) {
		if !slices.Contains(g.Acts, a) {
			return fmt.Errorf("restore: %w: leaf 0 must list %q", admin.ErrNotGranted, a)
		}
	}

	bs.coordinator.acting.Lock()
	defer bs.coordinator.acting.Unlock()

	// 1. Generate this ledger's own keys, while that needs no warrant.
	pending, own, err := bs.lifecycle.prepare(grant, append(bs.checkpointSpecs(), bs.keys.probeSpec(m.cfg.Name)))
	if err != nil {
		return err
	}
	if err := bs.lifecycle.generateAtOrigins(ctx, protocol.Mandate{Acts: own, RosterChain: restore.Rosters()}, pending); err != nil {
		return err
	}

	// 2. Unwrap the keys.
	created, err := restore.Unwrap(ctx)
	if err != nil {
		return err
	}

	var restored []*pendingKey
	for i, k := range r.Keys {
		restored = append(restored, restoredKey(m, k.KeyRecord, created[i]))
	}

	// 3. Leaf 0 names the predecessor's last checkpoint; then what happened before it.
	if err := bs.startLedger(ctx, grant, g, pending, func(*pendingKey) error { return nil }); err != nil {
		return err
	}
	if err := restore.RecordWarrant(ctx); err != nil {
		return err
	}

	for _, b := range restored {
		if b.rec.CreationEntry, err = bs.recordRestored(ctx, grant, b, r); err != nil {
			return err
		}
	}

	if err := bs.enrol(ctx, grant); err != nil {
		return err
	}

	// 4. The proofs, which return the keys to their previous states.
	if _, err := bs.lifecycle.prove(ctx, grant, append(pending, restored...)); err != nil {
		return err
	}

	bs.restore = restore
	return nil
}

// FinishRestore completes what [Bootstrap.Restore] began, when issuers and revocations have been restored too: a leaf says
// so, without which audit verify does not accept the ledger, and the token records that the warrant was used. carried is the
// number of revocations; done commits with the leaf. The token comes first: a crash before the leaf costs a new warrant, one
// after it must not leave a warrant that could be used again.
func (bs *Bootstrap) FinishRestore(ctx context.Context, carried uint64, done ...audit.Projection) error {
	if bs.restore == nil {
		return errors.New("no restore was started here")
	}
	return bs.restore.Complete(ctx, carried, done)
}

// RestoreActs lists the acts of [Bootstrap.Restore].
func (bs *Bootstrap) RestoreActs(manifest [32]byte) []string {
	return append(bs.GenesisActs(), admin.RestoreAct(manifest))
}

// restoreMember returns the recipient as the only member of the new cluster.
func (bs *Bootstrap) restoreMember(r Restoration) (*member, error) {
	list := bs.cluster.list()
	if len(list) != 1 || list[0].status().Serial != r.Recipient.Serial {
		var have []string
		for _, m := range list {
			if st := m.status(); len(list) == 1 && st.Serial == "" && st.Err != nil {
				return nil, fmt.Errorf("%w: member %s: %w", ErrUnavailable, st.Name, st.Err)
			}
			have = append(have, fmt.Sprintf("%s (token %s)", m.cfg.Name, m.status().Serial))
		}

		return nil, fmt.Errorf(
			"%w: a restore begins with one member, the recipient %s with token %s; hsm.members names %v. Name only it; "+
				"others join afterwards by hsm add", ErrForeign, r.Recipient.Name, r.Recipient.Serial, have)
	}

	switch st := list[0].status(); {
	case st.State != Up:
		return nil, fmt.Errorf("%w: member %s is %s", ErrUnavailable, st.Name, st.State)
	case st.Role != RoleAll:
		return nil, fmt.Errorf("%w: hsm.members gives %s role: %s, but the keys of the backup are restored there; omit the role",
			ErrForeign, st.Name, st.Role)
	}

	return list[0], nil
}

// restoredKey describes a key of the predecessor that was unwrapped on m. Its proof returns it to the state that it had.
func restoredKey(m *member, was KeyRecord, created protocol.CreatedKey) *pendingKey {
	rec := was
	rec.Origin = m.cfg.Name
	rec.Members = []string{m.cfg.Name}
	rec.State = KeyUnproved
	rec.CreationEntry = 0
	rec.Adopted = nil
	rec.Confined = false
	return &pendingKey{
		spec: KeySpec{Name: rec.Name}, becomes: was.State, members: []*member{m}, origin: m,
		object: rec.Object(), created: created, rec: rec,
	}
}

// recordRestored writes the leaf of a restored key and returns its index.
func (bs *Bootstrap) recordRestored(ctx context.Context, grant *admin.Grant, b *pendingKey, r Restoration) (uint64, error) {
	f, err := creationFields(grant, b, b.origin, b.created.Attributes)
	if err != nil {
		return 0, err
	}
	f.Hash(audit.TagManifest, r.Manifest)
	f.Text(audit.TagSource, r.Origin)
	f.Text(audit.TagState, string(b.becomes))

	a, err := bs.ledger.Append(ctx, audit.Event(audit.OpRestore, f), record.PutKey{KeyRecord: b.rec})
	if err != nil {
		return 0, fmt.Errorf("recording the restored key %q: %w", b.rec.Name, err)
	}

	return a.Index, nil
}
