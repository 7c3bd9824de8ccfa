package hsmstore

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"time"

	"chancery/admin"
	"chancery/audit"
	"chancery/hsmstore/hsmconfig"
	"chancery/hsmstore/internal/process"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/hsmstore/protocol/keyuse"
	"chancery/hsmstore/record"
)

// Restoration is what a new ledger takes over from a predecessor. Its caller has
// verified the manifest.
type Restoration struct {
	Manifest  [32]byte       // its SHA-256
	Ledger    audit.LedgerID // of the predecessor
	Origin    string         // of the predecessor
	Genesis   []byte         // its leaf 0
	Rosters   admin.History  // of the predecessor, up to the one that the new ledger begins with
	Recipient RecipientRecord
	Keys      []BackupKey
	Warrant   *admin.Warrant // of the predecessor's officers, for admin.RestoreAct
}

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
	rosters, err := r.rosters(g.Roster)
	if err != nil {
		return fmt.Errorf("restore: %w", err)
	}
	act := admin.RestoreAct(r.Manifest)
	acts, _, err := r.Warrant.Check(r.Ledger, g.Roster, time.Now())
	if err == nil && !slices.Contains(acts, act) {
		err = fmt.Errorf("%w: the officers did not sign %q", admin.ErrNotGranted, act)
	}
	if err != nil {
		return fmt.Errorf("restore: %w", err)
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
	if err := bs.lifecycle.generateAtOrigins(ctx, protocol.Mandate{Acts: own, RosterChain: rosters}, pending); err != nil {
		return err
	}
	// 2. Unwrap the keys.
	if err := grant.Spend(act); err != nil {
		return err
	}
	auth := protocol.Mandate{Acts: []string{act}, Warrant: r.Warrant, Session: rand.Text(), RosterChain: rosters}
	restored, err := bs.unwrapRestored(ctx, m, auth, r)
	if err != nil {
		return err
	}
	// 3. Leaf 0 names the predecessor's last checkpoint; then what happened before it.
	if err := bs.startLedger(ctx, grant, g, pending, func(*pendingKey) error { return nil }); err != nil {
		return err
	}
	if err := bs.recordWarrant(ctx, grant, r); err != nil {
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
	bs.finishRestore = func(ctx context.Context, carried uint64, done []audit.Projection) error {
		return bs.completeRestore(ctx, m, auth, grant, r, carried, done)
	}
	return nil
}

// rosters are those of the predecessor, from its leaf 0 to the one with which this ledger
// begins: the recipient's token may know an earlier one.
func (r Restoration) rosters(now [32]byte) (protocol.RosterChain, error) {
	leaf, _, _, err := audit.OpenGenesis(r.Genesis)
	if err != nil {
		return protocol.RosterChain{}, fmt.Errorf("leaf 0 of the predecessor: %w", err)
	}
	first, _ := leaf.Hash(audit.TagRoster)
	changes, err := r.Rosters.CheckChain(first)
	if err != nil {
		return protocol.RosterChain{}, err
	}
	if r.Rosters.Current().Digest() != now {
		return protocol.RosterChain{}, fmt.Errorf("%w: the new ledger begins with officers other than those the predecessor ended with",
			admin.ErrNotGranted)
	}
	return protocol.NewRosterChain(r.Ledger, first, changes), nil
}

// FinishRestore completes what [Bootstrap.Restore] began, when issuers and revocations have been restored too: a leaf says
// so, without which audit verify does not accept the ledger, and the token records that the warrant was used. carried is the
// number of revocations; done commits with the leaf. The token comes first: a crash before the leaf costs a new warrant, one
// after it must not leave a warrant that could be used again.
func (bs *Bootstrap) FinishRestore(ctx context.Context, carried uint64, done ...audit.Projection) error {
	if bs.finishRestore == nil {
		return errors.New("no restore was started here")
	}
	return bs.finishRestore(ctx, carried, done)
}

func (bs *Bootstrap) completeRestore(
	ctx context.Context, m *member, auth protocol.Mandate, grant *admin.Grant, r Restoration, carried uint64, done []audit.Projection,
) error {
	id := bs.ledger.ID()
	c, err := process.StartCeremony(ctx, m.cfg, m.status().Serial, auth, false)
	if err != nil {
		return err
	}
	defer c.End()
	if err := c.Do(ctx, protocol.CmdRestoreMark,
		protocol.RestoreMark{Manifest: hex.EncodeToString(r.Manifest[:]), Ledger: hex.EncodeToString(id[:])}, &struct{}{}); err != nil {
		bs.log.Warn("the token could not record that the warrant was used: make sure that nobody else uses it", "err", err)
	}
	var f audit.Fields
	f.Hash(audit.TagManifest, r.Manifest)
	f.Text(audit.TagSource, r.Origin)
	f.Hash(audit.TagGrant, grant.Hash())
	f.Text(audit.TagState, "complete")
	f.Uint64(audit.TagCount, carried)
	if _, err := bs.ledger.Append(ctx, audit.Event(audit.OpRestore, f), done...); err != nil {
		return fmt.Errorf("recording the end of the restore: %w", err)
	}
	return nil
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
			have = append(have, fmt.Sprintf("%s (token %s)", m.cfg.Name, m.status().Serial))
		}
		return nil, fmt.Errorf(
			"%w: a restore begins with one member, the recipient %s with token %s; hsm.members names %v. Name only it; "+
				"others join afterwards by hsm add", ErrToken, r.Recipient.Name, r.Recipient.Serial, have)
	}
	switch st := list[0].status(); {
	case st.State != Up:
		return nil, fmt.Errorf("%w: member %s is %s", ErrUnavailable, st.Name, st.State)
	case st.Role != RoleAll:
		return nil, fmt.Errorf("%w: hsm.members gives %s role: %s, but the keys of the backup are restored there; omit the role",
			ErrToken, st.Name, st.Role)
	}
	for _, k := range r.Keys {
		if k.State == KeyUsable || k.State == KeyDisabled || k.State == KeyQuarantined {
			continue
		}
		return nil, fmt.Errorf("key %q of the manifest is %q, which cannot be restored", k.Name, k.State)
	}
	return list[0], nil
}

