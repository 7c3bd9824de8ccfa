package main

import (
	"encoding/json/v2"
	"strings"
	"testing"
	"testing/fstest"

	"chancery/test/kit/expect"
	"chancery/test/kit/tier"
)

// outcome returns the events of a test that prints something and ends with an action.
func outcome(test, action, output string) []event {
	return []event{
		{Action: "run", Package: "p", Test: test},
		{Action: "output", Package: "p", Test: test, Output: output + "\n"},
		{Action: action, Package: "p", Test: test},
	}
}

func feed(t *testing.T, r *report, groups ...[]event) {
	t.Helper()

	var lines strings.Builder
	for _, group := range groups {
		for _, e := range group {
			if err := json.MarshalWrite(&lines, e); err != nil {
				t.Fatal(err)
			}
			lines.WriteString("\n")
		}
	}

	if err := r.read(strings.NewReader(lines.String())); err != nil {
		t.Fatal(err)
	}
}

func TestOnlyCIFailsOnAnUnexpectedSkip(t *testing.T) {
	for message, reason := range map[string]string{
		"gcc is missing": "a test was skipped", "SQLite has one node": "", tier.Deferred + "full": "",
	} {
		r := &report{out: &strings.Builder{}}
		feed(t, r, outcome("TestA/part", "skip", message))
		expect.Outcome(t, "in CI, the skip "+message, r.summarize(true), reason)
		if err := r.summarize(false); err != nil {
			t.Errorf("outside CI, the skip %q gives %v", message, err)
		}
	}
}

func TestDeferredSubtestBringsItsTestBack(t *testing.T) {
	r := &report{out: &strings.Builder{}}
	parent := outcome("TestA", "pass", "")
	feed(t, r, parent[:1], outcome("TestA/real", "skip", tier.Deferred+"full"), outcome("TestA/timed", "skip", tier.Deferred+"alone"),
		parent[2:])
	if got := r.results[0].Deferred; got != tier.Full {
		t.Errorf("it waits for the tier %q, want full", got)
	}

	feed(t, r, parent)
	if got := r.results[0].Deferred; got != "" {
		t.Errorf("after its run it still waits for the tier %q", got)
	}
}

func TestUnracedTestRunsOnceWithoutTheDetector(t *testing.T) {
	r := &report{out: &strings.Builder{}}
	feed(t, r, outcome("TestWalk", "skip", tier.Unraced+"\n"+tier.Deferred+"full"), outcome("TestLocks", "skip", tier.Deferred+"full"))
	if names, _ := r.deferred(tier.Full, []pkg{{path: "p", sharesState: true}}); strings.Join(names, " ") != "TestWalk" {
		t.Errorf("without the detector run %v, want TestWalk", names)
	}

	feed(t, r, outcome("TestWalk", "pass", tier.Unraced), outcome("TestWalk", "skip", tier.Unraced+"\n--- SKIP: TestWalk"))
	if err := r.summarize(true); err != nil {
		t.Errorf("the skip under the detector gives %v", err)
	}

	feed(t, r, outcome("TestWalk", "skip", tier.Unraced+"\ngcc is missing\n--- SKIP: TestWalk"))
	expect.Error(t, "the summary after a skip for another reason", r.summarize(true), "a test was skipped")
}

func TestOutputIsShownForFailuresOnly(t *testing.T) {
	var out strings.Builder
	r := &report{out: &out}
	feed(t, r, outcome("TestGood", "pass", "chatter"), outcome("TestBad", "fail", "got 1, want 2"),
		outcome("TestHangs", "", "panic: test timed out")[:2], []event{{Action: "fail", Package: "p"}})
	for text, want := range map[string]bool{"chatter": false, "got 1, want 2": true, "test timed out": true} {
		if strings.Contains(out.String(), text) != want {
			t.Errorf("shows %q: want %v in\n%s", text, want, out.String())
		}
	}
}

func TestSummaryRepeatsTheCauseOfAFailure(t *testing.T) {
	r := &report{out: &strings.Builder{}}
	feed(t, r, outcome("TestBad", "fail", "=== RUN   TestBad\ngot 1, want 2\n"+strings.Repeat("a line of the log\n", 100)))
	var end strings.Builder
	r.out = &end
	if err := r.summarize(true); err != nil {
		t.Fatal(err)
	}
	if !strings.HasPrefix(end.String(), "== TestBad failed in p\ngot 1, want 2\n") || strings.Count(end.String(), "\n") > 10 {
		t.Errorf("the summary is\n%s", end.String())
	}
}

func TestSummaryRepeatsAWarningOnce(t *testing.T) {
	var out strings.Builder
	r := &report{out: &out}
	run := outcome("TestSizes", "pass", "chatter\n    aims_test.go:7: "+tier.Warning+"p is large")
	feed(t, r, run, run)

	if err := r.summarize(true); err != nil {
		t.Errorf("a warning fails the run: %v", err)
	}
	if want := "== " + tier.Warning + "p is large\n1 passed, 0 failed, 0 skipped\n"; out.String() != want {
		t.Errorf("the summary is %q, want %q", out.String(), want)
	}
}

func TestSharedStateIsFound(t *testing.T) {
	for _, c := range []struct {
		file, text string
		want       bool
	}{
		{"a.go", "import (\n\t\"sync\"\n)", true},
		{"below/a.go", "\tgo serve()", true},
		{"a_test.go", "\twg.Go(func() {", true},
		{"a_test.go", "\tos.Exit(pgcluster.RunTwice(m, use))", true},
		{"below/a_test.go", "\tgo serve()", false},
		{"a.go", "// go away", false},
	} {
		got, err := sharesState(fstest.MapFS{c.file: {Data: []byte(c.text)}})
		if err != nil {
			t.Fatal(err)
		}
		if got != c.want {
			t.Errorf("%s with %q: %v, want %v", c.file, c.text, got, c.want)
		}
	}
}
