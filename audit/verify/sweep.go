package verify

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"chancery/audit"
)

// The sweeper does in small steps, beside the running server, what [Ledger] does at once. Two passes go through the entries:
// the front has read everything and follows the head, so that a new entry is checked within one interval; the round reads
// everything once more from 0, slowly, so that old entries that someone changed are found within a day. A round that has
// reached the head also checks the rows of the database against the entries, and another begins.

// LiveLedger is the running ledger that the sweeper watches, and halts when it finds a violation. An [audit.Ledger] is one.
type LiveLedger interface {
	Head() audit.Head
	Node() string
	Options() audit.Options
	Broken() error
	Halt(error)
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
	Every time.Duration // between two checks; 0: 10 s
	Chunk uint64        // entries of one step; 0: 1,024
	Round time.Duration // within which all entries are read again, at the latest; 0: 24 h
	CRLs  CRLs
	// Counts gives the HSMs' signature counts; it may be nil. lost are the intents that a crash left open.
	Counts func(lost map[uint64]bool) (CountsReading, error)
	Log    *slog.Logger
}

// Alarm is a promise that is currently broken.
type Alarm struct {
	Promise string // P1 … P9, "surplus", "sweep"
	Index   uint64 // audit.NoIndex if it is not about one entry
	What    string
	Since   time.Time
	Closed  bool // the ledger is closed because of it
}

func (a Alarm) String() string {
	s := a.Promise + ": "
	if a.Index != audit.NoIndex {
		s += fmt.Sprintf("entry %d: ", a.Index)
	}
	return s + a.What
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

	front, round *verifier // only Run
	reached      bool      // the front has been at the head
	tally        *Tally    // of the front
	archived     uint64    // entries that a pass has found in the archive
	stretches    uint64    // … and in how many stretches
	seen         map[crlKey]crlSeen
	turn         int                  // of the CRLs that are read again
	old          map[uint64]time.Time // open intents that are too old, and when first noticed
	failed       time.Time            // since when the database has been unreadable
	unlisted     map[string]time.Time // what a CRL lacks, and when first noticed
	surplus      *surplusWatch
	kept         []*keptFile
	unread       string // the last error from reading the counts
	// Entries that are dated by a clock that jumps can look old or new, so waiting times begin when the sweeper notices something.
	awaited   uint64    // the size that a signed checkpoint must reach
	awaitedAt time.Time // since when
	counted   time.Time // the date of the newest entry that counts checkpoints and probes
	countedAt time.Time // when it was noticed

	mu    sync.Mutex
	state Sweep
	alive time.Time // when the last step began; zero: before Run
}

// crlSeen is what was inspected last, so that a CRL is read once.
type crlSeen struct {
	hash           [32]byte
	number, covers uint64
	changed        uint64 // leaf of the newest revocation in the shard
	next           time.Time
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
		ledger: l,
		src:    src,
		opt:    opt,
		log:    opt.Log,
		seen:   map[crlKey]crlSeen{},
		old:    map[uint64]time.Time{},
		now:    l.Options().Now,
	}

	if j := l.Options().Journal; j != nil {
		s.kept = append(s.kept, &keptFile{name: "the intent journal", path: j.Path()})
	}
	if d := l.Options().Decisions; d != nil {
		s.kept = append(s.kept, &keptFile{name: "the decision journal", path: d.Path()})
	}
	if l.Options().Anchor != "" {
		s.kept = append(s.kept, &keptFile{name: "the checkpoint anchor", path: l.Options().Anchor})
	}

	for _, k := range s.kept {
		k.isIntact(l.Options().Journal.Trims) // a file that is removed before the first sweep must not pass for one that is not there yet
	}

	return s
}

// State returns the sweeper's progress and active alarms.
func (s *Sweeper) State() Sweep {
	s.mu.Lock()
	defer s.mu.Unlock()

	out := s.state
	out.Alarms = slices.Clone(out.Alarms)

	if err := s.ledger.Broken(); err != nil && !s.hasClosed() {
		promise := "P1" // nothing can be recorded
		if errors.Is(err, audit.ErrTampered) {
			promise = "P9"
		}
		out.Alarms = append(out.Alarms, Alarm{Promise: promise, Index: audit.NoIndex, What: err.Error(), Closed: true})
	}

	if !s.alive.IsZero() && time.Since(s.alive) > stuckFor { // a database, or a disk, that neither answers nor fails
		out.Alarms = append(out.Alarms, Alarm{
			Promise: "sweep",
			Index:   audit.NoIndex,
			What: "the promises have not been checked since " + s.alive.UTC().
				Format(time.RFC3339) + ": the sweeper is waiting for a response",
			Since: s.alive,
		})
	}

	return out
}

