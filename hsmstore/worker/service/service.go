// Package service is the signer's service, "chancery-hsm serve". It runs under a user of its own, and starts the workers and the
// ceremony processes that the server asks for on a Unix socket. It loads no vendor's module itself, and relays no signature: the
// server gets a socket to each process.
//
// The service takes the server for an intruder. So the server only names a token. Its module, its PINs and its files come from
// settings that the server cannot change, and every process is told to be on its guard (protocol.Guard). Anyone who can open the
// socket is treated alike, and its mode gives that right to the signer's group.
//
// Begin with [Serve]. launch.go starts and supervises the processes, follow.go follows the audit log, and settings.go reads the
// configuration file. sopins.go removes supplied SO PINs. child.go runs the service as the server's child, where it stops no intruder.
package service

import (
	"bufio"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"chancery/admin/quorum"
	"chancery/hsmstore/journal"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/follower"
	"chancery/hsmstore/protocol/refusals"
)

const (
	// maxConnections bounds the processes too, because each has a connection. A node has one worker for each HSM, and a few
	// ceremonies at a time. Further connections wait.
	maxConnections = 128

	// requestTimeout is how long the server may take to send a request, or to take an answer.
	requestTimeout = 10 * time.Second
)

// service is one run of the signer.
type service struct {
	log      *slog.Logger
	folder   protocol.SignerFolder
	secret   []byte // see [protocol.Guard]
	identity []byte
	watch    follower.Watch

	mu       sync.Mutex
	settings *Settings
	running  map[int]*running // by the ID of the process
}

// Serve answers the server until ctx is done, and then stops the processes that it has started. ready is called when it listens.
func Serve(ctx context.Context, settings *Settings, log *slog.Logger, ready func()) error {
	if err := settings.Folder.Create(); err != nil {
		return err
	}
	if err := refusals.Prepare(settings.Folder); err != nil {
		return err
	}
	identity, err := Identity(settings.Folder)
	if err != nil {
		return err
	}

	s := &service{
		log:      log,
		folder:   settings.Folder,
		secret:   make([]byte, 32),
		identity: identity,
		watch:    follower.Watch{Folder: settings.Folder},
		settings: settings,
		running:  map[int]*running{},
	}
	rand.Read(s.secret)

	listener, err := listen(settings.Socket)
	if err != nil {
		return err
	}
	defer listener.Close()
	defer context.AfterFunc(ctx, func() { listener.Close() })()

	log.Info("the signer is ready", "socket", settings.Socket, "version", protocol.Build)
	ready()
	return s.acceptAll(ctx, listener)
}

// listen replaces the socket that a crash has left, but not the socket of a running signer.
func listen(path string) (*net.UnixListener, error) {
	if conn, err := protocol.Dial(path); err == nil {
		conn.Close()
		return nil, fmt.Errorf("another signer is running at %s", path)
	}
	if st, err := os.Lstat(path); err == nil && st.Mode().Type() == fs.ModeSocket {
		_ = os.Remove(path) // if it stays, listening fails and says why
	}

	listener, err := protocol.AtSocket(path, func(at *net.UnixAddr) (*net.UnixListener, error) { return net.ListenUnix("unix", at) })
	if err != nil {
		return nil, fmt.Errorf("hsm.signer: %w; its folder must be the signer's, as /run/chancery-hsm is with the packaged unit", err)
	}

	// The address of a long path leads through a descriptor that is closed by now. Such a socket stays until the next start.
	listener.SetUnlinkOnClose(listener.Addr().String() == path)

	if err := os.Chmod(path, 0o660); err != nil {
		listener.Close()
		return nil, fmt.Errorf("hsm.signer: %w", err)
	}
	return listener, nil
}

func (s *service) acceptAll(ctx context.Context, listener *net.UnixListener) error {
	var handlers sync.WaitGroup
	defer handlers.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	handlers.Go(func() { s.watchUses(ctx) })
	handlers.Go(func() { s.watchSOPINs(ctx) })

	places := make(chan struct{}, maxConnections)
	for {
		places <- struct{}{}
		conn, err := listener.AcceptUnix()
		if errors.Is(err, net.ErrClosed) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("accepting a connection: %w", err)
		}

		handlers.Go(func() {
			defer func() { <-places }()
			defer conn.Close()
			s.handle(ctx, conn)
		})
	}
}

