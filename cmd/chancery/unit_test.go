package main

import (
	"errors"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"chancery/hsmstore"
	"chancery/internal/exit"
	"chancery/test/kit/expect"
)

// unit reads the packaged unit. A key that appears several times has all its values.
func unit(t *testing.T) map[string][]string {
	t.Helper()

	text, err := os.ReadFile("../../deploy/chancery.service")
	if err != nil {
		t.Fatal(err)
	}

	out := map[string][]string{}
	for line := range strings.Lines(string(text)) {
		if key, value, ok := strings.Cut(strings.TrimSpace(line), "="); ok && !strings.HasPrefix(key, "#") {
			out[key] = append(out[key], strings.Fields(value)...)
		}
	}

	return out
}

// After a power cut the HSM and the database may come up later than the server: systemd tries again for as long as another
// start can fix it, and never where a person must.
func TestUnitTriesAgain(t *testing.T) {
	u := unit(t)
	for name, c := range map[string]struct {
		err   error
		again bool
	}{
		"HSM away":      {hsmstore.ErrUnavailable, true},
		"anything else": {errors.New("x"), true},
		"configuration": {exit.Errorf(exit.Config, "x"), false},
		"usage":         {exit.Errorf(exit.Usage, "x"), false},
		"PIN":           {exit.Errorf(exit.HSM, "x"), false},
	} {
		if stays := slices.Contains(u["RestartPreventExitStatus"], strconv.Itoa(exitCode(c.err))); stays == c.again {
			t.Errorf("%s, exit code %d: started again is %v", name, exitCode(c.err), !stays)
		}
	}

	if !slices.Equal(u["StartLimitIntervalSec"], []string{"0"}) || !slices.Equal(u["Restart"], []string{"on-failure"}) {
		t.Errorf("quick failures end it: %v %v", u["StartLimitIntervalSec"], u["Restart"])
	}

	// Nodes that start together wait five minutes for the first one's migration (dbstore).
	if d, err := time.ParseDuration(strings.TrimSuffix(u["TimeoutStartSec"][0], "in")); err != nil || d < 10*time.Minute {
		t.Errorf("a start ends after %s, %v", d, err)
	}
}

// The token of the example configuration belongs to the group softhsm, and what a module may not do
// fails instead of killing it.
func TestUnitLetsModulesWork(t *testing.T) {
	u := unit(t)
	if !slices.Contains(u["ReadWritePaths"], "-/var/lib/softhsm/tokens") {
		t.Errorf("the unit: ReadWritePaths is %v, want it to contain \"-/var/lib/softhsm/tokens\"", u["ReadWritePaths"])
	}
	expect.Equal(t, "the unit: SystemCallErrorNumber", u["SystemCallErrorNumber"], []string{"EPERM"})
	script, err := os.ReadFile("../../deploy/package/postinstall.sh")
	if err != nil || !strings.Contains(string(script), "usermod -aG softhsm chancery") {
		t.Errorf("the service cannot read its token: %v", err)
	}
}
