package integrity

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"chancery/audit"
)

// The sweeper does in small steps, beside the running server, what [Ledger] does at once. It has two passes over the entries.
// The front has read everything and follows the head, so a new entry is checked within one interval. The round slowly reads
// everything again from entry 0, so an old entry that somebody changed is found within a day. When the round reaches the head,
// it checks the rows of the database against the entries, and the next round begins.

// LiveLedger is the running audit log that the sweeper watches, and halts when it finds a violation. An [audit.Ledger] implements it.
type LiveLedger interface {
	Head() audit.Head
	Node() string
	Options() audit.Options
	Broken() error
	Halt(error)
	ContinueCRLs() bool
}

// CRLs repairs what the sweeper finds wrong with the CRLs. Package ca implements it.
type CRLs interface {
	// FreshCRLs issues a CRL for each issuer whose newest one lacks a revocation or is old.
	FreshCRLs(ctx context.Context) error
	// Halt stops (or, with "", resumes) the signing of certificates by the issuer whose key has that SHA-256, because the CRL
	// of a shard is wrong.
	Halt(issuer [32]byte, shard uint64, why string)
	// Waits reports whether the issuer can sign no CRL before officers activate its HSM, or ever again: a stale or
	// incomplete CRL is then not the server's fault.
	Waits(issuer [32]byte) bool
}

// SweepOptions configures a [Sweeper].
type SweepOptions struct {
	Every time.Duration // time between two checks of the front; default: 10 s
	Chunk uint64        // entries in one step; default: 1,024
	Round time.Duration // longest time that a round may take; default: 24 h
	CRLs  CRLs
	// Counts gives the HSMs' signature counts; it may be nil. lost are the intents that a crash left open.
	Counts func(lost map[uint64]bool) (CountsReading, error)
	// OnlyRows reports whether a violation is damage to rows that leaves the content of CRLs known. It may be nil.
	OnlyRows func(context.Context, *audit.Violation) bool
	// UnchangedSince reports whether nobody has written to the database since a time. It may be nil.
	UnchangedSince func(time.Time) bool
	Log            *slog.Logger
}

// Alarm is a promise that is currently broken.
type Alarm struct {
	Promise  string // a promise's number (see withPromise), "surplus", or "sweep" if the sweeper itself cannot work
	Index    uint64 // audit.NoIndex if it is not about one entry
	What     string
	Table    string // of the database, in which the fault lies; "": not known
	Since    time.Time
	Closed   bool  // the audit log is closed because of this finding
	OnlyRows bool  // it is still open for CRLs, and a repair is the remedy
	Err      error // set if an outage or a disk would explain the alarm: [audit.ErrUnavailable], [ErrOverdue] or [audit.ErrCorrupt]
}

// ErrOverdue means that a checkpoint or CRL that is due has not been signed, as when no HSM can sign.
var ErrOverdue = errors.New("a signature is overdue")

func (a Alarm) String() string { return a.Promise + ": " + a.Describe() }

// Describe says what is wrong, without the promise's number, which means nothing to an operator.
func (a Alarm) Describe() string {
	if a.Index == audit.NoIndex {
		return a.What
	}
	return fmt.Sprintf("entry %d: %s", a.Index, a.What)
}

// Sweep is the sweeper's progress.
type Sweep struct {
	Alarms []Alarm   // active, oldest first
	Swept  uint64    // entries below this one are checked
	At     time.Time // when the head was reached last; zero: not yet since the start
	Reread uint64    // entries that the round has reread
	Whole  time.Time // when the last round ended; zero: none since the start
}

