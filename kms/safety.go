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
)

// A lost signing key is replaced; a lost sealing key takes data with it. So a version seals only once it is backed up, and is
// destroyed only after it has been out of use for a while.

// Current returns the version that seals: the newest one that is backed up. A rotation therefore causes no outage.
func (s *Service) Current(ctx context.Context, k *Key) (Version, error) {
	for _, v := range slices.Backward(k.versions) {
		if v.State() == hsmstore.KeyUnproved {
			continue
		}
		if ok, err := s.backedUp(ctx, k, v); ok || err != nil || v.State() == hsmstore.KeyDestroyed {
			return v, err
		}
	}
	return Version{}, Refuse(WrongState,
		"key %s seals nothing until a backup manifest has it: chancery hsm backup TOKEN --out DIR. If the HSM's vendor backs it up, "+
			"its sealing policy needs vendor_backup: true", k.Name)
}

// backupState is what was found out about a version. A backup stays one; its absence holds until there are new events.
type backupState struct {
	found     bool
	lastEvent uint64
}

func (s *Service) backedUp(ctx context.Context, k *Key, v Version) (bool, error) {
	kept, _ := s.backups.Load(v.Key)
	state, _ := kept.(backupState)
	if state.found || k.Policy.VendorBackup {
		return true, nil
	}
	newest, err := s.cfg.Entries.Events(ctx, audit.AllEntries, 1)
	if err != nil || len(newest) == 0 || newest[0].Index == state.lastEvent {
		return false, err
	}
	found, err := s.findBackup(ctx, v)
	if err == nil {
		s.backups.Store(v.Key, backupState{found, newest[0].Index})
	}
	return found, err
}

// findBackup looks for a manifest that was written after the key was wrapped for its token. Until then the wrapped key is only
// in the database. A restored key has come out of a backup.
func (s *Service) findBackup(ctx context.Context, v Version) (found bool, err error) {
	if s.cfg.Dev {
		if tokens, err := s.cfg.Recipients(ctx); err != nil || len(tokens) == 0 {
			return err == nil, err
		}
	}
	// A version that has sealed was backed up then. This spares a search through years of events after each start.
	if _, err := s.cfg.Storage.LastCreating(ctx, v.SPKIHash(), audit.AllEntries); !errors.Is(err, audit.ErrNotFound) {
		return err == nil, err
	}
	manifests := map[string]bool{}
	err = s.eachEvent(ctx, v, func(l audit.Leaf, aboutKey bool) bool {
		token, _ := l.Get(audit.TagRecipient)
		if _, ok := l.Get(audit.TagManifest); ok && l.Op == audit.OpBackup {
			manifests[string(token)] = true
		}
		found = aboutKey && (l.Op == audit.OpRestore || l.Op == audit.OpBackup && manifests[string(token)])
		return !found
	})
	return found, err
}

// eachEvent visits the events from the newest back to a version's generation, while visit returns true.
func (s *Service) eachEvent(ctx context.Context, v Version, visit func(l audit.Leaf, aboutKey bool) bool) error {
	for below := uint64(audit.AllEntries); below > v.CreationEntry(); {
		page, err := s.cfg.Entries.Events(ctx, below, 512)
		if err != nil || len(page) == 0 {
			return err
		}
		for _, e := range page {
			l, err := audit.DecodeLeaf(e.Bytes)
			if key, _ := l.Hash(audit.TagKey); err != nil || !visit(l, key == v.SPKIHash()) {
				return err
			}
			below = e.Index
		}
	}
	return nil
}

// destroyableFrom returns when the waiting time of a version ends; zero if it has not begun.
func (s *Service) destroyableFrom(ctx context.Context, k *Key, v Version) (since time.Time, err error) {
	switch {
	case v.State() == hsmstore.KeyDestroyed:
	case k.retired(v):
		var l audit.Leaf
		l, err = s.cfg.Ledger.Leaf(ctx, k.governed)
		since = l.Time
	case v.State() == hsmstore.KeyDisabled:
		err = s.eachEvent(ctx, v, func(l audit.Leaf, aboutKey bool) bool {
			_, partlyDestroyed := l.Get(audit.TagGrant)
			if aboutKey && (l.Op == audit.OpKeyState && !partlyDestroyed || l.Op == audit.OpRestore) {
				since = l.Time
			}
			return since.IsZero()
		})
	}
	if err != nil || since.IsZero() {
		return time.Time{}, err
	}
	return since.AddDate(0, 0, cmp.Or(k.Policy.WaitDays, 30)), nil
}

// CheckDestroy refuses to destroy a key of the cluster on which data may still depend, and says who used it last.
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

func (s *Service) checkWaited(ctx context.Context, k *Key, v Version) error {
	from, err := s.destroyableFrom(ctx, k, v)
	if err != nil || k.broken != nil || !from.IsZero() && !s.cfg.Now().Before(from) {
		return cmp.Or(err, k.broken)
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
	return Refuse(WrongState, "what it encrypted would be lost, so %s (last uses: %s)", wait, cmp.Or(strings.Join(last, "; "), "none"))
}
