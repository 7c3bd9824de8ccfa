// Package loopback runs third-party programs in a network namespace that has nothing but a loopback interface. Cloud SDKs look
// for a metadata service and many programs check for updates; in here they can reach only what the test lets in.
//
// The test binary starts itself again as the first process of the namespace. That process runs a shell script, and on request
// hands sockets of the namespace to the test, which listens or connects with them.
package loopback

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"chancery/test/kit/await"
	"chancery/test/kit/tier"
)

const scriptVariable = "CHANCERY_TEST_LOOPBACK"

// Requests to the first process.
const (
	wantSocket = 's'
	wantStart  = 'r'
)

// Script is what runs in a namespace.
type Script struct {
	Text  string // for sh -e
	Dir   string // also its home
	Env   []string
	Reach []string // addresses on 127.0.0.1 that lead to the same addresses outside
}

// Box is a running script. All its processes end with the script, or with the test.
type Box struct {
	t       testing.TB
	mu      sync.Mutex
	control *net.UnixConn
	pid     int
	log     string
	ended   chan struct{}
	err     error
}

// Run runs a script that must succeed, and returns what it printed.
func Run(t testing.TB, s Script) string {
	t.Helper()
	return Start(t, s).Wait()
}

// Wait waits for the script, which must succeed, and returns what it printed.
func (b *Box) Wait() string {
	b.t.Helper()
	select {
	case <-b.ended:
	case <-await.Context(b.t).Done():
		b.t.Fatal("the script did not end")
	}
	if b.err != nil {
		b.t.Fatalf("the script failed: %v", b.err)
	}
	return b.Output()
}

// Start starts a script. It skips the test where no namespace can be made. The script inherits only PATH, so it sees no
// credentials or proxy of the user.
func Start(t testing.TB, s Script) *Box {
	t.Helper()
	tier.Real(t)
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	check(err)
	ours, theirs := os.NewFile(uintptr(pair[0]), "control"), os.NewFile(uintptr(pair[1]), "control")
	defer ours.Close()
	control, err := net.FileConn(ours)
	check(err)
	t.Cleanup(func() { control.Close() })
	b := &Box{t: t, control: control.(*net.UnixConn), log: filepath.Join(t.TempDir(), "output"), ended: make(chan struct{})}
	output, err := os.Create(b.log)
	check(err)
	defer output.Close()

	cmd := exec.Command("/proc/self/exe")
	cmd.Dir, cmd.Stdout, cmd.Stderr, cmd.ExtraFiles, cmd.SysProcAttr = s.Dir, output, output, []*os.File{theirs}, namespaces()
	cmd.Env = append([]string{
		scriptVariable + "=" + s.Text, "PATH=" + os.Getenv("PATH") + ":/usr/sbin:/sbin", "HOME=" + s.Dir, "GORACE=atexit_sleep_ms=0",
		"AWS_EC2_METADATA_DISABLED=true", "AWS_ACCESS_KEY_ID=none", "AWS_SECRET_ACCESS_KEY=none", "AWS_REGION=us-east-1",
	}, s.Env...)
	err = cmd.Start()
	theirs.Close()
	if err != nil {
		t.Skipf("no network namespace can be made here, and the programs must not run without one: %v", err)
	}
	b.pid = cmd.Process.Pid
	go func() { b.err = cmd.Wait(); close(b.ended) }()
	t.Cleanup(func() {
		_ = cmd.Process.Kill() // it may have ended
		if <-b.ended; t.Failed() {
			out := b.Output()
			t.Logf("output of the script:\n%s", out[max(0, len(out)-6000):])
		}
	})
	if _, err := control.Read(make([]byte, 1)); err != nil {
		t.Skipf("the network namespace cannot be set up here, and the programs must not run without one: %s", b.Output())
	}
	for _, addr := range s.Reach {
		check(b.letIn(addr))
	}
	_, err = control.Write([]byte{wantStart})
	check(err)
	return b
}

func namespaces() *syscall.SysProcAttr {
	attr := &syscall.SysProcAttr{Cloneflags: unix.CLONE_NEWNET | unix.CLONE_NEWPID}
	if uid, gid := os.Getuid(), os.Getgid(); uid != 0 {
		attr.Cloneflags |= unix.CLONE_NEWUSER
		attr.UidMappings = []syscall.SysProcIDMap{{ContainerID: uid, HostID: uid, Size: 1}}
		attr.GidMappings = []syscall.SysProcIDMap{{ContainerID: gid, HostID: gid, Size: 1}}
		attr.AmbientCaps = []uintptr{unix.CAP_NET_ADMIN}
	}
	return attr
}

