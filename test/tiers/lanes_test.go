package main

import (
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"chancery/test/kit/tier"
)

func TestEveryTestRunsInALane(t *testing.T) {
	packages := []pkg{{path: "p", long: []string{"TestStory"}, alone: []string{"TestTimed"}}}
	r := &report{results: []*result{
		{Package: "p", Test: "TestDone", Passed: true},
		{Package: "p", Test: "TestTimed", Deferred: tier.Solitary},
		{Package: "p", Test: "TestStory", Deferred: tier.Lengthy},
		{Package: interop, Test: "TestClients", Deferred: tier.Full},
	}}
	elsewhere := func(res *result) bool { return inSecondLane(packages, res) }
	if err := r.checkLeft(elsewhere); err != nil {
		t.Errorf("the tests of the second lane fail the first: %v", err)
	}

	r.results = append(r.results, &result{Package: "p", Test: "TestTimedInAHelper", Deferred: tier.Solitary})
	if err := r.checkLeft(elsewhere); err == nil || !strings.Contains(err.Error(), "TestTimedInAHelper") {
		t.Errorf("checkLeft = %v, want an error about the test that the second lane would not find", err)
	}
}

func TestTestsThatRunAloneAreFound(t *testing.T) {
	const source = "func TestA(t *testing.T) {\n\ttier.Alone(t)\n}\n\nfunc TestB(t *testing.T) {\n\ttier.Slow(t)\n}\n" +
		"func FuzzC(f *testing.F) {\n\ttier.Alone(f)\n}\n"

	names, err := testsCalling(fstest.MapFS{"a_test.go": {Data: []byte(source)}}, "Alone")
	if err != nil || !slices.Equal(names, []string{"TestA", "FuzzC"}) {
		t.Errorf("testsCalling = %v, %v; want [TestA FuzzC]", names, err)
	}
}

func TestTestThatRunsAloneMayDeclineTheDetector(t *testing.T) {
	packages := []pkg{
		{path: "p", sharesState: true, alone: []string{"TestFailover", "TestParser"}},
		{path: "q", alone: []string{"TestStart", "TestStop"}},
	}
	r := &report{}

	names, waiting := r.alone(packages, true)
	if !slices.Equal(names, []string{"TestFailover", "TestParser"}) || !slices.Equal(waiting, []string{"p"}) {
		t.Errorf("%v of %v run with the detector, want the tests of p", names, waiting)
	}

	r.results = []*result{
		{Package: "p", Test: "TestFailover", Passed: true},
		{Package: "p", Test: "TestParser", Unraced: true},
	}
	names, waiting = r.alone(packages, false)
	if !slices.Equal(names, []string{"TestParser", "TestStart", "TestStop"}) || !slices.Equal(waiting, []string{"p", "q"}) {
		t.Errorf("%v of %v run without the detector, want TestParser of p and the tests of q", names, waiting)
	}
}

func TestQuickTakesTheNearestTests(t *testing.T) {
	all := []pkg{
		{path: module + "ca"},
		{path: module + "ca/san"},
		{path: module + "web", imports: []string{module + "api"}},
		{path: structure},
	}

	for file, want := range map[string]string{
		"ca/issue.go":           "ca",
		"ca/san/testdata/a.pem": "ca/san",
		"api/keys.go":           "web",
		"docs/README.md":        "test/structure",
		"go.mod":                "ca ca/san web test/structure",
	} {
		got := strings.ReplaceAll(strings.Join(paths(changedPackages(all, []string{file})), " "), module, "")
		if got != want {
			t.Errorf("a change of %s runs the tests of %q, want %q", file, got, want)
		}
	}
}