// Sweeper checks the promises continuously while the server runs.
type Sweeper struct {
	ledger LiveLedger
	now    func() time.Time
	src    Snapshotter
	opt    SweepOptions
	log    *slog.Logger

	// Only the goroutine of Run uses the fields up to mu.
	front, round *verifier // nil when the pass has to begin again
	checked      time.Time // when the last check began that could read the database
	signedSize   uint64    // of the newest checkpoint at that time
	roundBegan   time.Time
	reread       time.Time // when the last complete round began
	reached      bool      // the front has been at the head
	tally        *Tally    // of the front
	archived     uint64    // number of entries that a pass has found in the archive
	segments     uint64    // number of archive segments that these entries are in
	seen         map[crlKey]crlSeen
	turn         int                  // position of the next CRLs to be read again
	overdue      map[uint64]time.Time // open intents that are too old, and when each was first noticed
	outages      [sweepJobs]outage    // since when each job has been unable to read
	roundTime    roundTime            // how long the end of a round has been awaited
	unlisted     map[string]time.Time // faults that the next CRL should fix, and when each was first noticed
	surplus      *surplusWatch
	witnesses    []*witnessFile
	countsError  string // the last error from reading the counts
	// Entries that are dated by a clock that jumps can look old or new, so waiting times begin when the sweeper notices something.
	awaited   uint64    // the size that a signed checkpoint must reach
	awaitedAt time.Time // since when
	counted   time.Time // the date of the newest entry that counts checkpoints and probes
	countedAt time.Time // when it was noticed

	mu    sync.Mutex
	state Sweep
	alive time.Time // when the last step began; zero: before Run
}

// crlSeen describes a CRL that was found good, so that it need not be read at every check.
type crlSeen struct {
	hash           [32]byte
	number, covers uint64
	changed        uint64    // index of the newest revocation in the shard
	next           time.Time // when to read it again in any case
}

// NewSweeper creates the sweeper of l.
func NewSweeper(l LiveLedger, src Snapshotter, opt SweepOptions) *Sweeper {
	if opt.Every == 0 {
		opt.Every = 10 * time.Second
	}
	if opt.Chunk == 0 {
		opt.Chunk = 1024
	}
	if opt.Round == 0 {
		opt.Round = 24 * time.Hour
	}
	if opt.Log == nil {
		opt.Log = l.Options().Log
	}

	s := &Sweeper{
		ledger:  l,
		src:     src,
		opt:     opt,
		log:     opt.Log,
		seen:    map[crlKey]crlSeen{},
		overdue: map[uint64]time.Time{},
		now:     l.Options().Now,
	}

	if j := l.Options().Journal; j != nil {
		s.witnesses = append(s.witnesses, &witnessFile{name: "the intent journal", path: j.Path()})
	}
	if d := l.Options().Decisions; d != nil {
		s.witnesses = append(s.witnesses, &witnessFile{name: "the decision journal", path: d.Path()})
	}
	if l.Options().Anchor != "" {
		s.witnesses = append(s.witnesses, &witnessFile{name: "the checkpoint anchor", path: l.Options().Anchor})
	}

	// Look at the files now, so that a file that is removed before the first check does not pass for a file that has yet to be created.
	for _, k := range s.witnesses {
		k.isIntact(l.Options().Journal)
	}

	return s
}

// State returns the sweeper's progress and active alarms.
func (s *Sweeper) State() Sweep {
	s.mu.Lock()
	defer s.mu.Unlock()

	out := s.state
	out.Alarms = slices.Clone(out.Alarms)

	// Something other than the sweeper may have closed the audit log, and that is an alarm too.
	if err := s.ledger.Broken(); err != nil && !s.hasClosed() {
		alarm := Alarm{Promise: "P1", Index: audit.NoIndex, What: err.Error(), Closed: true} // nothing can be recorded
		switch {
		case errors.Is(err, audit.ErrTampered):
			alarm.Promise = "P9"
		case errors.Is(err, audit.ErrCorrupt):
			alarm.Err = err
		}
		out.Alarms = append(out.Alarms, alarm)
	}

	// A database or a disk that neither answers nor fails would otherwise silence the sweeper.
	if !s.alive.IsZero() && time.Since(s.alive) > stuckFor {
		out.Alarms = append(out.Alarms, Alarm{
			Promise: "sweep",
			Index:   audit.NoIndex,
			What: "the promises have not been checked since " + s.alive.UTC().
				Format(time.RFC3339) + ": the sweeper is waiting for a response",
			Since: s.alive,
			Err:   audit.ErrUnavailable,
		})
	}

	return out
}

// heartbeat is called before each step, also within a check that never catches up with the writers.
func (s *Sweeper) heartbeat() {
	s.mu.Lock()
	s.alive = time.Now()
	s.mu.Unlock()

	s.timeRound()
}

