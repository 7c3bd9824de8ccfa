// Command tiers runs the tests for make quick, make test and make test-all, from the root of the repository:
//
//	tiers quick [packages]   the quick tier; results are cached
//	tiers test               the quick tier and the journeys
//	tiers rest               what the last "tiers test" left, then the race detector, then the tests that must run alone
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
	"runtime"
	"slices"
	"strconv"

	"chancery/test/kit/tier"
)

// saved is where "tiers test" leaves its results for "tiers rest".
var saved = filepath.Join("bin", "test", "results.json")

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "tiers:", err)
		os.Exit(1)
	}
}

func run(args []string) error {
	steps := map[string]func(*report, []pkg) error{"quick": quick, "test": journeys, "rest": rest}
	if len(args) == 0 || steps[args[0]] == nil || len(args) > 1 && args[0] != "quick" {
		return errors.New("usage: tiers quick [packages] | test | rest")
	}
	patterns := args[1:]
	if len(patterns) == 0 {
		patterns = []string{"./..."}
	}
	packages, err := listPackages(patterns)
	if err != nil {
		return err
	}
	r := &report{out: os.Stdout}
	err = steps[args[0]](r, packages)
	return errors.Join(err, r.summarize(os.Getenv("CI") != ""))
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

func rest(r *report, packages []pkg) error {
	text, err := os.ReadFile(saved)
	if err != nil {
		return fmt.Errorf("make test must pass first: %w", err)
	}
	if err := json.Unmarshal(text, &r.results); err != nil {
		return fmt.Errorf("reading %s: %w", saved, err)
	}
	racing := slices.DeleteFunc(slices.Clone(packages), func(p pkg) bool { return !p.sharesState })
	// Tests on real parts also wait, so one more runs than there are cores.
	crowded := strconv.Itoa(runtime.NumCPU() + 1)
	err = errors.Join(
		r.runDeferred(tier.Full, packages, "-p", crowded),
		r.goTest(tier.Full, paths(racing), "-count=1", "-race", "-p", crowded),
		r.runDeferred(tier.Solitary, packages, "-p=1", "-parallel=1"),
		r.runDeferred(tier.Solitary, packages, "-race", "-p=1", "-parallel=1"))
	r.printSlowest(20)
	for _, res := range r.results {
		if res.Deferred != "" {
			err = errors.Join(err, fmt.Errorf("%s of %s never ran", res.Test, res.Package))
		}
	}
	return err
}
