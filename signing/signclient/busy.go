package signclient

import (
	"fmt"
	"os"
	"time"

	"github.com/spf13/cobra"
)

// showProgress shows a slow step and its elapsed time on a terminal, until the returned function is called. Quick steps are
// not shown.
func showProgress(c *cobra.Command, what string) (end func()) {
	f, ok := c.ErrOrStderr().(*os.File)
	if !ok {
		return func() {}
	}
	if info, err := f.Stat(); err != nil || info.Mode()&os.ModeCharDevice == 0 || os.Getenv("TERM") == "dumb" {
		return func() {}
	}

	stop, stopped := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(stopped)

		began, tick := time.Now(), time.NewTicker(500*time.Millisecond)
		defer tick.Stop()

		for shown := false; ; shown = true {
			select {
			case <-stop:
				if shown {
					fmt.Fprint(f, "\r\x1b[K") // EL, ECMA-48 §8.3.41
				}
				return
			case <-tick.C:
				fmt.Fprintf(f, "\r\x1b[K%s … %s", visible(what), time.Since(began).Truncate(time.Second))
			}
		}
	}()

	return func() { close(stop); <-stopped }
}
