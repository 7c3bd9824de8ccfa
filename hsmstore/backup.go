package hsmstore

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"

	"chancery/admin"
	"chancery/audit"
	"chancery/hsmstore/internal/mandate"
	"chancery/hsmstore/internal/process"
	"chancery/hsmstore/internal/shares"
	"chancery/hsmstore/internal/transfer"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/hsmstore/record"
)

// Backups wraps keys to recipients, which are tokens outside the cluster, and verifies that they can be restored there.
type Backups struct {
	ledger      *audit.Ledger
	log         *slog.Logger
	keys        *keyring
	cluster     *cluster
	mandates    *mandate.Source
	door        *door
	coordinator *coordinator
	shares      *shares.Collector

	stored      BackupStore // nil: there are no recipients
	tokenConfig func(name string) (MemberConfig, error)
	verifying   sync.Mutex // one verification of a whole backup at a time
}

// ErrNoRecipient means that no backup recipient has that name.
var ErrNoRecipient = errors.New("no such backup recipient")

type recipients []*transfer.Recipient

func (rs recipients) end() {
	for _, r := range rs {
		r.Proc.End()
	}
}

// Recipients lists the backup recipients by name, including those that were removed.
func (bk *Backups) Recipients(ctx context.Context) ([]RecipientRecord, error) {
	if bk.stored == nil {
		return nil, nil
	}
	return bk.stored.Recipients(ctx)
}

// recipient returns a designated recipient.
func (bk *Backups) recipient(ctx context.Context, name string) (RecipientRecord, error) {
	all, err := bk.Recipients(ctx)
	if err != nil {
		return RecipientRecord{}, fmt.Errorf("reading backup recipients: %w", err)
	}
	for _, r := range all {
		if r.Name == name && !r.Removed {
			return r, bk.checkDesignation(ctx, r)
		}
	}
	return RecipientRecord{}, fmt.Errorf("%w: %q; name one in hsm.backups and designate it: chancery hsm backup NAME --designate",
		ErrNoRecipient, audit.Text(name, 64))
}

// checkDesignation requires the leaf of a designation: a row alone designates nobody.
func (bk *Backups) checkDesignation(ctx context.Context, rec RecipientRecord) error {
	l, err := bk.ledger.Leaf(ctx, rec.Leaf)
	if err != nil && !errors.Is(err, audit.ErrNotFound) {
		return fmt.Errorf("reading the designation of backup recipient %s: %w", rec.Name, err)
	}
	text := func(t audit.Tag) string { b, _ := l.Get(t); return string(b) }
	if err != nil || l.Op != audit.OpBackup || text(audit.TagState) != stateDesignated || text(audit.TagRecipient) != rec.Name ||
		text(audit.TagSerialNumber) != rec.Serial {
		return fmt.Errorf(
			"%w: the database has a backup recipient %s with token %s, whose designation is not entry %d of the ledger: "+
				"someone wrote to the database; chancery audit verify", audit.ErrTampered, rec.Name, rec.Serial, rec.Leaf)
	}
	return nil
}

const (
	stateDesignated = "designated"
	stateRemoved    = "removed"
)

// openRecipient starts a recipient's ceremony process.
func (bk *Backups) openRecipient(ctx context.Context, rec RecipientRecord, auth protocol.Mandate, so bool) (*transfer.Recipient, error) {
	cfg, err := bk.tokenConfig(rec.Name)
	if err != nil {
		return nil, err
	}
	if cfg.TokenSerial != "" && cfg.TokenSerial != rec.Serial {
		return nil, fmt.Errorf("%w: token %s is designated, the configuration names %s", ErrToken, rec.Serial, cfg.TokenSerial)
	}
	r := &transfer.Recipient{Name: rec.Name, Serial: rec.Serial, Has: map[KeyID]bool{}}
	if r.Proc, err = process.StartCeremony(ctx, process.Launcher{Member: cfg, AtDevice: bk.shares.WaitAtDevice}, rec.Serial,
		auth, so); err != nil {
		return nil, err
	}
	blobs, err := bk.stored.Backups(ctx, rec.Name)
	if err != nil {
		r.Proc.End()
		return nil, fmt.Errorf("reading the backups of %s: %w", rec.Name, err)
	}
	for _, b := range blobs {
		r.Has[b.Key] = true
	}
	return r, nil
}