// firstShare limits the sweeper to a quarter of its time until it has read all entries once.
const firstShare = 4

// Run sweeps until ctx is done.
func (s *Sweeper) Run(ctx context.Context) error {
	audit.Failpoint("sweep")

	var nextCheck, nextStep time.Time // of the front and of the round
	var nextFollow, lastStep time.Time
	for {
		s.heartbeat()
		now := time.Now()
		pause := time.Duration(0)
		switch {
		case !s.reached:
			// After a start the front catches up step by step, with pauses that leave the server most of the time.
			before := s.state.Swept
			s.advanceFront(ctx)
			pause = (firstShare - 1) * time.Since(now)
			if s.state.Swept == before {
				pause = s.opt.Every
			}
		case !now.Before(nextCheck) && !nextStep.Before(nextCheck):
			// If a step of the round is due too, the job that has waited longer goes first. Otherwise checks that take longer than their
			// interval would follow each other for ever, and no old entry would be read again.
			s.checkCurrent(ctx)
			nextCheck = now.Add(s.opt.Every)
		case !now.Before(nextStep):
			if !s.canRest(s.reread, lastStep, s.slowestPace()) {
				lastStep = now
				s.advanceRound(ctx)
			}
			nextStep = now.Add(s.pace())

		case !now.Before(nextFollow):
			wait := s.follow(ctx)
			nextFollow = time.Now().Add(wait)
		default:
			pause = min(time.Until(nextCheck), time.Until(nextStep), time.Until(nextFollow))
		}

		select {
		case <-ctx.Done():
			return nil
		case <-time.After(pause):
		}
	}
}

// Between two checks, the front follows a busy audit log in short steps.
const (
	followStep  = 128 // entries
	followPause = 500 * time.Millisecond
	followShare = 8 // following takes at most an eighth of the time
)

// follow moves the front by a short step if it is further behind than that, and returns how long to wait before the next. Reading all
// new entries at each check would take a whole core for up to a second, and the requests of that second would be the slowest by far.
//
// It never reaches the head, and no promise depends on it: the next check reads whatever is left.
func (s *Sweeper) follow(ctx context.Context) time.Duration {
	if s.front == nil || s.hasFinished() {
		return s.opt.Every
	}

	before := s.front.edge.Size()
	if s.ledger.Head().Size <= before+followStep {
		return followPause
	}

	began := time.Now()
	s.step(ctx, frontJob, followStep, nil)
	if s.front == nil || s.front.edge.Size() == before {
		return s.opt.Every
	}

	s.mu.Lock()
	s.state.Swept = s.front.edge.Size()
	s.mu.Unlock()
	return (followShare - 1) * time.Since(began)
}

// pace returns the time between two steps of the round. A small audit log is reread quickly; a large log, where every step is full, more
// slowly, so that an idle server stays idle.
func (s *Sweeper) pace() time.Duration {
	return min(s.opt.Every*time.Duration(min(1+s.roundSize()/10_000, 6)), s.slowestPace())
}

// roundSize returns the entries that a round reads. An archive segment takes one step.
func (s *Sweeper) roundSize() uint64 {
	size := s.ledger.Head().Size
	return size - min(size, s.archived) + s.segments*s.opt.Chunk
}

// slowestPace returns the time between two steps with which a round ends in time.
func (s *Sweeper) slowestPace() time.Duration {
	round := s.opt.Round
	if s.archived > 0 { // the live part may be only a day's entries, and the round must outrun the new entries
		round /= 4
	}
	return round / time.Duration(s.roundSize()/s.opt.Chunk+1)
}

// quietChecks is how many intervals the sweeper's reads can lie apart while nobody writes. Time alone can make a CRL stale.
const quietChecks = 6

// canRest reports whether a read of the database can wait for another interval, because nothing has changed since the rows were
// verified. The next read must follow the last one within longest.
func (s *Sweeper) canRest(verified, last time.Time, longest time.Duration) bool {
	if s.opt.UnchangedSince == nil || s.front == nil || len(s.State().Alarms) > 0 || len(s.unlisted) > 0 {
		return false
	}

	inTime := time.Since(last)+s.opt.Every < min(longest, quietChecks*s.opt.Every+s.opt.Every/2)
	atHead := s.front.edge.Size() == s.ledger.Head().Size
	return inTime && atHead && s.opt.UnchangedSince(verified)
}

