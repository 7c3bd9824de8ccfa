// Package clitest stands in for a server in the tests of commands.
package clitest

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"

	"chancery/internal/certfile"
)

// ServeAPI starts a server, and returns the flags that point a command to it.
func ServeAPI(t *testing.T, h http.HandlerFunc) []string {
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
