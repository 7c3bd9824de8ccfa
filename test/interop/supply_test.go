package interop

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"chancery/test/kit/program"
	"chancery/test/kit/repo"
	"chancery/test/kit/tier"
)

// inRepository runs a command of the toolchain in the root of the repository.
func inRepository(t *testing.T, env []string, name string, args ...string) (string, error) {
	t.Helper()
	tier.Real(t)
	cmd := exec.Command(name, args...)
	cmd.Dir, cmd.Env = "../..", append(os.Environ(), env...)
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// A dependency with a known vulnerability, one with content that differs from go.sum, and one that is replaced by something
// local fail the checks that each submission must pass.
//
// Threat CFG-13 (audit log and deployment): Modified or vulnerable dependency. Defence: `make check` fails.
func TestAttack_CFG_13_VulnerableOrReplacedDependency(t *testing.T) {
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

		const echo = "github.com/labstack/echo/v5 v"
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

	// What make check runs, on a database that knows something of a function that this package calls.
	recipe, err := inRepository(t, nil, "make", "--no-print-directory", "-n", "check", "PKGS=./admin/quorum")
	line := regexp.MustCompile(`(?m)^sh deploy/vulncheck.sh (\S+) .*`).FindStringSubmatch(recipe)
	if err != nil || line == nil {
		t.Fatalf("make check looks for no vulnerabilities: %v\n%s", err, recipe)
	}
	program.Must(t, nil, "make", "-C", repo.Path(), "-o", "deps-go", line[1])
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

		out, err := inRepository(t, []string{"GOPROXY=off", "VULNDB=" + filepath.Join(dir, "db")}, "sh", "-c", line[0])
		code := 0
		if exited, ok := errors.AsType[*exec.ExitError](err); ok {
			code, err = exited.ExitCode(), nil
		}
		if err != nil || code != want || strings.Contains(out, "GO-2026-9999") != (want > 0) {
			t.Errorf("known vulnerability, fixed %q: exit code %d, %v\n%s", fixed, code, err, out)
		}
	}
}

// A govulncheck that crashes or cannot load the code fails make check. Only a database out of reach is forgiven, and not in CI.
func TestFailureOfGovulncheckFailsTheCheck(t *testing.T) {
	t.Parallel()

	const offline = `echo 'govulncheck: Get "https://vuln.go.dev/index/db.json.gz": no such host' >&2; exit 1`
	for _, c := range []struct {
		name, tool, ci, database string
		want                     int
	}{
		{"nothing found", "exit 0", "true", "", 0},
		{"a finding", "exit 3", "", "", 3},
		{"a crash", "echo 'panic: nil map' >&2; exit 2", "", "", 2},
		{"a crash with a copy of the database", "exit 2", "", "/vulndb", 2},
		{"code that does not load", "echo 'loading packages' >&2; exit 1", "", "", 1},
		{"no network", offline, "", "", 0},
		{"no network in CI", offline, "true", "", 1},
	} {
		dir := t.TempDir()
		write(t, dir, "text", []byte("#!/bin/sh\n"+c.tool))
		program.Must(t, nil, "install", dir+"/text", dir+"/tool") // a file that this process wrote may still be open in a child
		out, code := program.Run(t, []string{"CI=" + c.ci, "VULNDB=" + c.database}, "sh", repo.Path("deploy/vulncheck.sh"), dir+"/tool")
		if code != c.want {
			t.Errorf("%s: exit code %d, want %d\n%s", c.name, code, c.want, out)
		}
	}
}

// The same source gives the same program in any folder, and the program itself lists all modules in it with their sums (go
// version -m).
//
// Threat CFG-14 (audit log and deployment): Modified binary. Defence: reproducible build that lists its modules.
func TestAttack_CFG_14_ReproducibleBuild(t *testing.T) {
	files, err := inRepository(t, nil, "git", "ls-files", "-co", "--exclude-standard")
	if err != nil {
		t.Skipf("no git checkout: %s", files)
	}
	packaged(t) // so that the two builds find its packages compiled

	var sums [2][sha256.Size]byte
	for i := range sums {
		dir := filepath.Join(t.TempDir(), strings.Repeat("deeper/", i), "src")
		for name := range strings.FieldsSeq(files) {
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

		cmd := makeAsReleased(dir, "build-optimized", "VERSION=test")
		if i > 0 && os.Getenv("CHANCERY_ALL") != "" { // make soak also compiles everything a second time, which takes many minutes
			cmd.Env = append(cmd.Env, "GOCACHE="+t.TempDir())
		}
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("make build-optimized: %v\n%s", err, out)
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
		for m := range strings.SplitSeq(strings.TrimSpace(used), "\n") {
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