// newPass returns a pass of the sweeper, positioned before entry 0. To save memory it keeps no serial numbers, and asks the database for
// the serial numbers that are not reserved. It checks no rows of revocations either, unless the round turns that on.
func newPass() *verifier {
	v := &verifier{open: map[uint64]openIntent{}, rows: newRows()}
	v.rows.serials = nil
	v.rows.revocations = nil
	return v
}

// checkNext checks the next entries, at most limit, against one snapshot of the database. It reports whether the pass has reached
// the head of that snapshot.
func (v *verifier) checkNext(ctx context.Context, src Source, limit uint64) (atHead bool, err error) {
	head, err := src.Ledger.Head(ctx)
	if err != nil {
		return false, fmt.Errorf("reading the head: %w", err)
	}
	v.src = src
	v.head = head

	from := v.edge.Size()
	to := min(from+limit, head.Size)
	if head.Size < from || head.Size == 0 {
		return false, violate(head.Size, "the audit log ends at %d but had %d entries: entries were cut off", head.Size, max(from, 1)).
			In("ledger_head")
	}

	if from == 0 {
		if err := v.readGenesis(ctx); err != nil {
			return false, err
		}
	}

	// Issuers may have been created since the last snapshot.
	if err := v.rows.loadIssuers(ctx, src); err != nil {
		return false, err
	}

	archiveSegment, archived, err := v.archivedAt(ctx)
	if err != nil {
		return false, err
	}
	if archived {
		if err := v.passBySummary(ctx, archiveSegment); err != nil {
			return false, err
		}
		return false, withPromise("P9", v.signers.checkNotes())
	}

	// Load the checkpoints of this step. Checkpoints that are not signed yet are read again in later steps.
	v.pending = v.pending[:0]
	if err := v.loadLateNotes(ctx, src); err != nil {
		return false, err
	}

	err = src.Ranges.CheckpointsBetween(ctx, from+1, to, func(size uint64, body, note string) error {
		if note == "" && head.Size-size < signedLate {
			v.unsigned = append(v.unsigned, unsignedRow{size, body})
		}
		return v.addStoredCheckpoint(size, body, note)
	})
	if err != nil {
		return false, err
	}

	slices.SortStableFunc(v.pending, func(a, b pendingCheckpoint) int { return cmp.Compare(a.Size, b.Size) })
	if err := checkReserved(ctx, src, from, to); err != nil {
		return false, err
	}
	if err := v.checkPage(ctx, from, to); err != nil {
		return false, err
	}

	// All entries that these notes cover have been read, so all keys that could have signed them are known.
	if err := v.signers.checkNotes(); err != nil {
		return false, withPromise("P9", err)
	}
	if to < head.Size {
		return false, nil
	}

	// No step loads a checkpoint beyond the head, although that is exactly what a truncation leaves.
	signed, err := signedSize(ctx, src)
	if err != nil {
		return false, err
	}
	if signed > head.Size {
		return false, violate(head.Size, "there is a checkpoint of %d entries, but the audit log ends at %d: entries were cut off",
			signed, head.Size).In("ledger_head")
	}

	// A row there with an older note would pass for the newest checkpoint from now on.
	err = src.Ranges.CheckpointsBetween(ctx, head.Size+1, math.MaxInt64, func(size uint64, _, _ string) error {
		return violate(head.Size, "there is a row for a checkpoint of %d entries, beyond the head", size).In("ledger_checkpoint")
	})
	if err != nil {
		return false, err
	}

	return true, v.checkHead()
}

// checkReserved checks that the certificates of the entries from..to-1 have their serials reserved.
func checkReserved(ctx context.Context, src Source, from, to uint64) error {
	return src.Ranges.Unreserved(ctx, from, to, func(done uint64, serial []byte) error {
		return withPromise("P4", violate(done, "serial %x is not reserved for the certificate that has it: it could be reused", serial).
			In("serial"))
	})
}

// unsignedRow is a checkpoint that was not signed yet when it was read.
type unsignedRow struct {
	size uint64
	body string
}

