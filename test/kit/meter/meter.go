// Package meter measures what a load costs the processes that serve it, through Linux's /proc (proc(5)).
package meter

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
)

// Usage is what some processes and all their descendants have used.
type Usage struct {
	CPU     time.Duration
	Written int64 // bytes of the cache pages that were changed
	Memory  int64 // now, in bytes; shared pages are divided among their users
}

// Since returns what was used after an earlier reading, with the present memory.
func (u Usage) Since(before Usage) Usage {
	return Usage{u.CPU - before.CPU, u.Written - before.Written, u.Memory}
}

// Of reads the usage of process trees. Children that have ended are included.
func Of(pids ...int) (u Usage) {
	for _, pid := range pids {
		own, below := Alone(pid), Of(children(pid)...)
		u = Usage{u.CPU + own.CPU + below.CPU, u.Written + own.Written + below.Written, u.Memory + own.Memory + below.Memory}
	}
	return u
}

// Alone is [Of] without the running children.
func Alone(pid int) (u Usage) {
	const tick = 10 * time.Millisecond // USER_HZ
	stat := read(pid, "stat")
	if f := strings.Fields(stat[strings.LastIndexByte(stat, ')')+1:]); len(f) > 14 {
		for _, ticks := range f[11:15] { // utime, stime, cutime, cstime
			u.CPU += time.Duration(number(ticks)) * tick
		}
	}
	u.Written = field(read(pid, "io"), "write_bytes")
	u.Memory = field(read(pid, "smaps_rollup"), "Pss") << 10
	return u
}

// WatchCores returns a function that says how many cores this process and its descendants have kept busy since.
func WatchCores() func() float64 {
	began, before := time.Now(), Of(os.Getpid())
	return func() float64 { return Of(os.Getpid()).Since(before).CPU.Seconds() / time.Since(began).Seconds() }
}

func children(pid int) (out []int) {
	lists, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", pid))
	for _, list := range lists {
		text, _ := os.ReadFile(list) // the thread may have ended
		for f := range strings.FieldsSeq(string(text)) {
			out = append(out, int(number(f)))
		}
	}
	return out
}

// read returns "" for a process that has ended.
func read(pid int, file string) string {
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/%s", pid, file))
	return string(text)
}

func field(text, name string) int64 {
	_, rest, _ := strings.Cut(text, "\n"+name+":")
	return number(rest)
}

func number(text string) int64 {
	for f := range strings.FieldsSeq(text) {
		n, _ := strconv.ParseInt(f, 10, 64)
		return n
	}
	return 0
}

// Load collects the turns of one load on one server.
type Load struct {
	times []time.Duration
	took  time.Duration
}

// Turn has callers repeat do for some time, each waiting for its previous call.
func (l *Load) Turn(callers int, length time.Duration, do func(caller int) error) error {
	times := make([][]time.Duration, callers)
	var g errgroup.Group
	start := time.Now()
	for i := range callers {
		g.Go(func() error {
			for began := start; began.Sub(start) < length; began = time.Now() {
				if err := do(i); err != nil {
					return err
				}
				times[i] = append(times[i], time.Since(began))
			}
			return nil
		})
	}

	err := g.Wait()
	l.took += time.Since(start)
	l.times = append(l.times, slices.Concat(times...)...)
	slices.Sort(l.times)
	return err
}

// Calls returns how many calls succeeded.
func (l *Load) Calls() int { return len(l.times) }

// Rate returns calls per second.
func (l *Load) Rate() float64 { return float64(len(l.times)) / l.took.Seconds() }

// Percentile returns the time within which p in 100 calls ended.
func (l *Load) Percentile(p int) time.Duration { return l.times[len(l.times)*p/100] }
