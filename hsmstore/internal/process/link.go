package process

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"chancery/hsmstore/protocol"
	"chancery/internal/phrase"
)

// ErrDeadline means that no answer came in time.
var ErrDeadline = errors.New("worker missed the deadline and was killed")

// Link is the connection to one signing worker. It multiplexes concurrent requests by ID, and their answers may come in any
// order.
type Link struct {
	Proc       *Process
	onSessions func(n int) // called when the worker reports how many sessions it has
	onEnd      func(*Link) // called once, before anyone sees that the link has ended
	out        chan []byte
	dead       chan struct{} // closed when no more replies will arrive
	// ended is set before dead is closed. An HSM that has just failed has no outstanding calls, so the balancer would otherwise prefer it
	// for the retries.
	ended atomic.Bool

	mu      sync.Mutex
	next    uint64
	pending map[uint64]chan protocol.Frame
	err     error
}

// NewLink starts reading from and writing to a signing worker. The callbacks must not use the link.
func NewLink(p *Process, onSessions func(n int), onEnd func(*Link)) *Link {
	l := &Link{
		Proc:       p,
		onSessions: onSessions,
		onEnd:      onEnd,
		out:        make(chan []byte, 256),
		dead:       make(chan struct{}),
		pending:    make(map[uint64]chan protocol.Frame),
	}

	go l.write()
	go l.read()
	return l
}

// write sends until the link is dead.
func (l *Link) write() {
	if err := protocol.WriteLoop(l.Proc.Conn, l.out, l.dead); err != nil {
		l.FailWith(fmt.Errorf("%w: %v", protocol.ErrDied, err))
	}
}

// read hands each answer to the caller that waits for it, until the link is dead.
func (l *Link) read() {
	for {
		f, err := protocol.ReadFrame(l.Proc.Reader)
		if err != nil {
			l.FailWith(protocol.ErrDied)
			return
		}
		if f.Op == protocol.StatusFatal {
			l.FailWith(protocol.FatalError(f.Payload))
			return
		}
		if f.Op == protocol.StatusSessions && len(f.Payload) == 2 {
			l.onSessions(int(binary.BigEndian.Uint16(f.Payload)))
			continue
		}

		l.mu.Lock()
		ch := l.pending[f.ID]
		delete(l.pending, f.ID)
		l.mu.Unlock()
		if ch != nil {
			ch <- f // it is buffered, so a caller that has left does not block the reader
		}
	}
}

// FailWith closes the link once: the process is killed and waiting callers are notified.
func (l *Link) FailWith(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()

	if l.err != nil {
		return
	}

	l.err = err
	l.onEnd(l)
	l.ended.Store(true)
	clear(l.pending)
	l.Proc.Kill()
	close(l.dead)
}

// Kill closes the link and kills its worker.
func (l *Link) Kill() { l.FailWith(protocol.ErrDied) }

// Cause waits for the process to exit and refines err, the reason why the link failed. If the worker's final message did not get
// through, its exit code still says whether a retry is allowed.
func (l *Link) Cause(err error) error {
	code := l.Proc.Wait().Code
	var f *protocol.Fault
	if code >= protocol.ExitProtocol && !errors.As(err, &f) {
		return &protocol.Fault{Code: code, Err: phrase.Errorf("%w: exit code %d: %w", protocol.ExitError(code), code, err)}
	}
	return err
}

// Err is why the link ended, or nil.
func (l *Link) Err() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.err
}

// call sends one request and waits for its answer, the deadline, or the end of the worker. When it returns an error, any
// later answer is discarded.
func (l *Link) call(build func(id uint64) []byte, deadline <-chan time.Time) (protocol.Frame, error) {
	ch, err := l.Send(build, deadline)
	if err != nil {
		return protocol.Frame{}, err
	}
	return l.Await(ch, deadline)
}

// Send sends one request to the worker. Its answer comes through the channel.
func (l *Link) Send(build func(id uint64) []byte, deadline <-chan time.Time) (<-chan protocol.Frame, error) {
	ch := make(chan protocol.Frame, 1)
	l.mu.Lock()
	if l.err != nil {
		err := l.err
		l.mu.Unlock()
		return nil, err
	}

	l.next++
	id := l.next
	l.pending[id] = ch
	l.mu.Unlock()

	select {
	case l.out <- build(id):
		return ch, nil
	case <-l.dead:
		return nil, l.Err()
	case <-deadline:
		return nil, ErrDeadline
	}
}

// Await waits for the reply to a request.
func (l *Link) Await(ch <-chan protocol.Frame, deadline <-chan time.Time) (protocol.Frame, error) {
	select {
	case f := <-ch:
		return f, nil
	case <-l.dead:
		return protocol.Frame{}, l.Err()
	case <-deadline:
		return protocol.Frame{}, ErrDeadline
	}
}

// Control makes an infrequent request with JSON both ways. A worker that does not answer within StartTimeout closes the link; a caller who
// gives up does not.
func (l *Link) Control(ctx context.Context, op byte, req, reply any) error {
	b, err := json.Marshal(req)
	if err != nil {
		return err
	}

	// The end of ctx and the timeout both end the wait. Only the timeout, which sets late, is the worker's fault.
	deadline := make(chan time.Time)
	var once sync.Once
	var late atomic.Bool
	end := func() { once.Do(func() { close(deadline) }) }
	stop := context.AfterFunc(ctx, end)
	defer stop()

	timer := time.AfterFunc(StartTimeout, func() { late.Store(true); end() })
	defer timer.Stop()

	f, err := l.call(func(id uint64) []byte { return protocol.FinishFrame(append(protocol.NewFrame(id, op, len(b)), b...)) }, deadline)
	if errors.Is(err, ErrDeadline) {
		if !late.Load() {
			return fmt.Errorf("%w: %w", protocol.ErrUnavailable, ctx.Err())
		}
		l.FailWith(err)
	}
	if err != nil {
		return err
	}
	if f.Op != protocol.StatusOK {
		return fmt.Errorf("worker answered with status %d: %s", f.Op, f.Payload)
	}

	if err := json.Unmarshal(f.Payload, reply); err != nil {
		return fmt.Errorf("decoding the worker's answer: %w", err)
	}
	return nil
}

// Done is closed when the link has ended.
func (l *Link) Done() <-chan struct{} { return l.dead }

// Ended reports whether the link has ended.
func (l *Link) Ended() bool { return l.ended.Load() }
