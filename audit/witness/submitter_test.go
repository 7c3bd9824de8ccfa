package witness_test

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"golang.org/x/mod/sumdb/note"
	"golang.org/x/mod/sumdb/tlog"

	"chancery/audit"
	"chancery/audit/cosign"
	"chancery/audit/witness"
	"chancery/test/fake/fakewitness"
	"chancery/test/kit/expect"
)

const origin = "ca.example/ledger/1"

var errDatabase = errors.New("the database is unavailable")

// memoryLog is a ledger with its storage.
type memoryLog struct {
	signer   note.Signer
	verifier note.Verifier

	mu       sync.Mutex
	size     int64
	signed   int64 // size of the newest checkpoint
	hashes   []tlog.Hash
	recovery uint64
	notes    map[string]string
	failing  string // the name of a method
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func newLog() *memoryLog {
	private, public, err := note.GenerateKey(rand.Reader, origin)
	if err != nil {
		panic(err)
	}
	return &memoryLog{signer: must(note.NewSigner(private)), verifier: must(note.NewVerifier(public)), notes: map[string]string{}}
}

func (l *memoryLog) ReadHashes(indexes []int64) (out []tlog.Hash, _ error) {
	for _, i := range indexes {
		out = append(out, l.hashes[i])
	}
	return out, nil
}

// failure returns errDatabase if a method is to fail.
func (l *memoryLog) failure(method string) error {
	if l.failing == method {
		return errDatabase
	}
	return nil
}

func (l *memoryLog) change(do func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	do()
}

// grow appends entries that no checkpoint covers yet, and returns the tree.
func (l *memoryLog) grow(entries int) tlog.Tree {
	l.mu.Lock()
	defer l.mu.Unlock()

	for range entries {
		l.hashes = append(l.hashes, must(tlog.StoredHashes(l.size, fmt.Append(nil, l.size), l))...)
		l.size++
	}
	return tlog.Tree{N: l.size, Hash: must(tlog.TreeHash(l.size, l))}
}

func (l *memoryLog) Newest(context.Context) (audit.Checkpoint, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.signed == 0 {
		return audit.Checkpoint{}, audit.ErrNotFound
	}

	root := must(tlog.TreeHash(l.signed, l))
	signed, err := note.Sign(&note.Note{Text: fmt.Sprintf("%s\n%d\n%s\n", origin, l.signed, root)}, l.signer)
	return audit.Checkpoint{Origin: origin, Size: uint64(l.signed), Root: root, Note: string(signed)}, err
}

func (l *memoryLog) Size(context.Context) (uint64, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return uint64(l.size), l.failure("Size")
}

func (l *memoryLog) Prove(_ context.Context, old, size uint64) (tlog.TreeProof, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.failure("Prove"); err != nil {
		return nil, err
	}
	return tlog.ProveTree(int64(size), int64(old), l)
}

func (l *memoryLog) RecoveryOf(context.Context, uint64) (uint64, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.recovery, l.failure("RecoveryOf")
}

func (l *memoryLog) Write(_ context.Context, rows ...audit.RowChange) error {
	l.mu.Lock()
	defer l.mu.Unlock()

	row := rows[0].(witness.PutCosigned)
	for _, name := range row.Witnesses {
		l.notes[name] = row.Note
	}
	return l.failure("Write")
}

func (l *memoryLog) CosignedNotes(context.Context) (map[string]string, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return maps.Clone(l.notes), l.failure("CosignedNotes")
}

// hosts answers requests without a network, by the name of the host.
type hosts struct{ sync.Map }

func (h *hosts) RoundTrip(r *http.Request) (*http.Response, error) {
	answer := httptest.NewRecorder()
	handler, _ := h.Load(r.URL.Host)
	handler.(http.Handler).ServeHTTP(answer, r)
	if err := r.Context().Err(); err != nil {
		return nil, err
	}
	return answer.Result(), nil
}

// scene is a log with two witnesses, the second with ML-DSA. It runs on the clock of synctest.
type scene struct {
	expedited atomic.Int64 // how often a waiter has asked for a checkpoint

	t         *testing.T
	log       *memoryLog
	one, two  *fakewitness.Witness
	hosts     hosts
	notes     witness.Notes
	submitter *witness.Submitter
}

func inScene(t *testing.T, test func(*testing.T, *scene)) {
	synctest.Test(t, func(t *testing.T) {
		s := &scene{t: t, log: newLog(), one: fakewitness.New("one.example"), two: fakewitness.NewMLDSA("two.example")}

		var witnesses []witness.Witness
		for _, w := range []*fakewitness.Witness{s.one, s.two} {
			w.Trust(s.log.verifier)
			key := must(cosign.ParseKey(w.Key()))
			s.hosts.Store(key.Name(), w)
			witnesses = append(witnesses, witness.Witness{Key: key, URL: &url.URL{Scheme: "https", Host: key.Name()}})
		}

		s.notes = witness.Notes{Storage: s.log, Origin: origin, Keys: witness.Keys(witnesses)}
		client := &http.Client{Transport: &s.hosts, Timeout: witness.Timeout}
		s.submitter = witness.NewSubmitter(s.log, witnesses, client, slog.New(slog.DiscardHandler))
		go func() { expect.ErrorIs(t, "Run", s.submitter.Run(t.Context()), nil) }()

		synctest.Wait()
		test(t, s)
	})
}

// checkpoint appends entries, signs a checkpoint, and waits for what follows at once.
func (s *scene) checkpoint(entries int) {
	tree := s.log.grow(entries)
	s.log.change(func() { s.log.signed = tree.N })

	s.submitter.Wake()
	synctest.Wait()
}

func (s *scene) pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func (s *scene) first() witness.State { return s.submitter.States()[0] }

func (s *scene) expectBest(entries, size uint64, cosignatures int) {
	s.t.Helper()
	best := must(s.notes.Best(s.t.Context(), entries))
	if best.Size != size || best.Cosignatures != cosignatures {
		s.t.Errorf("Best(%d entries) has %d entries and %d cosignatures, want %d and %d", entries, best.Size, best.Cosignatures,
			size, cosignatures)
	}
}

func TestEachCheckpointIsCosignedByAll(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		s.expectBest(1, 0, 0)
		for _, size := range []uint64{7, 14, 21} {
			s.checkpoint(7)
			s.expectBest(1, size, 2)
		}

		s.expectBest(22, 0, 0)
		expect.Equal(t, "States", s.submitter.States(), []witness.State{{Name: "one.example"}, {Name: "two.example"}})
	})
}

