package service

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"syscall"

	"golang.org/x/sys/unix"
)

// RunAsChild is the main function of the process of spawn.ChildSigner, and returns its exit code.
func RunAsChild(configFiles []string) int {
	// Ctrl-C reaches the whole process group, but the server still needs its last checkpoint signed. So the service ignores signals, and
	// lives as long as its standard input, which also closes if the server is killed.
	signal.Ignore(syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGPIPE)
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		stop()
	}()

	Harden()
	if err := serveAsChild(ctx, configFiles); err != nil {
		fmt.Fprintln(os.Stderr, "signer:", err)
		return 1
	}
	return 0
}

// Harden keeps this process from leaving a core dump and from being traced, because PINs pass through it on their way to the workers.
func Harden() {
	_ = syscall.Setrlimit(syscall.RLIMIT_CORE, &syscall.Rlimit{}) // may only be lowered, which never fails
	_ = unix.Prctl(unix.PR_SET_DUMPABLE, 0, 0, 0, 0)
	syscall.Umask(0o077)
}

func serveAsChild(ctx context.Context, configFiles []string) error {
	settings, err := Load(configFiles...)
	if err != nil {
		return err
	}
	if !settings.Folder.IsChild() {
		return fmt.Errorf("hsm.signer names the separate signer at %s; restart the server", settings.Socket)
	}

	// The signer of a server that was killed may still be stopping its workers.
	unlock, err := settings.Folder.Lock("signer")
	if err != nil {
		return err
	}
	defer unlock()
	defer os.Remove(settings.Socket) // also a long path's, which would trouble those who copy the folder

	log := slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn}))
	return Serve(ctx, settings, log.With("process", "signer"), func() { fmt.Println() })
}
