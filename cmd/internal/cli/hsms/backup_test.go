package hsms

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"chancery/cmd/internal/cli/internal/clitest"
)

// The folder exists before the server records a manifest that is to go there.
func TestBackupCreatesItsFolder(t *testing.T) {
	out := filepath.Join(t.TempDir(), "new", "backups")
	found := errors.New("no manifest was asked for")
	flags := clitest.ServeAPI(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost {
			_, found = os.Stat(out)
		}
		fmt.Fprint(w, `{"recipients": [{"name": "vault"}]}`)
	})

	c := hsmBackupCommand()
	c.SetOut(io.Discard)
	c.SetErr(io.Discard)
	c.SetArgs(append(flags, "vault", "--out", out))
	if err := c.ExecuteContext(t.Context()); found != nil {
		t.Errorf("%v; the command: %v", found, err)
	}
}
