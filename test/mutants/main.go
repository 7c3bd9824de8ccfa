// Command mutants makes small changes to the product, one at a time, and lists those that the tests do not notice. From the
// repository's root:
//
//	mutants [-seed N] [-sample N] [-kinds LIST] [-run PATTERN] [-list] [FOLDER | FILE | FILE:LINE[:COLUMN]]...
//
// mutation.go has the kinds of changes, and vocabulary.go says what counts as a security check. A mutant is tried with the tests of
// its package, and then with the tests of the packages that contain it, such as ca for ca/revocation. No end-to-end test takes part.
//
// General mutation testers compile each mutant, cannot choose security checks, and run whole test binaries, which take minutes
// here. This command builds each package's tests once with a switch at every mutation (mutant schemata), records in which tests
// each mutation would make a difference, and runs only those.
package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path"
	"path/filepath"
	"slices"
	"sync/atomic"

	"golang.org/x/sync/errgroup"
)

var (
	seed     = flag.Uint64("seed", 1, "chooses the sample")
	size     = flag.Int("sample", 100, "the number of mutants, or 0 for all")
	kindList = flag.String("kinds", "", "draw only from this `list` of kinds: check, boundary, call, error")
	pattern  = flag.String("run", "", "use only the tests that match this `pattern`")
	list     = flag.Bool("list", false, "list the mutants, and run nothing")
)

// aim is the percentage of mutants that the tests must catch.
const aim = 90

type verdict int

const (
	unreached verdict = iota // in no test does the mutation make a difference
	unnoticed                // it makes a difference, but the tests pass
	caught
)

func (v verdict) String() string { return [...]string{"not reached", "not noticed", "caught"}[v] }

// mutant is the product with one mutation.
type mutant struct {
	mutation
	verdict verdict
	lastPkg string // whose tests were tried last
}

func main() {
	flag.Parse()
	if err := run(flag.Args()); err != nil {
		fmt.Fprintln(os.Stderr, "mutants:", err)
		os.Exit(1)
	}
}

func run(places []string) error {
	chosenKinds, err := parseKinds(*kindList)
	if err != nil {
		return err
	}
	if len(places) == 0 {
		places = core
	}

	files, err := parseTrees(os.DirFS("."), trees)
	if err != nil {
		return err
	}
	mutations := findMutations(files)
	candidates, err := choose(mutations, chosenKinds, places)
	if err != nil {
		return err
	}

	mutants := sample(candidates, *seed, *size)
	fmt.Printf("== %d of %d mutants, seed %d\n", len(mutants), len(candidates), *seed)
	if *list {
		for _, m := range mutants {
			fmt.Printf("%s\t%s\t%s\n", m.position(), m.kind, m.text())
		}
		return nil
	}

	err = tryAll(mutations, mutants)
	return errors.Join(err, report(os.Stdout, mutants))
}

// choose returns the mutations of some kinds in some places. Each place must have one.
func choose(mutations []mutation, kinds []kind, places []string) ([]mutation, error) {
	chosen := slices.DeleteFunc(slices.Clone(mutations), func(m mutation) bool {
		return !slices.Contains(kinds, m.kind) || !slices.ContainsFunc(places, m.isIn)
	})

	for _, place := range places {
		if !slices.ContainsFunc(chosen, func(m mutation) bool { return m.isIn(place) }) {
			return nil, fmt.Errorf("there is nothing to mutate in %s", place)
		}
	}
	return chosen, nil
}

// sample draws mutations, each with the same probability. The result is in the order of the source.
func sample(mutations []mutation, seed uint64, size int) (mutants []*mutant) {
	drawn := rand.New(rand.NewPCG(seed, 0)).Perm(len(mutations))
	if size > 0 {
		drawn = drawn[:min(size, len(drawn))]
	}

	slices.Sort(drawn)
	for _, i := range drawn {
		mutants = append(mutants, &mutant{mutation: mutations[i]})
	}
	return mutants
}

// tryAll gives each mutant its verdict. The trees share no mutant, so they run in parallel.
func tryAll(mutations []mutation, mutants []*mutant) error {
	dir, err := os.MkdirTemp("", "mutants")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)

	overlay, err := writeOverlay(dir, mutations)
	if err != nil {
		return err
	}

	var group errgroup.Group
	failures := make([]error, len(trees))
	for i, tree := range trees {
		group.Go(func() error {
			for _, pkg := range packagesOf(tree, mutants) {
				failures[i] = errors.Join(failures[i], tryPackage(pkg, dir, overlay, mutants))
			}
			return nil
		})
	}
	return errors.Join(group.Wait(), errors.Join(failures...))
}

// packagesOf returns the packages of a tree that have tests and contain a mutant. Each comes before the package that contains it.
func packagesOf(tree string, mutants []*mutant) (packages []string) {
	for _, m := range mutants {
		for dir := path.Dir(m.file.name); m.isIn(tree) && dir != "."; dir = path.Dir(dir) {
			if tests, _ := filepath.Glob(dir + "/*_test.go"); len(tests) > 0 { // the pattern is valid
				packages = append(packages, dir)
			}
		}
	}

	slices.Sort(packages)
	slices.Reverse(packages)
	return slices.Compact(packages)
}

// tryPackage runs the tests of a package against the mutants in and below it that have survived so far.
func tryPackage(pkg, dir, overlay string, mutants []*mutant) error {
	alive := slices.DeleteFunc(slices.Clone(mutants), func(m *mutant) bool { return !m.isIn(pkg) || m.verdict == caught })
	if len(alive) == 0 {
		return nil
	}

	s, err := newSuite(pkg, dir, overlay, *pattern)
	if err != nil {
		return err
	}
	defer os.RemoveAll(s.dir)

	var group errgroup.Group
	var count atomic.Int64
	for _, m := range alive {
		group.Go(func() error {
			v, err := s.try(m.mutation)
			m.verdict = max(m.verdict, v)
			m.lastPkg = pkg
			if v == caught {
				count.Add(1)
			}
			return err
		})
	}
	if err := group.Wait(); err != nil {
		return err
	}

	fmt.Printf("== the tests of %s catch %d of %d\n", pkg, count.Load(), len(alive))
	return nil
}

// report lists the surviving mutants and the score of each kind, and fails if too many survive.
func report(w io.Writer, mutants []*mutant) error {
	drawnOf := map[kind]int{}
	caughtOf := map[kind]int{}
	var total, enclosing int

	for _, m := range mutants {
		drawnOf[m.kind]++
		if m.verdict != caught {
			fmt.Fprintf(w, "%s\t%s\t%s\t%s\n", m.position(), m.kind, m.verdict, m.text())
			continue
		}

		caughtOf[m.kind]++
		total++
		if m.lastPkg != path.Dir(m.file.name) {
			enclosing++
		}
	}

	for _, k := range kinds {
		fmt.Fprintf(w, "== %s: %d of %d\n", k, caughtOf[k], drawnOf[k])
	}
	fmt.Fprintf(w, "== %d of %d caught, %d of them by the tests of an enclosing package\n", total, len(mutants), enclosing)
	if total*100 < aim*len(mutants) {
		return fmt.Errorf("the tests catch less than %d%%", aim)
	}
	return nil
}
