package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"chancery/audit"
	"chancery/audit/witness"
	"chancery/cmd/internal/config"
	"chancery/dbstore"
	"chancery/internal/disks"
	"chancery/internal/exit"
	"chancery/internal/safefile"
	"chancery/ops/backup/sets"
)

// A machine that is reverted to a snapshot has a database and journals that agree with each other. Only its backups and witnesses know
// better. They hold the signed checkpoints of every node, and one that the audit log does not continue stops the server.

const (
	// rollbackWait is how long a start waits for further sources once it could go on.
	rollbackWait = 10 * time.Second
	// rollbackInterval is how often a running server looks, in case they were unreachable, or the snapshot included its memory.
	rollbackInterval = 30 * time.Second
	// rollbackRetry is how soon a source that has failed is asked again.
	rollbackRetry = 5 * time.Second
)

// keptCheckpoint is a checkpoint from outside this machine, which is not verified yet.
type keptCheckpoint struct{ note, from string }

// lastRecovery describes the recoveries of the audit log. The officers have given up what was signed before the last one.
type lastRecovery struct {
	number int
	entry  uint64
	at     time.Time
}

// checkpointSource is a backup destination or a witness.
type checkpointSource struct {
	name string

	// ask passes on the newest checkpoints that the source has got since the last recovery, each as it arrives. An error means that there
	// may be newer ones.
	ask func(ctx context.Context, last lastRecovery, arrived func(keptCheckpoint)) error

	// used is set if the source may have such a checkpoint. A new source does not hold up a start, so that a mistake in its settings
	// stops nothing.
	used bool
	// isLocal reports whether it is a folder that a snapshot would have reverted too. That can prove a rollback, but cannot rule one out.
	// It may hang on a share, and may be nil.
	isLocal func() bool
}

func (s *storage) backupSource(d sets.Destination, last lastRecovery) checkpointSource {
	stateDir := filepath.Dir(s.cfg.Ledger.Journal)
	watched := sets.Watched{
		Ledger: fmt.Sprintf("%x", [32]byte(s.ledger.ID())), Secret: s.secret, IsSigned: s.ledger.HasSigned, SeveralNodes: s.db.Shared(),
	}
	watched.Written = sets.HasWritten(d, stateDir, watched.Ledger, last.number)
	watcher := sets.NewWatcher(d.Place, watched)

	ask := func(ctx context.Context, last lastRecovery, arrived func(keptCheckpoint)) error {
		return watcher.Newest(ctx, last.number, func(c sets.Checkpoint) {
			// A recovery from an older backup can repeat the number of an earlier recovery.
			if !c.Made.Before(last.at.Truncate(time.Second)) {
				arrived(keptCheckpoint{c.Note, fmt.Sprintf("backup %s in %s", c.Set, d.Name)})
			}
		})
	}

	source := checkpointSource{name: "backup destination " + d.Name, ask: ask, used: watched.Written || watched.SeveralNodes}
	if _, isFolder := d.Place.(sets.Folder); isFolder {
		source.isLocal = func() bool {
			lost, err := disks.LostWith(d.Address, s.cfg.OwnFolders()...)
			return lost || err != nil
		}
	}
	return source
}

func (s *storage) witnessSource(ctx context.Context, w witness.Witness, client *http.Client, last lastRecovery) checkpointSource {
	name := "witness " + w.Key.Name()
	ask := func(ctx context.Context, last lastRecovery, arrived func(keptCheckpoint)) error {
		note, cosigned, err := w.LastCosigned(ctx, client, s.ledger.Origin())
		if errors.Is(err, witness.ErrNoCheckpoint) {
			return nil
		}
		if err != nil {
			return err
		}

		// Anybody can have a witness cosign an abandoned checkpoint again, until it has accepted the recovery.
		if last.number > 0 {
			accepted, err := s.acceptedRecovery(ctx, w, last)
			if err != nil || !cosigned.After(accepted) {
				return onlyOutage(err)
			}
		}
		arrived(keptCheckpoint{note, name})
		return nil
	}

	_, err := s.acceptedRecovery(ctx, w, last)
	return checkpointSource{name: name, ask: ask, used: err == nil || onlyOutage(err) != nil}
}

// onlyOutage returns an error of the database that may pass. Any other error is a verdict on a checkpoint.
func onlyOutage(err error) error {
	if dbstore.IsTransient(err) || errors.Is(err, context.Canceled) {
		return err
	}
	return nil
}

