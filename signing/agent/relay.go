package agent

import (
	"bufio"
	"encoding/binary"
	"errors"
	"io"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// p11-kit's client never connects again once its socket has closed, so a program loses its keys with the agent. But the client can also
// start a command and talk to that. The relay is such a command: it lives as long as the program, passes its calls to the agent, and after
// a restart brings the new agent to the state of the old agent by repeating the calls that built it. It holds no credentials, and runs as
// the program's user, so the agent's access rules apply unchanged.

// Calls that the relay has to understand (rpc-message.h).
const (
	callInitialize    = 1
	callOpenSession   = 10
	callCloseSession  = 11
	callCloseSessions = 12
	callFindInit      = 26
	callEncryptInit   = 29
	callDecryptInit   = 33
	callSignInit      = 42
	callVerifyInit    = 48
	callSessionCancel = 67
)

// operationOf maps each call that changes the state of a session to the call that begins its operation.
var operationOf = map[uint32]uint32{
	callFindInit: callFindInit, 27: callFindInit, 28: callFindInit, callSignInit: callSignInit, 44: callSignInit,
	callEncryptInit: callEncryptInit, callDecryptInit: callDecryptInit, callVerifyInit: callVerifyInit, 50: callVerifyInit,
}

// usesKeyIn maps C_EncryptUpdate and C_DecryptUpdate to the call that begins their operation. To repeat them would use the key again,
// so the operation is forgotten, and fails if the agent restarts during it.
var usesKeyIn = map[uint32]uint32{31: callEncryptInit, 35: callDecryptInit}

// maxReplay bounds what is remembered of one operation, in bytes. A longer one fails if the agent restarts during it.
const maxReplay = 64 << 10

// Relay connects one program to an agent that may restart.
type Relay struct {
	Dial    func() (io.ReadWriteCloser, error)
	Timeout time.Duration // how long calls wait for an agent that is unavailable; after that they fail at once until it is back
	Report  func(error)   // may be nil; gets the cause of the first call that fails so

	version          byte
	conn             io.ReadWriteCloser // nil: not connected
	answers          *bufio.Reader
	unavailableSince time.Time
	reported         bool
	sessions         map[uint64]*relayedSession // by the handle that the program knows
	last             uint64
}

type relayedSession struct {
	handle     uint64 // at the current agent
	opening    request
	operations map[uint32]replay
}

type replay struct {
	calls []request
	size  int
}

// Run relays until the program disconnects.
func (r *Relay) Run(from io.Reader, to io.Writer) error {
	defer r.disconnect()

	calls := bufio.NewReader(from)
	version, err := calls.ReadByte()
	if err != nil {
		return ignoreEnd(err)
	}
	r.version, r.sessions = min(version, protocol), map[uint64]*relayedSession{}

	for reply := []byte{r.version}; ; {
		if _, err := to.Write(reply); err != nil {
			return err
		}
		q, err := readRequest(calls)
		if err != nil {
			return ignoreEnd(err)
		}
		reply = r.answer(q)
	}
}

func (r *Relay) answer(q request) []byte {
	if q.call == callInitialize { // the agent keeps nothing of it, and the client would not try a failed one again
		return new(answer).frame(q.id, q.call, "")
	}

	var s *relayedSession
	var handle uint64
	if _, served := functions[q.call]; served && q.call >= callCloseSession && q.call != callCloseSessions {
		fields := q.fields
		handle = fields.number()
		if s = r.sessions[handle]; s == nil {
			return errorAnswer(q.id, ckrSessionInvalid)
		}
	}

	a, err := r.forward(q, s)
	switch {
	case q.tooLong:
		clear(s.operations)
		return errorAnswer(q.id, ckrDataLenRange)
	case q.call == callCloseSession:
		delete(r.sessions, handle)
	case q.call == callCloseSessions:
		clear(r.sessions)
	case a.call == callOpenSession && len(a.fields.rest) == 8:
		r.last++
		r.sessions[r.last] = &relayedSession{handle: binary.BigEndian.Uint64(a.fields.rest), opening: q, operations: map[uint32]replay{}}
		binary.BigEndian.PutUint64(a.fields.rest, r.last)
	case s != nil && err != nil: // or an operation would go on without this call
		clear(s.operations)
	case s != nil:
		s.remember(q)
	}

	if a.tooLong {
		return errorAnswer(q.id, ckrDeviceMemory)
	}
	if err != nil {
		return errorAnswer(q.id, ckrDeviceError)
	}

	return a.encode()
}

func (s *relayedSession) remember(q request) {
	delete(s.operations, usesKeyIn[q.call])
	first, changes := operationOf[q.call]
	op, begun := s.operations[first]
	switch size := op.size + len(q.fields.rest); {
	case !changes:
	case q.call == first:
		s.operations[first] = replay{calls: []request{q}}
	case begun && size <= maxReplay:
		s.operations[first] = replay{append(op.calls, q), size}
	default:
		delete(s.operations, first)
	}
}

// forward gets the answer to a call from this agent or the next.
func (r *Relay) forward(q request, s *relayedSession) (a request, err error) {
	for ; ; time.Sleep(20 * time.Millisecond) {
		if err = r.connect(); err == nil {
			a, err = r.exchange(q, s)
		}
		if err == nil {
			r.unavailableSince = time.Time{}
			r.reported = false
			return a, nil
		}

		r.disconnect()
		if r.unavailableSince.IsZero() {
			r.unavailableSince = time.Now()
		} else if time.Since(r.unavailableSince) > r.Timeout {
			if r.Report != nil && !r.reported {
				r.Report(err)
			}
			r.reported = true
			return request{}, err
		}
	}
}

// connect makes sure that there is a connection, to an agent that knows the program's sessions.
func (r *Relay) connect() error {
	if r.conn != nil {
		return nil
	}

	conn, err := r.Dial()
	if err != nil {
		return err
	}
	r.conn, r.answers = conn, bufio.NewReader(conn)
	if _, err := conn.Write([]byte{r.version}); err != nil {
		return err
	}

	if _, err := r.answers.ReadByte(); err != nil {
		return err
	}

	for _, s := range r.sessions {
		a, err := r.exchange(s.opening, nil)
		if err != nil || a.call != callOpenSession {
			return errors.Join(errors.New("the agent did not reopen a session"), err)
		}
		s.handle = a.fields.number()

		for _, op := range s.operations {
			for _, q := range op.calls {
				if _, err := r.exchange(q, s); err != nil {
					return err
				}
			}
		}
	}

	return nil
}

// exchange sends a call and reads its answer, which has the form of a request.
func (r *Relay) exchange(q request, s *relayedSession) (request, error) {
	if s != nil {
		binary.BigEndian.PutUint64(q.fields.rest, s.handle)
	}
	if _, err := r.conn.Write(q.encode()); err != nil {
		return request{}, err
	}
	return readRequest(r.answers)
}

func (r *Relay) disconnect() {
	if r.conn != nil {
		r.conn.Close()
		r.conn = nil
	}
}

func (q request) encode() []byte { return (&answer{q.fields.rest}).frame(q.id, q.call, q.signature) }

// Dial connects to an agent's socket. The connection blocks, which for one caller costs fewer wake-ups than Go's poller.
func Dial(path string) (io.ReadWriteCloser, error) {
	fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	if err := unix.Connect(fd, &unix.SockaddrUnix{Name: path}); err != nil {
		return nil, errors.Join(err, unix.Close(fd))
	}
	return os.NewFile(uintptr(fd), path), nil
}
