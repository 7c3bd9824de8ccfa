package keybackup

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"slices"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/hsmstore/hsmconfig"
	"chancery/hsmstore/internal/transfer"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/hsmstore/protocol/keyuse"
	"chancery/hsmstore/record"
	"chancery/internal/phrase"
)

// MissingBackups names the keys that a recipient should have and does not.
func (s *Service) MissingBackups(ctx context.Context, name string) ([]string, error) {
	rec, err := s.recipient(ctx, name)
	if err != nil {
		return nil, err
	}

	blobs, err := s.cfg.Stored.Backups(ctx, name)
	if err != nil {
		return nil, fmt.Errorf("reading the backups of %s: %w", name, err)
	}

	has := blobsByKey(blobs)
	var out []string
	for _, k := range s.toBackUp() {
		b, wrapped := has[k.ID]
		if !wrapped && DependsOnDevice(k.Algorithm, k.Confined) {
			s.learnProfile(ctx, rec)
		}

		current, err := s.isCurrent(ctx, b)
		if err != nil {
			return nil, err
		}
		if (!wrapped || !current) && s.WhyNotHeld(k.Algorithm, k.Confined) == "" {
			out = append(out, k.Name)
		}
	}

	return out, nil
}

// sourcesOf returns an HSM that can wrap each of the keys. It leaves out the keys of an inactive offline HSM, so that these do not hold up
// the backup of other keys; if there are no others, that is an error.
func (s *Service) sourcesOf(keys []string) (map[string]HSM, error) {
	sources := map[string]HSM{}
	var inactive error
	for _, key := range keys {
		from, up := s.cfg.Cluster.WrappingSource(key)
		switch {
		case up:
			sources[key] = from
		case from.Role == protocol.RoleOffline:
			inactive = phrase.Errorf("%w: the backup of key %s needs its offline HSM: chancery hsm activate %s --reason TEXT",
				protocol.ErrUnavailable, key, from.Name)
		default:
			return nil, phrase.Errorf("%w: no HSM that can wrap key %s is up", protocol.ErrUnavailable, key)
		}
	}

	if len(sources) == 0 {
		return nil, inactive
	}
	return sources, nil
}

// Backup wraps every key that a recipient should have and does not, and returns their names. Each blob passes a key proof on the recipient
// before it counts. The act is quorum.BackupAct; HSMs that hold the keys and the recipient must be up, with the SO PINs of both. Errors
// wrap ErrNoRecipient, quorum.ErrNotGranted, ErrUnavailable, ErrPIN.
func (s *Service) Backup(ctx context.Context, grant *admin.Grant, name string) ([]string, error) {
	unlock, err := s.cfg.Cluster.Lock(ctx, grant)
	if err != nil {
		return nil, err
	}
	defer unlock()

	rec, err := s.recipient(ctx, name)
	if err != nil {
		return nil, err
	}

	act := quorum.BackupAct(name, rec.Serial)
	if err := grant.Spend(act); err != nil {
		return nil, fmt.Errorf("backup to %s: %w", name, err)
	}

	auth := s.cfg.Approvals.ForGrant(ctx, grant)
	r, err := s.openRecipient(ctx, rec, auth.For(act), true)
	if err != nil {
		return nil, fmt.Errorf("backup recipient %s: %w", name, err)
	}
	defer r.Proc.End()

	// A source is found for every key before any is wrapped, so an HSM that is down stops the backup before it begins.
	missing := slices.DeleteFunc(s.toBackUp(), func(k record.KeyRecord) bool { return r.Has[k.ID] })
	var missingNames []string
	for _, k := range missing {
		missingNames = append(missingNames, k.Name)
	}
	sourceOf, err := s.sourcesOf(missingNames)
	if err != nil {
		return nil, err
	}

	sources := map[string]HSM{}
	keys := map[string][]protocol.KeyObject{} // by source
	names := []string{}
	for _, k := range missing {
		from, ok := sourceOf[k.Name]
		if !ok {
			continue
		}
		sources[from.Name] = from
		keys[from.Name] = append(keys[from.Name], k.Object())
		names = append(names, k.Name)
	}

	for from, objects := range keys {
		src, err := sources[from].openSource(ctx, auth.For(act))
		if err != nil {
			return nil, err
		}
		err = s.wrapTo(ctx, grant, src, r, objects)
		src.End()
		if err != nil {
			return nil, fmt.Errorf("backup of HSM %s to %s: %w", from, name, err)
		}
	}

	return names, nil
}

