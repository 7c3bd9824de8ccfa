package kms

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"chancery/audit"
	"chancery/hsmstore"
	"chancery/internal/refusal"
)

// A lost signing key is replaced; a lost encryption key takes data with it. So a version encrypts only once it is backed up, and is
// destroyed only after it has been out of use for a while.

// Current returns the version that encrypts: the newest version that is backed up. A rotation therefore causes no outage.
func (s *Service) Current(ctx context.Context, k *Key) (Version, error) {
	for _, v := range slices.Backward(k.versions) {
		if v.State() == hsmstore.KeyUnproved || k.waits(v) {
			continue
		}

		backedUp, err := s.backedUp(ctx, k, v)
		if err != nil {
			return Version{}, err
		}
		if backedUp || v.State() == hsmstore.KeyDestroyed {
			return v, nil
		}
	}

	if v := k.Newest(); v.Lost() { // no backup can take it
		return v, nil
	}

	return Version{}, Refuse(refusal.WrongState,
		"key %s encrypts nothing until a backup manifest has it: chancery hsm backup NAME --out DIR. If the HSM's vendor backs it up, "+
			"its encryption policy needs vendor_backup: true", k.governing().Name)
}

// backupState caches the search for a version's backup. Once a backup is found, the audit log is not searched again. If none was found, the
// search is repeated only after the audit log has gained an event.
type backupState struct {
	found     bool
	lastEvent uint64 // the newest event at the time of the search
}

func (s *Service) backedUp(ctx context.Context, k *Key, v Version) (bool, error) {
	cached, _ := s.backups.Load(v.Key)
	state, _ := cached.(backupState)
	if state.found || k.Policy.VendorBackup {
		return true, nil
	}

	newest, err := s.cfg.Entries.Events(ctx, audit.AllEntries, 1)
	if err != nil {
		return false, err
	}
	if len(newest) == 0 || newest[0].Index == state.lastEvent {
		return false, nil
	}

	found, err := s.findBackup(ctx, v)
	if err != nil {
		return false, err
	}
	s.backups.Store(v.Key, backupState{found: found, lastEvent: newest[0].Index})
	return found, nil
}

// findBackup looks for a manifest that was written after the key was wrapped for its token. Until then the wrapped key is only
// in the database. A restored key has come out of a backup.
func (s *Service) findBackup(ctx context.Context, v Version) (bool, error) {
	if s.cfg.Dev {
		tokens, err := s.cfg.Recipients(ctx)
		if err != nil {
			return false, err
		}
		if len(tokens) == 0 {
			return true, nil
		}
	}

	// A version that has encrypted was backed up then. This spares a search through years of events after each start.
	_, err := s.cfg.Storage.LastCreating(ctx, v.SPKIHash(), audit.AllEntries)
	if err == nil {
		return true, nil
	}
	if !errors.Is(err, audit.ErrNotFound) {
		return false, err
	}

	manifests := map[string]bool{}
	backsUp := func(l audit.Leaf) bool {
		token, _ := l.Get(audit.TagRecipient)
		if _, ok := l.Get(audit.TagManifest); ok && l.Op == audit.OpBackup {
			manifests[string(token)] = true
		}
		return v.isKeyOf(l) && (l.Op == audit.OpRestore || l.Op == audit.OpBackup && manifests[string(token)])
	}

	_, index, err := s.findEvent(ctx, v, eventQuery{[]audit.Op{audit.OpBackup, audit.OpRestore}, backsUp})
	return index > 0, err
}

// eventQuery selects events by their operation first, so that only those need a proof.
type eventQuery struct {
	ops     []audit.Op
	matches func(audit.Leaf) bool
}

