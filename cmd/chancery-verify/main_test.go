package main

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"chancery/test/kit/tier"
)

// TestSecondImplementation checks that chancery-verify shares no logic with what it checks. Of this module it uses only the packages
// that write files, and of others only what reads signed notes, Merkle trees, UTF-16 and Unicode's normal form C (which the standard
// library lacks).
func TestSecondImplementation(t *testing.T) {
	tier.Real(t) // it runs the go command

	allowed := map[string]string{
		"chancery/internal/safefile":                     "locks and durable writes for the watch's store; it judges nothing",
		"chancery/internal/safefile/userfile":            "writes the state file without harming another file",
		"golang.org/x/sys/unix":                          "used by userfile",
		"golang.org/x/mod/sumdb/note":                    "signed notes",
		"golang.org/x/mod/sumdb/tlog":                    "hashes and tiles",
		"golang.org/x/text/unicode/norm":                 "normal form C of texts in leaves",
		"golang.org/x/text/transform":                    "used by norm",
		"golang.org/x/text/encoding/unicode":             "byte order marks and UTF-16 in the auditor's own files",
		"golang.org/x/text/encoding":                     "used by unicode",
		"golang.org/x/text/encoding/internal":            "used by unicode",
		"golang.org/x/text/encoding/internal/identifier": "used by unicode",
		"golang.org/x/text/internal/utf8internal":        "used by unicode",
		"golang.org/x/text/runes":                        "used by unicode",
		"golang.org/x/mod/internal/lazyregexp":           "",
	}

	cmd := exec.Command("go", "list", "-deps", "-f", "{{if not .Standard}}{{.ImportPath}}{{end}}", ".")
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	out, err := cmd.Output()
	if err != nil {
		t.Fatal(err)
	}

	for p := range strings.FieldsSeq(string(out)) {
		if _, ok := allowed[p]; !ok && p != "chancery/cmd/chancery-verify" && !strings.HasPrefix(p, "chancery/verifier/") {
			t.Errorf("chancery-verify depends on %s", p)
		}
	}
}

// TestOnlyTheWatchUsesTheNetwork checks that what decides about a ledger can ask nobody, and that no package has a database or starts a
// program.
func TestOnlyTheWatchUsesTheNetwork(t *testing.T) {
	tier.Real(t) // it runs the go command

	const program, watch = "chancery/cmd/chancery-verify", "chancery/verifier/watch"
	const format = `{{.ImportPath}}|{{join .Imports " "}}|{{join .Deps " "}}`
	cmd := exec.Command("go", "list", "-buildvcs=false", "-f", format, program, "chancery/verifier/...")
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	out, err := cmd.Output()
	if err != nil {
		t.Fatal(err)
	}

	for line := range strings.Lines(string(out)) {
		columns := strings.Split(line, "|")
		pkg, imports, deps := columns[0], strings.Fields(columns[1]), strings.Fields(columns[2])
		forbid := func(used []string, forbidden ...string) {
			for _, name := range forbidden {
				if slices.Contains(used, name) {
					t.Errorf("%s depends on %s", pkg, name)
				}
			}
		}

		forbid(deps, "database/sql", "os/exec", "plugin")
		if pkg == watch || strings.HasPrefix(pkg, watch+"/") {
			continue
		}

		// crypto/x509 names IP addresses with package net, so all depend on that. The command line starts the watch.
		forbid(imports, "net", "net/http", "crypto/tls")
		if pkg != program {
			forbid(deps, "net/http", "crypto/tls")
		}
	}
}

func TestUsage(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "file")
	if err := os.WriteFile(file, []byte("text"), 0o600); err != nil {
		t.Fatal(err)
	}

	for _, x := range []struct {
		args []string
		code int
		says string
	}{
		{nil, exitError, "usage:"},
		{[]string{"--nothing"}, exitError, "usage:"},
		{[]string{"--help"}, exitOK, "usage:"},
		{[]string{"--version"}, exitOK, "chancery-verify"},
		{[]string{"version"}, exitError, "no such file"}, // a folder like any other: exit 0 would say that its ledger is sound
		{[]string{filepath.Join(dir, "none")}, exitError, "no such file"},
		{[]string{file}, exitError, "neither the folder of an export nor a proof bundle"},
		{[]string{"--json", file}, exitError, `"ok":false`},
		{[]string{"--archive", dir, file}, exitError, "are for the folder"},
		{[]string{dir}, exitError, "export.json"},
		{[]string{"--json", dir}, exitError, `"ok":false`},
		{[]string{dir, file}, exitError, "neither PEM nor DER"},
		{[]string{"--ledger", "", dir}, exitError, "--ledger is empty"},
		{[]string{"--ledger", "e43a73434bf264af", dir}, exitError, "all 64 digits"},
		{[]string{dir, "--ledger", "00"}, exitError, "--ledger: no such file"},
		{[]string{"--state", file, dir}, exitError, "state file"},
		{[]string{"--trusted-checkpoint", filepath.Join(dir, "none"), dir}, exitError, "no such file"},
	} {
		var out bytes.Buffer
		if code := run(append([]string{"--any-ledger"}, x.args...), &out, &out); code != x.code || !strings.Contains(out.String(), x.says) {
			t.Errorf("%q: exit code %d, want %d and %q\n%s", x.args, code, x.code, x.says, out.String())
		}
	}

	// A folder whose files are not regular files.
	for _, name := range []string{"chancery/export.json", "checkpoint"} {
		if err := os.MkdirAll(filepath.Join(dir, name), 0o755); err != nil {
			t.Fatal(err)
		}
	}

	var out bytes.Buffer
	if code := run([]string{"--any-ledger", dir}, &out, &out); code != exitError || !strings.Contains(out.String(), "not a regular file") {
		t.Errorf("exit code %d: %s", code, out.String())
	}
}

func TestTheAuditorMustNameTheLog(t *testing.T) {
	dir := t.TempDir()
	files := map[string]string{"proof.json": "{}", "evidence.zip": "PK\x03\x04", "witnesses.policy": "quorum none\n"}
	for name, content := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	for _, args := range [][]string{
		{dir},
		{filepath.Join(dir, "proof.json")},
		{filepath.Join(dir, "evidence.zip")},
		{"--state", filepath.Join(dir, "first-run"), dir},
		{"--policy", filepath.Join(dir, "witnesses.policy"), dir},
	} {
		var out bytes.Buffer
		if code := run(args, &out, &out); code != exitError || !strings.Contains(out.String(), "--ledger is missing") {
			t.Errorf("%q: exit code %d, want %d and a demand for --ledger\n%s", args, code, exitError, out.String())
		}
	}
}
