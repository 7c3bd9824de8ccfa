package archiver

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"time"

	"chancery/audit"
	"chancery/audit/archive"
	"chancery/internal/safefile"
)

// rereadEvery is how often one archive segment is read again, to detect damage before somebody needs it.
const rereadEvery = time.Hour

// check reads the archive segments that this node has not checked yet. The sweeper trusts their summaries, and anyone who can write to the
// database could have invented a segment.
func (a *Archiver) check(ctx context.Context) error {
	for next := a.checked; ; {
		s, err := a.Storage.SegmentAt(ctx, next)
		if errors.Is(err, audit.ErrNotFound) {
			return nil
		}
		if err != nil {
			return err
		}

		if s.To > a.tried {
			if err := a.checkSegment(ctx, s); err != nil {
				return err
			}
			a.tried = s.To
		}

		if a.isUnverified(s) || a.checked != s.From {
			next = max(s.To, a.tried)
			continue
		}
		if err := a.noteChecked(s); err != nil {
			return err
		}
		next = s.To
	}
}

// watch checks that the store can be used, and reads the archive segments again that are or may be damaged.
func (a *Archiver) watch(ctx context.Context) error {
	newest, err := a.Storage.Newest(ctx)
	if errors.Is(err, audit.ErrNotFound) {
		if a.labelled {
			return a.checkStore(ctx)
		}
		return a.label(ctx)
	}
	if err != nil {
		return err
	}

	err = a.Files.Present(ctx, newest.Record)
	if errors.Is(err, archive.ErrElsewhere) { // going on here would split the archive
		return err
	}
	if err != nil && !archive.IsDamage(err) {
		return err
	}
	if err := a.label(ctx); err != nil {
		return err
	}

	for _, suspect := range a.Files.TakeSuspects() {
		a.noteDamage(suspect.From, suspect)
	}

	return a.retryDamaged(ctx)
}

// label names the audit log in the store, once for each place. Before the first archive segment, only that tells the store from its mount
// point.
func (a *Archiver) label(ctx context.Context) error {
	if a.After == 0 || a.labelled {
		return nil
	}
	if err := a.Files.Label(ctx, a.Ledger.ID(), a.Ledger.Origin()); err != nil {
		return err
	}

	if a.checked == 0 {
		if err := safefile.Write(a.Checked, a.labelledLine(), 0o600); err != nil {
			return fmt.Errorf("noting where the archive is: %w", err)
		}
	}

	a.labelled = true
	return nil
}

// labelledLine is the last line of [Config.Checked], and the only one before the first archive segment.
func (a *Archiver) labelledLine() []byte {
	ledger := a.Ledger.ID()
	return fmt.Appendf(nil, checkedLine, 0, audit.Digest("archive", append(ledger[:], a.Place...)))
}

// store runs what writes to the store. A store that lacks the label or the newest archive segment is the wrong store, or is not mounted.
// That is asked afterwards too, because the caller is about to delete the original.
func (a *Archiver) store(ctx context.Context, write func() error) error {
	if err := a.checkStore(ctx); err != nil {
		return err
	}
	if err := write(); err != nil {
		return err
	}
	return a.checkStore(ctx)
}

// claimStore claims the work, unless the store is the wrong one: other nodes may have the right one.
func (a *Archiver) claimStore(ctx context.Context) error {
	if err := a.checkStore(ctx); err != nil {
		return err
	}
	return a.claim(ctx)
}

func (a *Archiver) checkStore(ctx context.Context) error {
	newest, err := a.Storage.Newest(ctx)
	if errors.Is(err, audit.ErrNotFound) {
		return a.Files.CheckLabel(ctx, a.Ledger.ID())
	}
	if err != nil {
		return err
	}
	return a.Files.Present(ctx, newest.Record)
}

// checkSegment reads an archive segment. A missing or altered file is noted. A copy that is as it was announced, and yet is not what the
// audit log or its summary say, closes the audit log.
func (a *Archiver) checkSegment(ctx context.Context, s archive.Segment) error {
	err := a.verifyCopy(ctx, s.Record)
	if s.To > a.checked {
		a.noteUnverified(s, err)
	}
	if err == nil {
		_, err = a.Files.Fresh().Personal(ctx, s)
	}

	var violation *audit.Violation
	switch {
	case err == nil || archive.IsDamage(err):
		a.noteDamage(s.From, err)
		return nil
	case errors.Is(err, archive.ErrNoStore): // this error does not close the audit log, because nodes get the setting one at a time
		a.noteDamage(s.From, err)
	case errors.As(err, &violation), errors.Is(err, audit.ErrTampered):
		a.Ledger.Halt(fmt.Errorf("%w: %w", audit.ErrTampered, err))
	}

	return err
}

