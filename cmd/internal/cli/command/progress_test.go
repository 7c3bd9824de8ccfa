package command

import (
	"bytes"
	"os"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spf13/cobra"

	_ "chancery/test/kit/nocloud"
)

// screen records what a spinner draws.
type screen struct {
	mu   sync.Mutex
	text strings.Builder
}

func (s *screen) Write(b []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.text.Write(b)
}

func (s *screen) String() string {
	synctest.Wait()
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.text.String()
}

// onScreen returns a progress line of 40 columns. The test must run in a bubble of synctest.
func onScreen(t *testing.T) (*Progress, *screen) {
	t.Helper()
	terminal, err := os.OpenFile("/dev/ptmx", os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		time.Sleep(redrawEvery) // for the last spinner's goroutine
		terminal.Close()
	})

	s := &screen{}
	return &Progress{w: s, terminal: terminal, Live: true, width: 40}, s
}

func TestProgressOnATerminal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, b := onScreen(t)
		for range 2 {
			p.Show("waits for %d more approvals", 2)
			if n := strings.Count(b.String(), "waits for 2 more approvals … 0s"); n != 1 {
				t.Errorf("the same step is drawn %d times", n)
			}
		}

		_, _ = p.Write([]byte("a line of the log\n"))
		time.Sleep(redrawEvery)
		synctest.Wait()
		p.Show("runs, and that takes a very long line of text that no terminal has")
		synctest.Wait()
		p.End()
		p.End()
		_, _ = p.Write([]byte("result\n"))

		const clear = "\r\x1b[K"
		if s := b.String(); !strings.Contains(s, clear+"a line of the log\n"+clear+"\rwaits") || !strings.HasSuffix(s, clear+"result\n") {
			t.Errorf("the terminal got %q, want the step drawn again below the line of the log, and cleared before the result", s)
		}
		for line := range strings.SplitSeq(b.String(), clear) {
			if len(line) > 40 {
				t.Errorf("too long for the terminal: %q", line)
			}
		}
	})
}

// Without a terminal, nothing is written but what commands write themselves.
func TestProgressElsewhere(t *testing.T) {
	var out, errs bytes.Buffer
	c := &cobra.Command{}
	c.SetOut(&out)
	c.SetErr(&errs)
	p := ProgressOf(c)
	p.Show("a step")
	p.End()
	if out.Len() != 0 || errs.Len() != 0 {
		t.Errorf("without a terminal got the output %q and the errors %q, want nothing", out.String(), errs.String())
	}
}

func TestOnlySlowStepsAreShown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, b := onScreen(t)
		take := func(step string, d time.Duration) {
			done := p.IfSlow(step)
			time.Sleep(d)
			done()
		}

		take("quick", 900*time.Millisecond)
		take("slow", 2100*time.Millisecond)
		p.Show("outer")
		take("inner", 2100*time.Millisecond)
		p.End()
		synctest.Wait()

		for text, want := range map[string]bool{"quick": false, "slow … 2s": true, "inner": false, "outer … 2s": true} {
			if strings.Contains(b.String(), text) != want {
				t.Errorf("the terminal got %q; want %q in it: %t", b, text, want)
			}
		}
	})
}
