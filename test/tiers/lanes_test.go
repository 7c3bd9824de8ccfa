package main

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"chancery/test/kit/expect"
	"chancery/test/kit/repo"
	"chancery/test/kit/tier"
)

func repositoryPackages(t *testing.T) []pkg {
	t.Helper()
	tier.Uncached()
	t.Chdir(repo.Path())

	all, err := listPackages("./...")
	if err != nil {
		t.Fatal(err)
	}
	return all
}

// runs reports whether a pass runs a test to its end.
func runs(ran pass, p pkg, t test) bool {
	named := ran.names == nil || slices.Contains(ran.names, t.name)
	skipped := strings.HasPrefix(t.name, docsTests) && slices.Contains(ran.flags, "-skip=^"+docsTests)
	inTier := ran.tier == t.tier || !t.isLate() && ran.tier != tier.Journeys
	return named && !skipped && inTier && slices.ContainsFunc(ran.packages, func(other pkg) bool { return other.path == p.path })
}

func TestEveryTestRunsInALane(t *testing.T) {
	all := repositoryPackages(t)
	passes := slices.Concat(style(all), journeys(all), firstLane(all), secondLane(all))

	for _, p := range all {
		for _, one := range p.tests {
			n := len(filter(passes, func(ran pass) bool { return runs(ran, p, one) }))
			if n == 0 || n > 1 && p.isEndToEnd() {
				t.Errorf("%s of %s runs %d times, want once", one.name, p.dir(), n)
			}
		}
	}
}

func TestListsOfEndToEndTestsAreCurrent(t *testing.T) {
	patterns := slices.Concat(slices.Collect(maps.Values(areas))...)
	unused := slices.Concat(patterns, firstLaneTests)

	for _, p := range filter(repositoryPackages(t), pkg.isEndToEnd) {
		for _, one := range p.tests {
			if !matchesFile(patterns, p, one) {
				t.Errorf("%s/%s is in no area of areas.txt", p.dir(), one.file)
			}
			unused = slices.DeleteFunc(unused, func(entry string) bool {
				return entry == p.dir()+" "+one.name || matchesFile([]string{entry}, p, one)
			})
		}
	}

	for _, entry := range unused {
		t.Errorf("%q of areas.txt or first-lane.txt matches no test", entry)
	}
}

func TestAreaRunsItsTestsOfEveryTier(t *testing.T) {
	e2e := pkg{path: module + "test/e2e", tests: []test{
		{name: "TestRestore", file: "backup_test.go", tier: tier.Journeys},
		{name: "TestStop", file: "crash_test.go", tier: tier.Solitary},
		{name: "TestHost", file: "ssh_test.go"},
	}}
	passes, err := area([]pkg{e2e}, []string{"recovery"})
	if err != nil {
		t.Fatal(err)
	}

	for _, one := range e2e.tests {
		got := slices.ContainsFunc(passes, func(ran pass) bool { return runs(ran, e2e, one) })
		expect.Equal(t, "whether "+one.name+" runs", got, one.name != "TestHost")
	}
}

func TestUnknownAreaIsRefused(t *testing.T) {
	_, err := area(nil, []string{"ssh", "restore"})
	expect.Error(t, "an unknown area", err, `there is no area "restore"; the areas are: access, `)

	_, err = area(nil, nil)
	expect.Error(t, "no area", err, "set AREA")
}

func TestTestsAreReadFromTheirSource(t *testing.T) {
	const source = "func TestA(t *testing.T) { oneLine(t) }\n\n" +
		"func TestB(t *testing.T) {\n\ttier.Alone(t)\n\ttier.WithoutRace(t)\n}\n\n" +
		"func TestMain(m *testing.M) {\n\tgo serve()\n}\n\n" +
		"func FuzzC(f *testing.F) {\n\tgo serve()\n\ttier.Long(f)\n}\n"
	want := []test{
		{name: "TestA", file: "a_test.go"},
		{name: "TestB", file: "a_test.go", tier: tier.Solitary, declinesRace: true},
		{name: "FuzzC", file: "a_test.go", concurrent: true},
	}

	got, err := readTests(fstest.MapFS{"a_test.go": {Data: []byte(source)}})
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("readTests = %v, %v; want %v", got, err, want)
	}
}

func TestQuickTakesTheNearestTests(t *testing.T) {
	all := []pkg{
		{path: module + "ca"},
		{path: module + "ca/san"},
		{path: module + "web", imports: []string{module + "api"}},
		{path: module + "web/rest"},
		{path: module + "web/rest/signing"},
		{path: structure},
	}

	for file, want := range map[string]string{
		"ca/issue.go":           "ca",
		"ca/san/testdata/a.pem": "ca/san",
		"api/keys.go":           "web",
		"docs/README.md":        "test/structure",
		"go.mod":                "ca ca/san web web/rest web/rest/signing test/structure",
		"web/rest/signing/a.go": "web/rest web/rest/signing",
	} {
		got := strings.ReplaceAll(strings.Join(paths(changedPackages(all, []string{file})), " "), module, "")
		if got != want {
			t.Errorf("a change of %s runs the tests of %q, want %q", file, got, want)
		}
	}
}
