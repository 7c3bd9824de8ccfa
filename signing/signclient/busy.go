package signclient

import (
	"fmt"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"chancery/internal/plaintext"
)

// eraseLine returns to the start of a terminal's line and clears it (EL, ECMA-48 §8.3.41).
const eraseLine = "\r\x1b[K"

// terminalOf returns standard error, if that is a terminal that can redraw a line.
func terminalOf(c *cobra.Command) (*os.File, bool) {
	f, ok := c.ErrOrStderr().(*os.File)
	if !ok {
		return nil, false
	}

	info, err := f.Stat()
	return f, err == nil && info.Mode()&os.ModeCharDevice != 0 && os.Getenv("TERM") != "dumb"
}

// showProgress shows a slow step and its elapsed time on a terminal, until the returned function is called.
func showProgress(c *cobra.Command, what string) (end func()) {
	began := time.Now()
	return showLine(c, func() string { return fmt.Sprintf("%s … %s", visible(what), time.Since(began).Truncate(time.Second)) })
}

// showBar shows on a terminal how many of the files are finished, until the returned function is called.
func showBar(c *cobra.Command, what string, finished *atomic.Int64, total int) (end func()) {
	const width = 30
	return showLine(c, func() string {
		n := int(finished.Load())
		filled := width * n / max(1, total)
		return fmt.Sprintf("%s [%s%s] %d of %d", what, strings.Repeat("#", filled), strings.Repeat(".", width-filled), n, total)
	})
}

// showLine keeps one line of a terminal up to date. Quick steps are not shown.
func showLine(c *cobra.Command, line func() string) (end func()) {
	f, ok := terminalOf(c)
	if !ok {
		return func() {}
	}

	stop, stopped := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(stopped)

		tick := time.NewTicker(250 * time.Millisecond)
		defer tick.Stop()

		for shown := false; ; shown = true {
			select {
			case <-stop:
				if shown {
					plaintext.Printf(f, "%s", plaintext.Verbatim(eraseLine))
				}
				return
			case <-tick.C:
				plaintext.Printf(f, "%s", plaintext.Verbatim(eraseLine+line()))
			}
		}
	}()

	return func() { close(stop); <-stopped }
}
