package main

import (
	"bufio"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"chancery/test/kit/tier"
)

// goTest runs the tests of packages up to a tier.
func (r *report) goTest(last tier.Name, packages []string, flags ...string) error {
	if len(packages) == 0 {
		return nil
	}
	title := "tier " + string(last)
	if slices.Contains(flags, "-race") {
		title += ", with the race detector"
	}
	fmt.Fprintf(r.out, "== %s: %d packages\n", title, len(packages))
	began := time.Now()
	common := []string{"test", "-json", "-vet=off", "-timeout=60m"} // make check runs vet
	cmd := exec.Command("go", slices.Concat(common, flags, packages)...)
	// GORACE removes the second that each of thousands of processes would sleep at its exit.
	cmd.Env = append(os.Environ(), tier.Variable+"="+string(last), "GORACE=atexit_sleep_ms=0")
	cmd.Stderr = os.Stderr
	events, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	err = errors.Join(r.read(events), cmd.Wait())

	// The CPU time includes compiling and linking, and depends little on what else the machine does.
	cpu := cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
	fmt.Fprintf(r.out, "== %s took %s, and %s of CPU time\n", title, time.Since(began).Round(time.Second), cpu.Round(time.Second))
	if err != nil {
		return fmt.Errorf("%s: %w", title, err)
	}
	return nil
}

// runDeferred runs the tests that have asked for a tier, but not those that the run with the race detector includes.
func (r *report) runDeferred(to tier.Name, packages []pkg, flags ...string) error {
	names, waiting := r.deferred(to, packages)
	return r.goTest(to, waiting, append(flags, "-count=1", "-run", exactly(names))...)
}

// exactly returns the pattern of -run for some tests.
func exactly(names []string) string { return "^(" + strings.Join(names, "|") + ")$" }

// deferred returns the names and packages of the tests that wait for a tier, and run without the race detector.
func (r *report) deferred(to tier.Name, packages []pkg) (names, waiting []string) {
	for _, p := range packages {
		for _, res := range r.results {
			raced := p.sharesState && !res.Unraced
			if res.Package == p.path && res.Deferred == to && !raced {
				names = append(names, res.Test)
				waiting = append(waiting, p.path)
			}
		}
	}
	return names, slices.Compact(waiting)
}

// event is a line of go test -json (go doc cmd/test2json).
type event struct {
	Action, Package, Test, Output string
	Elapsed                       float64 // seconds
}

// read records the events of one go test, and prints a line for each package and the output of what failed.
func (r *report) read(events io.Reader) error {
	type source struct{ pkg, test string }
	output := map[source]string{}
	lines := bufio.NewScanner(events)
	lines.Buffer(nil, 16<<20)

	for lines.Scan() {
		var e event
		if json.Unmarshal(lines.Bytes(), &e) != nil {
			fmt.Fprintln(r.out, lines.Text())
			continue
		}

		from := source{e.Package, e.Test}
		switch e.Action {
		case "build-output":
			fmt.Fprint(r.out, e.Output)
		case "output":
			output[from] += e.Output
		case "run":
			r.begin(e)
		case "pass", "skip", "fail":
			text := output[from]
			delete(output, from)
			if e.Test != "" {
				r.end(e, text)
				continue
			}
			if e.Action != "fail" {
				fmt.Fprintln(r.out, lastLine(text))
				continue
			}

			for unfinished, text := range output { // after a panic or a timeout
				if unfinished.pkg == e.Package {
					fmt.Fprint(r.out, text)
				}
			}

			fmt.Fprint(r.out, text)
		}
	}

	return lines.Err()
}

func lastLine(text string) string {
	text = strings.TrimSuffix(text, "\n")
	return text[strings.LastIndex(text, "\n")+1:]
}
