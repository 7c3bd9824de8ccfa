package storetest

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"chancery/audit"
	"chancery/hsmstore"
	"chancery/hsmstore/hsmconfig"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/follower"
	"chancery/hsmstore/softhsm/softhsmtest"
)

// Simulator plays the workers and ceremony processes of HSMs inside the test's own process, so that a test can fail or hold up any one of
// their [Steps]. A ceremony takes a millisecond. The simulated processes check nothing, so what a real one refuses is tested on SoftHSM.
//
// The store reaches them as it reaches the processes of a signer's service.
type Simulator struct {
	*Steps
	Signer *hsmconfig.Signer

	db *Memory

	mu        sync.Mutex
	tokens    map[string]*Token
	processes map[int]*simulatedProcess // by process ID
	lastPid   int
	serving   sync.WaitGroup
}

type simulatedProcess struct {
	hsm, command string
	socket       *net.UnixConn
}

// Simulate returns a cluster of empty simulated tokens, which is not open yet. It must be opened with [Simulator.Configure].
func Simulate(t testing.TB, hsms ...string) (*Cluster, *Simulator) {
	dir, err := os.MkdirTemp("", "simulator") // the path of a socket must be short
	must(err)

	c := Empty(dir)
	c.DB.Steps = &Steps{}
	s := &Simulator{Steps: c.DB.Steps, db: c.DB, tokens: map[string]*Token{}, processes: map[int]*simulatedProcess{}}
	s.Signer = &hsmconfig.Signer{Folder: protocol.SignerFolder(dir), Socket: filepath.Join(dir, "socket"), ServerFolder: dir}
	for _, name := range hsms {
		c.HSMs = append(c.HSMs, s.HSM(name))
	}

	listener, err := net.ListenUnix("unix", &net.UnixAddr{Name: s.Signer.Socket, Net: "unix"})
	must(err)
	s.serving.Go(func() {
		for conn, err := listener.AcceptUnix(); err == nil; conn, err = listener.AcceptUnix() {
			s.serving.Go(func() { s.serve(conn) })
		}
	})

	t.Cleanup(func() {
		must(listener.Close())
		s.Kill("", "")
		s.serving.Wait()
		must(os.RemoveAll(dir))
	})
	return c, s
}

// SimulatedCA returns a running store with some keys on the simulated HSM m1.
func SimulatedCA(t testing.TB, specs ...hsmstore.KeySpec) (*Cluster, *Simulator) {
	c, s := Simulate(t, "m1")
	c.Start(t, s.Configure)

	acts := c.Store.Bootstrap.GenesisActs(specs...)
	first := audit.Genesis{Random: [32]byte{1}, Dev: true, Domain: "ca.example", Acts: acts}
	must(c.Store.Bootstrap.Genesis(t.Context(), Granting(acts...), first, specs...))
	return c, s
}

// CopyFrom gives the simulator the database and the tokens of another one.
func (s *Simulator) CopyFrom(other *Simulator) {
	s.db.copyFrom(other.db)
	for name, token := range other.tokens {
		s.Change(name, func(mine *Token) { mine.Objects = slices.Clone(token.Objects) })
	}
}

// HSM returns the configuration of a simulated token.
func (s *Simulator) HSM(name string) hsmstore.HSMConfig {
	pin := func() (string, error) { return "", errors.New("only the signer reads PINs") }
	return hsmstore.HSMConfig{
		Name: name, Module: "simulated.so", TokenLabel: name, PIN: pin, SOPIN: pin, Signer: s.Signer,
		JournalPath: filepath.Join(s.Signer.ServerFolder, name+".journal"),
	}
}

// Configure makes a store that of an operator's command, on a machine whose signer is the server's child.
//
// A store takes the signer of its first HSM for the signer of the node, and the simulated HSMs can be reached only through the socket. So
// the first HSM is a placeholder that is never enrolled. A test can give it [Simulator.Signer], which makes the store that of a server.
func (s *Simulator) Configure(cfg *hsmstore.Config) {
	placeholder := hsmstore.HSMConfig{Name: "placeholder", Module: "none", TokenLabel: "none", Role: hsmstore.RoleOffline}
	placeholder = softhsmtest.OnNode(s.Signer.ServerFolder, placeholder)
	cfg.HSMs = append([]hsmstore.HSMConfig{placeholder}, cfg.HSMs...)

	cfg.SignTimeout = 5 * time.Minute // no worker is to be given up because the machine is busy
	cfg.Backup = s.db
	cfg.BackupToken = func(name string) (hsmstore.HSMConfig, error) { return s.HSM(name), s.Take("find " + name) }
}

// Running returns how many processes of a command run for an HSM. An empty argument stands for all.
func (s *Simulator) Running(hsm, command string) int { return len(s.matching(hsm, command)) }

// Kill ends those processes.
func (s *Simulator) Kill(hsm, command string) {
	for _, p := range s.matching(hsm, command) {
		p.socket.Close()
	}
}