// signedLate is how many entries a checkpoint may lie behind the head, and still be expected to get its signature.
const signedLate = 4096

// loadLateNotes loads the notes of checkpoints that have been signed since a step read their rows. One of them may be the first that covers
// the generation of a key, without which that key's later notes would be mistaken for forgeries.
func (v *verifier) loadLateNotes(ctx context.Context, src Source) error {
	all := v.unsigned
	wait := all
	if len(wait) == 0 {
		return nil
	}
	v.unsigned = nil

	err := src.Ranges.CheckpointsBetween(ctx, wait[0].size, wait[len(wait)-1].size, func(size uint64, body, note string) error {
		for len(wait) > 0 && wait[0].size < size {
			wait = wait[1:]
		}
		if len(wait) == 0 || wait[0].size != size {
			return nil
		}

		was := wait[0]
		if note == "" {
			if v.head.Size-size < signedLate {
				v.unsigned = append(v.unsigned, was)
			}
			return nil
		}

		// The tree was checked against the body that the row had then, so the note must sign that very body.
		if body != was.body || !strings.HasPrefix(note, body) {
			return violate(size, "the row of its checkpoint contains a different checkpoint").In("ledger_checkpoint")
		}

		if _, err := v.signers.add(note); err != nil {
			return violate(size, "its checkpoint is not signed by the audit log's key: %v", err).In("ledger_checkpoint")
		}

		return nil
	})
	if err != nil {
		v.unsigned = all
	}

	return err
}

// signedSize returns the size of the newest signed checkpoint, 0 if there is none.
func signedSize(ctx context.Context, src Source) (uint64, error) {
	signed, err := src.Ranges.LastCheckpoint(ctx)
	if errors.Is(err, audit.ErrNotFound) {
		return 0, nil
	}
	if err != nil {
		return 0, fmt.Errorf("reading the newest checkpoint: %w", err)
	}
	_, after, _ := strings.Cut(signed, "\n")
	line, _, _ := strings.Cut(after, "\n")
	return strconv.ParseUint(line, 10, 63)
}

// step lets the front or the round check the next entries, and calls atHead in the same snapshot if it reaches the head. It sets
// that pass to nil if it must begin again.
func (s *Sweeper) step(ctx context.Context, job sweepJob, limit uint64, atHead func(Source) error) (reached bool) {
	pass := &s.front
	if job == roundJob {
		pass = &s.round
	}

	v := *pass
	before := v.edge.Size()
	err := s.src.Snapshot(ctx, func(src Source) (err error) {
		if reached, err = v.checkNext(ctx, src, limit); err != nil {
			return err
		}
		if reached && atHead != nil {
			return atHead(src)
		}
		return nil
	})

	var bad *audit.Violation
	switch {
	case errors.As(err, &bad):
		if closed := s.handleViolation(ctx, job, bad); !closed {
			*pass = nil
		}
		return false
	case errors.Is(err, errOvertaken):
		*pass = nil
		return false
	case err != nil:
		// An error in the middle of a step leaves the pass's state half updated, so it cannot be resumed.
		if v.edge.Size() != before || reached {
			*pass = nil
			job = job.wholePass()
		}
		if ctx.Err() == nil {
			s.noteUnreadable(job, err)
		}
		return false
	}

	s.archived, s.segments = max(s.archived, v.archived), max(s.segments, v.segments)
	if reached && job == roundJob {
		s.roundTime.spent = 0
	}

	s.noteReadable(job)
	if reached {
		s.noteReadable(job.wholePass())
	}
	return reached
}

// hasClosed reports whether a finding of the sweeper has closed the audit log. Only the sweeper's own goroutine may call it without s.mu.
func (s *Sweeper) hasClosed() bool {
	return slices.ContainsFunc(s.state.Alarms, func(a Alarm) bool { return a.Closed })
}

// hasFinished reports whether there is nothing left to find out about the entries. Other components that notice a change, such as the
// checkpointer, close the audit log without knowing which entry it is in, so the sweeper reads on until it can name it.
func (s *Sweeper) hasFinished() bool {
	err := s.ledger.Broken()
	if errors.Is(err, audit.ErrTampered) && !errors.Is(err, audit.ErrLost) {
		return s.hasClosed()
	}
	return err != nil
}

