package process

import (
	"bufio"
	"context"
	"errors"
	"net"
	"os"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"chancery/hsmstore/protocol"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
)

// stubChild is the other end of a process's socket, which the test plays.
type stubChild struct {
	conn   *net.UnixConn
	exit   protocol.Exit
	onWait func()
	kills  atomic.Int32
}

func (c *stubChild) Pid() int { return 1 }
func (c *stubChild) Kill()    { c.kills.Add(1) }

func (c *stubChild) Wait() protocol.Exit {
	c.onWait()
	return c.exit
}

func (c *stubChild) send(t *testing.T, frames ...[]byte) {
	t.Helper()
	for _, f := range frames {
		_, err := c.conn.Write(f)
		expect.ErrorIs(t, "sending a frame", err, nil)
	}
}

func frame(id uint64, op byte, payload string) []byte {
	return protocol.FinishFrame(append(protocol.NewFrame(id, op, len(payload)), payload...))
}

func socketPair(t *testing.T) (ends [2]*net.UnixConn) {
	t.Helper()

	fds, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	for i, fd := range fds {
		if ends[i], err = protocol.SocketOf(os.NewFile(uintptr(fd), "socket")); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { ends[i].Close() })
	}
	return ends
}

func newProcess(t *testing.T) (*Process, *stubChild) {
	ends := socketPair(t)
	stub := &stubChild{conn: ends[1], onWait: func() {}}
	return &Process{child: stub, Conn: ends[0], Reader: bufio.NewReader(ends[0]), Stderr: &Tail{}}, stub
}

func newLink(t *testing.T) (*Link, *stubChild) {
	p, worker := newProcess(t)
	link := NewLink(p, func(int) {}, func(*Link) {})
	t.Cleanup(link.Kill)
	return link, worker
}

func statusRequest(id uint64) []byte { return frame(id, protocol.OpStatus, "") }

func TestAnswersFindTheirRequestsInAnyOrder(t *testing.T) {
	p, worker := newProcess(t)
	var sessions int
	link := NewLink(p, func(n int) { sessions = n }, func(*Link) {})
	defer link.Kill()

	first, err := link.Send(statusRequest, nil)
	expect.ErrorIs(t, "the first Send", err, nil)
	second, err := link.Send(statusRequest, nil)
	expect.ErrorIs(t, "the second Send", err, nil)

	worker.send(t, frame(0, protocol.StatusSessions, "\x01\x02"), frame(2, protocol.StatusOK, "two"),
		frame(2, protocol.StatusOK, "two again"), frame(1, protocol.StatusOK, "one"))
	expect.Equal(t, "the second answer", string(await.Receive(t, "the second answer", second).Payload), "two")
	expect.Equal(t, "the first answer", string(await.Receive(t, "the first answer", first).Payload), "one")
	expect.Equal(t, "the repeated answers that were delivered", len(second), 0)
	expect.Equal(t, "the sessions", sessions, 0x102)
}

