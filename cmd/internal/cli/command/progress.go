package command

import (
	"fmt"
	"io"
	"os"
	"sync"
	"time"

	"github.com/briandowns/spinner"
	"github.com/spf13/cobra"
	"golang.org/x/term"

	"chancery/cmd/internal/cmdline"
	"chancery/internal/plaintext"
)

// Progress is the status line at the bottom of a terminal that shows what a long command is doing and for how long. It is
// redrawn in place and is gone when the command ends. Where standard error is not a terminal it is silent; standard output is
// never touched.
type Progress struct {
	w        io.Writer
	terminal *os.File // of w
	Live     bool     // w is a terminal
	width    int      // its columns; 0: not known

	mu      sync.Mutex
	step    string
	spinner *spinner.Spinner // nil: nothing is shown
}

// Stderr is the line of this process; all other output to standard error goes through it.
var Stderr = newProgress(os.Stderr)

func newProgress(f *os.File) *Progress {
	p := &Progress{w: f, terminal: f}
	if width, _, err := term.GetSize(int(f.Fd())); err == nil {
		p.Live = cmdline.TakesEscapes(f)
		p.width = width
	}
	return p
}

// ProgressOf returns the line of a command: silent if the command's standard error is a different writer.
func ProgressOf(c *cobra.Command) *Progress {
	if c.ErrOrStderr() == io.Writer(os.Stderr) {
		return Stderr
	}
	return &Progress{w: c.ErrOrStderr()}
}

// redrawEvery is how often the spinner turns.
const redrawEvery = 200 * time.Millisecond

// frames are in every font of a Windows console too.
var frames = []string{"|", "/", "-", `\`}

// IfSlow shows a step if it takes more than a second and no other step is shown. The caller must call done when the step ends.
func (p *Progress) IfSlow(step string) (done func()) {
	if !p.Live {
		return func() {}
	}

	began := time.Now()
	var ended bool
	var ours *spinner.Spinner
	timer := time.AfterFunc(time.Second, func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		if !ended && p.spinner == nil {
			p.start(step, began)
			ours = p.spinner
		}
	})

	return func() {
		timer.Stop()
		p.mu.Lock()
		defer p.mu.Unlock()
		ended = true
		if p.spinner == ours {
			p.stop()
		}
	}
}

// Show sets the current step. Repeating the same step keeps its timer running.
func (p *Progress) Show(format string, args ...any) {
	p.mu.Lock()
	defer p.mu.Unlock()

	step := plaintext.Visible(fmt.Sprintf(format, args...))
	if !p.Live || p.spinner != nil && step == p.step {
		return
	}
	p.stop()
	p.start(step, time.Now())
}

// start makes a new spinner, because one that has just been stopped may still have its old goroutine. The cursor stays visible, since
// nothing would restore it after a kill.
func (p *Progress) start(step string, began time.Time) {
	p.step = step
	p.spinner = spinner.New(frames, redrawEvery, spinner.WithWriterFile(p.terminal), spinner.WithHiddenCursor(false),
		spinner.WithColor("reset"))
	p.spinner.Writer = p.w
	p.spinner.PreUpdate = func(s *spinner.Spinner) { s.Prefix = p.label(step, time.Since(began)) }
	p.spinner.Start()
}

// label returns the text before the spinner. It fits on one line, which is all that [Progress.Write] erases.
func (p *Progress) label(step string, elapsed time.Duration) string {
	took := fmt.Sprintf(" … %s ", elapsed.Truncate(time.Second))
	width := p.width
	if now, _, err := term.GetSize(int(p.terminal.Fd())); err == nil && now > 0 {
		width = now
	}

	// The library counts bytes, with its frame and a carriage return. If they exceed the width, it erases the line above too.
	if room := width - len(took) - 2; width > 0 && len(step) > room { // visible: one byte, one column
		step = step[:max(0, room)]
	}
	return step + took
}

// End removes the line. It may be called twice.
func (p *Progress) End() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.stop()
}

func (p *Progress) stop() {
	if p.spinner != nil {
		p.spinner.Stop()
		p.spinner = nil
	}
}

// Write puts lines, such as log output, above the progress.
func (p *Progress) Write(b []byte) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()

	if p.spinner != nil {
		p.spinner.Lock()
		defer p.spinner.Unlock()
		plaintext.Printf(p.w, "\r\x1b[K") // EL, ECMA-48 §8.3.41
	}
	return p.w.Write(b)
}