// PID returns the process that all those of the script descend from.
func (b *Box) PID() int { return b.pid }

// Output returns what the script has printed so far.
func (b *Box) Output() string {
	out, _ := os.ReadFile(b.log) // a missing file shows as missing output
	return string(out)
}

// Until waits for a condition while the script runs.
func (b *Box) Until(what string, holds func() bool) {
	b.t.Helper()
	await.Until(b.t, what, func() bool {
		select {
		case <-b.ended:
			b.t.Fatalf("the script ended (%v) before %s", b.err, what)
		default:
		}
		return holds()
	})
}

// socket gets a TCP socket of the namespace and has use bind or connect it.
func (b *Box) socket(addr string, use func(int, unix.Sockaddr) error) (*os.File, error) {
	at, err := netip.ParseAddrPort(addr)
	if err != nil || !at.Addr().Is4() || !at.Addr().IsLoopback() {
		return nil, fmt.Errorf("%s is not an IPv4 loopback address", addr)
	}

	b.mu.Lock()
	defer b.mu.Unlock()

	if _, err := b.control.Write([]byte{wantSocket}); err != nil {
		return nil, err
	}

	rights := make([]byte, unix.CmsgSpace(4))
	if _, n, _, _, err := b.control.ReadMsgUnix(make([]byte, 1), rights); err != nil || n == 0 {
		return nil, errors.Join(errors.New("the namespace gave no socket"), err)
	}

	fd := int(binary.NativeEndian.Uint32(rights[unix.CmsgLen(0):]))
	if err := use(fd, &unix.SockaddrInet4{Addr: at.Addr().As4(), Port: int(at.Port())}); err != nil {
		return nil, errors.Join(err, unix.Close(fd))
	}

	return os.NewFile(uintptr(fd), addr), nil
}

// Dial connects to a program in the namespace, with nothing in between.
func (b *Box) Dial(addr string) (net.Conn, error) {
	f, err := b.socket(addr, unix.Connect)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return net.FileConn(f)
}

func (b *Box) letIn(addr string) error {
	f, err := b.socket(addr, func(fd int, at unix.Sockaddr) error { return errors.Join(unix.Bind(fd, at), unix.Listen(fd, 128)) })
	if err != nil {
		return err
	}
	defer f.Close()

	l, err := net.FileListener(f)
	if err != nil {
		return err
	}
	b.t.Cleanup(func() { l.Close() })

	go func() {
		for inside, err := l.Accept(); err == nil; inside, err = l.Accept() {
			go forward(inside, addr)
		}
	}()

	return nil
}

func forward(inside net.Conn, addr string) {
	defer inside.Close()
	outside, err := net.Dial("tcp", addr)
	if err != nil {
		return
	}
	go func() { _, _ = io.Copy(outside, inside); outside.Close() }()
	_, _ = io.Copy(inside, outside)
}

// RunIfFirstProcess must be called at the start of TestMain. In a namespace's first process it does not return.
func RunIfFirstProcess() {
	if script := os.Getenv(scriptVariable); script != "" {
		fmt.Println(serve(script))
		os.Exit(1)
	}
}

func serve(script string) error {
	const fd = 3
	unix.CloseOnExec(fd)
	if err := bringUp(); err != nil {
		return err
	}

	control, request := os.NewFile(fd, "control"), make([]byte, 1)
	if _, err := control.Write(request); err != nil {
		return err
	}

	for {
		if _, err := control.Read(request); err != nil {
			return err
		}
		if request[0] == wantStart {
			go runAndExit(script)
			continue
		}

		socket, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
		if err == nil {
			err = errors.Join(unix.Sendmsg(fd, request, unix.UnixRights(socket), nil, 0), unix.Close(socket))
		}
		if err != nil {
			return err
		}
	}
}

func runAndExit(script string) {
	cmd := exec.Command("sh", "-ec", "unset "+scriptVariable+"\n"+script)
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	if err := cmd.Run(); err != nil {
		fmt.Println(err)
		os.Exit(1)
	}
	os.Exit(0)
}

// bringUp switches the loopback interface on, after making sure that this is a new namespace: one where nothing is up.
func bringUp() error {
	all, err := net.Interfaces()
	if err != nil || slices.ContainsFunc(all, func(i net.Interface) bool { return i.Flags&net.FlagUp != 0 }) {
		return errors.Join(errors.New("this is not an empty network namespace"), err)
	}

	lo, err := unix.NewIfreq("lo")
	if err != nil {
		return err
	}

	socket, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}

	lo.SetUint16(unix.IFF_UP)
	return errors.Join(unix.IoctlIfreq(socket, unix.SIOCSIFFLAGS, lo), unix.Close(socket))
}