// unwrapRestored unwraps the keys into the token.
func (bs *Bootstrap) unwrapRestored(ctx context.Context, m *member, auth protocol.Mandate, r Restoration) ([]*pendingKey, error) {
	c, err := process.StartCeremony(ctx, m.cfg, m.status().Serial, auth, false)
	if err != nil {
		return nil, err
	}
	defer c.End()
	ask := protocol.RestoreKeys{Manifest: hex.EncodeToString(r.Manifest[:]), Keys: wrappedKeys(r.Recipient, r.Keys)}
	var created []protocol.CreatedKey
	if err := c.Do(ctx, protocol.CmdRestore, ask, &created); err != nil {
		return nil, err
	}
	if len(created) != len(r.Keys) {
		return nil, fmt.Errorf("%d keys should have been restored, but %d were", len(r.Keys), len(created))
	}
	out := make([]*pendingKey, len(created))
	for i, k := range r.Keys {
		if created[i].ID != k.ID {
			return nil, fmt.Errorf("a key other than %q was restored", k.Name)
		}
		rec := k.KeyRecord
		rec.Origin, rec.Members, rec.State, rec.CreationEntry, rec.Adopted, rec.Confined = m.cfg.Name, []string{m.cfg.Name}, KeyUnproved,
			0, nil, false
		out[i] = &pendingKey{
			spec:    KeySpec{Name: k.Name},
			becomes: k.State,
			members: []*member{m},
			origin:  m,
			object:  ask.Keys[i].Key,
			created: created[i],
			rec:     rec,
		}
	}
	return out, nil
}

// recordWarrant records that the predecessor's officers decided this.
func (bs *Bootstrap) recordWarrant(ctx context.Context, grant *admin.Grant, r Restoration) error {
	var f audit.Fields
	f.Hash(audit.TagManifest, r.Manifest)
	f.Text(audit.TagSource, r.Origin)
	f.Hash(audit.TagGrant, grant.Hash())
	f.List(audit.TagWarrant, r.Warrant.Evidence()...)
	f.Bytes(audit.TagPredecessor, r.Genesis)
	if _, err := bs.ledger.Append(ctx, audit.Event(audit.OpRestore, f)); err != nil {
		return fmt.Errorf("recording the officers' warrant: %w", err)
	}
	return nil
}

// recordRestored writes the leaf of a restored key and returns its index.
func (bs *Bootstrap) recordRestored(ctx context.Context, grant *admin.Grant, b *pendingKey, r Restoration) (uint64, error) {
	alg, err := keyalg.ByName(b.rec.Algorithm)
	if err != nil {
		return 0, err
	}
	f := keyFields(grant, b, b.origin, b.created.Attributes)
	f.Bytes(audit.TagSPKI, b.rec.SPKI)
	f.Uint8(audit.TagPurpose, uint8(b.rec.Purpose))
	f.Bytes(audit.TagAlgorithm, alg.Identifier)
	f.Hash(audit.TagManifest, r.Manifest)
	f.Text(audit.TagSource, r.Origin)
	f.Text(audit.TagState, string(b.becomes))
	a, err := bs.ledger.Append(ctx, audit.Event(audit.OpRestore, f), record.PutKey{KeyRecord: b.rec})
	if err != nil {
		return 0, fmt.Errorf("recording the restored key %q: %w", b.rec.Name, err)
	}
	return a.Index, nil
}

// CheckBackupKey checks a manifest's key for consistency.
func CheckBackupKey(k BackupKey) error {
	if err := hsmconfig.CheckName("key", k.Name); err != nil {
		return err
	}
	if !keyuse.SignsAnything(k.Purpose) || k.Purpose == audit.PurposeProbe || k.Purpose == audit.PurposeCheckpoint {
		return fmt.Errorf("key %s: keys of %s are not restored", k.Name, k.Purpose)
	}
	if _, _, err := keyalg.ParseSPKI(k.SPKI, k.Algorithm); err != nil {
		return fmt.Errorf("key %s: %w", k.Name, err)
	}
	if k.Way < 0 || k.Way >= len(protocol.Ways) || protocol.Ways[k.Way].Hop != nil || len(k.Blob) == 0 || len(k.KEK.CKAID) == 0 {
		return fmt.Errorf("key %s: its blob is wrapped with a method (%d) that no backup uses", k.Name, k.Way)
	}
	return nil
}
