// Command tiers runs the tests for the Makefile, from the root of the repository:
//
//	tiers quick [packages]   the quick tier; results are cached. Without packages it takes those that git shows as changed
//	tiers test               the quick tier and the journeys
//	tiers lane-1             what the last "tiers test" left of our own tests, then the race detector
//	tiers lane-2             test/interop, the long tests, then the tests that must run alone
//
// The second lane needs no run before it, so that the two can run side by side on two machines.
//
// A test says itself when it belongs to a later tier (package tier), so no list of tests is kept, and none can be forgotten.
// With CI set, a skip that skips.txt does not expect is a failure.
package main

import (
	"encoding/json/v2"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"chancery/test/kit/tier"
)

// saved is where "tiers test" leaves its results for "tiers lane-1".
var saved = filepath.Join("bin", "test", "results.json")

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "tiers:", err)
		os.Exit(1)
	}
}

func run(args []string) error {
	steps := map[string]func(*report, []pkg) error{"quick": quick, "test": journeys, "lane-1": firstLane, "lane-2": secondLane}
	if len(args) == 0 || steps[args[0]] == nil || len(args) > 1 && args[0] != "quick" {
		return errors.New("usage: tiers quick [packages] | test | lane-1 | lane-2")
	}

	packages, err := choosePackages(args[0], args[1:])
	if err != nil {
		return err
	}
	if len(packages) == 0 {
		fmt.Println("git shows no change in a package with quick tests; make quick PKGS=./... runs them all")
		return nil
	}

	r := &report{out: os.Stdout}
	err = steps[args[0]](r, packages)
	return errors.Join(err, r.summarize(os.Getenv("CI") != ""))
}

// choosePackages returns the packages of a step.
func choosePackages(step string, patterns []string) ([]pkg, error) {
	if len(patterns) > 0 {
		packages, err := listPackages(patterns)
		if err == nil && len(packages) == 0 {
			err = errors.New("these packages have no tests")
		}
		return packages, err
	}

	all, err := listPackages([]string{"./..."})
	if err != nil {
		return nil, err
	}
	if step != "quick" {
		return all, nil
	}

	files, err := changedFiles()
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(changedPackages(all, files), pkg.startsPrograms), nil
}

func quick(r *report, packages []pkg) error {
	packages = slices.DeleteFunc(packages, pkg.startsPrograms) // linking them would take longer than skipping their tests
	if len(packages) == 0 {
		return errors.New("these packages have no quick tests")
	}
	return r.goTest(tier.Quick, paths(packages), "-short")
}

func journeys(r *report, packages []pkg) error {
	if err := os.RemoveAll(saved); err != nil {
		return err
	}
	if err := r.goTest(tier.Journeys, paths(packages), "-count=1"); err != nil {
		return err
	}

	text, err := json.Marshal(r.results)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(saved), 0o755); err != nil {
		return err
	}

	return os.WriteFile(saved, text, 0o644)
}
