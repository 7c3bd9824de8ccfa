package spawn

import (
	"os"
	"path/filepath"
	"runtime/debug"
	"strings"
	"syscall"
	"testing"

	"chancery/hsmstore/protocol"
	"chancery/test/kit/expect"
)

func openDescriptors(t *testing.T) int {
	all, err := os.ReadDir("/proc/self/fd")
	expect.ErrorIs(t, "listing the descriptors", err, nil)
	return len(all)
}

// startWithin calls Start while all descriptors must be below a limit.
func startWithin(t *testing.T, limit uint64, o Order) (*Child, *os.File, error) {
	var usual syscall.Rlimit
	expect.ErrorIs(t, "reading the limit", syscall.Getrlimit(syscall.RLIMIT_NOFILE, &usual), nil)
	expect.ErrorIs(t, "lowering it", syscall.Setrlimit(syscall.RLIMIT_NOFILE, &syscall.Rlimit{Cur: limit, Max: usual.Max}), nil)
	defer func() { expect.ErrorIs(t, "restoring it", syscall.Setrlimit(syscall.RLIMIT_NOFILE, &usual), nil) }()

	return Start(o)
}

func TestStartWithTooFewDescriptorsSaysSoAndLeaksNone(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(-1)) // the collector would close a leaked file

	for command, want := range map[string][]string{
		protocol.WorkerCommand:   {"creating a pipe", "creating a socket pair"},
		protocol.CeremonyCommand: {"creating a pipe", "creating a socket pair", "fcntl"},
	} {
		o := newOrder()
		o.Command = command
		start(t, o) // the runtime opens some descriptors at the first start
		before := openDescriptors(t)

		var failures string
		for limit := uint64(1); !t.Failed(); limit++ {
			child, peer, err := startWithin(t, limit, o)
			if err == nil {
				expect.ErrorIs(t, "closing the socket", peer.Close(), nil)
				child.Wait()
				break
			}

			if !strings.HasPrefix(err.Error(), "starting ") {
				expect.ErrorIs(t, "Start", err, syscall.EMFILE)
				failures += err.Error() + "\n"
			}
			if now := openDescriptors(t); now > before {
				t.Errorf("%d descriptors are open after the error %q, want %d", now, err, before)
			}
		}

		for _, step := range want {
			expect.Contains(t, "the failures of "+command, failures, step)
		}
	}
}

func TestOnlyAProgramOfTheSameBuildIsUsed(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	defer func(build string) { protocol.Build = build }(protocol.Build)
	protocol.Build = "1.2.3"

	for script, want := range map[string]bool{
		"echo chancery-hsm version 1.2.3":         true,
		"echo chancery-hsm version 1.2.4":         false,
		"echo chancery-hsm version 1.2.3; exit 1": false,
	} {
		path := filepath.Join(t.TempDir(), Program)
		expect.ErrorIs(t, "writing the program", os.WriteFile(path, []byte("#!/bin/sh\n"+script+"\n"), 0o700), nil)
		before := openDescriptors(t)

		file := openIfSameBuild(path)
		expect.Equal(t, "whether the program "+script+" is used", file != nil, want)
		if file != nil {
			expect.ErrorIs(t, "closing it", file.Close(), nil)
		} else if now := openDescriptors(t); now > before {
			t.Errorf("%d descriptors are open after the program %s, want %d", now, script, before)
		}
	}
}

func TestPipeOfAPINThatIsNotLentIsClosed(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	o := newOrder()
	o.Keeper = &Child{}
	before := openDescriptors(t)

	_, _, err := Start(o)
	expect.ErrorIs(t, "Start", err, protocol.ErrNoKeeper)
	if now := openDescriptors(t); now > before {
		t.Errorf("%d descriptors are open, want %d", now, before)
	}
}
