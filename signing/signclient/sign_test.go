package signclient_test

import (
	"bytes"
	"context"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"chancery/api"
	"chancery/formats"
	"chancery/formats/registry"
	"chancery/internal/exit"
	"chancery/signing/signclient"
	"chancery/test/fake/softsigner"
)

// server answers as a Chancery server, with software keys.
type server struct {
	t      *testing.T
	shown  *softsigner.Signer // whose certificate the key has
	signs  *softsigner.Signer // who signs
	change func(*formats.Statement)
	state  string // of requests: officers decide
	mldsa  bool   // the key signs CMS only, with SHA-512
}

func (s *server) Send(_ context.Context, op api.Operation, id string, body []byte) (*http.Response, error) {
	status, answer := http.StatusOK, any(nil)
	switch {
	case strings.HasPrefix(op.Path, "/api/v1/sign/keys/"):
		chain := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.shown.Chain[0].Raw})
		answer = map[string]any{
			"name": "release", "hash": "sha256", "formats": []string{"powershell", "msi", "cab", "cms"}, "chain": string(chain),
			"max_upload": 10,
		}
		if s.mldsa {
			answer = map[string]any{"name": "release", "hash": "sha512", "formats": []string{"cms", "cms-attached"}, "chain": string(chain)}
		}
	case strings.HasPrefix(op.Path, "/api/v1/sign/requests/"):
		answer = map[string]any{"id": "r1", "state": s.state, "reason": "not today"}
	case op.Method == http.MethodPost && id == "":
		return nil, errors.New("a request without a name would be signed twice")
	case s.state != "":
		status, answer = http.StatusAccepted, map[string]any{"id": "r1", "state": "pending"}
	default:
		var order struct{ Statement formats.Statement }
		if err := json.Unmarshal(body, &order); err != nil {
			return nil, err
		}
		if s.change != nil {
			s.change(&order.Statement)
		}

		frame, err := registry.ByName(order.Statement.Format).Frame(order.Statement)
		if err != nil {
			return nil, err
		}

		signature := s.signs.CMS(s.t, frame, formats.Hashes[order.Statement.Hash], false)
		status, answer = http.StatusCreated, map[string]any{"signature": signature, "timestamped": true}
	}

	text, err := json.Marshal(answer)
	return &http.Response{StatusCode: status, Body: io.NopCloser(bytes.NewReader(text))}, err
}

func (s *server) Upload(context.Context, api.Operation, string, io.Reader) (*http.Response, error) {
	return nil, errors.New("a file has left the machine")
}

// command runs sign and gives its exit code.
func command(t *testing.T, c *cobra.Command, args ...string) (code int, said string) {
	t.Helper()

	var out bytes.Buffer
	c.SetOut(&out)
	c.SetErr(&out)
	c.SetArgs(args)
	c.SilenceErrors, c.SilenceUsage = true, true
	err := c.ExecuteContext(t.Context())
	if err == nil {
		return 0, out.String()
	}

	var e *exit.Error
	if code = 1; errors.As(err, &e) {
		code = e.Code
	}

	return code, fmt.Sprint(out.String(), err)
}

func TestOversizedUploadIsRefusedFirst(t *testing.T) {
	for size, reason := range map[int]string{10: "a file has left the machine", 11: "at most 10 bytes"} {
		path := filepath.Join(t.TempDir(), "notes.txt")
		if err := os.WriteFile(path, make([]byte, size), 0o600); err != nil {
			t.Fatal(err)
		}

		s := server{t: t, shown: softsigner.New(t, "P-256")}
		code, said := command(t, signclient.SignCommand(&s, "release"), path, "--detached", "--upload")
		if code != 1 || !strings.Contains(said, reason) {
			t.Errorf("a file of %d bytes: exit code %d and %q, want 1 and %q", size, code, said, reason)
		}
	}
}