func TestWitnessThatHangsDelaysNoOtherAndCatchesUp(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		s.checkpoint(3)
		s.hosts.Store("one.example", http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }))
		s.checkpoint(1)
		s.checkpoint(1)
		s.expectBest(5, 5, 1)
		s.expectBest(3, 3, 2)

		s.pass(witness.Timeout)
		expect.ErrorIs(t, "the failure", s.first().Failure, context.DeadlineExceeded)

		s.hosts.Store("one.example", s.one)
		s.pass(5 * time.Second)
		s.expectBest(1, 5, 2)
		expect.ErrorIs(t, "the failure afterwards", s.first().Failure, nil)
	})
}

func TestIdleLogIsCosignedAgainAndNoticesAFailure(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		s.checkpoint(3)
		before := must(s.notes.Best(t.Context(), 3))

		s.one.Fail(http.StatusBadGateway)
		s.pass(time.Minute)
		expect.Error(t, "the failure", s.first().Failure, "status 502")
		if after := must(s.notes.Best(t.Context(), 3)); after.Note == before.Note {
			t.Error("the note after a minute has the same cosignatures, want a later one")
		}
	})
}

func TestRefusalsHaveTheirCause(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		s.one.Trust()
		s.checkpoint(3)
		expect.ErrorIs(t, "with no log", s.first().Failure, witness.ErrUnknownLog)

		s.one.Trust(newLog().verifier)
		s.pass(5 * time.Second)
		expect.ErrorIs(t, "with another key", s.first().Failure, witness.ErrUnknownKey)

		impostor := fakewitness.NewMLDSA("one.example")
		impostor.Trust(s.log.verifier)
		s.hosts.Store("one.example", impostor)
		s.pass(5 * time.Second)
		expect.Error(t, "with another witness", s.first().Failure, "no valid cosignature")
		s.expectBest(3, 3, 1)
	})
}

