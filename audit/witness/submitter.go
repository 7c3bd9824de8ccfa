package witness

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/mod/sumdb/tlog"

	"chancery/audit"
)

// Timeout is how long a witness has for one answer.
const Timeout = 10 * time.Second

const (
	// refreshEvery is how often an unchanged checkpoint is submitted again. The time in its cosignatures then shows that it is still the
	// newest, and a witness that has become unavailable is noticed in an idle CA too.
	refreshEvery = time.Minute

	// retryAfter is the pause after a failure.
	retryAfter = 5 * time.Second

	// maxRequests bounds the requests for one checkpoint. The first may only learn the witness's size, and another node may be faster
	// than the second.
	maxRequests = 4
)

// Ledger is what a [Submitter] needs of the log.
type Ledger interface {
	// Newest returns the newest signed checkpoint of any node. The error wraps audit.ErrNotFound if there is none yet, or if this node
	// has yet to learn of its entries.
	Newest(ctx context.Context) (audit.Checkpoint, error)
	// Size returns the number of entries that any node has committed by now.
	Size(ctx context.Context) (uint64, error)
	// Prove returns the consistency proof between the trees of two sizes.
	Prove(ctx context.Context, old, size uint64) (tlog.TreeProof, error)
	// RecoveryOf returns the entry of a recovery that may have given up a checkpoint of this size; 0 if there is none.
	RecoveryOf(ctx context.Context, size uint64) (entry uint64, err error)
	// Write is [audit.Ledger.Write].
	Write(ctx context.Context, rows ...audit.RowChange) error
}

// Contradiction says that a witness has seen a log which this one does not continue.
type Contradiction struct {
	Size     uint64 // of the witness's last checkpoint
	Later    bool   // Size is more than the audit log has; otherwise the entries differ
	Recovery uint64 // the entry of the officers' recovery that may explain it; 0: there is none
}

func (c *Contradiction) Error() string {
	return fmt.Sprintf("it has seen a checkpoint of %d entries that the audit log does not continue", c.Size)
}

// State is what this node knows of a witness.
type State struct {
	Name    string
	Failure error // the error of the last attempt; nil if it has succeeded, or no attempt has finished yet

	// Contradiction stays until the witness cosigns again, so that it is not forgotten when the witness becomes unreachable.
	Contradiction *Contradiction
}

// Submitter sends the newest checkpoint to each witness. Every node has a Submitter, and no witness waits for another.
type Submitter struct {
	ledger Ledger
	client *http.Client
	log    *slog.Logger
	peers  []*peer

	mu       sync.Mutex // for the next two, and the state of the peers
	round    *round
	answered chan struct{} // is closed and replaced when an attempt has ended
}

// peer is a witness with what is known of it.
type peer struct {
	Witness
	wake  chan struct{}
	state State

	// Only the peer's own goroutine uses these.
	size     uint64    // of its last checkpoint, as far as this node knows
	cosigned time.Time // when the witness last cosigned, or when the node started
}

// round collects the cosignatures of one note, because a verifier needs the cosignatures of its quorum on the same checkpoint.
type round struct {
	note string

	mu    sync.Mutex        // held while the note is stored, so that a note with fewer lines is never stored later
	lines map[string]string // by [Key.String]
}

// NewSubmitter returns a submitter that is not running yet. The client should have [Timeout].
func NewSubmitter(ledger Ledger, witnesses []Witness, client *http.Client, log *slog.Logger) *Submitter {
	s := &Submitter{ledger: ledger, client: client, log: log, answered: make(chan struct{})}
	for _, w := range witnesses {
		s.peers = append(s.peers, &peer{Witness: w, wake: make(chan struct{}, 1), state: State{Name: w.Key.Name()}})
	}
	return s
}

// Wake says that there is a new checkpoint. It does not block.
func (s *Submitter) Wake() {
	for _, p := range s.peers {
		select {
		case p.wake <- struct{}{}:
		default:
		}
	}
}

// States returns the states of all witnesses, in the order of the configuration file.
func (s *Submitter) States() []State {
	s.mu.Lock()
	defer s.mu.Unlock()

	states := make([]State, len(s.peers))
	for i, p := range s.peers {
		states[i] = p.state
	}
	return states
}

var errNotInSettings = errors.New("it is not in ledger.witnesses of this node")

// failureOf returns why a witness does not cosign, or nil.
func (s *Submitter) failureOf(key *Key) error {
	s.mu.Lock()
	defer s.mu.Unlock()

	for _, p := range s.peers {
		if p.Key.Equal(key) {
			return p.state.Failure
		}
	}
	return errNotInSettings
}

// nextAnswer returns a channel that is closed when any witness next cosigns or fails.
func (s *Submitter) nextAnswer() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.answered
}

// Run submits checkpoints until ctx is done.
func (s *Submitter) Run(ctx context.Context) error {
	var all sync.WaitGroup
	for _, p := range s.peers {
		all.Go(func() { s.follow(ctx, p) })
	}

	<-ctx.Done()
	all.Wait()
	return nil
}

