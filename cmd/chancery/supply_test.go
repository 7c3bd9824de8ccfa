package main

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// inRepository runs a command of the toolchain in the root of the repository.
func inRepository(t *testing.T, env []string, name string, args ...string) (string, error) {
	t.Helper()
	cmd := exec.Command(name, args...)
	cmd.Dir, cmd.Env = "../..", append(os.Environ(), env...)
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// A dependency with a known vulnerability, one with content that differs from go.sum, and one that is replaced by something
// local fail the checks that each submission must pass.
func TestAttack_CFG_13(t *testing.T) {
	out, err := inRepository(t, nil, "go", "mod", "edit", "-json")
	var mod struct{ Replace []any }
	if err != nil || json.Unmarshal([]byte(out), &mod) != nil || len(mod.Replace) > 0 {
		t.Errorf("go.mod replaces %v: %v", mod.Replace, err)
	}

	dir := t.TempDir()
	put := func(name string, text []byte) {
		t.Helper()
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, text, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for _, name := range []string{"go.mod", "go.sum"} {
		b, err := os.ReadFile("../../" + name)
		if err != nil {
			t.Fatal(err)
		}
		const echo = "github.com/labstack/echo/v4 v"
		if i := bytes.Index(b, []byte(echo)); name == "go.sum" && i > 0 {
			at := i + bytes.Index(b[i:], []byte("h1:")) + 3
			b[at] = map[bool]byte{true: 'B', false: 'A'}[b[at] == 'A']
		}
		put(name, b)
	}
	if out, err := inRepository(t, nil, "go", "list", "-deps", "-modfile="+filepath.Join(dir, "go.mod"), "./web"); err == nil ||
		!strings.Contains(out, "go.sum") {
		t.Errorf("ATTACK WORKED: another go.sum: %v\n%.500s", err, out)
	}

	// The line of make check, on a database that knows something of a function that each package here uses.
	if out, err := inRepository(t, nil, "make", "-o", "deps-go", "govulncheck"); err != nil { // make test has done that
		t.Fatalf("%v\n%s", err, out)
	}
	recipe, err := inRepository(t, nil, "make", "--no-print-directory", "-n", "check", "PKGS=./policy")
	_, line, found := strings.Cut(recipe, `if [ -n "$VULNDB" ]`)
	if err != nil || !found {
		t.Fatalf("make check looks for no vulnerabilities: %v\n%s", err, recipe)
	}
	for fixed, want := range map[string]int{"": 3, `, {"fixed": "1.0.0"}`: 0} {
		put("db/index/db.json", []byte(`{"modified": "2026-01-01T00:00:00Z"}`))
		put("db/index/modules.json", []byte(`[{"path": "stdlib", "vulns": [{"id": "GO-2026-9999", "modified": "2026-01-01T00:00:00Z"}]}]`))
		put("db/ID/GO-2026-9999.json",
			[]byte(
				`{"schema_version": "1.3.1", "id": "GO-2026-9999", "modified": "2026-01-01T00:00:00Z",
				  "published": "2026-01-01T00:00:00Z", "summary": "made up", "database_specific": {"url": "https://example.org/"},
			"affected": [{"package": {"name": "stdlib", "ecosystem": "Go"}, "ranges": [{"type": "SEMVER", "events": [{"introduced": "0"}`+
					fixed+`]}],
			"ecosystem_specific": {"imports": [{"path": "crypto/sha256", "symbols": ["Sum256"]}]}}]}`))
		out, err := inRepository(t, []string{"GOPROXY=off", "VULNDB=" + filepath.Join(dir, "db")}, "sh", "-c", `if [ -n "$VULNDB" ]`+line)
		code := 0
		if exited, ok := errors.AsType[*exec.ExitError](err); ok {
			code, err = exited.ExitCode(), nil
		}
		if err != nil || code != want || strings.Contains(out, "GO-2026-9999") != (want > 0) {
			t.Errorf("known vulnerability, fixed %q: exit code %d, %v\n%s", fixed, code, err, out)
		}
	}
}

// The same source gives the same program in any folder, and the program itself lists all modules in it with their sums (go
// version -m).
func TestAttack_CFG_14(t *testing.T) {
	files, err := inRepository(t, nil, "git", "ls-files", "-co", "--exclude-standard", "*.go", "go.mod", "go.sum", "Makefile", "cmd",
		"audit", "migrations", "templates", "web")
	if err != nil {
		t.Skipf("no git checkout: %s", files)
	}
	var sums [2][sha256.Size]byte
	for i := range sums {
		dir := filepath.Join(t.TempDir(), strings.Repeat("deeper/", i), "src")
		for _, name := range strings.Fields(files) {
			b, err := os.ReadFile("../../" + name)
			if err != nil {
				continue // it was removed, and that is not committed yet
			}
			if err := os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o700); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(filepath.Join(dir, name), b, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		cmd := exec.Command("make", "build", "VERSION=test")
		cmd.Dir = dir
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		program := filepath.Join(dir, "bin", "chancery")
		b, err := os.ReadFile(program)
		if err != nil {
			t.Fatal(err)
		}
		sums[i] = sha256.Sum256(b)
		if i > 0 {
			continue
		}
		listed, err := inRepository(t, nil, "go", "version", "-m", program)
		if err != nil {
			t.Fatal(listed)
		}
		used, err := inRepository(t, nil, "go", "list", "-deps", "-f",
			"{{with .Module}}{{if not .Main}}{{.Path}}\t{{.Version}}{{end}}{{end}}", "./cmd/chancery")
		if err != nil {
			t.Fatal(used)
		}
		n := 0
		for _, m := range strings.Split(strings.TrimSpace(used), "\n") {
			if m == "" {
				continue
			}
			if n++; !strings.Contains(listed, "\tdep\t"+m+"\th1:") {
				t.Errorf("the program does not list %s", m)
			}
		}
		if n < 20 {
			t.Errorf("%d packages of other modules", n)
		}
	}
	if sums[0] != sums[1] {
		t.Error("two folders give two programs")
	}
}
