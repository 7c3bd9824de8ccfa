package service

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"net"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"chancery/hsmstore/journal"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/follower"
	"chancery/hsmstore/protocol/refusals"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
)

// TestMain plays the processes that the service starts. Each writes one byte when it is ready, and exits on SIGTERM.
func TestMain(m *testing.M) {
	if len(os.Args) < 2 || !strings.HasPrefix(os.Args[1], "hsm-") {
		os.Exit(m.Run())
	}

	terminated := make(chan os.Signal, 1)
	signal.Notify(terminated, syscall.SIGTERM)
	if _, err := syscall.Write(protocol.ChildSocket, []byte{0}); err != nil {
		os.Exit(protocol.ExitProtocol)
	}
	<-terminated
	os.Exit(protocol.ExitDevice)
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// following returns a signer that follows an audit log, and has the PIN of its HSMs.
func following(t *testing.T) *service {
	t.Setenv("PIN", "1234")
	s := newService(t)
	check(t, follower.Start(s.folder, protocol.Start{Ledger: "01"}, follower.ByServer))

	// The path of a socket must be short.
	folder, err := os.MkdirTemp("", "signer")
	check(t, err)
	t.Cleanup(func() { os.RemoveAll(folder) })
	s.settings.Socket = filepath.Join(folder, "socket")
	return s
}

// obstruct replaces a file with a link to itself, which not even root can open.
func obstruct(t *testing.T, path string) {
	check(t, os.RemoveAll(path))
	check(t, os.Symlink(path, path))
}

// serve runs the service until the test ends.
func serve(t *testing.T, s *service) {
	ready := make(chan struct{})
	result := make(chan error, 1)
	go func() { result <- Serve(t.Context(), s.settings, s.log, func() { close(ready) }) }()

	select {
	case <-ready:
		t.Cleanup(func() { expect.ErrorIs(t, "Serve", await.Receive(t, "the end of Serve", result), nil) })
	case err := <-result:
		t.Fatalf("Serve = %v before it was ready", err)
	}
}

func socketPair(t *testing.T) (server, signer *net.UnixConn) {
	fds, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	check(t, err)
	server, err = protocol.SocketOf(os.NewFile(uintptr(fds[0]), "server"))
	check(t, err)
	signer, err = protocol.SocketOf(os.NewFile(uintptr(fds[1]), "signer"))
	check(t, err)
	return server, signer
}

// connect returns the server's end of a connection that the service handles until ctx ends.
func connect(ctx context.Context, t *testing.T, s *service) (_ *net.UnixConn, handled <-chan struct{}) {
	server, signer := socketPair(t)

	done := make(chan struct{})
	go func() {
		defer close(done)
		defer signer.Close()
		s.handle(ctx, signer)
	}()
	t.Cleanup(func() {
		server.Close()
		<-done
	})
	return server, done
}

func receive(conn *net.UnixConn, reply any) error {
	f, err := protocol.ReadFrame(bufio.NewReader(conn))
	if err != nil {
		return err
	}
	if f.Op == protocol.StatusFatal {
		return protocol.FatalError(f.Payload)
	}
	return json.Unmarshal(f.Payload, reply)
}

func ask(t *testing.T, s *service, op byte, q protocol.ServiceRequest, reply any) error {
	conn, _ := connect(t.Context(), t, s)
	check(t, protocol.WriteJSON(conn, 1, op, q))
	return receive(conn, reply)
}

func TestOneSignerAnswersOnItsSocket(t *testing.T) {
	s := following(t)
	serve(t, s)
	expect.ErrorIs(t, "Ping", protocol.Ping(s.settings.Socket), nil)
	expect.Error(t, "a second Serve", Serve(t.Context(), s.settings, s.log, nil), "another signer is running")

	info, err := os.Stat(s.settings.Socket)
	check(t, err)
	expect.Equal(t, "the mode of the socket", info.Mode().Perm(), 0o660)
}

func TestServeReportsWhatItCannotPrepare(t *testing.T) {
	for reason, change := range map[string]func(*Settings){
		"creating the signer's folders": func(s *Settings) { s.Folder += "/missing/folder" },
		"refusals.lost":                 func(s *Settings) { obstruct(t, filepath.Join(s.Folder.Journals(), "refusals.lost")) },
		"identity.key":                  func(s *Settings) { obstruct(t, filepath.Join(s.Folder.Private(), "identity.key")) },
		"must be the signer's":          func(s *Settings) { s.Socket += "/socket" },
	} {
		s := following(t)
		change(s.settings)
		ctx, cancel := context.WithCancel(t.Context())
		expect.Error(t, "Serve", Serve(ctx, s.settings, s.log, cancel), reason)
		cancel()
	}

	_, err := Identity(protocol.SignerFolder(t.TempDir()))
	expect.Error(t, "Identity without its folder", err, "storing the signer's identity key")
}

func TestOnlyDishonestRequestsRaiseAnAlarm(t *testing.T) {
	type request = protocol.ServiceRequest
	s := following(t)

	for name, c := range map[string]struct {
		op     byte
		q      request
		reason string
		alarms uint64
	}{
		"ping":                      {protocol.OpPing, request{}, "", 0},
		"another version":           {protocol.OpPing, request{Build: "other"}, "install one version", 0},
		"unknown request":           {1, request{}, "request 1 is unknown", 1},
		"unknown command":           {protocol.OpLaunch, request{Command: "sh"}, "cannot start", 1},
		"process of an unknown HSM": {protocol.OpLaunch, request{Command: protocol.CeremonyCommand, HSM: "x"}, "has no HSM", 0},
		"PIN of an unknown HSM":     {protocol.OpNamePIN, request{HSM: "x"}, "has no HSM", 0},
		"part of an unknown HSM":    {protocol.OpDropPart, request{HSM: "x"}, "has no HSM", 0},
	} {
		before, err := refusals.Read(s.folder)
		check(t, err)
		expect.Outcome(t, name, ask(t, s, c.op, c.q, new(any)), c.reason)

		after, err := refusals.Read(s.folder)
		check(t, err)
		expect.Equal(t, "the alarms of "+name, after.Count-before.Count, c.alarms)
	}
}

func TestConnectionWithoutARequestGetsNoAnswer(t *testing.T) {
	conn, _ := connect(t.Context(), t, following(t))
	check(t, conn.CloseWrite())
	expect.ErrorIs(t, "the answer", receive(conn, new(any)), io.EOF)
}

var workerOfAlpha = protocol.ServiceRequest{Command: protocol.WorkerCommand, HSM: "alpha", PINs: protocol.PINs{User: true}}

func TestRequestsReportAFileThatCannotBeOpened(t *testing.T) {
	for _, c := range []struct {
		op   byte
		file string
	}{
		{protocol.OpLaunch, "journals/hsm-signer.mandates"},
		{protocol.OpLaunch, "module.so"},
		{protocol.OpReport, "journals/hsm-signer.mandates"},
		{protocol.OpReport, "journals/hsm-signer.position"},
		{protocol.OpReport, "journals/refusals.json"},
		{protocol.OpDropPart, "journals"},
	} {
		s := following(t)
		obstruct(t, filepath.Join(string(s.folder), c.file))
		expect.Error(t, "a request without "+c.file, ask(t, s, c.op, workerOfAlpha, new(any)), c.file+": "+syscall.ELOOP.Error())
	}
}

func TestMissingPINIsReported(t *testing.T) {
	s := following(t)
	t.Setenv("PIN", "")
	expect.ErrorIs(t, "its name", ask(t, s, protocol.OpNamePIN, workerOfAlpha, new(any)), protocol.ErrUnreadPIN)
	expect.Error(t, "a worker", ask(t, s, protocol.OpLaunch, workerOfAlpha, new(any)), "variable PIN is empty")
}

func TestProcessEndsAsItIsTold(t *testing.T) {
	killed := protocol.Exit{Code: -1, How: "signal: killed"}
	terminated := protocol.Exit{Code: protocol.ExitDevice, How: "exit status 76"}

	for name, c := range map[string]struct {
		end  func(conn *net.UnixConn, stopService func()) error
		want protocol.Exit
	}{
		"the server sends a byte": {func(conn *net.UnixConn, _ func()) error {
			_, err := conn.Write([]byte{0})
			return err
		}, killed},
		"the server disconnects": {func(conn *net.UnixConn, _ func()) error { return conn.CloseWrite() }, terminated},
		"the service stops": {func(_ *net.UnixConn, stopService func()) error {
			stopService()
			return nil
		}, terminated},
	} {
		t.Run(name, func(t *testing.T) {
			s := following(t)
			ctx, stopService := context.WithCancel(t.Context())
			defer stopService()

			conn, handled := connect(ctx, t, s)
			var launched protocol.Launched
			check(t, protocol.WriteJSON(conn, 1, protocol.OpLaunch, workerOfAlpha))
			check(t, receive(conn, &launched))
			awaitReady(t, conn)
			alphaJournal := filepath.Join(s.folder.Journals(), "hsm-alpha.journal")
			process, err := s.keeperOf(launched.Pid, alphaJournal)
			check(t, err)

			var exit protocol.Exit
			check(t, c.end(conn, stopService))
			check(t, receive(conn, &exit))
			expect.Equal(t, "the exit", exit, c.want)

			await.Receive(t, "the end of the request", handled)
			await.Receive(t, "the end of the process", process.ended)
			_, err = s.keeperOf(launched.Pid, alphaJournal)
			expect.Error(t, "the process as a keeper", err, "is not running")
		})
	}
}

// awaitReady takes the socket of a launched process, and waits until the process writes to it.
func awaitReady(t *testing.T, conn *net.UnixConn) {
	_, err := conn.Write([]byte{0})
	check(t, err)
	socket, err := protocol.ReceiveFile(conn)
	check(t, err)

	_, err = socket.Read(make([]byte, 1))
	check(t, errors.Join(err, socket.Close()))
}

func TestPartIsDroppedOnlyAfterAMonth(t *testing.T) {
	s := following(t)
	path := filepath.Join(s.folder.Journals(), "hsm-alpha.journal")
	part := journal.PartName(path, 0)
	check(t, errors.Join(os.WriteFile(path, nil, 0o600), os.WriteFile(part, nil, 0o600)))

	for _, c := range []struct {
		days    int
		dropped bool
		stat    error
	}{{29, false, nil}, {31, true, fs.ErrNotExist}} {
		check(t, os.Chtimes(part, time.Time{}, time.Now().AddDate(0, 0, -c.days)))
		var dropped bool
		check(t, ask(t, s, protocol.OpDropPart, protocol.ServiceRequest{HSM: "alpha", Part: filepath.Base(part)}, &dropped))
		expect.Equal(t, "whether the part was dropped", dropped, c.dropped)

		_, err := os.Stat(part)
		expect.ErrorIs(t, "the part", err, c.stat)
	}
}

func TestLastGoodConfigurationRemains(t *testing.T) {
	s := following(t)
	good := s.current()
	check(t, os.WriteFile(good.files[0], []byte("{"), 0o600))
	expect.Equal(t, "whether the configuration is the same", s.current() == good, true)
}
