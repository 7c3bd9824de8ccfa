package main

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"chancery/cmd/internal/cmdline"
	"chancery/internal/certfile"
	"chancery/internal/exit"
)

// The contexts of the person who runs the tests stay out of them.
func TestMain(m *testing.M) {
	dir := must(os.MkdirTemp("", "contexts"))
	defer os.RemoveAll(dir)
	if err := os.Setenv("CHANCERY_CONFIG_DIR", dir); err != nil {
		panic(err)
	}
	m.Run()
}

// prints expects a command line to succeed with a text.
func prints(t *testing.T, stdin, says string, args ...string) {
	t.Helper()
	var out strings.Builder
	c := root()
	c.SetIn(strings.NewReader(stdin))
	c.SetOut(&out)
	c.SetErr(&out)
	if err := cmdline.Execute(t.Context(), c, args); err != nil || !strings.Contains(out.String(), says) {
		t.Fatalf("%s: %v; want %q in\n%s", args, err, says, &out)
	}
}

// serveLogin starts a server that knows one token, and returns its URL and fingerprint.
func serveLogin(t *testing.T, token string) (url, fingerprint string) {
	s := httptest.NewUnstartedServer(nil)
	s.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Path == "/roots.pem":
			w.Write(certfile.PEM(s.Certificate().Raw))
		case r.Header.Get("Authorization") == "Bearer "+token:
			fmt.Fprintf(w, `{"requester": "machine:%s/officer:ada"}`, token)
		default:
			w.WriteHeader(http.StatusUnauthorized)
		}
	})

	s.StartTLS()
	t.Cleanup(s.Close)

	return s.URL, fmt.Sprintf("%x", sha256.Sum256(s.Certificate().Raw))
}

func TestLoginWithToken(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("CHANCERY_CONFIG_DIR", dir)
	t.Chdir(t.TempDir())
	shop, fingerprint := serveLogin(t, "shop")
	build, _ := serveLogin(t, "build")

	refuses(t, exit.Config, "chancery login", "cert", "list")
	refuses(t, exit.Verify, "no root", "login", shop, "--fingerprint", strings.Repeat("ab", 32), "--token-file", "-")
	prints(t, "\ufeffshop\r\n", "as shop (created by ada)", "login", shop+"/console/", "--fingerprint", fingerprint, "--token-file", "-",
		"--context", "one")
	prints(t, "", shop+" (context one)", "whoami")
	if info := must(os.Stat(filepath.Join(dir, "contexts", "one.json"))); info.Mode().Perm() != 0o600 {
		t.Errorf("the token is stored with mode %v", info.Mode())
	}
	refuses(t, exit.Usage, "not logged in to "+build, "whoami", "--server", build)
	refuses(t, exit.Usage, "not logged in to "+build, "context", "token", build)
	refuses(t, exit.Usage, "is for "+shop, "login", build, "--context", "one", "--token-file", "-")

	if err := os.WriteFile("token", []byte("build\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	refuses(t, exit.Auth, "401", "login", "--token-file", "token")
	prints(t, "", "machine:shop", "whoami") // a failed login changes nothing
	prints(t, "", "as build", "login", build, "--fingerprint", fingerprint, "--token-file", "token")
	prints(t, "", "machine:build", "whoami")
	prints(t, "", "machine:shop", "whoami", "--context", "one")
	prints(t, "", "shop (created by ada)", "context", "list")
	prints(t, "", "is one", "context", "use", "one")
	prints(t, "", "Logged out", "logout")
	refuses(t, exit.Config, "not logged in", "whoami")
	refuses(t, exit.Usage, "no context one", "whoami", "--context", "one")
}

func TestLoginWithVariables(t *testing.T) {
	t.Setenv("CHANCERY_CONFIG_DIR", t.TempDir())
	shop, fingerprint := serveLogin(t, "shop")
	other, _ := serveLogin(t, "shop")
	t.Setenv("CHANCERY_TOKEN", "shop")
	prints(t, "", "as shop", "login", "--server", shop, "--fingerprint", fingerprint)
	refuses(t, exit.Usage, "CHANCERY_TOKEN is set", "login")
	refuses(t, exit.Usage, "may be for "+shop, "login", other, "--fingerprint", fingerprint)

	prints(t, "", "as shop", "login", shop, "--fingerprint", fingerprint, "--context", "ca.example")
	refuses(t, exit.Usage, "not logged in to https://ca.example", "context", "token", "ca.example")
	t.Setenv("CHANCERY_URL", other)
	refuses(t, exit.Usage, "names another server", "login", shop)

	prints(t, "", "Logged in to "+other, "login", "--fingerprint", fingerprint, "--context", "two")
	prints(t, "", "shop\n", "context", "token", "two")
	t.Setenv("CHANCERY_TOKEN", "revoked")
	refuses(t, exit.Auth, "came from CHANCERY_TOKEN", "whoami")
	prints(t, "", "CHANCERY_TOKEN is still set", "logout", "two")
}

func TestProgramsLoginLeavesAPersonsCurrent(t *testing.T) {
	t.Setenv("CHANCERY_CONFIG_DIR", t.TempDir())
	shop, fingerprint := serveLogin(t, "shop")
	person, _ := serveLogin(t, "chl_ada")
	prints(t, "chl_ada", "context is mine", "login", person, "--fingerprint", fingerprint, "--context", "mine", "--token-file", "-")
	prints(t, "shop", "context is still mine", "login", shop, "--fingerprint", fingerprint, "--context", "shop", "--token-file", "-")
	prints(t, "", "(context mine)", "whoami")
	prints(t, "", "machine:shop", "whoami", "--context", "shop")
}
