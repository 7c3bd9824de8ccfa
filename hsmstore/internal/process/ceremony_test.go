package process

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"chancery/hsmstore/hsmconfig"
	"chancery/hsmstore/protocol"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
)

func newCeremony(t *testing.T) (*Ceremony, *stubChild) {
	p, stub := newProcess(t)
	return &Ceremony{HSM: "alpha", proc: p, timeout: await.Patience}, stub
}

func TestCeremonyChecksTheReply(t *testing.T) {
	for reason, reply := range map[string][]byte{
		"":                                       frame(1, protocol.StatusOK, "7"),
		"reply to another command":               frame(2, protocol.StatusOK, "7"),
		"decoding the reply":                     frame(1, protocol.StatusOK, "{"),
		"worker ended: EOF":                      nil,
		`failed; the module wrote "last output"`: protocol.FatalFrame(protocol.ExitDevice, errors.New("failed")),
	} {
		c, stub := newCeremony(t)
		stub.onWait = func() { fmt.Fprintln(c.proc.Stderr, "last output") }
		stub.send(t, reply)
		expect.ErrorIs(t, "CloseWrite", stub.conn.CloseWrite(), nil)

		expect.Outcome(t, "Do", c.Do(t.Context(), protocol.CmdSurvey, nil, new(int)), reason)
	}
}

func TestCanceledCommandReportsTheCancellation(t *testing.T) {
	c, _ := newCeremony(t)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	expect.ErrorIs(t, "Do", c.Do(ctx, protocol.CmdSurvey, nil, nil), context.Canceled)
}

func TestEachWaitAtTheDeviceIsReportedUntilItEnds(t *testing.T) {
	c, stub := newCeremony(t)
	var events []string
	c.atDevice = func(token string) func() {
		events = append(events, "begin "+token)
		return func() { events = append(events, "end "+token) }
	}

	stub.send(t, frame(0, protocol.StatusWaits, `{"token":"a","waiting":true}`), frame(0, protocol.StatusWaits, `{"token":"a"}`),
		frame(0, protocol.StatusWaits, `{"token":"b","waiting":true}`), frame(1, protocol.StatusOK, "7"))
	expect.ErrorIs(t, "Do", c.Do(t.Context(), protocol.CmdOpen, nil, new(int)), nil)
	expect.Equal(t, "the waits", events, []string{"begin a", "end a", "begin b", "end b"})
}

// stubService plays the signer's service for one request, which it reads before it calls serve. It reports whether the server then
// closed the connection.
func stubService(t *testing.T, serve func(*net.UnixConn)) (_ Launcher, closed <-chan error) {
	t.Helper()

	folder, err := os.MkdirTemp("", "signer") // the path of a socket must be short
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(folder) })

	signer := &hsmconfig.Signer{Socket: filepath.Join(folder, "socket")}
	listener, err := net.ListenUnix("unix", &net.UnixAddr{Name: signer.Socket, Net: "unix"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })

	result := make(chan error, 1)
	go func() {
		conn, err := listener.AcceptUnix()
		if err != nil {
			result <- err
			return
		}
		defer conn.Close()

		_, readErr := protocol.ReadFrame(bufio.NewReader(conn))
		serve(conn)
		err = errors.Join(readErr, conn.CloseWrite(), conn.SetDeadline(time.Now().Add(time.Minute)))
		_, copyErr := io.Copy(io.Discard, conn)
		result <- errors.Join(err, copyErr)
	}()
	return Launcher{HSM: hsmconfig.HSM{Name: "alpha", Signer: signer}}, result
}

func TestFailedLaunchClosesTheConnection(t *testing.T) {
	for reason, answer := range map[string][]byte{
		"it did not answer":             nil,
		"decoding its answer":           frame(1, protocol.StatusOK, "{"),
		"refused":                       protocol.FatalFrame(protocol.ExitSigner, errors.New("refused")),
		"the signer is not available: ": frame(1, protocol.StatusOK, `{"pid":7}`), // and then no socket
	} {
		launcher, closed := stubService(t, func(conn *net.UnixConn) {
			_, err := conn.Write(answer)
			expect.ErrorIs(t, "answering", err, nil)
		})

		_, err := StartCeremony(t.Context(), launcher, "", protocol.Approval{}, false)
		expect.Error(t, "StartCeremony", err, reason)
		expect.ErrorIs(t, "the end of the connection", <-closed, nil)
	}
}

