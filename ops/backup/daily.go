package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"chancery/audit"
	"chancery/feature"
	"chancery/hsmstore"
	"chancery/hsmstore/hsmapi"
)

const (
	Interval      = 24 * time.Hour
	CheckInterval = 10 * time.Minute
	backupsKept   = 30 // manifests per recipient
)

// dailyJob makes the daily backups.
type dailyJob struct {
	dir      string // hsm.backup_dir
	features feature.List
	keys     backupKeys
	manifest func(ctx context.Context, name string) (hsmapi.BackupManifest, error)
	verify   func(ctx context.Context, name string) ([]hsmstore.BackupCheck, error)
	copies   *Copies // may be nil
	log      *slog.Logger

	// canBackUp reports whether any HSM lets its keys be wrapped for a backup HSM.
	canBackUp func() bool

	unwritten error // why the last run wrote no manifest that was due

	proved map[string]time.Time // when all keys of a recipient were last verified
}

// backupKeys has the methods that the job needs from an hsmstore.Store.
type backupKeys interface {
	Recipients(ctx context.Context) ([]hsmstore.RecipientRecord, error)
	MissingBackups(ctx context.Context, name string) ([]string, error)
}

// run does what is due.
func (j *dailyJob) run(ctx context.Context, now time.Time) error {
	j.unwritten = nil
	all, err := j.keys.Recipients(ctx)
	if err != nil {
		return err
	}

	all = slices.DeleteFunc(all, func(r hsmstore.RecipientRecord) bool { return r.Removed })
	if len(all) == 0 && !j.canBackUp() {
		return nil
	}
	if len(all) == 0 {
		return errors.New("no backup HSM is designated, so no backup has the keys: chancery hsm backup NAME --designate")
	}
	if j.unwritten = os.MkdirAll(j.dir, 0o700); j.unwritten != nil {
		return fmt.Errorf("hsm.backup_dir: %w", j.unwritten)
	}

	var errs []error
	for _, r := range all {
		fresh, err := j.write(ctx, r.Name, now)
		j.unwritten = cmp.Or(j.unwritten, err)
		if err == nil && now.Sub(j.proved[r.Name]) >= Interval {
			if err = j.verifyKeys(ctx, r.Name); err == nil {
				j.proved[r.Name] = now
			}
		}
		if err == nil && fresh { // while anything is wrong the old manifests are kept
			err = j.prune(r.Name)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("recipient %s: %w", r.Name, err))
		}
	}

	// Also while a token cannot be reached. The clock is read again, because a manifest may have been made since.
	return errors.Join(append(errs, j.copies.send(ctx, j.features, j.dir, all, time.Now()))...)
}

// write makes a manifest unless there is a valid one from today.
func (j *dailyJob) write(ctx context.Context, name string, now time.Time) (fresh bool, err error) {
	_, last, err := newestValid(j.features, j.dir, name, now)
	if err != nil {
		return false, err
	}
	if last != nil && now.Sub(last.Made) < Interval {
		return false, nil
	}
	m, err := j.manifest(ctx, name)
	if err != nil {
		return false, err
	}
	_, err = Save(j.dir, m)
	return err == nil, err
}

// prune deletes all but the newest manifests.
func (j *dailyJob) prune(name string) error {
	old, err := List(j.dir, name)
	if err != nil {
		return err
	}

	for _, path := range old[:max(0, len(old)-backupsKept)] {
		// The proof is deleted last, so that every existing manifest has a proof.
		if err := errors.Join(os.Remove(path), os.Remove(ProofOf(path))); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("removing old manifests: %w", err)
		}
	}

	return nil
}

// verifyKeys checks that a recipient has every key that it should have, and that each can be restored. A token in its safe is
// normal: each key was proved when it was wrapped, and rehearsals at its site prove it again.
func (j *dailyJob) verifyKeys(ctx context.Context, name string) error {
	missing, err := j.keys.MissingBackups(ctx, name)
	if err != nil {
		return err
	}
	if len(missing) > 0 {
		return fmt.Errorf("keys %s have no backup there; ask the officers: chancery hsm backup %s", strings.Join(missing, ", "), name)
	}

	checks, err := j.verify(ctx, name)
	if errors.Is(err, hsmstore.ErrTokenUnavailable) {
		j.log.Info("the backup HSM is not connected, so its keys are not verified today", "recipient", name)
		return nil
	}
	if err != nil {
		return fmt.Errorf("the keys could not be verified: %w", err)
	}
	if bad := FailedChecks(checks); len(bad) > 0 {
		return fmt.Errorf("keys could not be restored: %s", strings.Join(bad, "; "))
	}

	j.log.Info("every key in the backup was verified", "recipient", name, "keys", len(checks))
	return nil
}

// RunDaily writes, once a day, a manifest for each recipient into hsm.backup_dir, verifies every key there and copies the
// manifest to other sites, until ctx is done.
// Failures are logged as alarms and retried. A rejected PIN is not retried until it changes, because tokens lock.
// After each attempt, unwritten holds why a manifest that was due could not be written, or nil.
func (s *Service) RunDaily(
	ctx context.Context, dir string, copies *Copies, unwritten *atomic.Pointer[error], log *slog.Logger,
) error {
	if dir == "" {
		return nil
	}

	job := &dailyJob{
		dir:      dir,
		features: s.Features,
		keys:     s.HSM.Backups,
		manifest: s.manifest,
		verify:   s.Verify,
		copies:   copies,
		log:      log,
		proved:   map[string]time.Time{},
		canBackUp: func() bool {
			return slices.ContainsFunc(s.HSM.HSMs(), func(m hsmstore.HSMStatus) bool { return m.Replication != hsmstore.ReplicateNative })
		},
	}

	for {
		err := job.run(ctx, time.Now())
		if err != nil && ctx.Err() == nil {
			log.Error("ALARM: backup failed", "err", err)
		}
		unwritten.Store(new(job.unwritten))

		// The finding should end with an outage of the database.
		pause := CheckInterval
		if errors.Is(err, audit.ErrUnavailable) {
			pause = time.Minute
		}

		select {
		case <-ctx.Done():
			return nil
		case <-time.After(pause):
		}
	}
}
