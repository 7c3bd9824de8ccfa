package cli

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"

	"chancery/internal/certfile"
)

// serveAPI starts a server, and returns the flags that point a command to it.
func serveAPI(t *testing.T, h http.HandlerFunc) []string {
	t.Helper()
	s := httptest.NewTLSServer(h)
	t.Cleanup(s.Close)
	token, roots := filepath.Join(t.TempDir(), "token"), filepath.Join(t.TempDir(), "roots.pem")
	err := errors.Join(os.WriteFile(token, []byte("t"), 0o600), os.WriteFile(roots, certfile.PEM(s.Certificate().Raw), 0o600))
	if err != nil {
		t.Fatal(err)
	}
	return []string{"--server", s.URL, "--token-file", token, "--roots", roots}
}

// The folder exists before the server records a manifest that is to go there.
func TestBackupCreatesItsFolder(t *testing.T) {
	out := filepath.Join(t.TempDir(), "new", "backups")
	found := errors.New("no manifest was asked for")
	flags := serveAPI(t, func(w http.ResponseWriter, r *http.Request) {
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
