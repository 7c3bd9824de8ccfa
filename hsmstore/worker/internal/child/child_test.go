package child_test

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"chancery/admin/quorum"
	"chancery/audit/logformat"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/refusals"
	"chancery/hsmstore/protocol/spentapprovals"
	"chancery/hsmstore/worker/internal/child"
	"chancery/test/kit/expect"
)

// jobs are what this binary does as a child process.
var jobs = map[string]func(*child.Process) error{
	"describe": describeProcess,
	"wait":     waitForTheEnd,
	"refuse":   func(*child.Process) error { return quorum.ErrNotGranted },
	"fail": func(*child.Process) error {
		return &protocol.Fault{Code: protocol.ExitDevice, Err: errors.New("no device")}
	},
	"too late": func(*child.Process) error { return errors.Join(quorum.ErrNotGranted, spentapprovals.ErrFailed) },
}

func TestMain(m *testing.M) {
	if job, isChild := jobs[os.Args[len(os.Args)-1]]; isChild {
		os.Exit(child.Run(job))
	}
	os.Exit(m.Run())
}

func describeProcess(p *child.Process) error {
	dumpable, err := unix.PrctlRetInt(unix.PR_GET_DUMPABLE, 0, 0, 0, 0)
	if err != nil {
		return err
	}

	var pipe unix.Stat_t
	hasPipe := unix.Fstat(protocol.ChildSecrets, &pipe) == nil && pipe.Mode&unix.S_IFMT == unix.S_IFIFO
	fmt.Printf("HSM %s, PINs %s and %s, dumpable %d, umask %03o, pipe %t",
		p.Setup.HSM, p.SOPIN, p.UserPIN, dumpable, unix.Umask(0), hasPipe)
	return nil
}

// waitForTheEnd says that it runs, and then repeats what it reads.
func waitForTheEnd(p *child.Process) error {
	if _, err := p.Conn.Write([]byte{0}); err != nil {
		return err
	}
	_, err := io.Copy(p.Conn, p.Reader)
	return err
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// running is a child process, and its parent's end of the socket.
type running struct {
	cmd    *exec.Cmd
	conn   *net.UnixConn
	output bytes.Buffer
}

func secretsOf(t *testing.T, items ...[]byte) *os.File {
	r, w, err := os.Pipe()
	expect.ErrorIs(t, "creating the pipe", err, nil)
	must(w.Write(logformat.EncodeList(items...)))
	expect.ErrorIs(t, "closing the pipe", w.Close(), nil)
	return r
}

func secretsFor(t *testing.T, setup protocol.Setup) *os.File {
	return secretsOf(t, must(json.Marshal(setup)), []byte("so"), []byte("user"))
}

func start(t *testing.T, job string, secrets *os.File) *running {
	ends := must(syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0))
	socket := os.NewFile(uintptr(ends[1]), "socket")

	r := &running{cmd: exec.CommandContext(t.Context(), must(os.Executable()), job)}
	r.conn = must(protocol.SocketOf(os.NewFile(uintptr(ends[0]), "socket")))
	t.Cleanup(func() { r.conn.Close() })

	r.cmd.ExtraFiles = []*os.File{socket, secrets}
	r.cmd.Stdout = &r.output
	r.cmd.Stderr = &r.output
	if err := errors.Join(r.cmd.Start(), socket.Close(), secrets.Close()); err != nil {
		t.Fatal(err)
	}
	return r
}

func (r *running) exitCode() int {
	_ = r.cmd.Wait() // the exit code says it all
	return r.cmd.ProcessState.ExitCode()
}

func guarded(t *testing.T) protocol.Setup {
	folder := protocol.SignerFolder(t.TempDir())
	expect.ErrorIs(t, "creating the signer's folder", folder.Create(), nil)
	return protocol.Setup{HSM: "m1", Journal: filepath.Join(folder.Journals(), "m1"), Folder: folder, Guard: &protocol.Guard{}}
}

