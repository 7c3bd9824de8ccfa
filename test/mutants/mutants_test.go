package main

import (
	"go/parser"
	"go/token"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/fstest"

	"chancery/test/kit/expect"
	"chancery/test/mutants/probe"
)

const example = `package p

var errStolen = refusal.New(refusal.Denied, "stolen")

func checkHolder() error {
	if stolen { // check
		return errStolen
	}
	return nil
}

func renew() error {
	deny := func() error { return refusal.New(refusal.Denied, "no") }
	switch {
	case foreign || unknown: // check
		return deny()
	case empty:
		return refusal.New(refusal.Invalid, "empty")
	}
	if err := checkHolder(); err != nil { // check
		return err
	}
	if err := checkSpelling(); err != nil {
		return err
	}
	if !ecdsa.VerifyASN1(key, digest, signature) { // check
		return errors.New("wrong signature")
	}
	if old.Revoked { // check
		return errors.New("revoked")
	}
	if old.Revoked {
		return nil
	}
	return nil
}
`

const otherKinds = `package p

const small = 1 < 2

func store(rows []row) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.log.Info("storing")

	for i := 0; i < len(rows); i++ {
		s.cache.Forget(rows[i])
	}
	switch {
	case len(rows)>=limit, ctx.Err() != nil:
		flush()
	case rows != nil:
		panic("no rows")
	}
	if writeErr := write(); writeErr != nil && retries <= 3 {
		return writeErr
	}
	if count(func() { tick() }) > limit {
		return refusal.New(refusal.Denied, "too many")
	}
	return nil
}
`

// mutationsIn returns the mutations of a package with one file. Its copies in tests, fixtures and other systems' files have none.
func mutationsIn(t *testing.T, text string) []mutation {
	t.Helper()

	file := &fstest.MapFile{Data: []byte(text)}
	windows := &fstest.MapFile{Data: []byte("//go:build !linux\n\n" + text)}
	tree := fstest.MapFS{"p/p.go": file, "p/p_test.go": file, "p/testhooks.go": file, "p/ptest/fixture.go": file, "p/other.go": windows}

	files, err := parseTrees(tree, []string{"p"})
	if err != nil {
		t.Fatal(err)
	}
	return findMutations(files)
}

func TestFindMutations(t *testing.T) {
	for _, c := range []struct {
		kind   kind
		source string
		want   []string
	}{
		{disabledCheck, example, []string{
			"stolen", "foreign", "unknown", "err != nil", "!ecdsa.VerifyASN1(key, digest, signature)", "old.Revoked",
		}},
		{ignoredError, example, []string{"err != nil"}}, // the other one is a check
		{ignoredError, otherKinds, []string{"ctx.Err() != nil", "writeErr != nil"}},
		{shiftedBoundary, otherKinds, []string{"i < len(rows)", "len(rows) >= limit", "retries <= 3", "count((func() literal)) > limit"}},
		{droppedCall, otherKinds, []string{"s.cache.Forget(rows[i])", "flush()", "tick()"}},
	} {
		var found []string
		for _, m := range mutationsIn(t, c.source) {
			if m.kind == c.kind {
				found = append(found, m.text())
			}
		}
		expect.Equal(t, "the mutations of the kind "+string(c.kind), found, c.want)
	}
}

func TestInstrumentingKeepsLinesAndPrecedence(t *testing.T) {
	for _, c := range []struct {
		source string
		line   int
		want   string
	}{
		{example, 15, `case Holds("15:7 check", foreign) || Holds("15:18 check", unknown): // check`},
		{otherKinds, 10, `for i := 0; Less("10:14 boundary", i , len(rows)); i++ {`},
		{otherKinds, 11, `if Intact("11:3 call") { s.cache.Forget(rows[i]) }`},
		{otherKinds, 14, `case AtLeast("14:7 boundary", len(rows),limit), Holds("14:25 error", ctx.Err() != nil):`},
		{otherKinds, 22, `if Holds("22:5 check", ` +
			`Greater("22:5 boundary", count(func() { if Intact("22:20 call") { tick() } }) , limit)) {`},
	} {
		mutations := mutationsIn(t, c.source)
		text := instrument(mutations[0].file, mutations)
		if _, err := parser.ParseFile(token.NewFileSet(), "p.go", text, 0); err != nil {
			t.Fatal(err)
		}

		line := strings.Split(string(text), "\n")[c.line-1]
		line = strings.NewReplacer("mutantprobe.", "", "p/p.go:", "", "\t", "").Replace(line)
		expect.Equal(t, "line "+strconv.Itoa(c.line), line, c.want)
	}
}