// acceptedRecovery returns a time at which a witness has cosigned a checkpoint that includes the last recovery.
func (s *storage) acceptedRecovery(ctx context.Context, w witness.Witness, last lastRecovery) (time.Time, error) {
	notes := witness.Notes{Storage: s.db.Witnesses(), Origin: s.ledger.Origin(), Keys: []*witness.Key{w.Key}}
	stored, err := notes.Best(ctx, last.entry+1)
	if err != nil {
		return time.Time{}, err
	}
	if err := s.ledger.CheckContinues(ctx, stored.Note); err != nil {
		return time.Time{}, fmt.Errorf("witness %s has not accepted the last recovery: %w", w.Key.Name(), err)
	}
	return w.CosignedAt(stored.Note)
}

func (s *storage) findCheckpointSources(ctx context.Context) error {
	last, _ := s.lastRecovery(ctx) // its time is not needed here, and each question to a source reports the error

	destinations, err := s.cfg.BackupDestinations(s.network)
	if err != nil {
		return err
	}
	for _, d := range destinations {
		s.checkpointSources = append(s.checkpointSources, s.backupSource(d, last))
	}

	witnesses, client, err := s.configuredWitnesses()
	for _, w := range witnesses {
		s.checkpointSources = append(s.checkpointSources, s.witnessSource(ctx, w, client, last))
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
	if err := refuseIfProved(keptCheckpoint{note, RollbackProof(s.cfg)}, s.ledger.CheckContinues(ctx, note)); err != nil {
		return err
	}

	if err := s.findCheckpointSources(ctx); err != nil {
		return err
	}
	return s.awaitSources(ctx)
}

// watchForRollback returns an error, which stops the server, once a rollback is proved. Health checks report a source that fails.
func (s *storage) watchForRollback(ctx context.Context) error {
	return s.askSources(ctx, func(int, answer) {})
}

// answer is what a source has said. The zero value means that it has not finished yet.
type answer struct {
	finished bool
	failure  error // why it may have newer checkpoints than it has shown
	agrees   bool  // it is not local, has shown a checkpoint, and the audit log continues all that it has shown
}

// askSources asks each source again and again, until ctx is done or a rollback is proved.
func (s *storage) askSources(ctx context.Context, report func(source int, a answer)) error {
	group, ctx := errgroup.WithContext(ctx)
	for i, source := range s.checkpointSources {
		group.Go(func() error {
			for {
				a, proof := s.compareWith(ctx, source)
				if proof != nil {
					return proof
				}
				report(i, a)

				wait := rollbackInterval
				if a.failure != nil {
					wait = rollbackRetry
					s.log.Debug("a source of checkpoints has failed", "source", source.name, "err", a.failure)
				}

				select {
				case <-ctx.Done():
					return nil
				case <-time.After(wait):
				}
			}
		})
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

// compareWith asks a source once. It returns an error only for a proven rollback, and does so at the first proof.
func (s *storage) compareWith(ctx context.Context, source checkpointSource) (a answer, proof error) {
	a.finished = true
	last, err := s.lastRecovery(ctx)
	if err != nil {
		a.failure = fmt.Errorf("reading the last recovery from the audit log: %w", err)
		return a, nil
	}

	asking, stop := context.WithCancel(ctx)
	defer stop()

	err = source.ask(asking, last, func(checkpoint keptCheckpoint) {
		if proof != nil {
			return
		}

		err := s.ledger.CheckContinues(ctx, checkpoint.note)
		if refusal := refuseIfProved(checkpoint, err); refusal != nil {
			s.ledger.Halt(refusal)
			proof = errors.Join(refusal, safefile.Write(RollbackProof(s.cfg), []byte(checkpoint.note+"\n"), 0o600))
			stop()
		}
		a.agrees = a.agrees || err == nil
		a.failure = cmp.Or(a.failure, onlyOutage(err))
	})
	a.failure = cmp.Or(a.failure, err)
	if a.agrees && source.isLocal != nil {
		a.agrees = !source.isLocal()
	}
	return a, proof
}

// refuseIfProved takes the result of [audit.Ledger.CheckContinues].
func refuseIfProved(checkpoint keptCheckpoint, err error) error {
	if _, proved := errors.AsType[audit.RollbackError](err); !proved {
		return nil
	}
	return exit.Errorf(exit.Verify, "this CA was rolled back, so revoked credentials would work again: %s has %w. "+
		"Run chancery recover (docs/operating/recovery.md)", checkpoint.from, err)
}