// advanceFront moves the front to the head, or by one step if it has not been there yet.
func (s *Sweeper) advanceFront(ctx context.Context) (reached bool) {
	for {
		if s.hasFinished() || ctx.Err() != nil {
			return false
		}

		s.heartbeat()
		if s.front == nil {
			s.tally = NewTally()
			s.tally.keep = tallyKeep
			s.tally.now = s.now
			s.front = newPass()
			s.front.tally = s.tally
			if s.surplus == nil { // findings are kept when the front restarts
				s.surplus = newSurplusWatch()
			}
			s.reached = false
		}

		before := s.front.edge.Size()
		reached = s.step(ctx, frontJob, s.opt.Chunk, func(src Source) error { return s.front.rows.approvals.checkPolicies(ctx, src) })
		if s.front == nil {
			return false
		}

		s.mu.Lock()
		s.state.Swept = s.front.edge.Size()
		if reached {
			s.state.At = time.Now()
		}
		s.mu.Unlock()

		if reached {
			s.reached = true
			return true
		}

		// Until the front has been at the head once, it takes one step for each call, so that Run can pace it.
		stalled := s.front.edge.Size() == before
		if !s.reached || stalled {
			return false
		}
	}
}

// advanceRound advances the round by one step.
func (s *Sweeper) advanceRound(ctx context.Context) {
	if s.hasFinished() {
		return
	}

	if s.round == nil {
		// The round checks the rows of revocations, and leaves the CRLs to the front.
		s.roundBegan = time.Now()
		s.round = newPass()
		s.round.rows.crls = nil
		s.round.rows.revocations = newRevocationHistory()
		s.round.rows.revocations.moving = true
	}

	ended := s.step(ctx, roundJob, s.opt.Chunk, func(src Source) error {
		n, table, err := src.Ledger.Beyond(ctx, s.round.head.Size)
		if err != nil {
			return fmt.Errorf("looking for rows beyond the head: %w", err)
		}
		if n > 0 {
			return violate(s.round.head.Size, "%d entries, tiles or revocations exist beyond the head", n).In(table + " or ledger_head")
		}

		at, err := src.Ledger.Recoveries(ctx)
		if err != nil {
			return fmt.Errorf("reading recoveries: %w", err)
		}

		if s.round.recovered, err = audit.ReadRecovered(ctx, src.Ledger, at); errors.Is(err, audit.ErrTampered) {
			return violate(0, "%v", err)
		} else if err != nil {
			return err
		}

		return s.round.checkRows(ctx)
	})

	s.mu.Lock()
	defer s.mu.Unlock()

	s.state.Reread = 0
	if s.round != nil {
		s.state.Reread = s.round.edge.Size()
	}
	if ended {
		s.round = nil
		s.reread = s.roundBegan
		s.state.Whole = time.Now()
	}
}

// checkCurrent is the periodic check. It reads the new entries, and then checks what must hold now: that intents get closed, the user lists
// and the witnesses are intact, the CRLs are current, and no HSM has signed more than is recorded.
func (s *Sweeper) checkCurrent(ctx context.Context) {
	// Read the HSMs' counts before the entries. An intent precedes its signature, so the entries then cover all that was counted.
	var counts CountsReading
	var countsErr error
	if s.opt.Counts != nil && s.tally != nil {
		counts, countsErr = s.opt.Counts(s.tally.Lost())
	}

	if s.canRest(s.checked, s.checked, s.opt.Round) {
		s.checkOpenIntents()
		s.checkWitnesses()
		s.checkCounts(counts, countsErr)
		return
	}

	began := time.Now()
	reached := s.advanceFront(ctx)
	if s.ledger.Broken() != nil || !reached {
		return
	}

	s.checkOpenIntents()
	renew := false
	err := s.src.Snapshot(ctx, func(src Source) (err error) {
		if err = s.front.rows.approvals.checkUserListsKept(ctx, src); err != nil {
			return err
		}
		if s.signedSize, err = signedSize(ctx, src); err != nil {
			return err
		}

		s.checkWitnesses()
		renew, err = s.checkRevocations(ctx, src)
		return err
	})

	var bad *audit.Violation
	switch {
	case errors.As(err, &bad):
		s.handleViolation(ctx, checkJob, bad)
		return
	case err == nil:
		s.noteReadable(checkJob)
		s.checked = began
	case ctx.Err() == nil:
		s.noteUnreadable(checkJob, err)
	}

	if renew && s.opt.CRLs != nil {
		if err := s.opt.CRLs.FreshCRLs(ctx); err != nil && ctx.Err() == nil {
			s.log.Error("a CRL that the sweeper found wrong could not be reissued", "err", err)
		}
	}

	s.checkCounts(counts, countsErr)
}

