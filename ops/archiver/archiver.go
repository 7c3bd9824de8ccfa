// Package archiver moves old history from the database and the journals to the archive, and watches over the archive. Package archive
// has the format and the design.
//
// Every step can be interrupted and repeated. One node at a time writes archive segments and deletes rows. Every node checks each archive
// segment once, and trims its own journals only as far as it has checked.
//
// # Verification and loss
//
// Each node reads every segment once, and records its progress in intents.archived beside the journal. After that it reads one random
// segment an hour. Until a node has read a segment, it cannot tell it from a segment that was invented to hide the removal of entries. A
// failed first reading is therefore an alarm: immediately for a missing or altered file, and after 15 minutes for an unreachable archive.
//
// Nothing is archived to a location that lacks the newest segment, because that may be an empty mount point. An operator who has
// deliberately emptied the location before the first segment deletes intents.archived and restarts.
//
// An HSM that was unavailable for longer than archive.after needs the archive to prove its next checkpoint. If that part of the archive is
// lost, the operator stops the server and moves the HSM's journal aside, but leaves its .mandates file.
package archiver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"chancery/audit"
	"chancery/audit/archive"
	"chancery/hsmstore"
)

// Storage reads the database.
type Storage interface {
	// SegmentAt and Newest return an error that wraps audit.ErrNotFound if there is none.
	SegmentAt(ctx context.Context, index uint64) (archive.Segment, error)
	Newest(ctx context.Context) (archive.Segment, error)
	// Unfinished returns the first archive segments that still have data in the database.
	Unfinished(ctx context.Context) ([]archive.Segment, error)
	// Collect adds to the entries of an archive segment what belongs to them, and the orders that had ended by a time.
	Collect(ctx context.Context, c *archive.Contents, ended time.Time) error
	// Expired returns the next certificates of the archived entries that expired before a time and may leave.
	Expired(ctx context.Context, archived uint64, before time.Time, after archive.Expired, limit int) ([]archive.Expired, error)
	Openings(ctx context.Context, q audit.OpeningQuery, fn func(audit.StoredOpenings) error) error
}

// Config holds the dependencies of an [Archiver].
type Config struct {
	After       time.Duration // how long history stays in the database; 0: nothing more is archived
	Files       *archive.Archive
	Storage     Storage
	Tree        audit.Reader
	Ledger      *audit.Ledger
	Checkpoints *audit.Checkpointer
	Swept       func() uint64                        // entries below it were checked by the sweeper
	Checked     string                               // the file in which this node notes how far it has checked the archive
	Place       string                               // names the folder or the bucket
	Members     func() ([]hsmstore.HSMConfig, error) // of this node now, for their workers' journals; it may be nil
	Log         *slog.Logger
}

// State holds the values that health and metrics show.
type State struct {
	Entries uint64    // in the archive
	Until   time.Time // the date of the last of them
	Horizon time.Time // certificates that expire before this time may have left the database
	Stopped error     // why the last pass did not finish
	Damaged []error   // for each archive segment that is known to be incomplete, the first file that is missing or altered
	// Unverified says why this node could not check the first archive segment that it has never checked, and that may thus be invented.
	Unverified error
}

// Archiver is the background job.
type Archiver struct {
	Config
	now func() time.Time

	claimed  time.Time // when the claim was last renewed
	labelled bool
	pruned   prunedTo
	checked  uint64    // entries below this index are in archive segments that this node has checked
	tried    uint64    // … or has found damaged
	reread   time.Time // when an archive segment was last read again

	storedParts map[string]bool // closed parts of journals that are in the archive, and that the signer still keeps

	mu         sync.Mutex
	state      State
	damaged    map[uint64]error   // by the first entry of the archive segment
	unverified map[uint64]failure // likewise
}

// New returns an archiver that does nothing until it runs.
func New(c Config) *Archiver {
	return &Archiver{
		Config: c, now: c.Ledger.Options().Now, reread: time.Now(), damaged: map[uint64]error{}, unverified: map[uint64]failure{},
		storedParts: map[string]bool{},
	}
}

