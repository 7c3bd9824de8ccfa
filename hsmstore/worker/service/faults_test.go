package service

import (
	"bytes"
	"context"
	"errors"
	"io"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"

	"chancery/hsmstore/journal"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/follower"
	"chancery/hsmstore/protocol/keyuse"
	"chancery/hsmstore/protocol/refusals"
	"chancery/hsmstore/protocol/spawn"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
	"chancery/test/kit/inject/filefaults"
)

// watchFor runs the service's watch for some ticks, on a clock of its own.
func watchFor(t *testing.T, s *service, ticks int) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Duration(ticks)*deadline()/follower.Ticks+1)
		defer cancel()
		s.watchUses(ctx)
	})
}

func journalWithOneUse() (file []byte) {
	details := journal.Details{KeyName: "issuing", Kind: keyuse.KindCertificate.String(), Digests: make([]byte, 32)}
	use := journal.Record{Kind: journal.KindIntent, Number: 5}

	var chain [32]byte
	for i, r := range slices.Concat([]journal.Record{journal.Head("1")}, details.Records(), []journal.Record{use}) {
		r.Seq = uint64(i)
		encoded := r.Encode(chain)
		chain = journal.Decode(encoded[:]).Chain
		file = append(file, encoded[:]...)
	}
	return file
}

func TestOverdueUseIsAnAlarmOnlyWhileTheServerRuns(t *testing.T) {
	for alarms, processes := range []map[int]*running{nil, {7: {}}} {
		s := following(t)
		s.running = processes
		s.watch.Folder = s.folder

		check(t, os.WriteFile(filepath.Join(s.folder.Journals(), "hsm-alpha.journal"), journalWithOneUse(), 0o600))

		watchFor(t, s, follower.Ticks+1)
		record, err := refusals.Read(s.folder)
		check(t, err)
		expect.Equal(t, "whether the workers are stopped", follower.IsOverdue(s.folder), true)
		expect.Equal(t, "the alarms", record.AlarmCount(), uint64(alarms))
	}
}

func TestComparisonThatFailsIsLogged(t *testing.T) {
	s := following(t)
	var log bytes.Buffer
	s.log = slog.New(slog.NewTextHandler(&log, nil))
	s.watch.Folder = s.folder
	obstruct(t, filepath.Join(s.folder.Journals(), "hsm-alpha.journal"))

	watchFor(t, s, 1)
	expect.Contains(t, "the log", log.String(), "could not be compared with the audit log")
}

func TestReportNeedsTheIdentityKey(t *testing.T) {
	_, err := following(t).report()
	expect.Error(t, "report", err, "reading the signer's identity key")
}

func TestSocketWhoseModeCannotBeSetIsRemoved(t *testing.T) {
	path := following(t).settings.Socket
	filefaults.EachFault(t, "listen", func() error {
		listener, err := listen(path)
		if err == nil {
			return listener.Close()
		}

		_, statErr := os.Lstat(path)
		expect.ErrorIs(t, "the socket after a failure", statErr, fs.ErrNotExist)
		return err
	}, "net.", "os.Lstat")
}

func TestSecondSignerHangsUpOnTheFirst(t *testing.T) {
	path := following(t).settings.Socket
	first, err := listen(path)
	check(t, err)
	defer first.Close()

	_, err = listen(path)
	expect.Error(t, "the second listen", err, "another signer is running")

	conn, err := first.AcceptUnix()
	check(t, err)
	defer conn.Close()
	_, err = conn.Write([]byte{0})
	expect.ErrorIs(t, "a write to the second signer", err, syscall.EPIPE)
}

func TestServiceEndsIfItCannotAccept(t *testing.T) {
	s := following(t)
	listener, err := listen(s.settings.Socket)
	check(t, err)
	defer listener.Close()

	check(t, listener.SetDeadline(time.Unix(1, 0)))
	expect.ErrorIs(t, "acceptAll", s.acceptAll(t.Context(), listener), os.ErrDeadlineExceeded)
}