func TestChooseByKindAndPlace(t *testing.T) {
	mutations := mutationsIn(t, otherKinds)

	chosen, err := choose(mutations, []kind{shiftedBoundary}, []string{"p/p.go:14"})
	if err != nil || len(chosen) != 1 || chosen[0].id() != "p/p.go:14:7 boundary" {
		t.Errorf("choose(boundary, line 14) = %v, %v; want its one comparison", chosen, err)
	}

	chosen, err = choose(mutations, kinds, []string{"./p/..."})
	if err != nil || len(chosen) != len(mutations) {
		t.Errorf("choose(all, ./p/...) = %d mutations, %v; want %d", len(chosen), err, len(mutations))
	}

	_, err = choose(mutations, kinds, []string{"p", "q"})
	expect.Error(t, "choosing in a folder that does not exist", err, "nothing to mutate in q")
	_, err = parseKinds("call typo")
	expect.Error(t, "an unknown kind", err, `"typo"`)
}

func TestSeedChoosesTheSample(t *testing.T) {
	mutations := mutationsIn(t, example)
	draw := func(seed uint64) (ids string) {
		for _, m := range sample(mutations, seed, 2) {
			ids += m.id() + " "
		}
		return ids
	}

	samples := map[string]bool{}
	for seed := range uint64(300) {
		samples[draw(seed)] = true
	}
	expect.Equal(t, "the different samples of 2 out of 7", len(samples), 21)
	expect.Equal(t, "the sample of the same seed", draw(7), draw(7))
}

func TestTraceNamesThePassingTestsThatReachAMutation(t *testing.T) {
	const id = "p.go:1:1 call"
	tr := parseTrace(strings.Join([]string{
		"=== RUN   TestFast", "=== PAUSE TestFast",
		"=== RUN   TestSlow", "=== RUN   TestSlow/part", probe.Reached + id, "--- PASS: TestSlow (2.00s)",
		"=== RUN   TestOther", "--- PASS: TestOther (0.00s)",
		"=== RUN   TestBroken", probe.Reached + id, "--- FAIL: TestBroken (0.00s)",
		"=== CONT  TestFast", probe.Reached + id, "--- PASS: TestFast (0.01s)",
	}, "\n"))

	expect.Equal(t, "the tests", tr.testsOf(id), []string{"TestFast", "TestSlow"})
}

func TestTracePrefersTestsThatReachMoreOfTheFile(t *testing.T) {
	const id = "p.go:1:1 call"
	lines := []string{"=== RUN   TestClose", probe.Reached + id, probe.Reached + "p.go:2:1 error", "--- PASS: TestClose (9.00s)"}
	for i := range 2 * maxTests {
		lines = append(lines, "=== RUN   TestFar"+strconv.Itoa(i), probe.Reached+id, probe.Reached+"q.go:1:1 call")
	}

	tests := parseTrace(strings.Join(lines, "\n")).testsOf(id)
	if len(tests) != maxTests || !slices.Contains(tests, "TestClose") {
		t.Errorf("testsOf = %v, want %d tests with TestClose", tests, maxTests)
	}
}

func TestReportScoresEachKind(t *testing.T) {
	mutants := sample(mutationsIn(t, example), 1, 0)
	for _, m := range mutants {
		m.lastPkg = "p"
		if m.kind == disabledCheck {
			m.verdict = caught
		}
	}

	var out strings.Builder
	err := report(&out, mutants)

	expect.Error(t, "a score of 6 of 7", err, "less than 90%")
	expect.Equal(t, "the report", out.String(), "p/p.go:23:29\terror\tnot reached\terr != nil\n"+
		"== check: 6 of 6\n== boundary: 0 of 0\n== call: 0 of 0\n== error: 0 of 1\n"+
		"== 6 of 7 caught, 0 of them by the tests of an enclosing package\n")
}