// handle serves the one request of a connection.
func (s *service) handle(ctx context.Context, conn *net.UnixConn) {
	_ = conn.SetDeadline(time.Now().Add(requestTimeout))
	f, err := protocol.ReadFrame(bufio.NewReader(conn))
	if err != nil {
		return // nothing was asked
	}

	// The version is looked at first, because the rest of a request of another version may not be readable.
	var q protocol.ServiceRequest
	malformed := json.Unmarshal(f.Payload, &q)
	switch {
	case q.Build != protocol.Build:
		err = unavailable("it is of version %q and the server of %.64q; install one version, and restart both", protocol.Build, q.Build)
	case malformed != nil:
		err = refusal("the request is malformed")
	case f.Op == protocol.OpLaunch:
		err = s.launch(ctx, conn, q)
	default:
		err = s.answer(conn, f.Op, q)
	}
	if err == nil {
		return
	}

	fault, isFault := errors.AsType[*protocol.Fault](err)
	if !isFault {
		fault = &protocol.Fault{Code: protocol.ExitSigner, Err: err}
	}
	if errors.Is(err, quorum.ErrNotGranted) || fault.Code == protocol.ExitProtocol {
		fault.Code = protocol.ExitGrant
		refusals.Report(s.folder, q.HSM, err.Error())
	}
	_, _ = conn.Write(protocol.FatalFrame(fault.Code, err))
}

// unavailable returns the error for a request that an honest server can make, and that an operator must make possible.
func unavailable(format string, args ...any) error {
	return protocol.Faultf(protocol.ExitSigner, format, args...)
}

// refusal returns the error for a request that an honest server never makes.
func refusal(format string, args ...any) error {
	return fmt.Errorf("%w: %s", quorum.ErrNotGranted, fmt.Sprintf(format, args...))
}

// answer serves a request that starts no process.
func (s *service) answer(conn *net.UnixConn, op byte, q protocol.ServiceRequest) (err error) {
	var reply any = struct{}{}
	switch {
	case op == protocol.OpPing:
	case op == protocol.OpNamePIN:
		reply, err = s.namePIN(q)
	case op == protocol.OpDropPart:
		reply, err = s.dropPart(q)
	case op == protocol.OpFollow && q.Entries != nil:
		reply, err = s.follow(*q.Entries)
	case op == protocol.OpStart && q.Start != nil:
		err = follower.Start(s.folder, *q.Start, follower.ByServer)
	case op == protocol.OpReport:
		reply, err = s.report()
	default:
		err = refusal("request %d is unknown", op)
	}
	if err != nil {
		return err
	}

	_ = conn.SetDeadline(time.Now().Add(requestTimeout))
	return protocol.WriteJSON(conn, 1, protocol.StatusOK, reply)
}

// namePIN tells the server that a PIN is there, and whether it is the same as before. An SO PIN that has not been
// supplied has the name "".
func (s *service) namePIN(q protocol.ServiceRequest) (string, error) {
	m, err := s.current().token(q.HSM, q.Backup)
	if err != nil {
		return "", err
	}

	of := protocol.PINOfUser
	remedy := "it reads a new credential only at its start"
	if q.PINs.SO {
		of = protocol.PINOfSO
		remedy = "see docs/operating/hsms.md#so-pins"
	}

	_, source, err := m.ReadPIN(of)
	if q.PINs.SO && m.AwaitsSOPIN(err) {
		return "", nil
	}
	if err != nil {
		return "", protocol.Faultf(protocol.ExitUnread, "%w; %s", err, remedy)
	}
	return source.Value, nil
}

// dropPart deletes a closed part of a journal if it is old enough. The signer cannot see the archive, so it is the age that keeps
// an intruder from erasing the record of what they have signed.
func (s *service) dropPart(q protocol.ServiceRequest) (dropped bool, err error) {
	settings := s.current()
	m, err := settings.token(q.HSM, false)
	if err != nil {
		return false, err
	}
	parts, err := journal.Parts(m.JournalPath)
	if err != nil {
		return false, err
	}

	at := slices.IndexFunc(parts, func(path string) bool { return filepath.Base(path) == q.Part })
	if at < 0 {
		return false, refusal("%.100q is not a closed part of the journal", q.Part)
	}
	st, err := os.Stat(parts[at])
	if err != nil {
		return false, err
	}
	if time.Since(st.ModTime()) < settings.keepParts {
		return false, nil
	}

	s.log.Info("deleting a part of a journal that the server has archived", "file", parts[at])
	return true, os.Remove(parts[at])
}

// current returns the configuration as the file has them now, so that a new HSM or an SO PIN needs no restart. While the file has a
// mistake, the last good configuration remains.
func (s *service) current() *Settings {
	settings, err := s.reload()
	if err != nil {
		s.log.Warn("the changed configuration is not applied", "err", err)
	}
	return settings
}

// reload is [service.current], but returns the mistake together with the last good configuration.
func (s *service) reload() (*Settings, error) {
	s.mu.Lock()
	defer s.mu.Unlock()

	now, err := Load(s.settings.files...)
	if err != nil {
		return s.settings, err
	}
	if now.Folder != s.folder {
		return s.settings, errors.New("moving the signer's folder needs a restart")
	}

	s.settings = now
	return now, nil
}