// findEvent returns the first event that matches, going from the newest back to a version's generation; its index is 0 if there is
// none. The query sees only authentic events, but the database can withhold some.
func (s *Service) findEvent(ctx context.Context, v Version, q eventQuery) (audit.Leaf, uint64, error) {
	for below := uint64(audit.AllEntries); below > v.CreationEntry(); {
		page, err := s.cfg.Entries.Events(ctx, below, 512)
		if err != nil {
			return audit.Leaf{}, 0, err
		}
		if len(page) == 0 {
			break
		}

		for _, e := range page {
			if e.Index >= below {
				return audit.Leaf{}, 0, fmt.Errorf("%w: entry %d is out of order", audit.ErrTampered, e.Index)
			}
			below = e.Index

			l, err := audit.DecodeLeaf(e.Bytes)
			if err != nil {
				return audit.Leaf{}, 0, err
			}
			if !q.concerns(l) {
				continue
			}

			if err := s.cfg.Ledger.CheckIncluded(ctx, e.Index, audit.LeafHash(e.Bytes)); err != nil {
				return audit.Leaf{}, 0, err
			}
			if q.matches(l) {
				return l, e.Index, nil
			}
		}
	}

	return audit.Leaf{}, 0, nil
}

func (q eventQuery) concerns(l audit.Leaf) bool {
	return l.Kind == audit.KindEvent && slices.Contains(q.ops, l.Op)
}

// newestEvent is findEvent where an older event must not pass for the newest; zero if there is none. What happens to a key is also a
// decision record, and those cannot be withheld unnoticed.
func (s *Service) newestEvent(ctx context.Context, v Version, q eventQuery) (audit.Leaf, error) {
	newest, index, err := s.findEvent(ctx, v, q)
	if err != nil {
		return audit.Leaf{}, err
	}
	if index == 0 {
		return audit.Leaf{}, nil
	}

	err = s.cfg.Decisions.DecisionRecords(ctx, index+1, audit.AllEntries, func(r audit.DecisionRecord) error {
		l, err := audit.DecodeLeaf(r.Leaf)
		if err != nil {
			return err
		}
		if q.concerns(l) && q.matches(l) {
			newest = l
		}
		return nil
	})
	return newest, err
}

// destroyableFrom returns when the waiting time of a version ends; zero if it has not begun.
func (s *Service) destroyableFrom(ctx context.Context, k *Key, v Version) (time.Time, error) {
	var start audit.Leaf // the entry that took the version out of use
	var err error
	switch {
	case v.State() == hsmstore.KeyDestroyed:
		return time.Time{}, nil
	case k.retired(v):
		start, err = s.cfg.Ledger.Leaf(ctx, k.policyEntry)
	case v.State() == hsmstore.KeyDisabled:
		start, err = s.disabling(ctx, v)
	}
	if err != nil {
		return time.Time{}, err
	}

	since := start.Time
	if since.IsZero() && k.Purpose == audit.PurposeEncryption {
		if since, err = s.stoppedByAnother(ctx, k, v); err != nil {
			return time.Time{}, err
		}
	}

	if since.IsZero() {
		return time.Time{}, nil
	}

	return since.AddDate(0, 0, k.Policy.Wait()), nil
}

// disabling returns the entry since which a version is disabled; zero if there is none.
func (s *Service) disabling(ctx context.Context, v Version) (audit.Leaf, error) {
	setsState := func(l audit.Leaf) bool {
		_, partlyDestroyed := l.Get(audit.TagGrant)
		return v.isKeyOf(l) && (l.Op == audit.OpKeyState && !partlyDestroyed || l.Op == audit.OpRestore)
	}
	return s.newestEvent(ctx, v, eventQuery{[]audit.Op{audit.OpKeyState, audit.OpRestore}, setsState})
}

// stoppedByAnother returns since when a version is out of use because another version is disabled (see [Key.Enabled]); zero if it is not.
// That version may have been retired for a while, during which the key worked, so the time is never before the version's last use, nor
// before the last change of the policy.
func (s *Service) stoppedByAnother(ctx context.Context, k *Key, v Version) (time.Time, error) {
	at := slices.IndexFunc(k.versions, func(other Version) bool {
		return other.Number != v.Number && other.State() == hsmstore.KeyDisabled && !k.retired(other)
	})
	if at < 0 {
		return time.Time{}, nil
	}

	stop, err := s.disabling(ctx, k.versions[at])
	if err != nil {
		return time.Time{}, err
	}
	if stop.Time.IsZero() {
		return time.Time{}, nil
	}

	created, err := s.Created(ctx, v)
	if err != nil {
		return time.Time{}, err
	}

	usage, err := s.cfg.Storage.Usage(ctx, v.SPKIHash(), 1)
	if err != nil {
		return time.Time{}, err
	}

	times := []time.Time{stop.Time, created}
	for _, u := range usage {
		times = append(times, u.Last)
	}

	if k.policyEntry != 0 {
		changed, err := s.cfg.Ledger.Leaf(ctx, k.policyEntry)
		if err != nil {
			return time.Time{}, err
		}
		times = append(times, changed.Time)
	}

	return slices.MaxFunc(times, time.Time.Compare), nil
}

