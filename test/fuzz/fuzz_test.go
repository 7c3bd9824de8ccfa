package main

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"testing/fstest"

	"chancery/test/kit/expect"
	"chancery/test/kit/story"
	"chancery/test/kit/tier"
)

// The declarations are indented, so that make fuzz does not take them for targets of this package.
const someTargets = `package parser

import "testing"

	func FuzzBroken(f *testing.F) {
		f.Add([]byte{})
		f.Fuzz(func(t *testing.T, b []byte) {
			if len(b) > 0 {
				t.Fatal("it cannot read this")
			}
		})
	}

	func FuzzSkipped(f *testing.F) { f.Skip("a program is missing") }

	func FuzzSound(f *testing.F) { f.Fuzz(func(*testing.T, []byte) {}) }
`

// newModule returns the options for a module with these three targets, and one in a package that does not compile.
func newModule(t *testing.T) options {
	root := t.TempDir()
	err := os.CopyFS(root, fstest.MapFS{
		"go.mod":                {Data: []byte("module example.test/fuzzed\n\ngo 1.24\n")},
		"parser/parser_test.go": {Data: []byte(strings.ReplaceAll(someTargets, "\n\t", "\n"))},
		"typo/typo_test.go":     {Data: []byte("package typo\n\nimport \"testing\"\n\nfunc FuzzTypo(f *testing.F) { missing() }\n")},
	})
	if err != nil {
		t.Fatal(err)
	}

	// Outside the repository, the go command would choose its toolchain again.
	goroot, err := goOutput(t.Context(), options{root: "."}, "env", "GOROOT")
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", filepath.Join(goroot, "bin")+string(os.PathListSeparator)+os.Getenv("PATH"))

	return options{root: root, folder: filepath.Join(root, "results"), time: "200x", jobs: 2}
}

// printed runs the program, and returns what it prints with single blanks between the columns.
func printed(ctx context.Context, o options) (string, error) {
	var out strings.Builder
	err := run(ctx, o, &out)
	return regexp.MustCompile(` +`).ReplaceAllString(out.String(), " "), err
}

func TestTargetsAreChosenByPackageAndName(t *testing.T) {
	tier.Real(t)
	o := newModule(t)
	o.packages = []string{"./parser"}
	o.names = regexp.MustCompile("^FuzzS")

	targets, err := findTargets(t.Context(), o)
	expect.Outcome(t, "findTargets", err, "")

	var names []string
	for _, found := range targets {
		names = append(names, found.String())
	}
	expect.Equal(t, "the targets", names, []string{"./parser FuzzSkipped", "./parser FuzzSound"})
}

func TestEveryTargetRunsAndFailuresCanBeRepeated(whole *testing.T) {
	tier.Slow(whole)
	o := newModule(whole)
	t := story.Of(whole)

	var out string
	t.Step("a failure does not end the run", func() {
		var err error
		out, err = printed(t.Context(), o)
		expect.Error(t, "the run", err, "3 of 4 targets have not passed")

		expect.Contains(t, "the table", out, "./parser FuzzSkipped 0 SKIPPED\n./parser FuzzSound 200 ok\n")
		expect.Contains(t, "the table", out, "./typo FuzzTypo 0 DOES NOT BUILD\n")
		expect.Contains(t, "the failures", out, "./parser FuzzBroken: FAILED. Its output is in ")
	})

	t.Step("the printed command repeats it", func() {
		repeat := exec.Command("sh", "-c", regexp.MustCompile(`go test .*FuzzBroken/.*`).FindString(out))
		repeat.Dir = o.root
		said, err := repeat.CombinedOutput()
		expect.Error(t, "the command", err, "exit status 1")
		expect.Contains(t, "its output", string(said), "it cannot read this")
	})

	t.Step("a resumed run passes over what has passed", func() {
		o.resume = true
		o.names = regexp.MustCompile("Sound")
		out, err := printed(t.Context(), o)
		expect.Outcome(t, "the resumed run", err, "")
		expect.Contains(t, "the resumed run", out, "== 0 of 1 targets")
		expect.Contains(t, "its table", out, "./parser FuzzSound 200 ok\n")
	})

	t.Step("but not what has passed in less time", func() {
		o.time = "300x"
		out, err := printed(t.Context(), o)
		expect.Outcome(t, "the longer run", err, "")
		expect.Contains(t, "its table", out, "./parser FuzzSound 300 ok\n")
	})
}