// recipientsFor opens every recipient, if needed, for the keys that some acts will create. Keys are wrapped when they are
// generated, so an unavailable recipient stops generation before anything happens.
func (bk *Backups) recipientsFor(ctx context.Context, auth protocol.Mandate, needed bool) (recipients, error) {
	if !needed {
		return nil, nil
	}
	all, err := bk.Recipients(ctx)
	if err != nil {
		return nil, fmt.Errorf("reading backup recipients: %w", err)
	}
	var out recipients
	for _, rec := range all {
		if rec.Removed {
			continue
		}
		if err := bk.checkDesignation(ctx, rec); err != nil {
			out.end()
			return nil, err
		}
		r, err := bk.openRecipient(ctx, rec, auth, true)
		if err != nil {
			out.end()
			return nil, fmt.Errorf(
				"backup recipient %s: new keys are wrapped to it when they are generated, so its token must be reachable with both PINs "+
					"now; nothing was done. Bring it up, or end its designation with the officers (chancery hsm backup %s --remove): %w",
				rec.Name, rec.Name, err)
		}
		out = append(out, r)
	}
	return out, nil
}

// backedUp reports whether a key is wrapped when it is generated. Keys that are bound to this ledger or to one member, or
// that no module can wrap, are not.
func (p KeySpec) backedUp() bool {
	return p.Purpose != audit.PurposeProbe && p.Purpose != audit.PurposeCheckpoint && p.Members == nil && p.Algorithm != keyalg.Ed25519
}

// whyLeftOut reports why a key has no backup and gets none, or "".
func (bk *Backups) whyLeftOut(k *Key) string {
	switch {
	case k.purpose == audit.PurposeProbe || k.purpose == audit.PurposeCheckpoint:
		return "it belongs to this ledger; a new one gets its own"
	case k.adopted != nil:
		return "it was adopted: its maker has it"
	case k.confined:
		return "its members were named at its birth: it lives there alone"
	case k.alg.Scheme == keyalg.SchemeEdDSA:
		return "modules do not wrap Ed25519 keys"
	case !slices.ContainsFunc(bk.cluster.list(), func(m *member) bool { return k.isOn(m) && !m.native() && !m.cfg.WeakUnwrap }):
		return "its members cannot give it wrapped: use their vendor's backup"
	}
	return ""
}

// toBackUp returns the live keys that a recipient should have, by age.
func (bk *Backups) toBackUp() (out []*Key) {
	for _, k := range bk.keys.all() {
		if st := k.State(); bk.whyLeftOut(k) == "" && st != KeyDestroyed && st != KeyUnproved {
			out = append(out, k)
		}
	}
	slices.SortFunc(out, func(a, b *Key) int { return int(a.creationEntry) - int(b.creationEntry) })
	return out
}

// MissingBackups names the keys that a recipient should have and does not.
func (bk *Backups) MissingBackups(ctx context.Context, name string) ([]string, error) {
	if _, err := bk.recipient(ctx, name); err != nil {
		return nil, err
	}
	blobs, err := bk.stored.Backups(ctx, name)
	if err != nil {
		return nil, fmt.Errorf("reading the backups of %s: %w", name, err)
	}
	var out []string
	for _, k := range bk.toBackUp() {
		if !slices.ContainsFunc(blobs, func(b record.BackupRecord) bool { return b.Key == k.id }) {
			out = append(out, k.name)
		}
	}
	return out, nil
}

// Designate makes a token a backup recipient: a throwaway key is sent there as a test, and from now on every new key is
// wrapped to it at generation. Existing keys are wrapped by [Backups.Backup]. A recipient that was removed earlier keeps its
// old backups. The act is admin.BackupRecipientAct.
//
// Errors wrap admin.ErrNotGranted, audit.ErrExists for a token of the cluster, ErrToken,
// ErrPIN, ErrModule.
func (bk *Backups) Designate(ctx context.Context, grant *admin.Grant, cfg MemberConfig) (RecipientRecord, error) {
	unlock, err := bk.coordinator.lock(ctx, lockTimeout(grant))
	if err != nil {
		return RecipientRecord{}, err
	}
	defer unlock()
	cand, err := bk.InspectRecipient(ctx, cfg)
	if err != nil {
		return RecipientRecord{}, err
	}
	act := cand.Acts[0]
	if err := grant.Spend(act); err != nil {
		return RecipientRecord{}, fmt.Errorf("backup recipient %s: %w", cfg.Name, err)
	}
	auth := bk.mandates.ForGrant(ctx, grant)
	rec := RecipientRecord{Name: cfg.Name, Serial: cand.Serial, Label: cand.Label}
	if err := bk.tryRecipient(ctx, cfg, rec, auth.For(act)); err != nil {
		return rec, err
	}
	a, err := bk.ledger.Append(ctx, audit.Event(audit.OpBackup, recipientFields(rec, grant, stateDesignated)),
		record.PutRecipient{RecipientRecord: rec})
	if err != nil {
		return rec, fmt.Errorf("recording backup recipient %s: %w", rec.Name, err)
	}
	rec.Leaf = a.Index
	return rec, nil
}

