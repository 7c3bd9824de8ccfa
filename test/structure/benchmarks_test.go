package structure_test

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"chancery/test/kit/manual"
)

// go test does not complain about a pattern that matches nothing, so a benchmark that is renamed would silently stop running.
func TestNamedBenchmarksExist(t *testing.T) {
	var benchmarks []string
	for _, file := range manual.GoFiles(t) {
		if strings.HasSuffix(file, "_test.go") {
			benchmarks = append(benchmarks, manual.Find(`(?m)^func Benchmark(\w+)\(`, manual.Read(t, file))...)
		}
	}

	for _, patterns := range manual.Find(`-bench '?([^' ]+)`, manual.Read(t, "Makefile")) {
		for pattern := range strings.SplitSeq(strings.ReplaceAll(patterns, "$$", "$"), "|") {
			if !slices.ContainsFunc(benchmarks, regexp.MustCompile(pattern).MatchString) {
				t.Errorf("Makefile: no benchmark matches %s", pattern)
			}
		}
	}

	for _, name := range manual.Find(`name: +"(\w+)`, manual.Read(t, "test/ratios/main.go")) {
		if !slices.Contains(benchmarks, name) {
			t.Errorf("test/ratios/main.go: there is no Benchmark%s", name)
		}
	}
}