func TestLinkEndsOnceWithItsFirstCause(t *testing.T) {
	for name, c := range map[string]struct {
		end  func(*testing.T, *Link, *stubChild)
		want error
	}{
		"killed": {func(_ *testing.T, l *Link, _ *stubChild) { l.Kill() }, protocol.ErrDied},
		"socket closed": {func(t *testing.T, _ *Link, w *stubChild) {
			expect.ErrorIs(t, "CloseWrite", w.conn.CloseWrite(), nil)
		}, protocol.ErrDied},
		"failed write": {func(t *testing.T, l *Link, _ *stubChild) {
			expect.ErrorIs(t, "CloseWrite", l.Proc.Conn.CloseWrite(), nil)
			_, _ = l.Send(statusRequest, nil) // the link may already have ended
		}, protocol.ErrDied},
		"final message": {func(t *testing.T, _ *Link, w *stubChild) {
			w.send(t, protocol.FatalFrame(protocol.ExitPIN, errors.New("wrong")))
		}, protocol.ErrPIN},
	} {
		t.Run(name, func(t *testing.T) {
			p, worker := newProcess(t)
			var ends int
			link := NewLink(p, func(int) {}, func(*Link) { ends++ })
			answer, err := link.Send(statusRequest, nil)
			expect.ErrorIs(t, "Send", err, nil)

			c.end(t, link, worker)
			await.Receive(t, "the end of the link", link.Done())
			link.FailWith(ErrDeadline)

			_, err = link.Await(answer, nil)
			expect.ErrorIs(t, "Await", err, c.want)
			expect.ErrorIs(t, "Control", link.Control(t.Context(), protocol.OpStatus, nil, nil), c.want)
			expect.Equal(t, "Ended", link.Ended(), true)
			expect.Equal(t, "the calls of onEnd", ends, 1)
			expect.Equal(t, "the kills", worker.kills.Load(), 1)
			expect.Equal(t, "the pending requests", len(link.pending), 0)
		})
	}
}

func TestExitCodeRefinesTheCause(t *testing.T) {
	link, worker := newLink(t)
	for code, want := range map[int]bool{protocol.ExitProtocol - 1: false, protocol.ExitProtocol: true} {
		worker.exit.Code = code
		_, isFault := errors.AsType[*protocol.Fault](link.Cause(protocol.ErrDied))
		expect.Equal(t, "whether the cause has the exit code", isFault, want)
	}
}

func TestControlChecksTheAnswer(t *testing.T) {
	for reason, answer := range map[string][]byte{
		"":                             frame(1, protocol.StatusOK, "7"),
		"answered with status 1: no":   frame(1, protocol.StatusRefused, "no"),
		"decoding the worker's answer": frame(1, protocol.StatusOK, "{"),
	} {
		link, worker := newLink(t)
		result := make(chan error)
		go func() { result <- link.Control(t.Context(), protocol.OpLoad, "request", new(int)) }()

		request, err := protocol.ReadFrame(bufio.NewReader(worker.conn))
		expect.ErrorIs(t, "reading the request", err, nil)
		expect.Equal(t, "the request", request, protocol.Frame{ID: 1, Op: protocol.OpLoad, Payload: []byte(`"request"`)})

		worker.send(t, answer)
		expect.Outcome(t, "Control", await.Receive(t, "Control", result), reason)
	}
}

func TestCallerThatGivesUpLeavesTheLinkOpen(t *testing.T) {
	link, _ := newLink(t)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()

	expect.ErrorIs(t, "Control", link.Control(ctx, protocol.OpStatus, nil, nil), context.Canceled)
	expect.Error(t, "Control with a function", link.Control(ctx, protocol.OpStatus, cancel, nil), "json")
	expect.Equal(t, "Ended", link.Ended(), false)
}

func TestWorkerThatMissesTheDeadlineIsKilled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		// Nothing reads or writes the socket, so that the clock can move.
		p, worker := newProcess(t)
		link := &Link{
			Proc: p, onEnd: func(*Link) {}, out: make(chan []byte, 1), dead: make(chan struct{}), pending: map[uint64]chan protocol.Frame{},
		}

		began := time.Now()
		expect.ErrorIs(t, "Control", link.Control(t.Context(), protocol.OpStatus, nil, nil), ErrDeadline)
		expect.Equal(t, "the wait", time.Since(began), StartTimeout)
		expect.Equal(t, "the kills", worker.kills.Load(), 1)
	})
}

func TestStopWaitsForTheChildAndDoesNotKillItLater(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, stub := newProcess(t)
		var waited bool
		stub.onWait = func() { waited = true }

		p.Stop()
		time.Sleep(time.Minute)
		expect.Equal(t, "whether Stop has waited", waited, true)
		expect.Equal(t, "the kills", stub.kills.Load(), 0)
	})
}