// How long each condition is tolerated before it raises an alarm.
const (
	openFor    = 2 * time.Minute   // an intent of this node; the HSM store closes what is left open within 40 s
	openOther  = 15 * time.Minute  // an intent of another node; the others close it if that node dies
	openMore   = time.Minute       // added to both from when the sweeper notices, as after a database outage
	lateFor    = time.Minute       // an entry that no signed checkpoint covers
	revokedFor = 30 * time.Second  // a revocation that is on no CRL
	unreadFor  = 5 * time.Minute   // the sweeper cannot read
	stuckFor   = 15 * time.Minute  // a step of the sweeper
	countedFor = 135 * time.Minute // no hourly entry that counts checkpoints and probes
)

// checkOpenIntents raises alarms for P1 (every use of a key is recorded): for an intent that stays open too long, and if the
// signatures that have no intent are no longer counted.
func (s *Sweeper) checkOpenIntents() {
	now := s.now()
	for i := range s.overdue {
		if _, open := s.front.open[i]; !open {
			delete(s.overdue, i)
		}
	}

	var bad []Alarm
	for i, in := range s.front.open {
		node, _ := in.leaf.Get(audit.TagNode)
		grace := openFor
		if string(node) != audit.Text(s.ledger.Node(), 1024) {
			grace = openOther
		}
		if now.Sub(in.leaf.Time) < grace {
			continue
		}

		if _, noticed := s.overdue[i]; !noticed {
			s.overdue[i] = now
		}
		if now.Sub(s.overdue[i]) >= openMore {
			bad = append(bad, Alarm{Promise: "P1", Index: i, What: "the intent is open and nothing closes it", Err: audit.ErrUnavailable})
		}
	}

	// Checkpoints and probes have no intents. An hourly entry counts them instead, and must keep coming.
	if s.countedAt.IsZero() || !s.counted.Equal(s.front.lastCounts) {
		s.counted = s.front.lastCounts
		s.countedAt = now
	}

	if now.Sub(s.countedAt) > countedFor {
		bad = append(bad, Alarm{
			Promise: "P1",
			Index:   audit.NoIndex,
			What:    "no entry counts the checkpoints and probes since " + s.counted.UTC().Format(time.RFC3339),
			Err:     audit.ErrUnavailable,
		})
	}

	slices.SortFunc(bad, func(a, b Alarm) int { return strings.Compare(a.String(), b.String()) })
	s.replaceAlarms("P1", bad)
}

// checkWitnesses raises alarms for P9 (changes to the audit log can be detected): if a file outside the database is no longer intact, or if
// new entries get no signed checkpoint.
func (s *Sweeper) checkWitnesses() {
	covered := s.signedSize

	var bad []Alarm
	for _, k := range s.witnesses {
		if !k.isIntact(s.ledger.Options().Journal) {
			bad = append(bad, Alarm{
				Promise: "P9",
				Index:   audit.NoIndex,
				What:    k.name + " was removed, replaced or truncated while the server was running",
			})
		}
	}

	if s.checkpointIsLate(covered, s.front.edge.Size()) {
		what := "no signed checkpoint covers it and what follows, since " + s.awaitedAt.UTC().Format(time.RFC3339)
		bad = append(bad, Alarm{Promise: "P9", Index: covered, What: what, Err: ErrOverdue})
	}

	s.replaceAlarms("P9", bad)
}

// checkpointIsLate reports whether entries that an earlier check saw have waited too long for a signed checkpoint.
func (s *Sweeper) checkpointIsLate(covered, size uint64) bool {
	if covered >= s.awaited {
		s.awaited = size
		s.awaitedAt = s.now()
		return false
	}
	return s.now().Sub(s.awaitedAt) >= lateFor
}

