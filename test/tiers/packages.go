package main

import (
	"cmp"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

const module = "chancery/"

// pkg is a package that has tests.
type pkg struct {
	path        string
	imports     []string // those of its tests too
	sharesState bool     // so its tests run with the race detector
	long        []string // its tests that call tier.Long
	alone       []string // its tests that call tier.Alone
}

// startsPrograms reports whether all tests of the package start the assembled server.
func (p pkg) startsPrograms() bool {
	return slices.Contains([]string{"test/e2e", "test/interop", "test/bench", "test/faults"}, strings.TrimPrefix(p.path, module))
}

// slowest are started first, so that no core idles at the end.
var slowest = []string{"test/e2e", "test/interop", "test/faults", "hsmstore", "web/console", "dbstore", "audit", "ca", "admin"}

func listPackages(patterns []string) ([]pkg, error) {
	const format = `{{if or .TestGoFiles .XTestGoFiles}}{{.ImportPath}} {{.Name}} ` +
		`{{join .Imports " "}} {{join .TestImports " "}} {{join .XTestImports " "}}{{end}}`
	list := []string{"list", "-buildvcs=false", "-f", format}
	cmd := exec.Command("go", slices.Concat(list, patterns)...)
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("listing the packages: %w", err)
	}

	var packages []pkg
	for line := range strings.Lines(string(out)) {
		words := strings.Fields(line)
		name := words[1]
		p := pkg{path: words[0], imports: words[2:]}
		dir := strings.TrimPrefix(p.path, module)
		if p.long, err = testsCalling(os.DirFS(dir), "Long"); err != nil {
			return nil, err
		}
		if p.alone, err = testsCalling(os.DirFS(dir), "Alone"); err != nil {
			return nil, err
		}

		// Programs meet the detector when they are assembled: TestMixedLoadHasNoDataRace.
		if name != "main" && !strings.HasPrefix(dir, "test/") {
			p.sharesState, err = sharesState(os.DirFS(dir))
			if err != nil {
				return nil, err
			}
		}
		packages = append(packages, p)
	}

	rank := func(p pkg) uint { return uint(slices.Index(slowest, strings.TrimPrefix(p.path, module))) } // -1 is last
	slices.SortStableFunc(packages, func(a, b pkg) int { return cmp.Compare(rank(a), rank(b)) })
	return packages, nil
}

var (
	concurrentCode = regexp.MustCompile(`(?m)"sync(/atomic)?"$|/x/sync/|^\t+go [\w(]`)
	// A package whose tests do more in the full tier must run whole in it, as those with the race detector do.
	concurrentTest = regexp.MustCompile(`(?m)^\t+go [\w(]|\.Go\(func|pgcluster\.RunTwice|tier\.Includes`)
)

// sharesState reports whether the code in or below a folder uses goroutines or locks, or the folder's own tests start goroutines.
func sharesState(dir fs.FS) (found bool, err error) {
	err = fs.WalkDir(dir, ".", func(name string, _ fs.DirEntry, err error) error {
		if err != nil {
			return err
		}

		isTest := strings.HasSuffix(name, "_test.go")
		if filepath.Ext(name) != ".go" || isTest && strings.Contains(name, "/") {
			return nil
		}

		text, err := fs.ReadFile(dir, name)
		if err != nil {
			return err
		}

		pattern := concurrentCode
		if isTest {
			pattern = concurrentTest
		}
		found = found || pattern.Match(text)
		return nil
	})

	return found, err
}

// testsCalling returns the names of a folder's tests and fuzz targets whose first statement calls a function of package tier. The first
// lane fails for one that asks for the second in another way.
func testsCalling(dir fs.FS, function string) (names []string, err error) {
	calls := regexp.MustCompile(`(?m)^func ((?:Test|Fuzz)\w+)\(\w+ \*testing\.[TF]\) \{\n\ttier\.` + function + `\(`)

	files, err := fs.Glob(dir, "*_test.go")
	if err != nil {
		return nil, err
	}

	for _, file := range files {
		text, err := fs.ReadFile(dir, file)
		if err != nil {
			return nil, err
		}
		for _, match := range calls.FindAllSubmatch(text, -1) {
			names = append(names, string(match[1]))
		}
	}
	return names, nil
}

func paths(packages []pkg) (out []string) {
	for _, p := range packages {
		out = append(out, p.path)
	}
	return out
}