func (s *Sweeper) heartbeat() {
	s.mu.Lock()
	s.alive = time.Now()
	s.mu.Unlock()
}

// firstShare is the share of its time that the sweeper works until it has read all
// entries once: a quarter.
const firstShare = 4

// Run sweeps until ctx is done.
func (s *Sweeper) Run(ctx context.Context) error {
	var look, step time.Time // when the next is due
	for {
		s.heartbeat()
		now := time.Now()
		pause := time.Duration(0)
		switch {
		case !s.reached: // a share of the time until all entries are read once
			before := s.state.Swept
			s.advanceFront(ctx)
			pause = (firstShare - 1) * time.Since(now)
			if s.state.Swept == before {
				pause = s.opt.Every
			}
		case !now.Before(look):
			s.checkCurrent(ctx)
			look = now.Add(s.opt.Every)
		case !now.Before(step):
			s.advanceRound(ctx)
			step = now.Add(s.pace())
		default:
			pause = min(time.Until(look), time.Until(step))
		}

		select {
		case <-ctx.Done():
			return nil
		case <-time.After(pause):
		}
	}
}

// pace returns the time between two steps of the round. A small ledger is reread quickly; a large one, where every step is a
// full one, more slowly, so that an idle server stays idle.
func (s *Sweeper) pace() time.Duration {
	size := s.ledger.Head().Size
	size = size - min(size, s.archived) + s.stretches*s.opt.Chunk // a stretch takes one step
	round := s.opt.Round
	if s.archived > 0 { // the live part may be only a day's entries, and the round must outrun the new ones
		round /= 4
	}
	return min(s.opt.Every*time.Duration(min(1+size/10_000, 6)), round/time.Duration(size/s.opt.Chunk+1))
}

// newPass begins with entry 0. Serials are not kept in memory: the source finds those
// that are not reserved. Revocations are checked against their rows by the round.
func newPass() *verifier {
	v := &verifier{open: map[uint64]openIntent{}, rows: newRows()}
	v.rows.serials, v.rows.past = nil, nil
	return v
}

// feed checks the next entries, limit at most, against one snapshot of the database and reports whether the pass has reached
// its head.
func (v *verifier) feed(ctx context.Context, src Source, limit uint64) (atHead bool, err error) {
	head, err := src.Ledger.Head(ctx)
	if err != nil {
		return false, err
	}
	v.src, v.head = src, head

	from := v.edge.Size()
	to := min(from+limit, head.Size)
	if head.Size < from || head.Size == 0 {
		return false, violate(head.Size, "the ledger ends at %d but had %d entries: entries were cut off", head.Size, max(from, 1))
	}

	if from == 0 {
		if err := v.genesis(ctx); err != nil {
			return false, err
		}
	}

	if err := v.rows.loadIssuers(ctx, src); err != nil {
		return false, err
	}

	stretch, archived, err := v.archivedAt(ctx)
	if err != nil {
		return false, err
	}
	if archived {
		return false, v.skim(ctx, stretch)
	}

	v.marks = v.marks[:0]
	if err := v.signedSince(ctx, src); err != nil {
		return false, err
	}

	err = src.Ranges.CheckpointsBetween(ctx, from+1, to, func(size uint64, body, note string) error {
		if note == "" && head.Size-size < signedLate {
			v.unsigned = append(v.unsigned, unsignedRow{size, body})
		}
		return v.storedCheckpoint(size, body, note)
	})
	if err != nil {
		return false, err
	}

	slices.SortStableFunc(v.marks, func(a, b mark) int { return cmp.Compare(a.Size, b.Size) })
	if err := checkReserved(ctx, src, from, to); err != nil {
		return false, err
	}
	if err := v.page(ctx, from, to); err != nil {
		return false, err
	}

	if err := v.signers.checkNotes(); err != nil { // every entry that generates on these notes has been read
		return false, withPromise("P9", err)
	}
	if to < head.Size {
		return false, nil
	}

	if signed, err := signedSize(ctx, src); err != nil || signed > head.Size {
		if err != nil {
			return false, err
		}
		return false, violate(head.Size, "there is a checkpoint of %d entries, but the ledger ends at %d: entries were cut off",
			signed, head.Size)
	}

	return true, v.checkHead()
}