// wrapTo wraps keys to a recipient, proves each blob there, and only then records it. So the audit log shows no backup that could not be
// restored.
func (s *Service) wrapTo(
	ctx context.Context, grant *admin.Grant, src *transfer.Source, r *transfer.Recipient, keys []protocol.KeyObject,
) (err error) {
	if src.OfflineHSM != "" {
		if src.Lock, err = s.lockFor(ctx, src.OfflineHSM); err != nil {
			return err
		}
	}

	wrap, err := r.Wrap(ctx, src, keys, s.cfg.Log)
	if err != nil {
		return err
	}

	// After a failure the new KEKs are destroyed, unless a recorded backup already depends on them.
	recorded := false
	defer func() {
		if err != nil && !recorded {
			r.DestroyKEKs(s.cfg.Log)
		}
	}()

	checks, err := s.proveBackups(ctx, r, wrap)
	if err != nil {
		return err
	}

	for _, c := range checks {
		if !c.OK {
			return fmt.Errorf("%w: key %s cannot be restored from its backup: %s", protocol.ErrModule, c.Key, c.Why)
		}
	}

	// The blob is stored as a row, and the entry has its hash.
	for _, w := range wrap {
		var f audit.Fields
		f.Hash(audit.TagKey, sha256.Sum256(w.Key.SPKI))
		f.Text(audit.TagKeyName, w.Key.Name)
		f.Text(audit.TagRecipient, r.Name)
		f.Text(audit.TagSerialNumber, r.Serial)
		f.Text(audit.TagMechanism, protocol.Ways[w.Way].Name)
		f.Hash(audit.TagSubject, sha256.Sum256(w.Blob))
		f.Hash(audit.TagGrant, grant.Hash())

		_, outdated := r.Has[w.Key.ID]
		if _, err := s.cfg.Ledger.Append(ctx, audit.Event(audit.OpBackup, f), record.PutBackup{
			Key: w.Key.ID, Recipient: r.Name, Way: w.Way, KEK: *w.KEK, Blob: w.Blob, Replaces: outdated,
		}); err != nil {
			return fmt.Errorf("recording the backup of key %s: %w", w.Key.Name, err)
		}

		recorded = true
		r.Has[w.Key.ID] = true
	}

	return nil
}

// Key is a key as a backup holds it.
type Key struct {
	record.KeyRecord
	Way  int                // index into protocol.Ways
	KEK  protocol.BackupKEK // the key-encryption key on the recipient's token that unwraps Blob
	Blob []byte

	Wrapped uint64 `json:"-"` // the entry of the backup; 0 in a manifest
}

// BackupKeys returns the live keys that a recipient has, by age, as a manifest lists them.
func (s *Service) BackupKeys(ctx context.Context, name string) (out []Key, err error) {
	if _, err := s.recipient(ctx, name); err != nil {
		return nil, err
	}

	blobs, err := s.cfg.Stored.Backups(ctx, name)
	if err != nil {
		return nil, fmt.Errorf("reading the backups of %s: %w", name, err)
	}

	has := blobsByKey(blobs)
	for _, k := range s.liveKeys() {
		if b, ok := has[k.ID]; ok {
			out = append(out, Key{KeyRecord: k, Way: b.Way, KEK: b.KEK, Blob: b.Blob, Wrapped: b.Leaf})
		}
	}

	return out, nil
}

// RecipientStatus is a recipient with the state of its backups.
type RecipientStatus struct {
	record.RecipientRecord
	Keys    int               // the number of keys that the recipient has
	Has     map[string]uint64 // the entry in which each of them was wrapped, by name
	Missing []string          // keys that the recipient should have and lacks
}

