// Package released holds what earlier releases had, a folder for each, so that tests can compare today's program with it:
// what someone's scripts, dashboards and backups rely on stays. README.md there says what the files are and how the next
// release is added.
package released

import (
	"bufio"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"chancery/test/kit/repo"
)

// Recording returns the release that is being added: then tests write what they would compare. Empty: none.
func Recording() string { return os.Getenv("CHANCERY_RELEASE") }

// Dir returns the folder of a release.
func Dir(t testing.TB, release string) string {
	t.Helper()
	return repo.Path("test", "released", release)
}

// All returns the releases.
func All(t testing.TB) (names []string) {
	t.Helper()

	entries, err := os.ReadDir(repo.Path("test", "released"))
	if err != nil {
		t.Fatal(err)
	}

	for _, e := range entries {
		if e.IsDir() {
			names = append(names, e.Name())
		}
	}

	if len(names) == 0 {
		t.Fatal("there is no release to compare with")
	}

	return names
}

// Differs fails the test with what is not as it was, unless changed.txt of the release has a reason.
func Differs(t testing.TB, release, what string) {
	t.Helper()
	if reasons(t, release)[what] == "" {
		t.Errorf("%s (release %s had it; put it back, or give the reason in test/released/%[2]s/changed.txt)", what, release)
	}
}

// reasons are those of changed.txt, by what differs: lines "WHAT | REASON".
func reasons(t testing.TB, release string) map[string]string {
	t.Helper()

	out := map[string]string{}
	file := filepath.Join(Dir(t, release), "changed.txt")
	if _, err := os.Stat(file); errors.Is(err, fs.ErrNotExist) {
		return out // nothing changed on purpose
	}

	for _, line := range lines(t, file) {
		what, reason, _ := strings.Cut(line, " | ")
		if strings.TrimSpace(reason) == "" {
			t.Fatalf("changed.txt of %s gives no reason: %s", release, line)
		}
		out[what] = reason
	}

	return out
}

// lines are those of a file without empty ones and comments.
func lines(t testing.TB, file string) (out []string) {
	t.Helper()

	f, err := os.Open(file)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()

	sc := bufio.NewScanner(f)
	for sc.Scan() {
		if line := sc.Text(); line != "" && !strings.HasPrefix(line, "#") {
			out = append(out, line)
		}
	}
	if err := sc.Err(); err != nil {
		t.Fatal(err)
	}

	return out
}

// List is one list of what users see: things, and the parts that each has. A part may have a kind, as
// in "--limit=int". In the file a line is "THING: PART PART".
type List struct {
	File  string // in the folder of a release
	Thing string // format of a thing in a message: "the command `%s`"
	Part  string // format of a part of a thing: "the flag %s of `%s`"
}

// Check compares what there is today with all releases: more is fine, less or another kind is not.
func (l List) Check(t *testing.T, now map[string][]string) {
	t.Helper()

	if len(now) == 0 {
		t.Fatal("the list of today is empty")
	}
	if release := Recording(); release != "" {
		l.write(t, release, now)
		return
	}

	for _, release := range All(t) {
		for _, what := range l.missing(l.read(t, release), now) {
			Differs(t, release, what)
		}
	}
}

func (l List) read(t *testing.T, release string) map[string][]string {
	t.Helper()
	out := map[string][]string{}
	for _, line := range lines(t, filepath.Join(Dir(t, release), l.File)) {
		thing, parts, ok := strings.Cut(line, ":")
		if !ok {
			t.Fatalf("%s of %s: %q has no colon", l.File, release, line)
		}
		out[thing] = strings.Fields(parts)
	}
	return out
}

func (l List) write(t *testing.T, release string, now map[string][]string) {
	t.Helper()

	var b strings.Builder
	for _, thing := range slices.Sorted(maps.Keys(now)) {
		parts := slices.Compact(slices.Sorted(slices.Values(now[thing])))
		b.WriteString(strings.TrimSpace(thing+": "+strings.Join(parts, " ")) + "\n")
	}

	if err := os.MkdirAll(Dir(t, release), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(Dir(t, release), l.File), []byte(b.String()), 0o644); err != nil {
		t.Fatal(err)
	}
}

// missing says what was there and is not, or has another kind.
func (l List) missing(was, now map[string][]string) (out []string) {
	for _, thing := range slices.Sorted(maps.Keys(was)) {
		parts, there := now[thing]
		if !there {
			out = append(out, fmt.Sprintf(l.Thing, thing)+" is gone")
			continue
		}

		kinds := map[string]string{}
		for _, part := range parts {
			name, kind, _ := strings.Cut(part, "=")
			kinds[name] = kind
		}

		for _, part := range was[thing] {
			name, kind, _ := strings.Cut(part, "=")
			switch is, there := kinds[name]; {
			case !there:
				out = append(out, fmt.Sprintf(l.Part, name, thing)+" is gone")
			case is != kind:
				out = append(out, fmt.Sprintf("%s was %s and is %s", fmt.Sprintf(l.Part, name, thing), kind, is))
			}
		}
	}

	return out
}