// checkReserved checks that the certificates of the entries from..to-1 have their serials reserved.
func checkReserved(ctx context.Context, src Source, from, to uint64) error {
	return src.Ranges.Unreserved(ctx, from, to, func(done uint64, serial []byte) error {
		return withPromise("P4", violate(done, "serial %x is not reserved for the certificate that has it: it could be reused", serial))
	})
}

// unsignedRow is a checkpoint that was not signed yet when it was read.
type unsignedRow struct {
	size uint64
	body string
}

// signedLate is how far behind the head a checkpoint may be that is still being signed.
const signedLate = 4096

// signedSince loads the notes of checkpoints that have been signed since a step read their rows: one of them may be the first
// that covers the generation of a key.
func (v *verifier) signedSince(ctx context.Context, src Source) error {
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
		if body != was.body || !strings.HasPrefix(note, body) { // the tree was checked against that body
			return violate(size, "the row of its checkpoint contains a different checkpoint")
		}

		if _, err := v.signers.add(note); err != nil {
			return violate(size, "its checkpoint is not signed by the ledger's key: %v", err)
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
		return 0, err
	}
	_, after, _ := strings.Cut(signed, "\n")
	line, _, _ := strings.Cut(after, "\n")
	return strconv.ParseUint(line, 10, 63)
}

// step lets a pass check the next entries, and calls atHead at the head. A pass that was interrupted in the middle of either
// begins again.
func (s *Sweeper) step(ctx context.Context, pass **verifier, limit uint64, atHead func(Source) error) (reached bool) {
	v := *pass
	before := v.edge.Size()
	err := s.src.Snapshot(ctx, func(src Source) (err error) {
		if reached, err = v.feed(ctx, src, limit); err == nil && reached && atHead != nil {
			err = atHead(src)
		}
		return err
	})

	var bad *audit.Violation
	switch {
	case errors.As(err, &bad):
		if closed := s.violated(ctx, bad); !closed {
			*pass = nil
		}
		return false
	case errors.Is(err, errOvertaken):
		*pass = nil
		return false
	case err != nil:
		if v.edge.Size() != before || reached {
			*pass = nil
		}
		if ctx.Err() == nil {
			s.unreadable(err)
		}
		return false
	}

	s.archived, s.stretches = max(s.archived, v.archived), max(s.stretches, v.stretches)
	s.failed = time.Time{}
	s.clear("sweep")
	return reached
}

// hasClosed reports whether a finding of the sweeper has closed the ledger. Only the sweeper's own goroutine may call it without s.mu.
func (s *Sweeper) hasClosed() bool {
	return slices.ContainsFunc(s.state.Alarms, func(a Alarm) bool { return a.Closed })
}

// hasFinished reports whether there is nothing left to find out about the entries. Others that notice a change, such as the
// checkpointer, close the ledger without knowing which entry it is in, so the sweeper reads on until it can name it.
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
			s.front, s.tally = newPass(), NewTally()
			s.front.tally = s.tally
			s.tally.keep, s.tally.now = tallyKeep, s.now
			if s.surplus == nil { // findings are kept when the front restarts
				s.surplus = newSurplusWatch()
			}
			s.reached = false
		}

		before := s.front.edge.Size()
		reached = s.step(ctx, &s.front, s.opt.Chunk, func(src Source) error { return s.front.rows.approvals.checkPolicies(ctx, src) })
		if s.front == nil {
			return false
		}

		s.mu.Lock()
		s.state.Swept = s.front.edge.Size()
		if reached {
			s.state.At = time.Now()
		}
		s.mu.Unlock()
		s.reached = s.reached || reached
		if reached || !s.reached || s.front.edge.Size() == before {
			return reached
		}
	}
}