func TestAskServiceReportsAMissingSocket(t *testing.T) {
	err := AskService(&hsmconfig.Signer{Socket: filepath.Join(t.TempDir(), "s")}, protocol.OpPing, protocol.ServiceRequest{}, nil)
	expect.ErrorIs(t, "AskService", err, protocol.ErrSigner)
	expect.ErrorIs(t, "AskService", err, fs.ErrNotExist)
}

// launched returns a launcher whose process answers its first command with a reply. The service then says how the process has exited.
func launched(t *testing.T, reply, exit []byte) (_ Launcher, closed <-chan error) {
	ends := socketPair(t)
	(&stubChild{conn: ends[1]}).send(t, reply)
	socket, err := ends[0].File()
	expect.ErrorIs(t, "File", err, nil)
	t.Cleanup(func() { socket.Close() })

	return stubService(t, func(conn *net.UnixConn) {
		expect.ErrorIs(t, "answering", protocol.WriteJSON(conn, 1, protocol.StatusOK, protocol.Launched{Pid: 7}), nil)
		_, err := conn.Read(make([]byte, 1))
		expect.ErrorIs(t, "passing the socket", errors.Join(err, protocol.SendFile(conn, socket)), nil)
		_, err = conn.Write(exit)
		expect.ErrorIs(t, "reporting the exit", err, nil)
	})
}

func TestRemoteProcessReportsItsExit(t *testing.T) {
	for want, said := range map[protocol.Exit][]byte{
		{Code: 74, How: "exit status 74"}:         frame(2, protocol.StatusOK, `{"code":74,"how":"exit status 74"}`),
		{Code: -1, How: "the signer has stopped"}: nil,
	} {
		launcher, closed := launched(t, nil, said)
		p, err := Start(protocol.WorkerCommand, launcher, protocol.PINs{User: true})
		if err != nil {
			t.Fatal(err)
		}

		p.Stop()
		expect.Equal(t, "Pid", p.Pid(), 7)
		expect.Equal(t, "Wait", p.Wait(), want)
		expect.ErrorIs(t, "the end of the connection", <-closed, nil)
	}
}

func TestCeremonyThatFailsToOpenIsEnded(t *testing.T) {
	for reason, reply := range map[string][]byte{
		"wrong PIN": protocol.FatalFrame(protocol.ExitPIN, errors.New("wrong PIN")),
		"no shares": frame(1, protocol.StatusOK, "{}"),
	} {
		launcher, closed := launched(t, reply, nil)
		launcher.SplitSO = true
		launcher.CollectShares = func(context.Context, hsmconfig.HSM, *Ceremony) error { return errors.New("no shares") }

		_, err := StartCeremony(t.Context(), launcher, "", protocol.Approval{}, true)
		expect.Error(t, "StartCeremony", err, reason)
		expect.ErrorIs(t, "the end of the connection", <-closed, nil)
	}
}

func TestNoProcessStartsWithoutWhatItNeeds(t *testing.T) {
	unreadable := errors.New("unreadable")
	module := filepath.Join(t.TempDir(), "module.so")
	launcher := Launcher{HSM: hsmconfig.HSM{Module: module, PIN: func() (string, error) { return "", unreadable }}}
	start := func(approval protocol.Approval, so bool) error {
		_, err := StartCeremony(t.Context(), launcher, "", approval, so)
		return err
	}

	expect.ErrorIs(t, "without a module", start(protocol.Approval{}, false), protocol.ErrModule)
	expect.ErrorIs(t, "writing the module", os.WriteFile(module, nil, 0o600), nil)
	expect.ErrorIs(t, "without the user lists", start(protocol.Approval{Err: io.ErrUnexpectedEOF}, false), io.ErrUnexpectedEOF)
	expect.Error(t, "without the SO PIN", start(protocol.Approval{}, true), "needs the SO PIN")
	expect.ErrorIs(t, "without the user PIN", start(protocol.Approval{}, false), unreadable)
}