// What a server sends is only kept if it is a signature of this file by this key; else nothing is changed
// and nothing is left behind.
func TestServerIsChecked(t *testing.T) {
	own, other := softsigner.New(t, "P-256"), softsigner.New(t, "P-256")
	const script = "Write-Output 'hello'\r\n"
	for name, c := range map[string]struct {
		server server
		flags  []string
		code   int
	}{
		"good":             {server: server{signs: own}},
		"good, beside":     {server: server{signs: own}, flags: []string{"--detached"}},
		"another key":      {server{signs: other}, nil, 7},
		"another file":     {server{signs: own, change: func(s *formats.Statement) { s.Digest[0]++ }}, nil, 7},
		"no time-stamp":    {server{signs: own}, []string{"--timestamp"}, 7}, // although the server says so
		"officers decide":  {server{signs: own, state: "pending"}, nil, 5},
		"officers refused": {server{signs: own, state: "rejected"}, []string{"--wait"}, 1},
		"unknown format":   {server{signs: own}, []string{"--format", "tar"}, 2},
		"no option of it":  {server{signs: own}, []string{"--field", "colour=red"}, 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()

			dir := t.TempDir()
			path := filepath.Join(dir, "hello.ps1")
			if err := os.WriteFile(path, []byte(script), 0o750); err != nil {
				t.Fatal(err)
			}

			s := c.server
			s.t, s.shown = t, own
			code, said := command(t, signclient.SignCommand(&s, "release"), append([]string{path}, c.flags...)...)
			if code != c.code {
				t.Errorf("exit code %d, want %d: %s", code, c.code, said)
			}

			left, err := os.ReadDir(dir)
			if err != nil {
				t.Fatal(err)
			}

			now, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			if code != 0 {
				if len(left) != 1 || string(now) != script {
					t.Errorf("%d files are left, and the script is %q", len(left), now)
				}
				return
			}

			if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o750 {
				t.Errorf("the signed file is %v, %v; want the mode 0750", info, err)
			}

			root := own.RootFile(t)
			verify := func() *cobra.Command { return signclient.VerifyCommand(named(root)) }
			if code, said := command(t, verify(), path, "--offline"); code != 0 || !strings.Contains(said, "Test Signer") {
				t.Errorf("verify exits with %d, want 0 and the name Test Signer: %s", code, said)
			}
			if code, said := command(t, signclient.VerifyCommand(named(other.RootFile(t))), path, "--offline"); code != 7 {
				t.Errorf("verify with another root: %d %s", code, said)
			}
		})
	}
}

// SIG-20: a file that changes while officers or the server take their time gets no signature, neither in it nor beside it.
func TestAttack_SIG_20_FileChangedWhileWaiting(t *testing.T) {
	own := softsigner.New(t, "P-256")
	for _, flags := range [][]string{nil, {"--detached"}} {
		path := filepath.Join(t.TempDir(), "hello.ps1")
		if err := os.WriteFile(path, []byte("Write-Output 1\r\n"), 0o600); err != nil {
			t.Fatal(err)
		}

		s := &server{t: t, shown: own, signs: own, change: func(*formats.Statement) {
			if err := os.WriteFile(path, []byte("Remove-Item *\r\n"), 0o600); err != nil {
				t.Error(err)
			}
		}}
		if code, said := command(t, signclient.SignCommand(s, "release"), append([]string{path}, flags...)...); code != 1 ||
			!strings.Contains(said, "changed while") {
			t.Errorf("ATTACK WORKED: %d %s", code, said)
		}
		if left, err := os.ReadDir(filepath.Dir(path)); err != nil || len(left) != 1 {
			t.Errorf("%d files are left, %v", len(left), err)
		}
	}
}

// Installers are signed in place, too.
func TestInstallers(t *testing.T) {
	own := softsigner.New(t, "RSA-2048")
	root := own.RootFile(t)
	for _, name := range []string{"hello.msi", "hello.cab"} {
		data, err := os.ReadFile("../../formats/authenticode/testdata/" + name)
		if err != nil {
			t.Fatal(err)
		}

		path := filepath.Join(t.TempDir(), name)
		if err := os.WriteFile(path, data, 0o600); err != nil {
			t.Fatal(err)
		}

		for range 2 { // the second signature takes the place of the first
			if code, said := command(t, signclient.SignCommand(&server{t: t, shown: own, signs: own}, "release"), path); code != 0 {
				t.Errorf("signing %s exits with %d, want 0: %s", name, code, said)
			}
		}

		if code, said := command(t, signclient.VerifyCommand(named(root)), path, "--offline"); code != 0 ||
			strings.Count(said, "OK") != 1 {
			t.Errorf("verify of %s exits with %d, want 0 and one OK: %s", name, code, said)
		}
	}
}

func TestSignToStandardOutput(t *testing.T) {
	own := softsigner.New(t, "P-256")
	t.Chdir(t.TempDir())
	if err := os.WriteFile("notes", []byte("notes"), 0o600); err != nil {
		t.Fatal(err)
	}

	c := signclient.SignCommand(&server{t: t, signs: own, shown: own}, "release")
	var piped bytes.Buffer
	c.SetOut(&piped)
	c.SetErr(io.Discard)
	c.SetArgs([]string{"notes", "--out", "-"})
	if err := c.ExecuteContext(t.Context()); err != nil {
		t.Fatal(err)
	}

	if left, err := os.ReadDir("."); err != nil || len(left) != 1 {
		t.Errorf("the folder holds %v, %v", left, err)
	}
	if err := os.WriteFile("notes.p7s", piped.Bytes(), 0o600); err != nil {
		t.Fatal(err)
	}

	root := own.RootFile(t)
	if code, said := command(t, signclient.VerifyCommand(named(root)), "notes", "--offline"); code != 0 {
		t.Errorf("what was piped is not the signature: %s", said)
	}
}

func named(roots string) func() (string, error) { return func() (string, error) { return roots, nil } }