// advanceRound advances the round by one step.
func (s *Sweeper) advanceRound(ctx context.Context) {
	if s.hasFinished() {
		return
	}

	if s.round == nil {
		s.round = newPass()
		s.round.rows.crls, s.round.rows.past = nil, newRevocationHistory()
		s.round.rows.past.moving = true
	}

	ended := s.step(ctx, &s.round, s.opt.Chunk, func(src Source) error {
		n, err := src.Ledger.Beyond(ctx, s.round.head.Size)
		if err == nil && n > 0 {
			err = violate(s.round.head.Size, "%d entries, tiles or revocations exist beyond the head", n)
		}
		if err != nil {
			return err
		}

		at, err := src.Ledger.Recoveries(ctx)
		if err != nil {
			return err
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
		s.round, s.state.Whole = nil, time.Now()
	}
}

// checkCurrent checks new entries, and state that entries do not record.
func (s *Sweeper) checkCurrent(ctx context.Context) {
	var counts CountsReading
	var countsErr error
	if s.opt.Counts != nil && s.tally != nil { // before the entries: what is counted has its intent by then
		counts, countsErr = s.opt.Counts(s.tally.Lost())
	}

	reached := s.advanceFront(ctx)
	if s.ledger.Broken() != nil || !reached {
		return
	}

	s.checkOpenIntents()
	renew := false
	err := s.src.Snapshot(ctx, func(src Source) (err error) {
		if err = s.front.rows.approvals.checkRostersKept(ctx, src); err != nil {
			return err
		}
		if err = s.checkWitnesses(ctx, src); err == nil {
			renew, err = s.checkRevocations(ctx, src)
		}
		return err
	})

	var bad *audit.Violation
	if errors.As(err, &bad) {
		s.violated(ctx, bad)
		return
	}
	if err != nil && ctx.Err() == nil {
		s.unreadable(err)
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
	openFor    = 2 * time.Minute  // an intent of this node; the HSM store closes what is left open within 40 s
	openOther  = 15 * time.Minute // an intent of another node; the others close it if that node dies
	openMore   = time.Minute      // … plus a grace period after a database outage
	lateFor    = time.Minute      // the newest checkpoint
	revokedFor = 30 * time.Second // a revocation that is on no CRL
	unreadFor  = 5 * time.Minute  // the sweeper cannot read
	stuckFor   = 15 * time.Minute // a step of the sweeper
	countedFor = 135 * time.Minute
)

// checkOpenIntents checks that intents get closed: this node's by itself, other nodes' by them or by us (P1).
func (s *Sweeper) checkOpenIntents() {
	now := s.now()
	for i := range s.old {
		if _, open := s.front.open[i]; !open {
			delete(s.old, i)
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

		if _, noticed := s.old[i]; !noticed {
			s.old[i] = now
		}
		if now.Sub(s.old[i]) >= openMore {
			bad = append(bad, Alarm{Promise: "P1", Index: i, What: "the intent is open and nothing closes it"})
		}
	}

	if s.countedAt.IsZero() || !s.counted.Equal(s.front.counts) {
		s.counted, s.countedAt = s.front.counts, now
	}

	if now.Sub(s.countedAt) > countedFor {
		bad = append(bad, Alarm{
			Promise: "P1",
			Index:   audit.NoIndex,
			What:    "no entry counts the checkpoints and probes since " + s.counted.UTC().Format(time.RFC3339),
		})
	}

	slices.SortFunc(bad, func(a, b Alarm) int { return strings.Compare(a.String(), b.String()) })
	s.replaceAlarms("P1", bad)
}

// keptFile is a file that only grows.
type keptFile struct {
	name, path string
	seen       os.FileInfo
	size       [2]int64 // at the last two checks: a write truncated after a full disk was visible in at most one of them
	gone       bool
	trims      uint64 // at the last check
}

// isIntact reports whether the file is unchanged apart from appends, and from the ledger's own trimming. A loss is remembered
// until a restart.
func (k *keptFile) isIntact(trims func() uint64) (intact bool) {
	before := trims()
	now, err := os.Stat(k.path)
	if before%2 == 1 || before != trims() {
		return !k.gone
	}
	if before != k.trims && err == nil {
		k.trims, k.seen, k.size = before, nil, [2]int64{}
	}
	if err != nil && k.seen == nil {
		return true // not there yet
	}

	k.gone = k.gone || err != nil || k.seen != nil && !os.SameFile(now, k.seen) || now.Size() < min(k.size[0], k.size[1])
	if err == nil {
		k.seen, k.size = now, [2]int64{k.size[1], now.Size()}
	}

	return !k.gone
}

// checkWitnesses checks that a signed checkpoint covers the ledger, and the files outside the database are intact (P9).
func (s *Sweeper) checkWitnesses(ctx context.Context, src Source) error {
	covered, err := signedSize(ctx, src)
	if err != nil {
		return err
	}

	var bad []Alarm
	for _, k := range s.kept {
		if !k.isIntact(s.ledger.Options().Journal.Trims) {
			bad = append(bad, Alarm{
				Promise: "P9",
				Index:   audit.NoIndex,
				What:    k.name + " was removed, replaced or truncated while the server was running",
			})
		}
	}

	if s.checkpointIsLate(covered, s.front.edge.Size()) {
		what := "no signed checkpoint covers it and what follows, since " + s.awaitedAt.UTC().Format(time.RFC3339)
		bad = append(bad, Alarm{Promise: "P9", Index: covered, What: what})
	}

	s.replaceAlarms("P9", bad)
	return nil
}

// checkpointIsLate reports whether entries that an earlier check saw have waited too long for a signed checkpoint.
func (s *Sweeper) checkpointIsLate(covered, size uint64) bool {
	if covered >= s.awaited {
		s.awaited, s.awaitedAt = size, s.now()
		return false
	}
	return s.now().Sub(s.awaitedAt) >= lateFor
}

// checkCounts checks the HSMs' signature counts against the ledger.
func (s *Sweeper) checkCounts(r CountsReading, err error) {
	if err != nil { // earlier findings remain
		if s.unread != err.Error() { // paths are for the log alone: alarms are public
			s.log.Error("the HSMs' counts cannot be read", "err", err)
		}
		s.unread = err.Error()
		s.replaceAlarms("surplus", append(s.surplus.found(),
			Alarm{Promise: "surplus", Index: audit.NoIndex, What: "the HSMs' counts cannot be read; the log says why"}))
		return
	}

	s.unread = ""
	s.replaceAlarms("surplus", s.surplus.alarms(s.tally, r))
}

// violated closes the ledger: nothing is signed on top of entries that have changed. If a failover has lost entries that this
// node knows, that is left to the sequencer: it can write nothing, and its poll stops the server within a second and names the cause.
func (s *Sweeper) violated(ctx context.Context, v *audit.Violation) (closed bool) {
	if s.ledger.Options().Shared {
		known := s.ledger.Head() // before the snapshot, which must therefore contain it
		err := s.src.Snapshot(ctx, func(src Source) error { return audit.CheckHeadStored(ctx, src.Ledger, known) })
		if errors.Is(err, audit.ErrLost) {
			s.unreadable(err)
			return false
		}
	}

	a := Alarm{Promise: v.Promise, Index: v.Index, What: v.What, Closed: true}
	if a.Promise == "" {
		a.Promise = "P9"
	}
	s.raise(a)
	s.ledger.Halt(fmt.Errorf("%w: %s", audit.ErrTampered, a))
	return true
}

// unreadable raises an alarm when the sweeper has been unable to read for too long.
func (s *Sweeper) unreadable(err error) {
	now := time.Now()
	if s.failed.IsZero() {
		s.failed = now
	}
	if now.Sub(s.failed) < unreadFor {
		s.log.Warn("the sweeper could not read the ledger; retrying", "err", err)
		return
	}

	s.replaceAlarms("sweep", []Alarm{
		{
			Promise: "sweep",
			Index:   audit.NoIndex,
			What:    "the promises have not been checked since " + s.failed.UTC().Format(time.RFC3339) + ": the ledger cannot be read",
		},
	})
}

// replaceAlarms replaces the alarms of a promise that did not close the ledger by those that
// are found now.
func (s *Sweeper) replaceAlarms(promise string, now []Alarm) {
	keep := map[string]bool{}
	for _, a := range now {
		keep[a.String()] = true
		s.raise(a)
	}

	s.mu.Lock()
	defer s.mu.Unlock()

	s.state.Alarms = slices.DeleteFunc(s.state.Alarms, func(a Alarm) bool {
		over := a.Promise == promise && !a.Closed && !keep[a.String()]
		if over {
			s.log.Info("an alarm has cleared or changed", "promise", a.Promise, "what", a.String())
		}
		return over
	})
}

func (s *Sweeper) clear(promise string) { s.replaceAlarms(promise, nil) }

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

// RunRound is an alternative to Run that measures the sweeper: it makes the first round without pauses,
// until the round ends or raises an alarm. It returns the reason if the ledger is closed.
func (s *Sweeper) RunRound(ctx context.Context) error {
	for s.state.Whole.IsZero() && len(s.state.Alarms) == 0 && ctx.Err() == nil {
		s.advanceRound(ctx)
	}
	return s.ledger.Broken()
}
