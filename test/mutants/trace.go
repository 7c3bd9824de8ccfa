package main

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"chancery/test/mutants/probe"
)

// trace says in which top-level tests each mutation would make a difference. Only these can notice it.
type trace struct {
	reached  map[string]map[string]bool // by mutation, then by test
	took     map[string]time.Duration
	failed   map[string]bool
	failures string // the lines that report a failure
}

var (
	testBegins = regexp.MustCompile(`^=== (?:RUN|CONT) +(\w+)`)
	testPasses = regexp.MustCompile(`^ *--- PASS: (\w+)\S* \(([\d.]+s)\)`)
	testFails  = regexp.MustCompile(`^(--- FAIL|panic|fatal error):`)
)

// parseTrace reads the output of a test binary that ran with -test.v and -test.parallel=1, mixed with the lines of the probe.
func parseTrace(text string) trace {
	tr := trace{reached: map[string]map[string]bool{}, took: map[string]time.Duration{}, failed: map[string]bool{}}
	var running string

	for line := range strings.SplitSeq(text, "\n") {
		if id, ok := strings.CutPrefix(line, probe.Reached); ok {
			if tr.reached[id] == nil {
				tr.reached[id] = map[string]bool{}
			}
			tr.reached[id][running] = true
		} else if match := testBegins.FindStringSubmatch(line); match != nil {
			running = match[1]
		} else if match := testPasses.FindStringSubmatch(line); match != nil {
			took, _ := time.ParseDuration(match[2]) // the pattern matches only durations
			tr.took[match[1]] += took               // with the subtests, as a test's own time leaves out the parallel ones
		} else if testFails.MatchString(line) {
			tr.failures += line + "\n"
			if rest, ok := strings.CutPrefix(line, "--- FAIL: "); ok {
				name, _, _ := strings.Cut(rest, " ")
				tr.failed[name] = true
			}
		}
	}
	return tr
}

// maxTests limits the tests of one mutant. Without a limit, each survivor on a main path would take as long as its whole package.
const maxTests = 31

// testsOf returns the passing tests that reach a mutation, the fastest first. If there are too many, it prefers those that reach
// most of the mutation's file.
func (tr trace) testsOf(id string) []string {
	file, _, _ := strings.Cut(id, ":")
	reachedInFile := map[string]int{}
	for other, tests := range tr.reached {
		if strings.HasPrefix(other, file+":") {
			for test := range tests {
				reachedInFile[test]++
			}
		}
	}

	faster := func(a, b string) int { return cmp.Or(cmp.Compare(tr.took[a], tr.took[b]), cmp.Compare(a, b)) }
	closer := func(a, b string) int { return cmp.Or(cmp.Compare(reachedInFile[b], reachedInFile[a]), faster(a, b)) }

	tests := slices.SortedFunc(maps.Keys(tr.reached[id]), closer)
	tests = slices.DeleteFunc(tests, func(test string) bool { return tr.failed[test] })
	tests = tests[:min(maxTests, len(tests))]
	slices.SortFunc(tests, faster)
	return tests
}

// duration returns how long some tests took together.
func (tr trace) duration(tests []string) (sum time.Duration) {
	for _, test := range tests {
		sum += tr.took[test]
	}
	return sum
}