// checkCounts checks the HSMs' signature counts against the audit log.
func (s *Sweeper) checkCounts(r CountsReading, err error) {
	// If the counts cannot be read, earlier findings remain. The error may name paths, and alarms are public, so it is only logged.
	if err != nil {
		if s.countsError != err.Error() {
			s.log.Error("the HSMs' counts cannot be read", "err", err)
		}
		s.countsError = err.Error()
		s.replaceAlarms("surplus", append(s.surplus.found(),
			Alarm{Promise: "surplus", Index: audit.NoIndex, What: "the HSMs' counts cannot be read; the log says why"}))
		return
	}

	s.countsError = ""
	s.replaceAlarms("surplus", s.surplus.alarms(s.tally, r))
}

// handleViolation raises an alarm and closes the audit log, so that nothing is signed on top of entries that have changed. It reports
// whether it did.
//
// The stop is kept in memory only. After a restart the server signs again until the sweeper has found the violation again, which takes
// seconds in a log of a million entries. OCSP responses that were signed earlier are still served during the stop. Until the sweeper
// reaches a modified entry, lists of the audit log can show it.
func (s *Sweeper) handleViolation(ctx context.Context, job sweepJob, v *audit.Violation) (closed bool) {
	// A failover that has lost entries looks like a violation, but is left to the sequencer. That can write nothing more, and its
	// next poll stops the server and names the cause.
	if s.ledger.Options().Shared {
		known := s.ledger.Head() // read before the snapshot, which must therefore contain it
		err := s.src.Snapshot(ctx, func(src Source) error { return audit.CheckHeadStored(ctx, src.Ledger, known) })
		if errors.Is(err, audit.ErrLost) {
			s.noteUnreadable(job, err)
			return false
		}
	}

	a := Alarm{Promise: v.Promise, Index: v.Index, What: v.Finding(), Table: v.Table, Closed: true}
	if a.Promise == "" {
		a.Promise = "P9"
	}
	s.raise(a)
	s.ledger.Halt(fmt.Errorf("%w: %s", audit.ErrTampered, a))

	// Clients reject every certificate once its CRL has expired, which would turn one lost row into an outage.
	if s.opt.OnlyRows != nil && s.opt.OnlyRows(ctx, v) && s.ledger.ContinueCRLs() {
		s.mu.Lock()
		s.state.Alarms[len(s.state.Alarms)-1].OnlyRows = true
		s.mu.Unlock()
	}
	return true
}

// replaceAlarms replaces the alarms of a promise that did not close the audit log with the alarms that are found now.
func (s *Sweeper) replaceAlarms(promise string, now []Alarm) {
	keep := map[string]bool{}
	for _, a := range now {
		keep[a.String()] = true
		s.raise(a)
	}

	s.mu.Lock()
	defer s.mu.Unlock()

	s.state.Alarms = slices.DeleteFunc(s.state.Alarms, func(a Alarm) bool {
		if a.Promise != promise || a.Closed {
			return false
		}

		over := !keep[a.String()]
		if over {
			s.log.Info("an alarm has cleared or changed", "promise", a.Promise, "what", a.String())
		}
		return over
	})
}

// raise adds an alarm and logs it once.
func (s *Sweeper) raise(a Alarm) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if slices.ContainsFunc(s.state.Alarms, func(b Alarm) bool { return a.String() == b.String() }) {
		return
	}
	a.Since = time.Now()
	s.state.Alarms = append(s.state.Alarms, a)
	s.log.Error("ALARM: "+a.String(), "promise", a.Promise, "closed", a.Closed)
}

// RunRound is an alternative to Run that measures the sweeper: it makes the first round without pauses, until the round ends or raises an
// alarm. It returns the reason if the audit log is closed.
func (s *Sweeper) RunRound(ctx context.Context) error {
	for ctx.Err() == nil {
		ended := !s.state.Whole.IsZero()
		if ended || len(s.state.Alarms) > 0 {
			break
		}
		s.advanceRound(ctx)
	}
	return s.ledger.Broken()
}