// failure is why an archive segment could not be read, and since when.
type failure struct {
	err   error
	since time.Time
}

// unavailableFor is how long a store may be out of reach before an archive segment that was never checked raises an alarm. It cannot be
// excused for ever: some buckets refuse a request for a missing file, rather than say that it is missing.
const unavailableFor = 15 * time.Minute

func (f failure) isAlarming(now time.Time) bool {
	return archive.IsDamage(f.err) || errors.Is(f.err, archive.ErrNoStore) || now.Sub(f.since).Abs() >= unavailableFor
}

// noteUnverified records why the first check of an archive segment has failed, or with nil that it has passed.
func (a *Archiver) noteUnverified(s archive.Segment, err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if err == nil {
		delete(a.unverified, s.From)
		return
	}
	a.unverified[s.From] = failure{err, cmp.Or(a.unverified[s.From].since, a.now())}
}

func (a *Archiver) isUnverified(s archive.Segment) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.unverified[s.From].err != nil
}

// noteDamage records what is wrong with an archive segment, or with nil that nothing is.
func (a *Archiver) noteDamage(from uint64, damage error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if damage == nil {
		delete(a.damaged, from)
		return
	}
	if a.damaged[from] == nil {
		a.Log.Error("ALARM: " + damage.Error())
	}
	a.damaged[from] = damage
}

func (a *Archiver) isDamaged(s archive.Segment) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.damaged[s.From] != nil
}

// retryDamaged reads damaged archive segments again, up to the first that still is.
func (a *Archiver) retryDamaged(ctx context.Context) error {
	a.mu.Lock()
	damaged := slices.Sorted(maps.Keys(a.damaged))
	a.mu.Unlock()

	for _, from := range damaged {
		s, err := a.Storage.SegmentAt(ctx, from)
		if err != nil {
			return err
		}
		if err := a.checkSegment(ctx, s); err != nil {
			return err
		}
		if a.isDamaged(s) {
			break
		}
	}

	return nil
}

// rereadOne checks an archive segment again. It is chosen at random, so that restarts do not keep any segment from its turn.
//
// The server finds damage only in the segments that it happens to read. The verifiers read all segments.
func (a *Archiver) rereadOne(ctx context.Context) error {
	if a.checked == 0 || time.Since(a.reread) < rereadEvery {
		return nil
	}

	s, err := a.Storage.SegmentAt(ctx, rand.Uint64N(a.checked))
	if err != nil {
		return err
	}
	if err := a.checkSegment(ctx, s); err != nil {
		return err
	}

	a.reread = time.Now()
	return nil
}

// checkedLine is the first line of [Config.Checked]: the end of an archive segment, and the digest of its record.
const checkedLine = "%d %x\n"

func (a *Archiver) noteChecked(s archive.Segment) error {
	if err := safefile.Write(a.Checked, append(checkedUpTo(s), a.labelledLine()...), 0o600); err != nil {
		return fmt.Errorf("noting how far the archive is checked: %w", err)
	}
	a.checked, a.tried = s.To, max(a.tried, s.To)
	return nil
}

func checkedUpTo(s archive.Segment) []byte {
	return fmt.Appendf(nil, checkedLine, s.To, audit.Digest("archive", s.Raw))
}

// AcceptUpTo writes a node's [Config.Checked] for a recovery that has verified the segments up to one, except those whose loss the
// officers have accepted. The node then no longer suspects that these were invented.
func AcceptUpTo(checked string, s archive.Segment) error {
	return safefile.Write(checked, checkedUpTo(s), 0o600)
}

// loadChecked continues after the archive segment that the file names. If the database has another segment there, as after a recovery, all
// are checked again.
func (a *Archiver) loadChecked(ctx context.Context) error {
	text, err := os.ReadFile(a.Checked)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}

	var to uint64
	var digest []byte
	if _, err := fmt.Sscanf(string(text), checkedLine, &to, &digest); err != nil {
		return nil
	}

	labelled := bytes.HasSuffix(text, a.labelledLine())
	if to == 0 {
		a.labelled = labelled
		return nil
	}

	s, err := a.Storage.SegmentAt(ctx, to-1)
	if errors.Is(err, audit.ErrNotFound) { // the database was restored, perhaps to before the first archive segment
		a.labelled = labelled
		return nil
	}
	if err != nil {
		return err
	}
	if want := audit.Digest("archive", s.Raw); string(digest) != string(want[:]) {
		return nil
	}

	a.checked, a.tried = to, to
	return nil
}