func TestContradictionStaysUntilTheWitnessCosigns(t *testing.T) {
	for name, c := range map[string]struct {
		seen int64
		want witness.Contradiction
	}{
		"a later log":            {9, witness.Contradiction{Size: 9, Later: true}},
		"another of its size":    {5, witness.Contradiction{Size: 5}},
		"another, smaller log":   {2, witness.Contradiction{Size: 2}},
		"a log that was dropped": {9, witness.Contradiction{Size: 9, Later: true, Recovery: 4}},
	} {
		t.Run(name, func(t *testing.T) {
			inScene(t, func(t *testing.T, s *scene) {
				s.log.change(func() { s.log.recovery = c.want.Recovery })
				s.one.Remember(tlog.Tree{N: c.seen, Hash: tlog.Hash{1}})
				s.checkpoint(5)
				expect.Equal(t, "the contradiction", s.first().Contradiction, &c.want)
				s.expectBest(5, 5, 1)

				s.one.Fail(http.StatusServiceUnavailable)
				s.pass(time.Minute)
				expect.Equal(t, "while it is away", s.first().Contradiction, &c.want)

				s.one.Fail(0)
				s.one.Remember(tlog.Tree{})
				s.pass(5 * time.Second)
				expect.Equal(t, "once it has begun again", s.first(), witness.State{Name: "one.example"})
				s.expectBest(5, 5, 2)
			})
		})
	}
}

func TestAlarmIsNeitherExplainedAwayNorForgotten(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		s.one.Remember(tlog.Tree{N: 9})
		s.checkpoint(5)
		want := &witness.Contradiction{Size: 9, Later: true}

		s.log.change(func() { s.log.recovery = 4 })
		s.one.Remember(tlog.Tree{N: 3})
		s.pass(5 * time.Second)
		expect.Equal(t, "after a size that a recovery gave up", s.first().Contradiction, want)

		s.log.change(func() { s.log.signed = 0 })
		s.pass(3 * time.Minute)
		expect.Equal(t, "without any checkpoint", s.first().Contradiction, want)
	})
}

func TestAnotherNodeThatIsFasterIsNoFailure(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		s.checkpoint(3)
		s.one.Remember(s.log.grow(2))
		s.submitter.Wake()
		synctest.Wait()
		expect.Equal(t, "the state", s.first(), witness.State{Name: "one.example"})

		s.checkpoint(1)
		s.expectBest(1, 6, 2)
	})
}

func TestWitnessThatAlwaysConflictsIsReported(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		conflict := func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "1", http.StatusConflict) }
		s.hosts.Store("one.example", http.HandlerFunc(conflict))
		s.checkpoint(3)
		s.pass(3 * time.Minute)
		expect.Error(t, "the failure", s.first().Failure, "status 409")
	})
}

func TestChangedRowIsNoCosignature(t *testing.T) {
	inScene(t, func(_ *testing.T, s *scene) {
		s.checkpoint(3)
		ofAnotherLog := "other.example\n9\n" + tlog.Hash{}.String() + "\n"

		first, second := s.notes.Keys[0].String(), s.notes.Keys[1].String()
		s.log.change(func() {
			s.log.notes[first] = strings.Replace(s.log.notes[first], "\n3\n", "\n4\n", 1)
			s.log.notes[second] = ofAnotherLog + "\n" + s.two.Cosign(ofAnotherLog, 1)
		})
		s.expectBest(1, 0, 0)

		s.pass(time.Minute)
		s.expectBest(1, 3, 2)
	})
}

func TestLastCosignedNeedsTheWitnessesOwnSignature(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		s.checkpoint(3)
		client := &http.Client{Transport: &s.hosts}
		one := witness.Witness{Key: must(cosign.ParseKey(s.one.Key())), URL: &url.URL{Scheme: "https", Host: "one.example"}}

		signed, at, err := one.LastCosigned(t.Context(), client, origin)
		expect.ErrorIs(t, "LastCosigned", err, nil)
		expect.Contains(t, "the checkpoint", signed, origin+"\n3\n")
		expect.Equal(t, "its time", at.Unix(), time.Now().Unix())

		one.URL.Host = "two.example"
		_, _, err = one.LastCosigned(t.Context(), client, origin)
		expect.Error(t, "LastCosigned at another witness", err, "not a checkpoint with its cosignature")
	})
}

