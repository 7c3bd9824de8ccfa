package main

import (
	"encoding/json/v2"
	"errors"
	"fmt"
	"os"
	"runtime"
	"slices"
	"strconv"

	"chancery/test/kit/tier"
)

// interop is the package of the second lane. Its tests need the programs of others, or the optimized build that is released.
const interop = module + "test/interop"

// crowded is how many packages run at once. Tests on real parts also wait, so it is one more than there are cores.
var crowded = strconv.Itoa(runtime.NumCPU() + 1)

// firstLane runs the tests that "tiers test" has left to the full tier, and the packages that share state with the race detector.
func firstLane(r *report, packages []pkg) error {
	text, err := os.ReadFile(saved)
	if err != nil {
		return fmt.Errorf("make test must pass first: %w", err)
	}
	if err := json.Unmarshal(text, &r.results); err != nil {
		return fmt.Errorf("reading %s: %w", saved, err)
	}

	own := slices.DeleteFunc(slices.Clone(packages), func(p pkg) bool { return p.path == interop })
	racing := slices.DeleteFunc(slices.Clone(own), func(p pkg) bool { return !p.sharesState })
	err = errors.Join(
		r.runDeferred(tier.Full, own, "-p", crowded),
		r.goTest(tier.Full, paths(racing), "-count=1", "-race", "-p", crowded))

	r.printSlowest(20)
	return errors.Join(err, r.checkLeft(func(res *result) bool { return inSecondLane(packages, res) }))
}

// inSecondLane reports whether the second lane runs a test.
func inSecondLane(packages []pkg, res *result) bool {
	lists := func(p pkg) bool {
		return p.path == res.Package && slices.Contains(slices.Concat(p.long, p.alone), res.Test)
	}
	return res.Package == interop || slices.ContainsFunc(packages, lists)
}

// secondLane runs test/interop, the long tests, and then one by one the tests that assert a duration.
func secondLane(r *report, packages []pkg) error {
	err := errors.Join(
		r.goTest(tier.Full, []string{interop}, "-count=1"),
		r.runLong(packages),
		r.runAlone(packages))

	r.printSlowest(20)
	return errors.Join(err, r.checkLeft(func(*result) bool { return false }))
}

// runLong runs the tests that call tier.Long.
func (r *report) runLong(packages []pkg) error {
	var names, waiting []string
	for _, p := range packages {
		if len(p.long) > 0 {
			names = append(names, p.long...)
			waiting = append(waiting, p.path)
		}
	}
	return r.goTest(tier.Lengthy, waiting, "-count=1", "-run", exactly(names))
}

// runAlone runs the tests that call tier.Alone. The run with the race detector comes first, as it shows which tests decline it.
func (r *report) runAlone(packages []pkg) error {
	run := func(raced bool, flags ...string) error {
		names, waiting := r.alone(packages, raced)
		flags = append(flags, "-count=1", "-p=1", "-parallel=1", "-run", exactly(names))
		return r.goTest(tier.Solitary, waiting, flags...)
	}

	return errors.Join(run(true, "-race"), run(false))
}

// alone returns the names and packages of the tests that call tier.Alone and run with the race detector, or without it.
// A test has the detector if its package shares state, unless it has called tier.WithoutRace.
func (r *report) alone(packages []pkg, raced bool) (names, waiting []string) {
	for _, p := range packages {
		for _, name := range p.alone {
			declined := slices.ContainsFunc(r.results, func(res *result) bool {
				return res.Package == p.path && res.Test == name && res.Unraced
			})
			hasDetector := p.sharesState && !declined
			if hasDetector == raced {
				names = append(names, name)
				waiting = append(waiting, p.path)
			}
		}
	}

	return names, slices.Compact(waiting)
}

// checkLeft fails for a test that still waits for a later tier, unless another lane will run it.
func (r *report) checkLeft(runsElsewhere func(*result) bool) (err error) {
	for _, res := range r.results {
		if res.Deferred != "" && !runsElsewhere(res) {
			err = errors.Join(err, fmt.Errorf("%s of %s runs in no lane", res.Test, res.Package))
		}
	}
	return err
}
