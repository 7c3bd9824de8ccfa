package main

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"chancery/test/kit/tier"
	"chancery/test/mutants/probe"
)

// suite is the instrumented test binary of one package.
type suite struct {
	pkg   string // the folder of the package
	dir   string // holds the binary
	trace trace

	passing sync.Map // the patterns of the batches that are known to pass without a mutation
}

// A trace runs one test at a time, and many tests mostly wait. So a large package is traced in several processes.
const testsPerTrace = 50

// newSuite builds the tests of a package in a new folder, and traces those that match a pattern.
func newSuite(pkg, parent, overlay, pattern string) (*suite, error) {
	s := &suite{pkg: pkg, dir: filepath.Join(parent, strings.ReplaceAll(pkg, "/", "-"))}
	build := exec.Command("go", "test", "-c", "-vet=off", "-ldflags=-s -w", "-overlay", overlay, "-o", s.binary(), "./"+pkg)
	if out, err := build.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("building the tests of %s: %w\n%s", pkg, err, out)
	}

	passed, listed, err := s.run("", "-test.list="+cmp.Or(pattern, "."))
	if err != nil {
		return nil, err
	}
	if !passed {
		return nil, fmt.Errorf("listing the tests of %s:\n%s", pkg, listed)
	}

	tests := slices.Compact(slices.Sorted(slices.Values(testName.FindAllString(listed, -1))))
	chunks := slices.Collect(slices.Chunk(tests, testsPerTrace))
	outputs := make([]string, len(chunks))
	var group errgroup.Group
	for i, chunk := range chunks {
		group.Go(func() (err error) {
			_, outputs[i], err = s.run("", "-test.v", "-test.parallel=1", "-test.timeout=60m", "-test.run="+patternOf(chunk))
			return err
		})
	}
	if err := group.Wait(); err != nil {
		return nil, err
	}

	output := strings.Join(outputs, "\n")
	s.trace = parseTrace(output)
	if s.trace.failures != "" {
		fmt.Printf("== some tests of %s fail without a mutation, and take no part:\n%s", pkg, s.trace.failures)
	}
	return s, nil
}

var testName = regexp.MustCompile(`(?m)^(Test|Fuzz|Example)\w*$`)

func patternOf(tests []string) string { return "^(" + strings.Join(tests, "|") + ")$" }

func (s *suite) binary() string { return filepath.Join(s.dir, "tests") }

// try switches a mutation on, and runs the tests that reach it. A test that hangs has noticed it too.
func (s *suite) try(m mutation) (verdict, error) {
	tests := s.trace.testsOf(m.id())
	if len(tests) == 0 {
		return unreached, nil
	}

	// Most mutants fall to the first test, and each process may have to start PostgreSQL. So the batches grow.
	for size := 1; len(tests) > 0; size *= 5 {
		batch := tests[:min(size, len(tests))]
		tests = tests[len(batch):]

		noticed, err := s.notices(batch, m)
		if err != nil {
			return unreached, err
		}
		if noticed {
			return caught, nil
		}
	}
	return unnoticed, nil
}

// notices reports whether some tests fail with a mutation, and pass without it.
func (s *suite) notices(tests []string, m mutation) (bool, error) {
	pattern := patternOf(tests)
	limit := time.Minute + 3*s.trace.duration(tests)
	flags := []string{"-test.failfast", "-test.timeout=" + limit.String(), "-test.run=" + pattern}

	passed, _, err := s.run(m.id(), flags...)
	if err != nil || passed {
		return false, err
	}
	if _, known := s.passing.Load(pattern); known {
		return true, nil
	}

	passed, _, err = s.run("no mutation", flags...)
	if passed {
		s.passing.Store(pattern, true)
	}
	return passed, err
}

// sandbox is the script that starts the tests in namespaces of their own. A mutant might connect to an address that it should
// refuse, signal the wrong process, or fill the memory, and a test that crashes leaves its files and children behind. All of these
// end with the namespaces. The shell stays as process 1, to reap orphans.
const sandbox = `
	set -e
	PATH=$PATH:/usr/sbin:/sbin ip link set lo up
	mount -t tmpfs tmpfs ` + scratch + `
	ulimit -d 6000000
	"$@"
	exit`

// scratch holds the temporary files of the tests. PostgreSQL keeps its shared memory there in any case.
const scratch = "/dev/shm"

// processes limits the test binaries that run at once.
var processes = make(chan struct{}, 3*runtime.NumCPU())

// run runs the tests with the mutation of an ID, or else traces them.
func (s *suite) run(id string, flags ...string) (passed bool, output string, err error) {
	processes <- struct{}{}
	defer func() { <-processes }()

	// The probe's files lie beside the binary, so each process has a link in a folder of its own.
	dir, err := os.MkdirTemp(s.dir, "run")
	if err != nil {
		return false, "", err
	}
	defer os.RemoveAll(dir)

	binary := filepath.Join(dir, "tests")
	if err := errors.Join(
		os.Link(s.binary(), binary),
		os.WriteFile(filepath.Join(dir, probe.MutationFile), []byte(id), 0o644),
		os.WriteFile(filepath.Join(dir, probe.ScopeFile), []byte(s.pkg+"/"), 0o644),
	); err != nil {
		return false, "", err
	}

	out, err := os.OpenFile(filepath.Join(dir, probe.TraceFile), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o644)
	if err != nil {
		return false, "", err
	}
	defer out.Close()

	namespaces := []string{"--net", "--ipc", "--pid", "--mount-proc", "--kill-child"}
	if os.Getuid() != 0 {
		namespaces = append(namespaces, "--map-current-user", "--keep-caps")
	}

	cmd := exec.Command("unshare", slices.Concat(namespaces, []string{"sh", "-c", sandbox, "sh", binary}, flags)...)
	cmd.Dir = s.pkg
	cmd.Env = append(os.Environ(), tier.Variable+"="+string(tier.Lengthy), "TMPDIR="+scratch, tier.ClusterFolder+"="+scratch)
	cmd.Stdout = out
	cmd.Stderr = out
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
	err = cmd.Run()
	if _, exited := errors.AsType[*exec.ExitError](err); err != nil && !exited {
		return false, "", err
	}

	text, err := os.ReadFile(out.Name())
	return cmd.ProcessState.Success(), string(text), err
}
