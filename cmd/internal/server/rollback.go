package server

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"chancery/audit"
	"chancery/audit/witness"
	"chancery/cmd/internal/config"
	"chancery/internal/exit"
	"chancery/internal/safefile"
	"chancery/ops/backup/sets"
)

// A machine that is reverted to a snapshot has a database and journals that agree with each other. Only its backups and witnesses know
// better. They hold the signed checkpoints of every node, and one that the audit log does not continue stops the server.

const (
	// rollbackWait is how long a start waits for them. A CA must be able to start without them.
	rollbackWait = 10 * time.Second
	// rollbackInterval is how often a running server looks, in case they were unreachable, or the snapshot included its memory.
	rollbackInterval = 30 * time.Second
)

// keptCheckpoint is a checkpoint from outside this machine, which is not verified yet.
type keptCheckpoint struct{ note, from string }

// lastRecovery describes the recoveries of the audit log. The officers have given up what was signed before the last one.
type lastRecovery struct {
	number int
	entry  uint64
	at     time.Time
}

// checkpointSource returns the newest checkpoints that a destination or a witness has got since the last recovery.
type checkpointSource func(context.Context, lastRecovery) ([]keptCheckpoint, error)

func (s *storage) backupSource(d sets.Destination) checkpointSource {
	watcher := sets.NewWatcher(d.Place, fmt.Sprintf("%x", [32]byte(s.ledger.ID())), s.secret, s.ledger.HasSigned)
	return func(ctx context.Context, last lastRecovery) (kept []keptCheckpoint, err error) {
		found, err := watcher.Newest(ctx, last.number)
		for _, c := range found {
			// A recovery from an older backup can repeat the number of an earlier recovery.
			if c.Made.Before(last.at.Truncate(time.Second)) {
				continue
			}
			kept = append(kept, keptCheckpoint{c.Note, fmt.Sprintf("backup %s in %s", c.Set, d.Name)})
		}
		return kept, err
	}
}

func (s *storage) witnessSource(w witness.Witness, client *http.Client) checkpointSource {
	return func(ctx context.Context, last lastRecovery) ([]keptCheckpoint, error) {
		note, cosigned, err := w.LastCosigned(ctx, client, s.ledger.Origin())
		if err != nil {
			return nil, err
		}

		// Anybody can have a witness cosign an abandoned checkpoint again, until it has accepted the recovery.
		if last.number > 0 {
			accepted, err := s.acceptedRecovery(ctx, w, last)
			if err != nil || !cosigned.After(accepted) {
				return nil, err
			}
		}
		return []keptCheckpoint{{note, "witness " + w.Key.Name()}}, nil
	}
}

// acceptedRecovery returns a time at which a witness has cosigned a checkpoint that includes the last recovery.
func (s *storage) acceptedRecovery(ctx context.Context, w witness.Witness, last lastRecovery) (time.Time, error) {
	notes := witness.Notes{Storage: s.db.Witnesses(), Origin: s.ledger.Origin(), Keys: []*witness.Key{w.Key}}
	stored, err := notes.Best(ctx, last.entry+1)
	if err != nil {
		return time.Time{}, err
	}
	if err := s.ledger.CheckContinues(ctx, stored.Note); err != nil {
		return time.Time{}, fmt.Errorf("witness %s has not accepted the last recovery: %v", w.Key.Name(), err)
	}
	return w.CosignedAt(stored.Note)
}

func (s *storage) findCheckpointSources() error {
	destinations, err := s.cfg.BackupDestinations(s.network)
	if err != nil {
		return err
	}
	for _, d := range destinations {
		s.checkpointSources = append(s.checkpointSources, s.backupSource(d))
	}

	witnesses, client, err := s.configuredWitnesses()
	for _, w := range witnesses {
		s.checkpointSources = append(s.checkpointSources, s.witnessSource(w, client))
	}
	return err
}

// RollbackProof names the file that keeps such a checkpoint, so that the next start is refused even if it cannot reach the source. It has
// the format of an anchor.
func RollbackProof(cfg *config.Config) string { return cfg.Ledger.Journal + ".rolled-back" }

// ReadRollbackProof returns the checkpoint in that file, which is not verified yet, or "" if there is none.
func ReadRollbackProof(cfg *config.Config) (note string, err error) {
	text, err := os.ReadFile(RollbackProof(cfg))
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	return strings.TrimSuffix(string(text), "\n"), err
}

// ForgetRollback lets the server start once the officers have approved a recovery.
func ForgetRollback(cfg *config.Config) error {
	if err := os.Remove(RollbackProof(cfg)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// checkForRollback runs before anything is written or signed, so that a refused start leaves the database as it was.
func (s *storage) checkForRollback(ctx context.Context) error {
	if s.ledger.Head().Size == 0 {
		return nil
	}

	note, err := ReadRollbackProof(s.cfg)
	if err != nil {
		return err
	}
	if err := s.refuseIfProved(ctx, keptCheckpoint{note, RollbackProof(s.cfg)}); err != nil {
		return err
	}

	if err := s.findCheckpointSources(); err != nil {
		return err
	}
	waiting, cancel := context.WithTimeout(ctx, rollbackWait)
	defer cancel()
	return s.compareWithSources(waiting)
}

// watchForRollback returns an error, which stops the server, once a rollback is proved.
func (s *storage) watchForRollback(ctx context.Context) error {
	for len(s.checkpointSources) > 0 {
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(rollbackInterval):
		}

		if err := s.compareWithSources(ctx); err != nil {
			return err
		}
	}
	return nil
}

// compareWithSources returns an error only for a proven rollback. Health checks report a database or a source that fails.
func (s *storage) compareWithSources(ctx context.Context) error {
	last, err := s.lastRecovery(ctx)
	if err != nil {
		s.log.Debug("the audit log cannot be checked for a rollback", "err", err)
		return nil
	}

	group, ctx := errgroup.WithContext(ctx)
	for _, source := range s.checkpointSources {
		group.Go(func() error { return s.compareWith(ctx, source, last) })
	}
	return group.Wait()
}

func (s *storage) lastRecovery(ctx context.Context) (lastRecovery, error) {
	entries, err := s.db.Recoveries(ctx)
	if err != nil {
		return lastRecovery{}, err
	}
	if len(entries) == 0 {
		return lastRecovery{}, nil
	}

	index := slices.Max(entries)
	entry, err := s.ledger.Leaf(ctx, index)
	return lastRecovery{number: len(entries), entry: index, at: entry.Time}, err
}

func (s *storage) compareWith(ctx context.Context, source checkpointSource, last lastRecovery) error {
	found, err := source(ctx, last)
	if err != nil {
		s.log.Debug("a backup or a witness supplies no checkpoint", "err", err)
	}

	for _, checkpoint := range found {
		if proof := s.refuseIfProved(ctx, checkpoint); proof != nil {
			s.ledger.Halt(proof)
			return errors.Join(proof, safefile.Write(RollbackProof(s.cfg), []byte(checkpoint.note+"\n"), 0o600))
		}
	}
	return nil
}

func (s *storage) refuseIfProved(ctx context.Context, checkpoint keptCheckpoint) error {
	err := s.ledger.CheckContinues(ctx, checkpoint.note)
	if _, proved := errors.AsType[audit.RollbackError](err); !proved {
		return nil
	}
	return exit.Errorf(exit.Verify, "this CA was rolled back, so revoked credentials would work again: %s has %w. "+
		"Run chancery recover (docs/operating/recovery.md)", checkpoint.from, err)
}
