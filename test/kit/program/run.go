package program

import (
	"context"
	"os"
	"os/exec"
	"strings"
	"testing"

	"chancery/test/kit/await"
	"chancery/test/kit/tier"
)

// RunInTurn is [Run] for a command that may find the server checking its keys, and is then told to come back later.
func RunInTurn(t testing.TB, name string, args ...string) (out string, code int) {
	t.Helper()
	await.Until(t, "the server's own check of the keys has ended", func() bool {
		out, code = Run(t, nil, name, args...)
		return code == 0 || !strings.Contains(out, "may be waiting for officers' shares")
	})
	return out, code
}

// NeedNamespaces skips a test where unshare, with these further options, gives no right to mount.
func NeedNamespaces(t testing.TB, options ...string) {
	t.Helper()
	args := append(options, "--map-root-user", "--mount", "mount", "-t", "tmpfs", "none", t.TempDir())
	if out, code := Run(t, nil, "unshare", args...); code != 0 {
		t.Skipf("this test needs user namespaces: %s", out)
	}
}

// Run runs a program to its end and returns what it printed and its exit code.
func Run(t testing.TB, env []string, name string, args ...string) (out string, code int) {
	t.Helper()

	if name != path("chancery-verify") {
		tier.Real(t)
	}

	ctx, cancel := context.WithDeadline(context.Background(), await.Deadline(t))
	defer cancel()

	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Env = append(os.Environ(), env...)
	b, err := cmd.CombinedOutput()
	if cmd.ProcessState == nil {
		t.Fatalf("starting %s: %v", name, err)
	}

	return string(b), cmd.ProcessState.ExitCode()
}

// Must runs a program that has to succeed.
func Must(t testing.TB, env []string, name string, args ...string) string {
	t.Helper()
	out, code := Run(t, env, name, args...)
	if code != 0 {
		t.Fatalf("%s %s: exit code %d\n%s", name, strings.Join(args, " "), code, out)
	}
	return out
}
