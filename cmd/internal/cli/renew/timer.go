package renew

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"time"

	"chancery/hsmstore/protocol"
	"chancery/internal/exit"
	"chancery/internal/safefile/userfile"
)

// timer is a command line that the system runs regularly. On Unix the line sets its whole environment.
type timer struct {
	name   string
	line   []string
	folder string        // the working folder
	every  time.Duration // 0: only when it is started
}

var notInName = regexp.MustCompile(`[^A-Za-z0-9]+`)

// newTimer names the timer after the certificate's file, so that installing it again replaces it.
func newTimer(file string, line []string, folder string, lifetime time.Duration) timer {
	base := notInName.ReplaceAllString(withExtension(filepath.Base(file), ""), "-")
	sum := sha256.Sum256([]byte(file))

	// A certificate gets at least five attempts between its due time and its expiry.
	every := min(max(lifetime/10, time.Minute), time.Hour).Truncate(time.Minute)
	return timer{name: fmt.Sprintf("chancery-renew-%.40s-%x", base, sum[:3]), line: line, folder: folder, every: every}
}

// checkProgram refuses a program that another user could replace, if its timer would run with the system's privileges.
func checkProgram(program string) error {
	switch {
	case runtime.GOOS == "windows":
		protected := os.Getenv("ProgramFiles")
		if inside, err := filepath.Rel(protected, program); protected == "" || err != nil || !filepath.IsLocal(inside) {
			return fmt.Errorf("the timer would run %s as SYSTEM; copy the program to a folder in %s, and run it from there",
				program, protected)
		}
	case os.Geteuid() == 0:
		if err := protocol.CheckProtected(program); err != nil {
			return fmt.Errorf("the timer would run this program as root, but %w; or copy the program to /usr/local/bin", err)
		}
	}
	return nil
}

// try renews once, exactly as the timer will.
func (t timer) try(ctx context.Context, messages io.Writer) error {
	trial := timer{name: t.name + "-trial", line: append(slices.Clone(t.line), "--force"), folder: t.folder}
	switch runtime.GOOS {
	case "windows":
		return trial.runAsTask(ctx)
	case "darwin":
		return trial.runInLaunchd(ctx, messages)
	}

	// systemd and cron add nothing to the line and its folder. They have no terminal on which a reload could ask for a password.
	process := exec.CommandContext(ctx, trial.line[0], trial.line[1:]...)
	process.Dir = trial.folder
	process.Stderr = messages
	process.SysProcAttr = withoutTerminal()

	err := process.Run()
	if failed, ok := errors.AsType[*exec.ExitError](err); ok && failed.Exited() {
		return exit.With(failed.ExitCode(), err)
	}
	return err
}

// install registers the timer for the whole system, or for this user if it is not root, and returns its name.
func (t timer) install(ctx context.Context) (string, error) {
	switch runtime.GOOS {
	case "windows":
		return t.name, t.installTask(ctx)
	case "darwin":
		return t.name, t.installLaunchd(ctx)
	}
	return t.name + ".timer", t.installSystemd(ctx)
}

func run(ctx context.Context, program string, args ...string) error {
	if out, err := exec.CommandContext(ctx, program, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s %s: %w: %s", program, strings.Join(args, " "), err, bytes.TrimSpace(out))
	}
	return nil
}

func writeDefinition(folder, name string, text []byte) error {
	if err := os.MkdirAll(folder, 0o755); err != nil {
		return err
	}
	return userfile.Output{Path: filepath.Join(folder, name), Kind: userfile.Own}.Write(text)
}
