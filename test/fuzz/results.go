package main

import (
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"text/tabwriter"

	"chancery/internal/safefile"
)

// outcome is how the run of a target has ended.
type outcome string

const (
	passed   outcome = "ok"
	failed   outcome = "FAILED"
	skipped  outcome = "SKIPPED" // it has tried no input, and so has shown nothing
	notBuilt outcome = "DOES NOT BUILD"
	notRun   outcome = "not run"
)

// result is one run of a target.
type result struct {
	Outcome    outcome `json:"outcome"`
	Time       string  `json:"time"`
	Executions int     `json:"executions"`
	Log        string  `json:"log"`             // the file with its output
	Repeat     string  `json:"repeat,omitzero"` // the command that shows what is wrong
}

// results are those of this run, and of the runs that it resumes. They are saved after each target.
type results struct {
	file string
	time string
	out  io.Writer

	mu       sync.Mutex
	byTarget map[string]result
}

func openResults(o options, out io.Writer) (*results, error) {
	if err := os.MkdirAll(o.folder, 0o755); err != nil {
		return nil, err
	}

	r := &results{file: filepath.Join(o.folder, "results.json"), time: o.time, out: out, byTarget: map[string]result{}}
	if !o.resume {
		return r, nil
	}

	text, err := os.ReadFile(r.file)
	if errors.Is(err, fs.ErrNotExist) {
		return r, nil
	}
	if err != nil {
		return nil, err
	}
	if err := json.Unmarshal(text, &r.byTarget); err != nil {
		return nil, fmt.Errorf("reading %s: %w", r.file, err)
	}
	return r, nil
}

// of returns the result of a target. One for another time does not count.
func (r *results) of(t target) result {
	r.mu.Lock()
	defer r.mu.Unlock()

	if res := r.byTarget[t.String()]; res.Time == r.time {
		return res
	}
	return result{Outcome: notRun}
}

func (r *results) passed(t target) bool { return r.of(t).Outcome == passed }

// add prints and saves a result.
func (r *results) add(t target, res result) error {
	r.mu.Lock()
	defer r.mu.Unlock()

	fmt.Fprintf(r.out, "%s: %s, %d executions\n", t, res.Outcome, res.Executions)
	r.byTarget[t.String()] = res

	text, err := json.Marshal(r.byTarget, json.Deterministic(true))
	if err != nil {
		return err
	}
	return safefile.Write(r.file, text, 0o644)
}

// summarize prints the table and the ways to repeat each failure. It returns an error unless every target has passed.
func (r *results) summarize(targets []target) error {
	table := tabwriter.NewWriter(r.out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "\nTARGET\tEXECUTIONS\tRESULT")

	total := 0
	notPassed := 0
	for _, t := range targets {
		res := r.of(t)
		fmt.Fprintf(table, "%s\t%d\t%s\n", t, res.Executions, res.Outcome)
		total += res.Executions
		if res.Outcome != passed {
			notPassed++
		}
	}

	fmt.Fprintf(table, "%d targets\t%d\t%d ok\n", len(targets), total, len(targets)-notPassed)
	if err := table.Flush(); err != nil {
		return err
	}

	for _, t := range targets {
		if res := r.of(t); res.Repeat != "" {
			fmt.Fprintf(r.out, "\n%s: %s. Its output is in %s. To repeat it:\n  %s\n", t, res.Outcome, res.Log, res.Repeat)
		}
	}

	if notPassed > 0 {
		return fmt.Errorf("%d of %d targets have not passed; make fuzz RESUME=1 runs only those", notPassed, len(targets))
	}
	return nil
}