// tryRecipient sends throwaway keys from some member to a token that is to become a recipient. Nothing stays there.
func (bk *Backups) tryRecipient(ctx context.Context, cfg MemberConfig, rec RecipientRecord, auth protocol.Mandate) error {
	var from *member
	for _, m := range bk.cluster.list() {
		if m.worker() != nil && !m.native() && !m.cfg.WeakUnwrap && from == nil {
			from = m
		}
	}
	if from == nil {
		return fmt.Errorf("%w: no member that can wrap keys is up", ErrUnavailable)
	}
	proc, err := process.StartCeremony(ctx, process.Launcher{Member: cfg, AtDevice: bk.shares.WaitAtDevice}, rec.Serial, auth, true)
	if err != nil {
		return fmt.Errorf("backup recipient %s: %w", rec.Name, err)
	}
	defer proc.End()
	src, err := from.openSource(ctx, auth)
	if err != nil {
		return err
	}
	defer src.End()
	r := &transfer.Recipient{Name: rec.Name, Serial: rec.Serial, Proc: proc}
	return r.Test(ctx, src, bk.log)
}

func recipientFields(rec RecipientRecord, grant *admin.Grant, state string) (f audit.Fields) {
	f.Text(audit.TagRecipient, rec.Name)
	f.Text(audit.TagSerialNumber, rec.Serial)
	f.Hash(audit.TagGrant, grant.Hash())
	f.Text(audit.TagState, state)
	return f
}

// InspectRecipient inspects the token of a recipient that is to be designated.
func (bk *Backups) InspectRecipient(ctx context.Context, cfg MemberConfig) (Candidate, error) {
	cand, err := bk.cluster.inspect(ctx, protocol.Mandate{}, cfg)
	if err != nil {
		return cand, err
	}
	cand.Acts = []string{admin.BackupRecipientAct(cfg.Name, cand.Serial)}
	for _, m := range bk.cluster.list() {
		if m.status().Serial == cand.Serial {
			return cand, fmt.Errorf("%w: token %s is member %s of the cluster; a backup belongs on a token elsewhere",
				audit.ErrExists, cand.Serial, m.cfg.Name)
		}
	}
	all, err := bk.Recipients(ctx)
	if err != nil {
		return cand, fmt.Errorf("reading backup recipients: %w", err)
	}
	for _, r := range all {
		if r.Serial == cand.Serial && r.Name != cfg.Name {
			return cand, fmt.Errorf("%w: token %s is backup recipient %s", audit.ErrExists, cand.Serial, r.Name)
		}
		if r.Serial != cand.Serial && r.Name == cfg.Name {
			return cand, fmt.Errorf("%w: backup recipient %s is token %s, which has its backups; give token %s another name",
				audit.ErrExists, r.Name, r.Serial, cand.Serial)
		}
	}
	return cand, nil
}

// NotRecipient refuses a token that receives backups: a backup belongs outside the
// cluster. The error wraps audit.ErrExists.
func (bk *Backups) NotRecipient(ctx context.Context, serial string) error {
	all, err := bk.Recipients(ctx)
	if err != nil {
		return fmt.Errorf("reading backup recipients: %w", err)
	}
	for _, r := range all {
		if r.Serial == serial && !r.Removed {
			return fmt.Errorf(
				"%w: token %s is backup recipient %s, which belongs outside the cluster; use another token, or end its designation first "+
					"(chancery hsm backup %s --remove)", audit.ErrExists, serial, r.Name, r.Name)
		}
	}
	return nil
}

