package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"chancery/test/kit/tier"
)

// binary is the instrumented test program of a package. The first of its targets builds it, and the last one removes it.
type binary struct {
	path  string
	build func() (output []byte, err error)
	users atomic.Int32
}

func newBinary(ctx context.Context, o options, folder string, p pkg) *binary {
	b := &binary{path: filepath.Join(folder, fileName(p.path)+".test")}
	b.build = sync.OnceValues(func() ([]byte, error) {
		// With -c, the flag -fuzz only turns the instrumentation on.
		cmd := exec.CommandContext(ctx, "go", "test", "-c", "-vet=off", "-fuzz=.", "-o", b.path, p.dir)
		cmd.Dir = o.root
		return cmd.CombinedOutput()
	})
	return b
}

func (b *binary) release() {
	if b.users.Add(-1) == 0 {
		os.Remove(b.path) // a build that failed has left none
	}
}

func fileName(importPath string) string { return strings.ReplaceAll(importPath, "/", "-") }

// fuzzAll runs targets side by side, and records the result of each that is not interrupted.
func fuzzAll(ctx context.Context, o options, targets []target, results *results) error {
	folder, err := filepath.Abs(o.folder)
	if err != nil {
		return err
	}
	cache, err := goOutput(ctx, o, "env", "GOCACHE")
	if err != nil {
		return err
	}

	binaries := map[pkg]*binary{}
	for _, t := range targets {
		if binaries[t.pkg] == nil {
			binaries[t.pkg] = newBinary(ctx, o, folder, t.pkg)
		}
		binaries[t.pkg].users.Add(1)
	}

	var running errgroup.Group
	running.SetLimit(o.jobs)
	for _, t := range targets {
		running.Go(func() error {
			defer binaries[t.pkg].release()

			res, output := fuzzOne(ctx, o, t, binaries[t.pkg], filepath.Join(cache, "fuzz", t.path))
			if ctx.Err() != nil {
				return nil //nolint:nilerr // the summary names it as not run
			}

			res.Time = o.time
			res.Log = filepath.Join(o.folder, fileName(t.path)+"-"+t.name+".log")
			return errors.Join(os.WriteFile(res.Log, output, 0o644), results.add(t, res))
		})
	}
	return running.Wait()
}

// patience is how much longer than its time a target may take, for its fixture and to shrink a failing input.
const patience = 10 * time.Minute

// fuzzOne runs one target, and returns its result and what it printed. corpus is where the package's interesting inputs are kept.
func fuzzOne(ctx context.Context, o options, t target, b *binary, corpus string) (result, []byte) {
	if output, err := b.build(); err != nil {
		return result{Outcome: notBuilt, Repeat: goTest(t, "^$")}, output
	}

	if length, err := time.ParseDuration(o.time); err == nil {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, length+patience)
		defer cancel()
	}

	// Go shrinks every input that reaches new code, by default for a minute in which it tries nothing else.
	cmd := exec.CommandContext(ctx, b.path, "-test.v", "-test.run=^$", "-test.fuzz=^"+t.name+"$", "-test.fuzztime="+o.time,
		"-test.fuzzminimizetime=1s", "-test.fuzzcachedir="+corpus, "-test.parallel=1")
	cmd.Dir = filepath.Join(o.root, t.dir)
	cmd.Env = append(os.Environ(), tier.Variable+"=") // so that no target waits for a later tier

	// An interrupt lets the target end its worker process and remove its files.
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
	cmd.WaitDelay = 10 * time.Second

	output, err := cmd.CombinedOutput()
	return evaluate(t, string(output), err), output
}

var (
	executions   = regexp.MustCompile(`(?m)^fuzz: elapsed: .*, execs: (\d+)`)
	failingInput = regexp.MustCompile(`Failing input written to testdata/fuzz/(\S+)`)
)

// evaluate reads what a target has printed. ended is the error of its process.
func evaluate(t target, output string, ended error) result {
	res := result{Outcome: passed}
	if all := executions.FindAllStringSubmatch(output, -1); all != nil {
		res.Executions, _ = strconv.Atoi(all[len(all)-1][1])
	}

	switch input := failingInput.FindStringSubmatch(output); {
	case input != nil:
		res.Outcome = failed
		res.Repeat = goTest(t, input[1])
	case ended != nil: // a seed, the fixture, or the time limit
		res.Outcome = failed
		res.Repeat = goTest(t, "^"+t.name+"$")
	case res.Executions == 0:
		res.Outcome = skipped
		res.Repeat = goTest(t, "^"+t.name+"$")
	}
	return res
}

// goTest returns the command that runs some tests of a target's package.
func goTest(t target, pattern string) string {
	return fmt.Sprintf("go test -v -tags=sqlite_fts5,failpoint -run '%s' %s", pattern, t.dir)
}
