package interop

import (
	"debug/elf"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"chancery/test/kit/program"
)

// The package asks for a C library that has all that the program was linked with: on an older release dpkg
// refuses it, and it does not first fail when it is started.
func TestPackageNeedsItsCLibrary(t *testing.T) {
	if out, err := packaged(); err != nil {
		t.Fatalf("make deb: %v\n%s", err, out)
	}
	f, err := elf.Open("../../bin/chancery")
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	symbols, err := f.ImportedSymbols()
	if err != nil {
		t.Fatal(err)
	}
	newest := 0 // of glibc 2
	for _, s := range symbols {
		var minor int
		if _, err := fmt.Sscanf(s.Version, "GLIBC_2.%d", &minor); err == nil {
			newest = max(newest, minor)
		}
	}
	depends := program.Must(t, nil, "dpkg-deb", "-f", "../../bin/chancery.deb", "Depends")
	if want := fmt.Sprintf("libc6 (>= 2.%d)", newest); newest == 0 || !strings.Contains(depends, want) {
		t.Errorf("Depends: %s; the program needs %s", strings.TrimSpace(depends), want)
	}
}

// What make install puts under a prefix works from any directory, and its unit points there.
func TestInstallUnderPrefix(t *testing.T) {
	if out, err := packaged(); err != nil {
		t.Fatalf("make deb: %v\n%s", err, out)
	}
	prefix := t.TempDir()
	program.Must(t, nil, "make", "-s", "-C", "../..", "-o", "build", "install", "PREFIX="+prefix) // other tests are running bin/chancery
	for _, name := range []string{"chancery", "chancery-sign"} {
		program.Must(t, nil, "env", "-C", "/", filepath.Join(prefix, "bin", name), "--help")
	}
	for _, file := range []string{
		"bin/chancery-verify", "share/man/man1/chancery.1.gz", "share/bash-completion/completions/chancery",
		"share/doc/chancery/production.md",
	} {
		program.Must(t, nil, "test", "-s", filepath.Join(prefix, file))
	}
	program.Must(t, nil, "grep", "-qF", "ExecStart="+prefix+"/bin/chancery ", filepath.Join(prefix, "lib/systemd/system/chancery.service"))
}

// The version sorts by the commit's time, whatever its hash.
func TestPackageVersionRises(t *testing.T) {
	if out, err := packaged(); err != nil {
		t.Fatalf("make deb: %v\n%s", err, out)
	}
	out, _ := program.Run(t, nil, "git", "log", "-1", "--format=%ct")
	committed, err := strconv.ParseInt(strings.TrimSpace(out), 10, 64)
	if err != nil {
		t.Skipf("no git checkout: %s", out)
	}
	at := func(unix int64, hash string) string {
		return "0.1.0~git" + time.Unix(unix, 0).UTC().Format("20060102150405") + "." + hash
	}
	version := strings.TrimSpace(program.Must(t, nil, "dpkg-deb", "-f", "../../bin/chancery.deb", "Version"))
	for other, relation := range map[string]string{
		"0.1.0~f5f3348": "gt", at(committed-1, "fffffff"): "gt", at(committed+1, "0000000"): "lt",
	} {
		program.Must(t, nil, "dpkg", "--compare-versions", version, relation, other)
	}
}
