package keybackup

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/hsmstore/internal/pincheck"
	"chancery/hsmstore/internal/process"
	"chancery/hsmstore/internal/transfer"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/record"
	"chancery/internal/phrase"
)

// The backups of offline keys are locked with the officers' shares (see protocol/locked.go). Such a key is proved once, when it is
// wrapped. No recovery unwraps it: it returns only when a new offline HSM joins.

// Locked reports whether the key belongs on an offline HSM.
func (k Key) Locked() bool { return protocol.IsLocked(k.Blob) }

// lockFor returns who can activate an offline HSM. It has only the user list if the HSM has no split PIN.
func (s *Service) lockFor(ctx context.Context, hsm string) (*protocol.LockBackup, error) {
	history, err := s.cfg.Approvals.History(ctx)
	if err != nil {
		return nil, fmt.Errorf("reading the officers who hold shares: %w", err)
	}

	lock := &protocol.LockBackup{UserList: history.Current()}
	if s.cfg.Shares == nil {
		return lock, nil
	}

	pin, _, err := s.cfg.Shares.Shares(ctx, hsm, protocol.PINOfUser)
	if err != nil {
		return nil, fmt.Errorf("reading the shares of HSM %s: %w", hsm, err)
	}
	if pin != nil {
		lock.PIN = *pin
	}
	return lock, nil
}

// isCurrent reports whether a blob counts as a backup. A locked blob must be made again once the officers cannot unlock it, or once that
// takes fewer of them than an activation does.
func (s *Service) isCurrent(ctx context.Context, b record.BackupRecord) (bool, error) {
	if !protocol.IsLocked(b.Blob) {
		return true, nil
	}

	var holder HSM
	for _, k := range s.liveKeys() {
		if k.ID == b.Key {
			holder, _ = s.cfg.Cluster.WrappingSource(k.Name) // it need not be active
		}
	}
	now, err := s.lockFor(ctx, holder.Name)
	if err != nil {
		return false, err
	}

	locked, err := protocol.ParseLocked(b.Blob)
	return err == nil && locked.CanUnlock(now.UserList) && locked.Shares.Threshold >= now.Threshold(), nil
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
	Named  admin.OfflineKey   // as the officers approve it
	Shares protocol.ShareSet
	Token  process.Launcher
	Serial string

	isMember bool // the token has replaced the HSMs
}

// FindLocked returns a backup from which an offline key can be restored; nil if the key has none. It prefers a backup that the current
// officers can unlock, and among those a former backup HSM that has replaced the HSMs.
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

		hash, err := locked.Shares.Hash()
		if err != nil {
			return nil, err
		}
		named := admin.OfflineKey{Name: k.Name, SPKI: quorum.HexHash(sha256.Sum256(k.SPKI)), Shares: hash}
		found := &Locked{Key: k.Object(), Named: named, Shares: locked.Shares, Serial: r.Serial}
		found.Key.Backup = &protocol.LockedBackup{Way: b.Way, KEK: b.KEK, Blob: b.Blob}
		if err := s.locate(found, r.Name); err != nil {
			unreachable = phrase.Errorf("the backup of offline key %s needs the backup HSM %s: %w", k.Name, r.Name, err)
			continue
		}

		history, err := s.cfg.Approvals.History(ctx)
		if err != nil {
			return nil, fmt.Errorf("reading the officers who hold shares: %w", err)
		}
		rank := 0
		switch unlockable := locked.CanUnlock(history.Current()); {
		case unlockable && found.isMember:
			rank = 2
		case unlockable:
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

// LocksOut reports whether a backup of the key can be unlocked under the current user list, and none under the next. It counts the backup
// HSMs that are not connected too.
func (s *Service) LocksOut(ctx context.Context, key protocol.KeyID, now, next quorum.UserList) (locksOut bool, err error) {
	recipients, err := s.Recipients(ctx)
	if err != nil {
		return false, fmt.Errorf("reading backup recipients: %w", err)
	}

	for _, r := range recipients {
		blobs, err := s.cfg.Stored.Backups(ctx, r.Name)
		if err != nil {
			return false, fmt.Errorf("reading the backups of %s: %w", r.Name, err)
		}
		locked, err := protocol.ParseLocked(blobsByKey(blobs)[key].Blob)
		if err != nil {
			continue
		}

		if locked.CanUnlock(next) {
			return false, nil
		}
		locksOut = locksOut || locked.CanUnlock(now)
	}
	return locksOut, nil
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
