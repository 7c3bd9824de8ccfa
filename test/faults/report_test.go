package faults

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"chancery/test/faults/model"
)

// report collects the figures and the timeline of a run.
type report struct {
	c     *cluster
	nodes int

	timeline strings.Builder
	faults   int
	byKind   map[string]int
	events   map[string]int // what came of faults

	objects    int    // that the models have checked
	entries    uint64 // that the verifiers have checked
	signatures uint64 // that audit surplus has checked
}

func newReport(c *cluster, nodes int) *report {
	return &report{c: c, nodes: nodes, byKind: map[string]int{}, events: map[string]int{}}
}

// note adds a line to the timeline, with the time of the history and that of the servers' logs.
func (r *report) note(format string, args ...any) {
	text := strings.TrimSpace(fmt.Sprintf(format, args...))
	fmt.Fprintf(&r.timeline, "%9.3f s  %s  %s\n", r.c.history.Now().Seconds(), time.Now().Format("15:04:05.000"), text)
}

func (r *report) count(fault string) {
	r.faults++
	r.byKind[fault]++
	r.note("fault %d: %s", r.faults, fault)
}

func (r *report) event(what string) {
	r.events[what]++
	r.note("%s", what)
}

func (r *report) progress() {
	r.c.t.Logf("no violation after %d faults and %s", r.faults, r.c.history.Now().Round(time.Second))
}

// close prints the figures. It then removes the run's folder, or after a failure completes it.
func (r *report) close() {
	t := r.c.t
	calls := r.c.history.Calls()
	t.Log(r.figures(calls))
	if !t.Failed() {
		r.c.check(os.RemoveAll(r.c.dir))
		return
	}

	var history []byte
	for _, call := range calls {
		line, err := json.Marshal(call)
		r.c.check(err)
		history = append(append(history, line...), '\n')
	}

	files := map[string]string{"history.jsonl": string(history), "timeline.txt": r.timeline.String()}
	for _, n := range r.c.nodes {
		if n.Log != nil {
			files[n.name+".log"] = n.Log.String()
		}
		if n.Signer != nil {
			files[n.name+"-signer.log"] = n.Signer.Log.String()
		}
	}
	for name, text := range files {
		r.c.check(os.WriteFile(filepath.Join(r.c.dir, name), []byte(text), 0o600))
	}

	t.Logf("The history, the timeline, the logs and the disks are in %s. This draws the same faults again:\n\t%s",
		r.c.dir, repeatCommand(r.nodes, r.c.users, r.faults))
}

func (r *report) figures(calls []model.Call) string {
	outcomes := map[string]map[model.Outcome]int{}
	total := 0
	for _, call := range calls {
		if call.Kind == "" { // a further claim of another call
			continue
		}
		if outcomes[call.Kind] == nil {
			outcomes[call.Kind] = map[model.Outcome]int{}
		}
		outcomes[call.Kind][call.Outcome]++
		total++
	}

	var text strings.Builder
	took := r.c.history.Now().Round(time.Second)
	fmt.Fprintf(&text, "seed %d, nodes %d, users %d, %s: %d faults, %d calls\n", *seed, r.nodes, r.c.users, took, r.faults, total)
	fmt.Fprintf(&text, "checked: %d objects, %d entries of the ledger, %d signatures of the HSMs\n\n", r.objects, r.entries, r.signatures)

	table := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	for _, counts := range []map[string]int{r.byKind, r.events} {
		for _, name := range slices.Sorted(maps.Keys(counts)) {
			fmt.Fprintf(table, "%s\t%d\n", name, counts[name])
		}
		fmt.Fprintln(table)
	}

	fmt.Fprintln(table, "CALL\tOK\tREFUSED\tUNKNOWN")
	for _, kind := range slices.Sorted(maps.Keys(outcomes)) {
		by := outcomes[kind]
		fmt.Fprintf(table, "%s\t%d\t%d\t%d\n", kind, by[model.OK], by[model.Refused], by[model.Unknown])
	}
	_ = table.Flush() // a strings.Builder does not fail
	return text.String()
}
