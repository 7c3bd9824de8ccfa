package connect

import (
	"fmt"
	"io"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"chancery/admin/requesters"
	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/cmdline"
	"chancery/feature/connect"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
	"chancery/ops/opsapi"
)

// finish prints the lines of a request that is done, and then waits for their first use if that was asked for.
func (o *connection) finish(c *cobra.Command, id string) error {
	if !o.JSON { // with it, the request has been printed
		if err := o.printLines(c, id); err != nil {
			return err
		}
	}

	if !o.watch {
		return nil
	}
	return o.awaitArrival(c, id)
}

func (o *connection) printLines(c *cobra.Command, id string) error {
	query := url.Values{}
	if o.out != "" {
		query.Set("token_file", o.out)
	}

	setup, err := o.API.Get(c.Context(), opsapi.ShowConnection.For(id).Where(query))
	if err != nil {
		return err
	}
	if len(setup.Snippets) == 0 && !o.watch {
		return fmt.Errorf("the external account key of this request is used, revoked or has expired; %s acme eab create creates another",
			command.Program())
	}

	// A terminal gets a single snippet to paste. A file or a pager gets all of them.
	shown := setup.Snippets
	forPerson := cmdline.IsTerminal(c.OutOrStdout())
	if forPerson && !o.all {
		shown = shown[:min(1, len(shown))]
	}

	if slices.ContainsFunc(shown, func(r connect.Snippet) bool { return r.NeedsClients }) {
		plaintext.Printf(c.ErrOrStderr(), "This workflow needs copied files and CI variables. For a self-contained workflow, install the "+
			"package chancery-clients on the server, and run: %s connect --request %s\n", command.Program(), id)
	}

	var text strings.Builder
	for _, r := range shown {
		plaintext.Printf(&text, "# %s\n", r.Title)
		for line := range strings.SplitSeq(r.Lines, "\n") {
			text.WriteString(plaintext.Visible(line) + "\n")
		}
		text.WriteString("\n")
	}

	if forPerson && slices.ContainsFunc(shown, connect.Snippet.IsForACME) {
		text.WriteString("In production, run these as root: they also install a timer. Port 80 must be free for each renewal.\n" +
			"The commands for certbot also add the root to the system trust store.\n")
	}
	if forPerson {
		o.pointFurther(&text, id, setup.Snippets[len(shown):])
	}

	return plaintext.Printf(c.OutOrStdout(), "%s", plaintext.Verbatim(text.String()))
}

// pointFurther names the commands for the lines that were left out, and for the first request.
func (o *connection) pointFurther(w io.Writer, id string, others []connect.Snippet) {
	again := command.Program() + " connect --request " + id
	if o.out != "" {
		again += " --out " + plaintext.ShellQuote(o.out)
	}

	var titles []string
	for _, r := range others {
		titles = append(titles, plaintext.Visible(r.Title))
	}
	if titles != nil {
		plaintext.Printf(w, "For %s: %s --all\n", strings.Join(titles, ", "), again)
	}
	if !o.watch {
		plaintext.Printf(w, "To see the first request arrive: %s --watch\n", again)
	}
}

// awaitArrival reports each new refusal, until a request has worked. It writes to standard error, so that only the lines go to a file.
func (o *connection) awaitArrival(c *cobra.Command, id string) error {
	const every = time.Second
	plaintext.Printf(c.ErrOrStderr(), "Waiting for the first request…\n")

	var reported time.Time
	for {
		setup, err := o.API.Get(c.Context(), opsapi.ShowConnection.For(id).Where(url.Values{"first_request": {"true"}}))
		if err != nil {
			return err
		}

		first := setup.FirstRequest
		switch {
		case first == nil:
			return fmt.Errorf("the first request is looked for only for two weeks; %s audit find shows later ones", command.Program())
		case first.Progress == connect.Arrived:
			printArrival(c.ErrOrStderr(), "The first request has arrived. The newest", first)
			return nil
		case first.Progress == connect.Refused && !first.At.Equal(reported):
			reported = first.At
			printArrival(c.ErrOrStderr(), "A request was refused", first)
		}

		select {
		case <-c.Context().Done():
			return exit.Errorf(exit.Pending, "no request has worked yet")
		case <-time.After(every):
		}
	}
}

func printArrival(w io.Writer, headline string, a *connect.Arrival) {
	plaintext.Printf(w, "%s\n", headline+":")
	for _, row := range []struct{ name, value string }{
		{"from", requesters.InWords(a.Requester).String()},
		{"names", strings.Join(a.Names, ", ")},
		{"serial", a.Serial},
		{"waits as", a.Request},
		{"because", a.Reason},
		{"note", a.Remedy},
	} {
		if row.value != "" {
			plaintext.Printf(w, "  %-9s %s\n", row.name, row.value)
		}
	}
}