func TestProcessThatTheServerDoesNotTakeIsKilled(t *testing.T) {
	s := following(t)
	conn, _ := connect(t.Context(), t, s)
	check(t, protocol.WriteJSON(conn, 1, protocol.OpLaunch, workerOfAlpha))
	check(t, receive(conn, new(protocol.Launched)))

	var exit protocol.Exit
	check(t, conn.CloseWrite())
	check(t, receive(conn, &exit))
	expect.Equal(t, "the exit", exit, protocol.Exit{Code: -1, How: "signal: killed"})
}

func TestHandOverReportsAServerThatIsGone(t *testing.T) {
	s := following(t)
	order, _, err := s.orderFor(workerOfAlpha)
	check(t, err)
	child, peer, err := spawn.Start(order)
	check(t, err)
	defer child.Wait()
	defer child.Kill()
	check(t, peer.Close())

	for name, c := range map[string]struct {
		server func(*net.UnixConn) error
		want   error
	}{
		"it reads nothing":        {func(c *net.UnixConn) error { return errors.Join(c.CloseRead(), c.CloseWrite()) }, syscall.EPIPE},
		"it does not ask":         {(*net.UnixConn).CloseWrite, io.EOF},
		"the socket is not there": {func(conn *net.UnixConn) error { return protocol.WriteJSON(conn, 1, 0, nil) }, syscall.EBADF},
	} {
		server, signer := socketPair(t)
		check(t, c.server(server))
		expect.ErrorIs(t, name, handOver(signer, child, peer), c.want)
		check(t, errors.Join(server.Close(), signer.Close()))
	}
}

func TestProcessThatIgnoresItsEndIsKilled(t *testing.T) {
	s := following(t)
	ctx, stopService := context.WithCancel(t.Context())
	defer stopService()

	conn, handled := connect(ctx, t, s)
	var launched protocol.Launched
	check(t, protocol.WriteJSON(conn, 1, protocol.OpLaunch, workerOfAlpha))
	check(t, receive(conn, &launched))
	awaitReady(t, conn)

	// A stopped process handles no signal, like one that hangs in a vendor's module.
	check(t, syscall.Kill(launched.Pid, syscall.SIGSTOP))
	check(t, unix.Waitid(unix.P_PID, launched.Pid, nil, unix.WSTOPPED|unix.WNOWAIT, nil))
	stopService()
	await.Receive(t, "the end of the request", handled)

	var exit protocol.Exit
	check(t, receive(conn, &exit))
	expect.Equal(t, "the exit", exit, protocol.Exit{Code: -1, How: "signal: killed"})
}

func TestPartIsDroppedFromTheMomentThatItIsOldEnough(t *testing.T) {
	s := following(t)
	path := filepath.Join(s.folder.Journals(), "hsm-alpha.journal")
	part := journal.PartName(path, 0)
	request := protocol.ServiceRequest{HSM: "alpha", Part: filepath.Base(part)}
	check(t, errors.Join(os.WriteFile(path, nil, 0o600), os.WriteFile(part, nil, 0o600)))

	synctest.Test(t, func(t *testing.T) {
		check(t, os.Chtimes(part, time.Time{}, time.Now()))
		time.Sleep(s.settings.keepParts - 1)

		for _, want := range []bool{false, true} {
			dropped, err := s.dropPart(request)
			check(t, err)
			expect.Equal(t, "whether the part was dropped", dropped, want)
			time.Sleep(time.Nanosecond)
		}
	})

	check(t, os.Symlink("missing", part))
	_, err := s.dropPart(request)
	expect.ErrorIs(t, "a part whose age is unknown", err, fs.ErrNotExist)
}

// logLines passes on what is logged, as far as there is room.
type logLines chan string

func (l logLines) Write(line []byte) (int, error) {
	select {
	case l <- string(line):
	default:
	}
	return len(line), nil
}

func TestServiceWatchesTheUsesWhileItAccepts(t *testing.T) {
	t.Setenv("CHANCERY_TEST_SIGNER_DEADLINE", "300ms")
	s := following(t)
	lines := make(logLines, 1)
	s.log = slog.New(slog.NewTextHandler(lines, &slog.HandlerOptions{Level: slog.LevelError}))
	obstruct(t, filepath.Join(s.folder.Journals(), "hsm-alpha.journal"))

	serve(t, s)
	expect.Contains(t, "the log", await.Receive(t, "the first comparison", lines), "could not be compared with the audit log")
}