// RemoveRecipient ends a designation. Nothing on its token changes: it can still restore
// what it has. The act is admin.RemoveRecipientAct.
func (bk *Backups) RemoveRecipient(ctx context.Context, grant *admin.Grant, name string) error {
	unlock, err := bk.coordinator.lock(ctx, lockTimeout(grant))
	if err != nil {
		return err
	}
	defer unlock()
	rec, err := bk.recipient(ctx, name)
	if err != nil {
		return err
	}
	if err := grant.Spend(admin.RemoveRecipientAct(name, rec.Serial)); err != nil {
		return fmt.Errorf("backup recipient %s: %w", name, err)
	}
	if _, err := bk.ledger.Append(ctx, audit.Event(audit.OpBackup, recipientFields(rec, grant, stateRemoved)),
		record.RecipientRemoved{Name: name}); err != nil {
		return fmt.Errorf("removing backup recipient %s: %w", name, err)
	}
	return nil
}

// Backup wraps every key that a recipient should have and does not, and returns their names. Each blob passes a key proof on
// the recipient before it counts. The act is admin.BackupAct; members that hold the keys and the recipient must be up, with
// the SO PINs of both. Errors wrap ErrNoRecipient, admin.ErrNotGranted, ErrUnavailable, ErrPIN.
func (bk *Backups) Backup(ctx context.Context, grant *admin.Grant, name string) ([]string, error) {
	unlock, err := bk.coordinator.lock(ctx, lockTimeout(grant))
	if err != nil {
		return nil, err
	}
	defer unlock()
	rec, err := bk.recipient(ctx, name)
	if err != nil {
		return nil, err
	}
	act := admin.BackupAct(name, rec.Serial)
	if err := grant.Spend(act); err != nil {
		return nil, fmt.Errorf("backup to %s: %w", name, err)
	}
	auth := bk.mandates.ForGrant(ctx, grant)
	r, err := bk.openRecipient(ctx, rec, auth.For(act), true)
	if err != nil {
		return nil, fmt.Errorf("backup recipient %s: %w", name, err)
	}
	defer r.Proc.End()
	keys := map[*member][]protocol.KeyObject{}
	names := []string{}
	for _, k := range bk.toBackUp() {
		if r.Has[k.id] {
			continue
		}
		from := bk.cluster.wrappingSource(k)
		if from == nil {
			return nil, fmt.Errorf("%w: no member that can wrap key %s is up", ErrUnavailable, k.name)
		}
		keys[from] = append(keys[from], k.object())
		names = append(names, k.name)
	}
	for from, objects := range keys {
		src, err := from.openSource(ctx, auth.For(act))
		if err != nil {
			return nil, err
		}
		err = bk.wrapTo(ctx, grant, src, r, objects)
		src.End()
		if err != nil {
			return nil, fmt.Errorf("backup of member %s to %s: %w", from.cfg.Name, name, err)
		}
	}
	return names, nil
}

// backUpNewKeys wraps keys that are being generated to the recipients.
func (bk *Backups) backUpNewKeys(ctx context.Context, grant *admin.Grant, to recipients, from sources, pending []*pendingKey) error {
	for m, src := range from {
		for _, r := range to {
			var objects []protocol.KeyObject
			for _, b := range pending {
				if b.origin == m && b.backup && !r.Has[b.rec.ID] {
					objects = append(objects, b.object)
				}
			}
			if len(objects) == 0 {
				continue
			}
			if err := bk.wrapTo(ctx, grant, src, r, objects); err != nil {
				return fmt.Errorf("wrapping new keys to backup recipient %s: %w", r.Name, err)
			}
		}
	}
	return nil
}

