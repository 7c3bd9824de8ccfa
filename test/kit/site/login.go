package site

import (
	"bufio"
	"os"
	"os/exec"
	"strings"
	"testing"
)

// Login is a command line that waits for its code to be confirmed in the console.
type Login struct {
	*exec.Cmd
	Link, Code string
}

// StartLogin runs the login command of a program until it has shown its page and code.
func StartLogin(t testing.TB, env []string, name string, args ...string) Login {
	t.Helper()

	cmd := exec.CommandContext(t.Context(), name, append([]string{"login"}, args...)...)
	cmd.Env = append(os.Environ(), env...)
	shown := bufio.NewScanner(must1(cmd.StderrPipe()))
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}

	lastWordOf := func(beginning string) string {
		if !shown.Scan() || !strings.HasPrefix(shown.Text(), beginning) {
			t.Fatalf("login says %q, want %q", shown.Text(), beginning)
		}
		return shown.Text()[strings.LastIndex(shown.Text(), " ")+1:]
	}

	return Login{cmd, lastWordOf("Open this page"), lastWordOf("Enter this code")}
}