// CheckDestroy refuses to destroy a key of the cluster on which data may still depend, and says who used it last.
//
// Disabling a key starts the waiting period of all its versions, and enabling the key cancels it. The versions of a disabled key must
// be destroyed newest first, because the disabled version is what stops the others. A version that was lost with its HSMs needs no wait
// once a newer version encrypts.
func (s *Service) CheckDestroy(ctx context.Context, clusterKey string) error {
	c, err := s.catalogue(ctx)
	if err != nil {
		return err
	}

	for _, k := range c.all {
		for _, v := range k.Versions() {
			if v.Name() == clusterKey && k.Purpose != audit.PurposeDigest {
				return s.checkWaited(ctx, k, v)
			}
		}
	}

	return nil
}

// checkSucceeded lets a lost version be destroyed at once, as it protects no data. A newer version must encrypt by then, since no version
// before a destroyed version does.
func (s *Service) checkSucceeded(ctx context.Context, k *Key, v Version) error {
	if !slices.ContainsFunc(k.Versions(), func(other Version) bool { return len(other.HSMs()) > 0 }) {
		return nil // nothing is left that could stop
	}

	current, err := s.Current(ctx, k)
	if err != nil {
		return err
	}
	if current.Number <= v.Number {
		return Refuse(refusal.WrongState, "a newer version of %s must be able to encrypt first; "+
			"chancery status shows the next step", k.Name)
	}

	return nil
}

// lostOnRecord reports whether the audit log confirms the loss of a version, which is only a row: the HSMs were replaced, and no HSM has
// received it since.
func (s *Service) lostOnRecord(ctx context.Context, v Version) (bool, error) {
	if !v.Lost() || v.CreationEntry() >= s.cfg.Ledger.Replaced() {
		return false, nil
	}
	last, err := s.newestEvent(ctx, v, eventQuery{
		ops:     []audit.Op{audit.OpReplace, audit.OpKeyGenerate, audit.OpKeyImport, audit.OpKeyAdopt, audit.OpKeyReplicate},
		matches: func(l audit.Leaf) bool { return l.Op == audit.OpReplace || v.isKeyOf(l) },
	})
	return last.Op == audit.OpReplace, err
}

func (s *Service) checkWaited(ctx context.Context, k *Key, v Version) error {
	lost, err := s.lostOnRecord(ctx, v)
	if err != nil {
		return err
	}
	if lost {
		return s.checkSucceeded(ctx, k, v)
	}

	from, err := s.destroyableFrom(ctx, k, v)
	if err != nil {
		return err
	}
	if k.policyErr != nil {
		return k.policyErr
	}
	if !from.IsZero() && !s.cfg.Now().Before(from) {
		return nil
	}

	usage, err := s.cfg.Storage.Usage(ctx, v.SPKIHash(), 3)
	if err != nil {
		return err
	}

	var last []string
	for _, u := range usage {
		last = append(last, fmt.Sprintf("%s by %s at %s", u.Action, u.Requester, u.Last.Format(time.RFC3339)))
	}

	wait := "its waiting time ends at " + from.Format(time.RFC3339)
	if from.IsZero() {
		wait = "a waiting time begins when it is disabled, or retired by oldest_version in its policy"
	}

	return Refuse(refusal.WrongState,
		"what it encrypted would be lost, so %s (last uses: %s)", wait, cmp.Or(strings.Join(last, "; "), "none"))
}
