// Command fuzz runs the fuzz targets of the repository for make fuzz, from its root:
//
//	fuzz [-time 30s] [-run REGEXP] [-resume] [-jobs N] [packages]
//
// go test takes one target at a time, and links the package's tests for each. This program builds each package once, and runs one
// target on each core. It continues after a failure, and ends with a table and the commands that repeat the failures.
//
// The results and the targets' logs are kept in bin/fuzz, so that -resume can pass over the targets that have passed. The inputs that
// reached new code are in Go's build cache, where go test -fuzz finds them too.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"regexp"
	"runtime"
	"syscall"
)

// options are the command line.
type options struct {
	root     string // of the module
	folder   string // for binaries, logs and results
	packages []string
	names    *regexp.Regexp
	time     string // as -fuzztime takes it: 30s or 1000x
	jobs     int
	resume   bool
}

func main() {
	o := options{root: "."}
	flag.StringVar(&o.time, "time", "30s", "how long each target runs, or how often: 1000x")
	flag.StringVar(&o.folder, "folder", filepath.Join("bin", "fuzz"), "`FOLDER` for logs and results")
	flag.IntVar(&o.jobs, "jobs", runtime.NumCPU(), "how many targets run at once")
	flag.BoolVar(&o.resume, "resume", false, "pass over the targets that have passed with the same -time")
	flag.Func("run", "only the targets whose name matches `REGEXP`", func(text string) (err error) {
		o.names, err = regexp.Compile(text)
		return err
	})
	flag.Parse()
	o.packages = flag.Args()

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, o, os.Stdout)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "fuzz:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, o options, out io.Writer) error {
	if o.jobs < 1 {
		return errors.New("-jobs must be at least 1")
	}

	targets, err := findTargets(ctx, o)
	if err != nil {
		return err
	}
	if len(targets) == 0 {
		return errors.New("there is no such fuzz target")
	}

	results, err := openResults(o, out)
	if err != nil {
		return err
	}

	var due []target
	for _, t := range targets {
		if !results.passed(t) {
			due = append(due, t)
		}
	}

	fmt.Fprintf(out, "== %d of %d targets, each for %s, %d at once\n", len(due), len(targets), o.time, o.jobs)
	err = fuzzAll(ctx, o, due, results)
	return errors.Join(err, results.summarize(targets))
}