func (s *Simulator) matching(hsm, command string) []*simulatedProcess {
	s.mu.Lock()
	defer s.mu.Unlock()

	return slices.DeleteFunc(slices.Collect(maps.Values(s.processes)), func(p *simulatedProcess) bool {
		return hsm != "" && p.hsm != hsm || command != "" && p.command != command
	})
}

// Answer is an error with which the action of a step chooses the reply of a simulated process.
type Answer struct {
	Status  byte
	Payload []byte
}

func (a Answer) Error() string { return fmt.Sprintf("status %d: %s", a.Status, a.Payload) }

// Replying returns the action that replaces a reply with a value.
func Replying(value any) func() error {
	payload, err := json.Marshal(value)
	must(err)
	return func() error { return Answer{protocol.StatusOK, payload} }
}

// send writes the reply to a request, which may be raw bytes, and reports whether the process lives on. A [protocol.Fault] sets the exit
// code.
func send(conn *net.UnixConn, id uint64, reply any, err error) (lives bool) {
	answer, isAnswer := errors.AsType[Answer](err)
	if err != nil && !isAnswer {
		code := protocol.ExitDevice
		if fault, ok := errors.AsType[*protocol.Fault](err); ok {
			code = fault.Code
		}
		_, _ = conn.Write(protocol.FatalFrame(code, err)) // the store may have left
		return false
	}

	if !isAnswer {
		return protocol.WriteJSON(conn, id, protocol.StatusOK, reply) == nil
	}
	_, err = conn.Write(protocol.FinishFrame(append(protocol.NewFrame(id, answer.Status, 0), answer.Payload...)))
	return err == nil
}

func decode[T any](payload []byte) (value T) {
	must(json.Unmarshal(payload, &value))
	return value
}

// serve answers one request to the service.
func (s *Simulator) serve(conn *net.UnixConn) {
	defer conn.Close()

	f, err := protocol.ReadFrame(bufio.NewReader(conn))
	if err != nil {
		return
	}

	q := decode[protocol.ServiceRequest](f.Payload)
	if f.Op == protocol.OpLaunch {
		s.launch(conn, q)
		return
	}

	reply, err := s.serviceReply(f.Op, q)
	send(conn, f.ID, reply, err)
}

func (s *Simulator) serviceReply(op byte, q protocol.ServiceRequest) (any, error) {
	switch {
	case op == protocol.OpNamePIN && q.PINs.SO:
		return "so", s.Take(q.HSM + ": read the SO PIN")
	case op == protocol.OpNamePIN:
		return "user", s.Take(q.HSM + ": read the user PIN")
	case op == protocol.OpReport:
		return []byte("the report"), s.Take("signer: report")
	case op == protocol.OpFollow:
		if err := s.Take("signer: follow"); err != nil {
			return nil, err
		}
		return follower.Follow(s.Signer.Folder, *q.Entries, time.Now())
	}
	return nil, fmt.Errorf("request %d is not simulated", op)
}

// launch plays a process from its start to its exit; see [protocol.OpLaunch].
func (s *Simulator) launch(conn *net.UnixConn, q protocol.ServiceRequest) {
	if err := s.mayLaunch(q); err != nil {
		send(conn, 1, nil, err)
		return
	}

	fds, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	must(err)
	socket, err := protocol.SocketOf(os.NewFile(uintptr(fds[0]), "child"))
	must(err)
	peer := os.NewFile(uintptr(fds[1]), "server")

	s.mu.Lock()
	s.lastPid++
	pid := s.lastPid
	s.processes[pid] = &simulatedProcess{q.HSM, q.Command, socket}
	s.mu.Unlock()

	// If the store has left, these fail, and the process finds its socket closed.
	send(conn, 1, protocol.Launched{Pid: pid}, nil)
	_, _ = conn.Read(make([]byte, 1))
	_ = protocol.SendFile(conn, peer)
	peer.Close()

	s.serving.Go(func() {
		_, _ = conn.Read(make([]byte, 1)) // a byte or the end of the connection kills the process
		socket.Close()
	})
	if q.Command == protocol.WorkerCommand {
		s.runWorker(q.HSM, socket)
	} else {
		s.runCeremony(q.HSM, socket)
	}

	s.mu.Lock()
	delete(s.processes, pid)
	s.mu.Unlock()

	socket.Close()
	send(conn, 1, protocol.Exit{}, nil)
}

func (s *Simulator) mayLaunch(q protocol.ServiceRequest) error {
	s.mu.Lock()
	keeperHasExited := q.Keeper != 0 && s.processes[q.Keeper] == nil
	s.mu.Unlock()

	if keeperHasExited {
		return &protocol.Fault{Code: protocol.ExitKeeper, Err: protocol.ErrNoKeeper}
	}
	if q.Command == protocol.WorkerCommand {
		return s.Take(q.HSM + ": start a worker")
	}
	return nil // the first command of a ceremony is its step
}