// wrapTo wraps keys to a recipient, proves each blob there, and records it.
func (bk *Backups) wrapTo(
	ctx context.Context, grant *admin.Grant, src *transfer.Source, r *transfer.Recipient, keys []protocol.KeyObject,
) (err error) {
	wrap, err := r.Wrap(ctx, src, keys, bk.log)
	if err != nil {
		return err
	}
	recorded := false
	defer func() {
		if err != nil && !recorded {
			r.DestroyKEKs(bk.log)
		}
	}()
	checks, err := bk.proveBackups(ctx, r, wrap)
	if err != nil {
		return err
	}
	for _, c := range checks {
		if !c.OK {
			return fmt.Errorf("%w: key %s cannot be restored from its backup: %s", ErrModule, c.Key, c.Why)
		}
	}
	for _, w := range wrap {
		var f audit.Fields
		f.Hash(audit.TagKey, sha256.Sum256(w.Key.SPKI))
		f.Text(audit.TagKeyName, w.Key.Name)
		f.Text(audit.TagRecipient, r.Name)
		f.Text(audit.TagSerialNumber, r.Serial)
		f.Text(audit.TagMechanism, protocol.Ways[w.Way].Name)
		f.Hash(audit.TagSubject, sha256.Sum256(w.Blob))
		f.Hash(audit.TagGrant, grant.Hash())
		if _, err := bk.ledger.Append(ctx, audit.Event(audit.OpBackup, f), record.PutBackup{
			BackupRecord: record.BackupRecord{Key: w.Key.ID, Recipient: r.Name, Way: w.Way, KEK: *w.KEK, Blob: w.Blob},
		}); err != nil {
			return fmt.Errorf("recording the backup of key %s: %w", w.Key.Name, err)
		}
		recorded = true
		r.Has[w.Key.ID] = true
	}
	return nil
}

// BackupKey is a key as a backup holds it.
type BackupKey struct {
	KeyRecord
	Way  int
	KEK  BackupKEK
	Blob []byte
}

// BackupKeys returns the live keys that a recipient has, by age, as a manifest lists them.
func (bk *Backups) BackupKeys(ctx context.Context, name string) (out []BackupKey, err error) {
	if _, err := bk.recipient(ctx, name); err != nil {
		return nil, err
	}
	blobs, err := bk.stored.Backups(ctx, name)
	if err != nil {
		return nil, fmt.Errorf("reading the backups of %s: %w", name, err)
	}
	for _, k := range bk.toBackUp() {
		for _, b := range blobs {
			if b.Key == k.id {
				out = append(out, BackupKey{KeyRecord: k.record(), Way: b.Way, KEK: b.KEK, Blob: b.Blob})
			}
		}
	}
	return out, nil
}

// RecipientStatus is a recipient with the state of its backups.
type RecipientStatus struct {
	RecipientRecord
	Keys    int      // that it has
	Missing []string // keys that it should have and lacks
}

// RecipientStatuses lists all recipients; for a removed one, only its identity.
func (bk *Backups) RecipientStatuses(ctx context.Context) ([]RecipientStatus, error) {
	all, err := bk.Recipients(ctx)
	if err != nil {
		return nil, err
	}
	out := []RecipientStatus{}
	for _, r := range all {
		one := RecipientStatus{RecipientRecord: r}
		if !r.Removed {
			keys, err := bk.BackupKeys(ctx, r.Name)
			if err != nil {
				return nil, err
			}
			if one.Missing, err = bk.MissingBackups(ctx, r.Name); err != nil {
				return nil, err
			}
			one.Keys = len(keys)
		}
		out = append(out, one)
	}
	return out, nil
}

// LeftOut reports by name which live keys no backup holds, and why.
func (bk *Backups) LeftOut() map[string]string {
	out := map[string]string{}
	for _, k := range bk.keys.all() {
		if why := bk.whyLeftOut(k); why != "" && k.State() != KeyDestroyed {
			out[k.name] = why
		}
	}
	return out
}

func wrappedKeys(rec RecipientRecord, keys []BackupKey) []protocol.WrappedKey {
	out := make([]protocol.WrappedKey, len(keys))
	for i, k := range keys {
		out[i] = protocol.WrappedKey{Way: k.Way, KEK: &keys[i].KEK, Target: rec.Name, Serial: rec.Serial, Blob: k.Blob,
			Key: protocol.KeyObject{
				ID:         k.ID,
				Name:       k.Name,
				Purpose:    k.Purpose,
				Algorithm:  k.Algorithm,
				Subject:    k.Subject,
				SPKI:       k.SPKI,
				Replicable: true,
			}}
	}
	return out
}

// BackupStore reads what these projections have committed.
type BackupStore interface {
	// Recipients returns all recipients by name, including those that were removed.
	Recipients(ctx context.Context) ([]RecipientRecord, error)
	// Backups returns the keys that a recipient has, in no order.
	Backups(ctx context.Context, recipient string) ([]record.BackupRecord, error)
}
