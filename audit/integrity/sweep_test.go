package integrity

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"log/slog"
	"math/big"
	"strings"
	"testing"
	"time"

	"chancery/audit"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
)

// rowsOf are rows of checkpoints.
type rowsOf struct {
	RangeReader
	rows []struct {
		size       uint64
		body, note string
	}
}

func (r *rowsOf) put(size uint64, body, note string) {
	for i := range r.rows {
		if r.rows[i].size == size {
			r.rows[i].note = note
			return
		}
	}
	r.rows = append(r.rows, struct {
		size       uint64
		body, note string
	}{size, body, note})
}

func (r *rowsOf) CheckpointsBetween(_ context.Context, from, to uint64, fn func(size uint64, body, note string) error) error {
	for _, c := range r.rows {
		if c.size >= from && c.size <= to {
			if err := fn(c.size, c.body, c.note); err != nil {
				return err
			}
		}
	}
	return nil
}

// A checkpoint that was being signed when the sweeper read its row is read again: it may be the one that covers the
// generation of a key, which signs alone afterwards.
func TestSweeperReadsLateNotes(t *testing.T) {
	n := &softNote{t: t, origin: "ca.example/ledger/00"}
	n.key()
	n.key()

	body := func(size uint64) string { return string(audit.Head{Size: size}.Body(n.origin)) }
	for name, c := range map[string]struct {
		note   string // what is there later
		reason string // "": it verifies
	}{
		"signed":                  {n.note(11, 0), ""},
		"not signed":              {"", "no earlier checkpoint covers"},
		"by a stranger":           {n.note(11, 1), "no earlier checkpoint covers"},
		"another's note":          {n.note(12, 0), "contains a different checkpoint"},
		"text that is not a note": {"x", "contains a different checkpoint"},
	} {
		t.Run(name, func(t *testing.T) {
			src := &rowsOf{}
			v := &verifier{signers: newSigners(n.origin, n.spkis[:1]), head: audit.Head{Size: 11}}
			if err := v.signers.event(10, n.birth(1, 7), [32]byte{1}); err != nil {
				t.Fatal(err)
			}

			src.put(11, body(11), "")
			v.unsigned = []unsignedRow{{11, body(11)}}
			if err := v.loadLateNotes(t.Context(), Source{Ranges: src}); err != nil || len(v.unsigned) != 1 { // still being signed
				t.Fatalf("loadLateNotes = %v, and %d rows wait; want that one waits", err, len(v.unsigned))
			}

			src.put(11, body(11), c.note)
			v.head = audit.Head{Size: 13}
			err := v.loadLateNotes(t.Context(), Source{Ranges: src})
			if err == nil {
				if _, err = v.signers.add(n.note(13, 1)); err != nil {
					t.Fatal(err)
				}
				err = v.signers.checkNotes()
			}
			if c.reason != "" {
				expect.Error(t, "checking the late checkpoint", err, c.reason)
			} else if err != nil {
				t.Errorf("checking the late checkpoint: %v", err)
			}
		})
	}
}

// noRevocations is a database in which nothing is revoked.
type noRevocations struct{ RevocationReader }

func (noRevocations) ShardRevocations(context.Context, [32]byte, uint64, func(RevocationRow) error) error {
	return nil
}

// A CRL that no entry records is one that was just made, or forged.
func TestSweeperUnrecordedCRL(t *testing.T) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}

	now := time.Now()
	list := x509.RevocationList{Number: big.NewInt(8), ThisUpdate: now.Add(-time.Minute), NextUpdate: now.Add(time.Hour)}
	der, err := x509.CreateRevocationList(rand.Reader, &list,
		&x509.Certificate{SubjectKeyId: []byte{1}, KeyUsage: x509.KeyUsageCRLSign}, key)
	if err != nil {
		t.Fatal(err)
	}

	r := newRows()
	for number, want := range map[uint64]string{7: "no entry records", 8: "", 9: "not number 9"} {
		_, wrong, soon, err := r.evaluateCRL(t.Context(), Source{Revocations: noRevocations{}}, CRLRow{Covers: 5}, der,
			recordedCRL{hash: sha256.Sum256(der), number: number, covers: 5}, now)
		if err != nil {
			t.Fatal(err)
		}
		if (number == 7) != (soon != "") || (number == 9) != (wrong != "") || !strings.Contains(wrong+soon, want) {
			t.Errorf("number %d is recorded: %q, %q", number, wrong, soon)
		}
	}
}

// An intent of a node that ended, which nobody closes, is an alarm too, later.
func TestSweeperOpenOfOthers(t *testing.T) {
	now := time.Now()
	l := idleLedger{opt: audit.Options{Node: "a", Log: slog.New(slog.DiscardHandler), Now: func() time.Time { return now }}}
	s := NewSweeper(l, nil, SweepOptions{})
	s.front = newPass()
	for i, node := range []string{"a", "b"} {
		var f audit.Fields
		f.Text(audit.TagNode, node)
		s.front.open[uint64(i)] = openIntent{leaf: audit.Leaf{Time: now, Fields: f.Sorted()}}
	}

	for _, step := range []struct {
		after  time.Duration
		alarms int
	}{{time.Minute, 0}, {2 * time.Minute, 0}, {2 * time.Minute, 1}, {8 * time.Minute, 1}, {4 * time.Minute, 1}, {2 * time.Minute, 2}} {
		now = now.Add(step.after)
		if s.checkOpenIntents(); len(s.state.Alarms) != step.alarms {
			t.Errorf("after %s more: %v, want %d alarms", step.after, s.state.Alarms, step.alarms)
		}
	}
}

