package hsmstore_test

import (
	"syscall"
	"testing"
	"time"

	"chancery/hsmstore"
	"chancery/test/fake/hsmfault"
	"chancery/test/kit/await"
	"chancery/test/kit/tier"
)

// A member that hangs costs a request less than a second while another one can sign, however long it may take on its own. One
// that continues in time is kept; one that does not gets a new worker.
func TestHangingHSMDelaysNobody(t *testing.T) {
	tier.Alone(t)

	for name, hang := range map[string]func(t *testing.T, f *faulty) (release func()){
		"its worker is stopped": func(t *testing.T, f *faulty) func() {
			p := hsmstore.ForTest(f.Store).WorkerProcess("m2")
			f.hang(t, "m2")
			return func() { _ = p.Signal(syscall.SIGCONT) }
		},
		"its module does not return": func(t *testing.T, f *faulty) func() {
			f.ctl["m2"].Hang(hsmfault.Sign)
			return f.ctl["m2"].Release
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFaulty(t, patient)
			starts := f.status("m2").Starts
			release := hang(t, f)
			l := f.loading(t, 8)
			l.more(t, 400) // with that patience the test passes only if callers do not wait for it
			st := f.status("m2")
			if st.State != hsmstore.Up || st.Starts != starts || st.Outstanding == 0 {
				t.Errorf("the member that hangs: %+v", st)
			}

			release()
			await.Until(t, "the member has answered what it kept", func() bool { return f.status("m2").Outstanding < 8 })
			calls := f.status("m2").Calls
			f.await(t, "m2", func(s hsmstore.HSMStatus) bool { return s.Calls > calls+20 })
			l.stop()
			await.Within(t, "the longest request", time.Duration(l.worst.Load()), time.Second)
			if st := f.status("m2"); st.Starts != starts {
				t.Errorf("the member was started again: %+v", st)
			}
			f.settled(t)
		})
	}
}

// Members that are all slow at once fail no request: the last attempt waits for its answer.
func TestAllHSMsSlow(t *testing.T) {
	t.Parallel()
	f, change := copyMany(t, 4) // one more than attempts, so that another could always be asked
	f.start(t, change, patient)
	for _, ctl := range f.ctl {
		ctl.SetLatency(500 * time.Millisecond) // twice for a signature
	}
	if err := signAndCommit(t.Context(), f.Key(t, "issuing"), issue(t, nil)); err != nil {
		t.Error(err)
	}
}

// A token that comes back in parts looks like an empty one at first: its member is not
// fenced for that.
func TestTokenThatIsEmptyForAMoment(t *testing.T) {
	f := newFaulty(t, func(cfg *hsmstore.Config) { cfg.Settle = time.Hour })
	f.ctl["m2"].SetSerial("0123456789abcdef")
	f.endWorker("m2")
	starts := f.status("m2").Starts
	f.await(t, "m2", func(s hsmstore.HSMStatus) bool { return s.State == hsmstore.Down && s.Starts > starts+1 })
	f.ctl["m2"].SetSerial("")
	f.await(t, "m2", isUp)
}