// RecipientStatuses lists all recipients; for a removed one, only its identity.
func (s *Service) RecipientStatuses(ctx context.Context) ([]RecipientStatus, error) {
	all, err := s.Recipients(ctx)
	if err != nil {
		return nil, err
	}

	out := []RecipientStatus{}
	for _, r := range all {
		one := RecipientStatus{RecipientRecord: r}
		if !r.Removed {
			keys, err := s.BackupKeys(ctx, r.Name)
			if err != nil {
				return nil, err
			}
			if one.Missing, err = s.MissingBackups(ctx, r.Name); err != nil {
				return nil, err
			}

			one.Keys = len(keys)
			one.Has = map[string]uint64{}
			for _, k := range keys {
				one.Has[k.Name] = k.Wrapped
			}
			for _, name := range one.Missing { // its backup may no longer count
				delete(one.Has, name)
			}
		}

		out = append(out, one)
	}

	return out, nil
}

func wrappedKeys(rec record.RecipientRecord, keys []Key) []protocol.WrappedKey {
	out := make([]protocol.WrappedKey, len(keys))
	for i, k := range keys {
		out[i] = protocol.WrappedKey{Way: k.Way, KEK: &keys[i].KEK, Target: rec.Name, Serial: rec.Serial, Blob: k.Blob,
			Key: k.Object()}
	}
	return out
}

// whyLeftOut reports why a key gets no backup, or "".
func (s *Service) whyLeftOut(k record.KeyRecord) string {
	switch {
	case k.Purpose == audit.PurposeProbe || k.Purpose == audit.PurposeCheckpoint:
		return record.LedgersOwn
	case len(k.Members) == 0:
		return "it was lost with its HSMs"
	case k.Adopted != nil:
		return "it was adopted: its maker has it"
	}

	return cmp.Or(s.cfg.Cluster.WhyNotWrapped(k), s.WhyNotHeld(k.Algorithm, k.Confined))
}

// liveKeys returns the keys that are finished and not destroyed, by age.
func (s *Service) liveKeys() []record.KeyRecord {
	live := slices.DeleteFunc(slices.Clone(s.cfg.Cluster.Keys()), func(k record.KeyRecord) bool {
		return k.State == record.KeyDestroyed || k.State == record.KeyUnproved
	})
	slices.SortFunc(live, func(a, b record.KeyRecord) int { return cmp.Compare(a.CreationEntry, b.CreationEntry) })
	return live
}

// toBackUp returns the live keys that a recipient should have, by age.
func (s *Service) toBackUp() []record.KeyRecord {
	return slices.DeleteFunc(s.liveKeys(), func(k record.KeyRecord) bool { return s.whyLeftOut(k) != "" })
}

// LeftOut reports by name which live keys get no backup, and why.
func (s *Service) LeftOut() map[string]string {
	out := map[string]string{}
	for _, k := range s.cfg.Cluster.Keys() {
		if k.State == record.KeyDestroyed {
			continue
		}
		if why := s.whyLeftOut(k); why != "" {
			out[k.Name] = why
		}
	}
	return out
}

// Check checks a manifest's key for consistency.
func (k Key) Check() error {
	if err := hsmconfig.CheckName("key", k.Name); err != nil {
		return err
	}
	ledgersOwn := k.Purpose == audit.PurposeProbe || k.Purpose == audit.PurposeCheckpoint
	if !keyuse.SignsAnything(k.Purpose) || ledgersOwn {
		return fmt.Errorf("key %s: keys of %s are not restored", k.Name, k.Purpose)
	}

	if _, _, err := keyalg.ParseSPKI(k.SPKI, k.Algorithm); err != nil {
		return fmt.Errorf("key %s: %w", k.Name, err)
	}

	// A backup is always wrapped under a KEK that stays on the recipient, and never in one hop under a transport key.
	knownWay := k.Way >= 0 && k.Way < len(protocol.Ways)
	underKEK := knownWay && protocol.Ways[k.Way].Hop == nil
	complete := len(k.Blob) > 0 && len(k.KEK.CKAID) > 0
	if !underKEK || !complete {
		return fmt.Errorf("key %s: its blob is wrapped with a method (%d) that no backup uses", k.Name, k.Way)
	}

	return nil
}

func blobsByKey(blobs []record.BackupRecord) map[protocol.KeyID]record.BackupRecord {
	out := make(map[protocol.KeyID]record.BackupRecord, len(blobs))
	for _, b := range blobs {
		out[b.Key] = b
	}
	return out
}