// State returns the result of the last pass.
func (a *Archiver) State() State {
	a.mu.Lock()
	defer a.mu.Unlock()

	s := a.state
	for _, from := range slices.Sorted(maps.Keys(a.damaged)) {
		s.Damaged = append(s.Damaged, a.damaged[from])
	}

	for _, from := range slices.Sorted(maps.Keys(a.unverified)) {
		if f := a.unverified[from]; f.isAlarming(a.now()) {
			s.Unverified = f.err
			break
		}
	}

	return s
}

// Run makes passes until ctx is done.
func (a *Archiver) Run(ctx context.Context) error {
	every := time.Minute
	if a.After > 0 {
		every = min(every, a.After/4)
	}

	for {
		err := a.Pass(ctx)
		if ctx.Err() != nil {
			return nil
		}

		pause := every
		if err != nil && !a.isMereOutage(err) {
			a.Log.Error("archiving has stopped; it will be retried", "err", err)
		} else if a.After > 0 && a.Swept() == 0 { // the server has just started
			pause = min(every, time.Second)
		}

		select {
		case <-ctx.Done():
			return nil
		case <-time.After(pause):
		}
	}
}

// Pass does all that is due.
func (a *Archiver) Pass(ctx context.Context) error {
	if a.Ledger.Broken() != nil { // what is in the database is evidence now
		return nil
	}

	if a.tried == 0 {
		if err := a.loadChecked(ctx); err != nil {
			a.report(ctx, err)
			return err
		}
	}

	unusable := a.watch(ctx)
	err := cmp.Or(unusable, a.check(ctx))
	for more := a.After > 0; err == nil && more; {
		more, err = a.advance(ctx)
		if errors.Is(err, audit.ErrConflict) { // another node is at it, or something was erased meanwhile
			more, err = false, nil
		}
		if err == nil {
			err = a.check(ctx)
		}
		if err == nil {
			err = a.trimJournals(ctx)
		}
		a.report(ctx, err)
	}

	if err == nil {
		err = a.rereadOne(ctx)
	}

	a.report(ctx, err)
	return err
}

// advance finishes what was begun, and archives the next archive segment. It reports whether there was one.
func (a *Archiver) advance(ctx context.Context) (more bool, err error) {
	unfinished, err := a.Storage.Unfinished(ctx)
	if err != nil {
		return false, err
	}

	for _, s := range unfinished {
		if err := a.finish(ctx, s); err != nil {
			return false, fmt.Errorf("removing the archived %s from the database: %w", s, err)
		}
	}

	newest, err := a.Storage.Newest(ctx)
	if err != nil && !errors.Is(err, audit.ErrNotFound) {
		return false, err
	}
	if err := a.prune(ctx, newest); err != nil {
		return false, fmt.Errorf("removing expired certificates from the database: %w", err)
	}

	return a.addSegment(ctx, newest)
}

// isMereOutage reports whether an error means only that the database was unavailable while there was nothing to archive.
func (a *Archiver) isMereOutage(err error) bool {
	return a.After == 0 && errors.Is(err, audit.ErrUnavailable)
}

func (a *Archiver) report(ctx context.Context, stopped error) {
	if a.isMereOutage(stopped) {
		return
	}

	newest, err := a.Storage.Newest(ctx)
	a.mu.Lock()
	defer a.mu.Unlock()
	a.state.Stopped = stopped
	if err == nil {
		a.state.Entries, a.state.Until = newest.To, newest.Summary.Last
		a.state.Horizon = archive.DayBegins(newest.Horizon)
	}
}

// claimFor is how long other nodes leave the work to a node that has stopped doing it.
const claimFor = 5 * time.Minute

// claim makes this node the node that archives, or returns audit.ErrConflict. It only saves work: every change checks for itself.
func (a *Archiver) claim(ctx context.Context) error {
	if time.Since(a.claimed) < claimFor/5 {
		return nil
	}
	now := a.now()
	if err := a.Ledger.Write(ctx, archive.Claim{Node: a.Ledger.Node(), Now: now, Until: now.Add(claimFor)}); err != nil {
		return err
	}
	a.claimed = time.Now()
	return nil
}

// write makes one change, and then leaves the database to others for as long as it took.
func (a *Archiver) write(ctx context.Context, p ...audit.RowChange) error {
	if err := a.claim(ctx); err != nil {
		return err
	}

	began := time.Now()
	if err := a.Ledger.Write(ctx, p...); err != nil {
		return err
	}

	audit.Failpoint("archive-deleted")
	select {
	case <-time.After(time.Since(began)):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