func TestSweeperAwaitsCheckpoints(t *testing.T) {
	now := time.Now()
	s := NewSweeper(idleLedger{opt: audit.Options{Now: func() time.Time { return now }}}, nil, SweepOptions{})
	for _, step := range []struct {
		what          string
		after         time.Duration
		covered, size uint64
		late          bool
	}{
		{"entries from before the start", 0, 5, 10, false},
		{"they are covered, and new ones wait", time.Hour, 10, 20, false},
		{"half a minute", 30 * time.Second, 10, 30, false},
		{"a minute, and only some are covered", 30 * time.Second, 19, 40, true},
		{"all are covered", time.Second, 40, 40, false},
		{"the first entry after a quiet hour", time.Hour, 40, 41, false},
	} {
		now = now.Add(step.after)
		if got := s.checkpointIsLate(step.covered, step.size); got != step.late {
			t.Errorf("%s: late is %t", step.what, got)
		}
	}
}

// The hourly entry may have any date, as it does when the clock has jumped. It must only keep coming.
func TestSweeperAwaitsHourlyCounts(t *testing.T) {
	now := time.Now()
	l := idleLedger{opt: audit.Options{Log: slog.New(slog.DiscardHandler), Now: func() time.Time { return now }}}
	s := NewSweeper(l, nil, SweepOptions{})
	s.front = newPass()

	for _, years := range []int{-1, 1} {
		for hour := range 8 {
			now = now.Add(time.Hour)
			if hour < 5 {
				s.front.lastCounts = now.AddDate(years, 0, 0)
			}
			if s.checkOpenIntents(); (len(s.state.Alarms) == 1) != (hour == 7) {
				t.Errorf("entries %d years off, hour %d: %v", years, hour, s.state.Alarms)
			}
		}
	}
}

// A round is late after three days of work. A clock that is set, or a machine that is paused, does not make it so.
func TestSweeperTimesTheRound(t *testing.T) {
	now := time.Now()
	l := idleLedger{opt: audit.Options{Log: slog.New(slog.DiscardHandler), Now: func() time.Time { return now }}}
	s := NewSweeper(l, nil, SweepOptions{})
	s.timeRound()

	const year = 365 * 24 * time.Hour
	for _, step := range []struct {
		what   string
		gap    time.Duration
		times  int
		alarms int
	}{
		{"a jump ahead", year, 1, 0},
		{"a jump back", -year, 1, 0},
		{"71 hours of work", time.Minute, 71 * 60, 0},
		{"another hour", time.Minute, 60, 1},
	} {
		for range step.times {
			now = now.Add(step.gap)
			s.timeRound()
		}
		if len(s.state.Alarms) != step.alarms {
			t.Errorf("after %s: %v, want %d alarms", step.what, s.state.Alarms, step.alarms)
		}
	}
}

// hanging is a database that does not answer.
type hanging struct{}

func (hanging) Snapshot(ctx context.Context, _ func(Source) error) error {
	<-ctx.Done()
	return ctx.Err()
}

// A sweeper that waits for an answer says so.
func TestSweeperWaits(t *testing.T) {
	l := idleLedger{opt: audit.Options{Log: slog.New(slog.DiscardHandler), Now: time.Now}}
	s := NewSweeper(l, hanging{}, SweepOptions{})
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- s.Run(ctx) }()
	await.Until(t, "the sweeper has begun", func() bool { return !s.aliveSince().IsZero() })
	time.Sleep(10 * time.Millisecond)
	if a := s.State().Alarms; len(a) != 0 {
		t.Errorf("at once: %v", a)
	}

	s.mu.Lock()
	s.alive = s.alive.Add(-stuckFor)
	s.mu.Unlock()
	if a := s.State().Alarms; len(a) != 1 || a[0].Promise != "sweep" || a[0].Closed {
		t.Errorf("after a while: %v", a)
	}

	stop()
	if err := <-ended; err != nil {
		t.Error(err)
	}
}

func (s *Sweeper) aliveSince() time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.alive
}

// idleLedger is an empty ledger to which nothing is written.
type idleLedger struct{ opt audit.Options }

func (idleLedger) Head() audit.Head         { return audit.Head{} }
func (l idleLedger) Node() string           { return l.opt.Node }
func (l idleLedger) Options() audit.Options { return l.opt }
func (idleLedger) Broken() error            { return nil }
func (idleLedger) ContinueCRLs() bool       { return false }
func (idleLedger) Halt(err error)           { panic(err) }

// sizedLedger has nothing but a size.
type sizedLedger struct {
	LiveLedger
	size uint64
}

func (l sizedLedger) Head() audit.Head { return audit.Head{Size: l.size} }

// A round that takes as long as entries stay in the database would be overtaken by the archive, and never end.
func TestARoundOutrunsTheArchive(t *testing.T) {
	const live, segments, archiveSegment = 10_000_000, 5000, 16384
	s := &Sweeper{
		ledger: sizedLedger{size: segments*archiveSegment + live}, archived: segments * archiveSegment, segments: segments,
		opt: SweepOptions{Every: 10 * time.Second, Chunk: 1024, Round: 24 * time.Hour},
	}
	if round := s.pace() * (live/1024 + segments); round > 6*time.Hour || round < 5*time.Hour {
		t.Errorf("a round takes %s", round)
	}
}