func TestProcessIsHardenedBeforeItsJob(t *testing.T) {
	r := start(t, "describe", secretsFor(t, protocol.Setup{HSM: "m1"}))
	expect.Equal(t, "the exit code", r.exitCode(), protocol.ExitOK)
	expect.Equal(t, "the process", r.output.String(), "HSM m1, PINs so and user, dumpable 0, umask 077, pipe false")
}

func TestProcessNeedsItsSecrets(t *testing.T) {
	for reason, secrets := range map[string]*os.File{
		"is a directory":                    must(os.Open(t.TempDir())),
		"a setup and two PINs are expected": secretsOf(t, []byte("{}")),
		"unexpected end of JSON input":      secretsOf(t, []byte("{"), nil, nil),
	} {
		r := start(t, "describe", secrets)
		expect.Equal(t, "the exit code", r.exitCode(), protocol.ExitProtocol)
		expect.Contains(t, "the output", r.output.String(), reason+"; it is started by the server, not by hand")
	}
}

func TestProcessOutlivesTheSignalsToItsGroup(t *testing.T) {
	r := start(t, "wait", secretsFor(t, protocol.Setup{}))
	must(r.conn.Read(make([]byte, 1)))

	for _, signal := range []os.Signal{syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP} {
		expect.ErrorIs(t, "sending the signal", r.cmd.Process.Signal(signal), nil)
	}
	must(r.conn.Write([]byte("alive")))
	expect.ErrorIs(t, "closing the socket", r.conn.CloseWrite(), nil)

	expect.Equal(t, "its answer", string(must(io.ReadAll(r.conn))), "alive")
	expect.Equal(t, "the exit code", r.exitCode(), protocol.ExitOK)
}

func TestSignerEndsAGuardedProcessWithSIGTERM(t *testing.T) {
	r := start(t, "wait", secretsFor(t, guarded(t)))
	must(r.conn.Read(make([]byte, 1)))

	expect.ErrorIs(t, "sending the signal", r.cmd.Process.Signal(syscall.SIGTERM), nil)
	expect.Equal(t, "the exit code", r.exitCode(), protocol.ExitOK)
}

func TestOnlyARefusalIsAnAlarm(t *testing.T) {
	for job, want := range map[string]struct {
		code   int
		alarms uint64
	}{"refuse": {protocol.ExitProtocol, 1}, "fail": {protocol.ExitDevice, 0}, "too late": {protocol.ExitProtocol, 0}} {
		setup := guarded(t)
		r := start(t, job, secretsFor(t, setup))

		expect.Equal(t, "the exit code of "+job, r.exitCode(), want.code)
		expect.Equal(t, "the alarms of "+job, must(refusals.Read(setup.Folder)).Count, want.alarms)
	}
}

func TestProcessEndsIfTheServerCouldNotReadItsStateLog(t *testing.T) {
	setup := guarded(t)
	expect.ErrorIs(t, "removing the folder", os.RemoveAll(setup.Folder.Journals()), nil)

	r := start(t, "describe", secretsFor(t, setup))
	expect.Equal(t, "the exit code", r.exitCode(), protocol.ExitJournal)
	expect.Error(t, "its last words", protocol.FatalError(must(protocol.ReadFrame(bufio.NewReader(r.conn))).Payload), setup.Account())
}

func TestGuardedProcessNeedsItsLockAndItsOwnToken(t *testing.T) {
	p := &child.Process{Setup: guarded(t)}
	p.Setup.Serial = "1"
	_, err := p.Address("2")
	expect.ErrorIs(t, "Address of another token", err, protocol.ErrForeign)

	expect.ErrorIs(t, "removing the folder", os.RemoveAll(p.Setup.Folder.Private()), nil)
	_, err = p.LockLogins()
	expect.ErrorIs(t, "LockLogins", err, fs.ErrNotExist)
}