func TestFailureOfTheDatabaseIsTheWitnessesFailure(t *testing.T) {
	for method, seen := range map[string]int64{"Write": 0, "Prove": 2, "Size": 9} {
		inScene(t, func(t *testing.T, s *scene) {
			s.log.change(func() { s.log.failing = method })
			s.one.Remember(tlog.Tree{N: seen})
			s.checkpoint(5)
			expect.ErrorIs(t, "the failure if "+method+" fails", s.first().Failure, errDatabase)
		})
	}
}

func TestUnreadableNotesAreReported(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		s.log.change(func() { s.log.failing = "CosignedNotes" })
		_, err := s.notes.Best(t.Context(), 1)
		expect.ErrorIs(t, "Best", err, errDatabase)
		expect.ErrorIs(t, "Await", <-s.await(s.quorum(1)), errDatabase)
	})
}

func TestBestOfEquallyCosignedCheckpointsIsTheLargest(t *testing.T) {
	for _, sizes := range [][2]int{{3, 4}, {4, 3}} {
		inScene(t, func(_ *testing.T, s *scene) {
			for i, w := range []*fakewitness.Witness{s.one, s.two} {
				text := fmt.Sprintf("%s\n%d\n%s\n", origin, sizes[i], tlog.Hash{})
				s.log.change(func() { s.log.notes[s.notes.Keys[i].String()] = text + "\n" + w.Cosign(text, 1) })
			}
			s.expectBest(1, 4, 1)
		})
	}
}

func TestConflictsAreExcusedForTwoMinutes(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		conflict := func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "1", http.StatusConflict) }
		s.hosts.Store("one.example", http.HandlerFunc(conflict))
		s.checkpoint(3)

		s.pass(2*time.Minute - 1)
		expect.Outcome(t, "just before", s.first().Failure, "")
		s.pass(1)
		expect.Error(t, "after two minutes", s.first().Failure, "status 409")
	})
}

// answering is a transport that gives one answer to every request.
type answering struct {
	status int
	body   func() io.Reader
}

func (a answering) RoundTrip(*http.Request) (*http.Response, error) {
	if a.status == 0 {
		return nil, io.ErrClosedPipe
	}
	return &http.Response{StatusCode: a.status, Body: io.NopCloser(a.body())}, nil
}

func TestUnusableAnswersHaveTheirCause(t *testing.T) {
	text := func() io.Reader { return strings.NewReader("text") }
	cutOff := func() io.Reader { return iotest.ErrReader(io.ErrUnexpectedEOF) }
	one := witness.Witness{Key: must(cosign.ParseKey(fakewitness.New("one.example").Key())), URL: &url.URL{Host: "one.example"}}

	for _, c := range []struct {
		answer           answering
		submitting, last string
	}{
		{answering{}, "closed pipe", "closed pipe"},
		{answering{http.StatusOK, cutOff}, "reading its answer", "reading its answer"},
		{answering{http.StatusConflict, text}, "names no size", "(status 409) is not a checkpoint"},
		{answering{http.StatusUnprocessableEntity, text}, "it rejects the proof", "(status 422) is not a checkpoint"},
	} {
		synctest.Test(t, func(t *testing.T) {
			log := newLog()
			log.signed = log.grow(3).N
			client := &http.Client{Transport: c.answer}
			submitter := witness.NewSubmitter(log, []witness.Witness{one}, client, slog.New(slog.DiscardHandler))
			go func() { expect.ErrorIs(t, "Run", submitter.Run(t.Context()), nil) }()
			synctest.Wait()
			expect.Error(t, "the failure", submitter.States()[0].Failure, c.submitting)

			_, _, err := one.LastCosigned(t.Context(), client, origin)
			expect.Error(t, "LastCosigned", err, c.last)
		})
	}
}

func TestAlarmShowsTheLatestUnexplainedContradiction(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		s.one.Remember(tlog.Tree{N: 9})
		s.checkpoint(5)
		s.one.Remember(tlog.Tree{N: 12})
		s.pass(5 * time.Second)
		expect.Equal(t, "the contradiction", s.first().Contradiction, &witness.Contradiction{Size: 12, Later: true})
	})
}
