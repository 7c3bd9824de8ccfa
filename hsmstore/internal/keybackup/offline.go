package keybackup

import (
	"context"
	"fmt"
	"slices"

	"chancery/admin"
	"chancery/hsmstore/internal/pincheck"
	"chancery/hsmstore/internal/process"
	"chancery/hsmstore/internal/transfer"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/record"
	"chancery/internal/phrase"
)

// The backups of offline keys are locked with the officers' shares (see protocol/locked.go). Such a key is proved once, before it is
// locked. No recovery unwraps it: it returns only when a new offline HSM joins.

// Locked reports whether the key belongs on an offline HSM.
func (k Key) Locked() bool { return protocol.IsLocked(k.Blob) }

// lock replaces the wrapped keys of an offline HSM with locked blobs.
func (s *Service) lock(ctx context.Context, r *transfer.Recipient, hsm string, keys []protocol.WrappedKey) error {
	history, err := s.cfg.Approvals.History(ctx)
	if err != nil {
		return fmt.Errorf("reading the officers who hold shares: %w", err)
	}
	users := history.Current()

	for i, w := range keys {
		var locked []byte
		q := protocol.LockBackup{Key: w, HSM: hsm, Officers: users.ShareHolders(), Threshold: protocol.MinShares(users)}
		if err := r.Proc.Do(ctx, protocol.CmdLockBackup, q, &locked); err != nil {
			return fmt.Errorf("locking the backup of key %s: %w", w.Key.Name, err)
		}
		keys[i].Blob = locked
	}
	return nil
}

// isCurrent reports whether a blob counts as a backup. A locked blob must be made again once it no longer fits the officers.
func (s *Service) isCurrent(ctx context.Context, blob []byte) (bool, error) {
	if !protocol.IsLocked(blob) {
		return true, nil
	}

	history, err := s.cfg.Approvals.History(ctx)
	if err != nil {
		return false, fmt.Errorf("reading the officers who hold shares: %w", err)
	}
	locked, err := protocol.ParseLocked(blob)
	return err == nil && locked.Fits(history.Current()), nil
}

// withLocked runs prove for the keys that are not locked. Of a locked key it checks what can be checked without officers: that the token
// still has the KEK which unwraps it. The checks are in the order of the keys.
func withLocked(
	ctx context.Context, proc *process.Ceremony, keys []Key, prove func([]Key) ([]transfer.BackupCheck, error),
) ([]transfer.BackupCheck, error) {
	checks, err := prove(slices.DeleteFunc(slices.Clone(keys), Key.Locked))
	if err != nil {
		return nil, err
	}

	for i, k := range keys {
		if !k.Locked() {
			continue
		}

		check := transfer.NewCheck(k.Object())
		_, err := protocol.ParseLocked(k.Blob)
		if err == nil {
			err = proc.Do(ctx, protocol.CmdBackupFind, []protocol.BackupKEK{k.KEK}, &struct{}{})
		}
		check.OK = err == nil
		if err != nil {
			check.Why = err.Error()
		}
		checks = slices.Insert(checks, i, check)
	}
	return checks, nil
}

// Locked is the locked backup of an offline key, with the token that can unwrap it.
type Locked struct {
	Key    protocol.KeyObject // with its Backup
	Shares protocol.ShareSet
	Token  process.Launcher
	Serial string

	isMember bool // the token has replaced the HSMs
}

// FindLocked returns a backup from which an offline key can be restored; nil if the key has none. It prefers a former backup HSM that has
// replaced the HSMs, and then a backup HSM whose shares fit the current officers.
func (s *Service) FindLocked(ctx context.Context, k record.KeyRecord) (best *Locked, err error) {
	recipients, err := s.Recipients(ctx)
	if err != nil {
		return nil, fmt.Errorf("reading backup recipients: %w", err)
	}

	var unreachable error
	bestRank := -1
	for _, r := range recipients {
		blobs, err := s.cfg.Stored.Backups(ctx, r.Name)
		if err != nil {
			return nil, fmt.Errorf("reading the backups of %s: %w", r.Name, err)
		}
		b := blobsByKey(blobs)[k.ID]
		locked, err := protocol.ParseLocked(b.Blob)
		if err != nil {
			continue
		}

		found := &Locked{Key: k.Object(), Shares: locked.Shares, Serial: r.Serial}
		found.Key.Backup = &protocol.LockedBackup{Way: b.Way, KEK: b.KEK, Blob: b.Blob}
		if err := s.locate(found, r.Name); err != nil {
			unreachable = phrase.Errorf("the backup of offline key %s needs the backup HSM %s: %w", k.Name, r.Name, err)
			continue
		}

		current, err := s.isCurrent(ctx, b.Blob)
		if err != nil {
			return nil, err
		}
		rank := 0
		switch {
		case current && found.isMember:
			rank = 2
		case current:
			rank = 1
		}
		if rank > bestRank {
			best, bestRank = found, rank
		}
	}

	if best == nil {
		return nil, unreachable
	}
	return best, nil
}

// locate finds the token of a locked backup among the HSMs, or else in hsm.backups.
func (s *Service) locate(l *Locked, recipient string) error {
	for _, m := range s.cfg.Cluster.HSMs() {
		if m.Serial == l.Serial {
			l.Token = m.Launcher
			l.isMember = true
			return nil
		}
	}

	cfg, err := s.cfg.Token(recipient)
	l.Token = process.Launcher{HSM: cfg, AtDevice: s.cfg.AtDevice}
	return err
}

// ReadyToUnlock reports why a ceremony could not log in on the token of a locked backup.
func (s *Service) ReadyToUnlock(ctx context.Context, effort admin.Effort, l *Locked) error {
	return s.cfg.Logins.Check(ctx, effort, pincheck.Token{Launcher: l.Token, Serial: l.Serial, SO: true, Outside: !l.isMember})
}
