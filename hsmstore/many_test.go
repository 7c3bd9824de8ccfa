package hsmstore_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"chancery/hsmstore"
	"chancery/hsmstore/internal/storetest"
	"chancery/test/fake/hsmfault"
)

// The largest cluster that AWS CloudHSM offers has 28 HSMs, each of which makes 1,100 RSA-2048 signatures a second. The
// module simulates that speed, and a latency of 1 ms, without using the processor for it.
const (
	manyHSMs     = 28
	manyCapacity = 1100
	manyWay      = time.Millisecond
)

// copyMany makes n members of one: the tokens are copies of one token that say other
// serial numbers.
func copyMany(t testing.TB, n int) (*faulty, func(*hsmstore.Config)) {
	t.Helper()

	lib := hsmfault.Build(t)
	c := copyCluster(t)
	one := c.HSMs[0]
	f := &faulty{cluster: c, ctl: map[string]*hsmfault.Control{}}
	f.HSMs = nil
	keys := c.DB.Keys()
	probe := keys[slices.IndexFunc(keys, func(r hsmstore.KeyRecord) bool { return r.Name == hsmstore.ProbeKeyName(one.Name) })]
	var names []string
	var probes []hsmstore.KeyRecord

	var enrolled []hsmstore.HSMRecord
	for i := range n {
		name := fmt.Sprintf("h%02d", i+1)
		home := filepath.Join(c.Dir, "hsm", name)
		must(os.CopyFS(home, os.DirFS(filepath.Join(c.Dir, "hsm", one.Name))))

		conf := filepath.Join(home, "softhsm2.conf")
		text, err := os.ReadFile(conf)
		must(err)
		must(os.WriteFile(conf,
			[]byte(strings.ReplaceAll(string(text), filepath.Join("hsm", one.Name), filepath.Join("hsm", name))), 0o600))
		must(os.Chmod(filepath.Join(home, "pin"), 0o600))
		m := storetest.Layout(c.Dir, name)
		ctl := hsmfault.New(t, filepath.Join(c.Dir, name+".control"))
		ctl.Delegate(m.Module)

		serial := fmt.Sprintf("%016x", i+1)
		ctl.SetSerial(serial)
		m.Module, m.Env, m.TokenLabel = lib, append(m.Env[:1:1], ctl.Env()...), one.TokenLabel
		f.HSMs, f.ctl[name], names = append(f.HSMs, m), ctl, append(names, name)
		p := probe
		p.Name, p.Members, p.Origin = hsmstore.ProbeKeyName(name), []string{name}, name
		probes = append(probes, p)
		enrolled = append(enrolled, hsmstore.HSMRecord{
			Name: name, Serial: serial, Label: one.TokenLabel, Replication: hsmstore.ReplicateWrap, Standing: hsmstore.StandingActive,
		})
	}

	return f, func(cfg *hsmstore.Config) {
		cfg.Enrolled, cfg.Keys = enrolled, probes
		for _, r := range keys {
			if r.Name == "document" || r.Name == "issuing" {
				r.Members = names
				cfg.Keys = append(cfg.Keys, r)
			}
		}
	}
}

// slow gives the members the speed of network HSMs.
func (f *faulty) slow() {
	for _, ctl := range f.ctl {
		ctl.SetMemo(true, true)
		ctl.SetCapacity(manyCapacity)
		ctl.SetLatency(manyWay)
	}
}

// calls returns the requests of each member so far.
func (c *cluster) calls() map[string]uint64 {
	out := map[string]uint64{}
	for _, st := range c.Store.HSMs() {
		out[st.Name] = st.Calls
	}
	return out
}

// isEven reports whether every HSM has at least three quarters of its share of the calls, and at most twice its share. An HSM that answers
// sooner rightly gets more, and on a busy machine the scheduler favours some workers.
func isEven(calls []uint64, total uint64) bool {
	mean := float64(total) / float64(len(calls))
	return float64(slices.Min(calls)) >= 0.75*mean && float64(slices.Max(calls)) <= 2*mean
}

func TestManyHSMs(t *testing.T) {
	f, change := copyMany(t, manyHSMs)
	began := time.Now()
	f.start(t, change, patient)
	for _, m := range f.HSMs {
		f.await(t, m.Name, isUp)
	}
	t.Logf("%d members started in %v", manyHSMs, time.Since(began))
	for _, st := range f.Store.HSMs() {
		if !isUp(st) || len(st.Bad) != 0 {
			t.Fatalf("a member is %+v, want it up and without bad keys", st)
		}
	}
	f.slow()
	before := f.calls()
	var calls []uint64
	var total uint64
	var rate float64
	// With few signatures evenness is a matter of chance, and of the scheduler. More of them even that out, but not a bias.
	for !t.Failed() && (total < 500*manyHSMs || !isEven(calls, total) && total < 2500*manyHSMs) {
		rate, calls, total = f.rawLoad(t, 8*manyHSMs, 2*time.Second), nil, 0
		for m, n := range f.calls() {
			calls = append(calls, n-before[m])
			total += n - before[m]
		}
	}
	mean := float64(total) / manyHSMs
	t.Logf("%.0f signatures/s; calls per member %d to %d, mean %.0f", rate, slices.Min(calls), slices.Max(calls), mean)
	if !isEven(calls, total) {
		t.Errorf("the load is not even: %v", calls)
	}

	// Half of the members are lost at once. A call has three attempts, and on a busy machine two of them can be late on healthy members.
	// The last one goes to the member that has answered most recently. So the lost ones fall silent before the calls begin.
	starts := map[string]uint64{}
	var lost []*os.Process
	for i, m := range f.HSMs {
		if i%2 == 0 {
			starts[m.Name] = f.status(m.Name).Starts
			lost = append(lost, hsmstore.ForTest(f.Store).WorkerProcess(m.Name))
		}
	}
	for _, worker := range lost {
		must(worker.Signal(syscall.SIGSTOP))
	}

	l := f.loading(t, 4*manyHSMs)
	l.more(t, 400)
	for _, worker := range lost {
		must(worker.Kill())
	}
	l.more(t, l.done.Load()+200)
	for m, n := range starts {
		f.await(t, m, func(s hsmstore.HSMStatus) bool { return isUp(s) && s.Starts > n })
	}
	l.stop()
	t.Logf("%d killed: %d certificates, %d errors, worst call %v",
		len(starts), l.done.Load(), l.failed.Load(), time.Duration(l.worst.Load()))
	f.settled(t)
}

// rawLoad signs documents without the ledger and returns the rate.
func (c *cluster) rawLoad(t testing.TB, callers int, d time.Duration) float64 {
	t.Helper()

	k := c.Key(t, "document")
	message := attributes(oidData, 32)
	var wg sync.WaitGroup
	done := make([]int, callers)
	began := time.Now()
	for i := range callers {
		wg.Go(func() {
			for time.Since(began) < d {
				if _, err := hsmstore.ForTest(c.Store).SignRaw(context.Background(), k, 7, message); err != nil {
					t.Error(err)
					return
				}
				done[i]++
			}
		})
	}

	wg.Wait()
	n := 0
	for _, d := range done {
		n += d
	}

	return float64(n) / time.Since(began).Seconds()
}
