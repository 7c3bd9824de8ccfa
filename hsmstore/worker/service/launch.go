package service

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"time"

	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/follower"
	"chancery/hsmstore/protocol/spawn"
	"chancery/hsmstore/protocol/statelog"
)

// stopTimeout is how long a process gets to end by itself when the service stops.
const stopTimeout = 3 * time.Second

// running is a process that the service has started.
type running struct {
	child   *spawn.Child
	journal string // tells its token from all others
	ended   chan struct{}
}

// launch starts a process for the server, and returns when the process has exited.
func (s *service) launch(ctx context.Context, conn *net.UnixConn, q protocol.ServiceRequest) error {
	order, keeper, err := s.orderFor(q)
	if err != nil {
		return err
	}

	child, peer, err := spawn.Start(order)
	if errors.Is(err, protocol.ErrNoKeeper) {
		return &protocol.Fault{Code: protocol.ExitKeeper, Err: err}
	}
	if err != nil {
		return err
	}

	r := &running{child: child, journal: order.HSM.JournalPath, ended: make(chan struct{})}
	s.mu.Lock()
	s.running[child.Pid()] = r
	s.mu.Unlock()

	if err := handOver(conn, child, peer); err != nil {
		child.Kill()
	}
	go r.supervise(ctx, conn, keeper)

	exit := child.Wait()
	close(r.ended)
	s.mu.Lock()
	delete(s.running, child.Pid())
	s.mu.Unlock()

	if exit.Code != protocol.ExitOK {
		s.log.Warn("a process has exited", "hsm", q.HSM, "kind", q.Command, "how", exit.How, "cause", protocol.ExitError(exit.Code))
	}
	_ = conn.SetWriteDeadline(time.Now().Add(requestTimeout))
	return protocol.WriteJSON(conn, 2, protocol.StatusOK, exit)
}

// orderFor checks a request for a process. keeper is the process that is to lend its PIN, or nil.
func (s *service) orderFor(q protocol.ServiceRequest) (order spawn.Order, keeper *running, err error) {
	isWorker := q.Command == protocol.WorkerCommand
	switch {
	case !isWorker && q.Command != protocol.CeremonyCommand:
		return order, nil, refusal("the server cannot start %.40q", q.Command)
	case isWorker && (q.Backup || q.PINs != protocol.PINs{User: true}):
		return order, nil, refusal("a worker serves one HSM, and gets only its user PIN")
	}

	a, err := statelog.Read(s.folder.Authority())
	if err != nil {
		return order, nil, err
	}
	if a.Ledger == "" {
		return order, nil, unavailable("%s", statelog.NoLedger)
	}
	if _, err := follower.Read(s.folder); err != nil {
		return order, nil, err
	}

	settings := s.current()
	m, err := settings.token(q.HSM, q.Backup)
	if err != nil {
		return order, nil, err
	}
	if err := s.checkModule(m.Module); err != nil {
		return order, nil, protocol.Faultf(protocol.ExitModule, "%w", err)
	}

	// What a module prints may contain a PIN, so it goes to the signer's own log.
	guard := &protocol.Guard{Secret: s.secret, Identity: s.identity, ExportCAKeys: settings.exportCAKeys}
	order = spawn.Order{Command: q.Command, HSM: m, PINs: q.PINs, Guard: guard, Stderr: os.Stderr}

	// Without a keeper, the worker of an offline HSM would try an empty PIN.
	if q.Keeper == 0 && isWorker && m.PIN == nil {
		return order, nil, refusal("the worker of an offline HSM needs the keeper of its PIN")
	}
	if q.Keeper == 0 {
		return order, nil, nil
	}

	if keeper, err = s.keeperOf(q.Keeper, m.JournalPath); err != nil {
		return order, nil, err
	}
	order.Keeper = keeper.child
	return order, keeper, nil
}

// keeperOf finds a running process of the same token, so that no PIN is lent to another token.
func (s *service) keeperOf(pid int, journal string) (*running, error) {
	s.mu.Lock()
	defer s.mu.Unlock()

	keeper := s.running[pid]
	if keeper == nil || keeper.journal != journal {
		return nil, &protocol.Fault{Code: protocol.ExitKeeper, Err: fmt.Errorf("process %d is not running for this HSM", pid)}
	}
	return keeper, nil
}

// handOver tells the server of its process, and passes the socket when the server asks for it.
func handOver(conn *net.UnixConn, child *spawn.Child, peer *os.File) error {
	defer peer.Close()

	_ = conn.SetDeadline(time.Now().Add(requestTimeout))
	if err := protocol.WriteJSON(conn, 1, protocol.StatusOK, protocol.Launched{Pid: child.Pid()}); err != nil {
		return err
	}
	if _, err := conn.Read(make([]byte, 1)); err != nil {
		return err
	}
	if err := protocol.SendFile(conn, peer); err != nil {
		return err
	}
	return conn.SetDeadline(time.Time{})
}

// supervise stops the process when the server says so or disconnects, when the keeper of its PIN has exited, or when the service stops.
func (r *running) supervise(ctx context.Context, conn *net.UnixConn, keeper *running) {
	told := make(chan error, 1)
	go func() {
		_, err := conn.Read(make([]byte, 1))
		told <- err
	}()

	var keeperEnded <-chan struct{}
	if keeper != nil {
		keeperEnded = keeper.ended
	}

	select {
	case <-r.ended:
		return
	case err := <-told:
		if err == nil { // the server wants it killed
			r.child.Kill()
			return
		}
	case <-keeperEnded:
	case <-ctx.Done():
	}

	// A worker that exits by itself says so in its journal, which shows that no record was lost.
	r.child.Terminate()
	select {
	case <-r.ended:
	case <-time.After(stopTimeout):
		r.child.Kill()
	}
}

// checkModule refuses a module that another user could replace. Errors wrap [protocol.ErrModule].
func (s *service) checkModule(path string) error {
	if s.folder.IsChild() {
		return protocol.CheckModule(path)
	}

	err := protocol.CheckProtected(path)
	if err == nil {
		return nil
	}

	// CheckModule has advice for a missing file. If the file has appeared since, it is still refused: its protection is unverified.
	if errors.Is(err, os.ErrNotExist) {
		if advice := protocol.CheckModule(path); advice != nil {
			return advice
		}
	}
	return fmt.Errorf("%w: %w", protocol.ErrModule, err)
}
