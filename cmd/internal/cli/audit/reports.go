package audit

import (
	"time"

	"github.com/spf13/cobra"

	"chancery/cmd/internal/cli/client"
	"chancery/cmd/internal/cli/encryption"
	"chancery/cmd/internal/cli/key"
	"chancery/internal/exit"
)

// searchFlags are the flags of chancery audit list that neither report takes.
var searchFlags = []string{"actor", "name", "op", "with-personal-data", "limit", "follow", "from", "cursor"}

// summarize prints who has used a key. The server counts whole days.
func (l *listFlags) summarize(c *cobra.Command) error {
	if l.query.Key == "" {
		return exit.Errorf(exit.Usage, "--summary requires --key NAME")
	}
	view, err := l.server(c, "summary", "ciphertext")
	if err != nil {
		return err
	}

	report := key.Activity{View: view, Period: l.period, CSV: l.asCSV}
	if firstGiven(c, "since", "until") != "" {
		if l.period != "" {
			return exit.Errorf(exit.Usage, "give --period, or --since and --until, not both")
		}
		if err := l.readTimes(time.Now()); err != nil {
			return exit.With(exit.Usage, err)
		}
		report.From = dayOf(l.query.Since)
		report.To = dayOf(l.query.Until)
	}
	return report.Show(c, l.query.Key)
}

func dayOf(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return t.UTC().Format(time.DateOnly)
}

func (l *listFlags) traceCiphertext(c *cobra.Command) error {
	view, err := l.server(c, "ciphertext", "key", "since", "until", "period")
	if err != nil {
		return err
	}
	return encryption.Trace(c, &view, l.ciphertext)
}

// server returns the server for a report, which only a running server can make. It refuses the flags that the report would ignore.
func (l *listFlags) server(c *cobra.Command, report string, excluded ...string) (client.View, error) {
	if other := firstGiven(c, append(excluded, searchFlags...)...); other != "" {
		return client.View{}, exit.Errorf(exit.Usage, "--%s cannot be combined with --%s", report, other)
	}
	if firstGiven(c, "config") != "" {
		return client.View{}, exit.Errorf(exit.Usage, "--%s asks a running server; log in, and leave out --config", report)
	}

	view := client.View{API: l.source.remote, JSON: l.asJSON}
	if firstGiven(c, "dir") != "" {
		view.API.Dir = c.Flag("dir").Value.String()
	}
	return view, nil
}