// follow keeps one witness up to date.
func (s *Submitter) follow(ctx context.Context, p *peer) {
	p.cosigned = time.Now()
	for {
		err := s.submit(ctx, p)
		if ctx.Err() != nil {
			return
		}

		// It is normal that another node is faster, or that the first checkpoint is not signed yet, but not that this lasts.
		tooEarly := errors.As(err, new(conflictError)) || errors.Is(err, audit.ErrNotFound)
		excused := tooEarly && time.Since(p.cosigned) < 2*refreshEvery
		if !excused {
			s.record(p, err)
		}

		pause, wake := refreshEvery, p.wake
		if err != nil {
			pause = retryAfter
		}
		if err != nil && !excused {
			wake = nil
		}

		select {
		case <-wake:
		case <-time.After(pause):
		case <-ctx.Done():
			return
		}
	}
}

// submit has a witness cosign the newest checkpoint, and stores the result.
func (s *Submitter) submit(ctx context.Context, p *peer) error {
	checkpoint, err := s.ledger.Newest(ctx)
	if err != nil {
		return fmt.Errorf("reading the newest checkpoint: %w", err)
	}
	round := s.roundOf(checkpoint.Note)

	line, err := s.request(ctx, p, checkpoint)
	if err != nil {
		return err
	}
	p.cosigned = time.Now()

	round.mu.Lock()
	defer round.mu.Unlock()
	round.lines[p.Key.String()] = line

	if err := s.ledger.Write(ctx, round.row()); err != nil {
		return fmt.Errorf("storing its cosignature: %w", err)
	}
	return nil
}

// request returns the line of a witness's cosignature.
func (s *Submitter) request(ctx context.Context, p *peer, checkpoint audit.Checkpoint) (line string, err error) {
	// A witness that was ahead is asked for its size, since its operator may have let it begin again.
	if p.size > checkpoint.Size {
		p.size = 0
	}

	var conflict conflictError
	for range maxRequests {
		var proof tlog.TreeProof
		if p.size > 0 {
			if proof, err = s.ledger.Prove(ctx, p.size, checkpoint.Size); err != nil {
				old := p.size
				p.size = 0 // for the same reason
				return "", fmt.Errorf("proving that the audit log continues its first %d entries: %w", old, err)
			}
		}

		line, err = p.addCheckpoint(ctx, s.client, p.size, proof, checkpoint.Note)
		switch {
		case err == nil:
			p.size = checkpoint.Size
			return line, nil
		case errors.Is(err, errInconsistent) && p.size > 0:
			return "", s.explain(ctx, Contradiction{Size: p.size})
		case !errors.As(err, &conflict):
			return "", err
		}

		p.size = conflict.size
		if p.size > checkpoint.Size {
			return "", s.evaluateAhead(ctx, conflict)
		}
	}
	return "", conflict
}

// evaluateAhead distinguishes a witness that has a newer checkpoint from another node from a witness that knows entries which the audit log
// has lost.
func (s *Submitter) evaluateAhead(ctx context.Context, conflict conflictError) error {
	size, err := s.ledger.Size(ctx)
	if err != nil {
		return fmt.Errorf("reading the size of the audit log: %w", err)
	}
	if conflict.size <= size {
		return conflict
	}
	return s.explain(ctx, Contradiction{Size: conflict.size, Later: true})
}

// explain looks for the recovery behind a contradiction. If that cannot be read, the contradiction stands without one.
func (s *Submitter) explain(ctx context.Context, c Contradiction) error {
	var err error
	c.Recovery, err = s.ledger.RecoveryOf(ctx, c.Size)
	if err != nil {
		s.log.Warn("recoveries cannot be read", "err", err)
	}
	return &c
}

// record notes the result of an attempt, and logs it if it differs from the previous one.
func (s *Submitter) record(p *peer, result error) {
	s.mu.Lock()
	defer s.mu.Unlock()

	contradiction, contradicts := errors.AsType[*Contradiction](result)
	switch {
	case contradicts && p.state.Contradiction == nil:
		s.log.Error("ALARM: a witness has seen a different audit log", "witness", p.state.Name, "err", result)
	case result != nil && p.state.Failure == nil:
		s.log.Warn("a witness does not cosign", "witness", p.state.Name, "err", result)
	case result == nil && p.state.Failure != nil:
		s.log.Info("a witness cosigns again", "witness", p.state.Name)
	}

	p.state.Failure = result
	close(s.answered)
	s.answered = make(chan struct{})

	// The witness's size is not signed, so a later size must not make an alarm look like the result of a recovery.
	unexplained := p.state.Contradiction != nil && p.state.Contradiction.Recovery == 0
	if contradicts && unexplained && contradiction.Recovery > 0 {
		return
	}
	if contradicts || result == nil {
		p.state.Contradiction = contradiction
	}
}

// roundOf returns the round of a note, and begins it if no other witness has.
func (s *Submitter) roundOf(note string) *round {
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.round == nil || s.round.note != note {
		s.round = &round{note: note, lines: map[string]string{}}
	}
	return s.round
}

// row returns the note with the cosignatures so far. The caller holds r.mu.
func (r *round) row() PutCosigned {
	witnesses := slices.Sorted(maps.Keys(r.lines))

	var signed strings.Builder
	signed.WriteString(r.note)
	for _, w := range witnesses {
		signed.WriteString(r.lines[w])
	}
	return PutCosigned{Witnesses: witnesses, Note: signed.String()}
}
