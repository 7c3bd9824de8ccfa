package renew

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/spf13/cobra"

	"chancery/test/kit/expect"
)

func TestReloadStaysPendingUntilItSucceeds(t *testing.T) {
	file := filepath.Join(t.TempDir(), "www.pem")
	expect.ErrorIs(t, "writing the marker", os.WriteFile(pendingReload(file), nil, 0o600), nil)
	c := &cobra.Command{}
	c.SetContext(t.Context())

	for i, run := range []struct {
		command         string
		reloaded, fails bool
	}{
		{command: "exit 1", fails: true},
		{command: "exit 0", reloaded: true},
		{command: "exit 0"},
	} {
		reloaded, err := (&renewal{reload: run.command}).reloadIfPending(c, file)
		if reloaded != run.reloaded || (err != nil) != run.fails {
			t.Errorf("run %d: reloadIfPending = %t, %v; want %t, and a failure: %t", i, reloaded, err, run.reloaded, run.fails)
		}
	}
}
