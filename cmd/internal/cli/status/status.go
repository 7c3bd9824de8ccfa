// Package status has the commands that report on the server as a whole: status, algorithms and notifications.
package status

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"chancery/api"
	"chancery/api/rbac"
	"chancery/cmd/internal/cli/client"
	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/cmdline"
	"chancery/internal/doclink"
	"chancery/internal/plaintext"
)

const broken = "broken"

// notReady is the check of the finding that this command makes up for a server without its database.
const notReady = "not-ready"

// Command returns chancery status.
func Command() *cobra.Command {
	var v client.View
	var all bool
	c := &cobra.Command{
		Use: "status", Short: "Show whether the CA is healthy, what expires soon, and what to fix", Args: command.NoArgs,
		Long: "Asks one node about issuance, CRLs and OCSP, keys, backups, credentials, and its own database, HSMs, clock and disks.\n" +
			"Nothing is signed. The exit code is 0 unless something is broken now; warnings, such as a missing backup, do not change\n" +
			"it. Findings that are consequences of another are only named, unless you specify --all or --json.",
		Example: "  chancery status\n  chancery status --json",
		RunE: func(c *cobra.Command, _ []string) error {
			reply, err := fetch(c.Context(), &v.API)
			if err != nil {
				return err
			}

			if err := v.Print(c, reply, func(w io.Writer, s api.Status) { show(w, s, all) }); err != nil {
				return err
			}

			return verdict(reply.Value)
		},
	}

	v.Flags(c)
	c.Flags().BoolVar(&all, "all", false, "also list the findings that are consequences of another")
	return command.Needs(c, rbac.ReadSettings)
}

// fetch asks for the status. A server without its database cannot check most credentials, and then tells what it tells anyone.
func fetch(ctx context.Context, r *client.Remote) (client.Reply[api.Status], error) {
	reply, err := r.GetReply(ctx, api.ShowStatus)
	if refused, ok := errors.AsType[client.StatusError](err); !ok || refused.Status != http.StatusServiceUnavailable {
		return reply, err
	}

	_, readyErr := r.GetBytes(ctx, api.Readiness)
	unready, ok := errors.AsType[client.StatusError](readyErr)
	if !ok || unready.Status != http.StatusServiceUnavailable {
		return reply, err
	}

	first := api.Finding{
		Job: "server", Check: notReady, Severity: broken, Text: unready.Error(),
		Remedy: "Check the database and the disks, then run on the server: chancery doctor",
	}

	// A server whose start waits knows the remedy.
	if len(unready.Findings) == 1 && unready.Findings[0].Check == notReady {
		first = unready.Findings[0]
		unready.Findings = nil
	}

	// The cause may not be public, and the made-up finding stands for it.
	for i, f := range unready.Findings {
		if f.Cause != "" {
			unready.Findings[i].Cause = notReady
		}
	}

	reply.Value = api.Status{
		State: broken, At: time.Now().UTC().Truncate(time.Second), Ends: []api.End{},
		Jobs:     []api.Job{{Name: "server", State: broken, Summary: "it cannot check credentials, so it tells only what is public"}},
		Findings: append([]api.Finding{first}, unready.Findings...),
	}
	reply.JSON, err = json.Marshal(reply.Value)
	return reply, err
}

var jobTable = cmdline.Table[api.Job]{
	cmdline.Text("JOB", func(j api.Job) string { return j.Name }),
	cmdline.State(nil, func(j api.Job) string { return j.State }),
	cmdline.Text("SUMMARY", func(j api.Job) string { return j.Summary }),
}

var expiryTable = cmdline.Table[api.End]{
	cmdline.Time("EXPIRES WITHIN 30 DAYS", "", func(e api.End) time.Time { return e.At }),
	cmdline.Text("KIND", func(e api.End) string { return e.Kind }).Minor(),
	cmdline.ID("NAME", func(e api.End) string { return e.Name }),
	cmdline.Text("RENEWAL", func(e api.End) string {
		if e.Renews {
			return "automatic"
		}
		return "manual"
	}),
}

// show prints a status. Unless all is set, consequences are folded into their cause.
func show(w io.Writer, s api.Status, all bool) {
	line := func(format string, args ...any) { plaintext.Printf(w, format+"\n", args...) }

	jobTable.Print(w, s.Jobs)

	consequences := map[string][]string{} // their checks, by the check of the cause
	for _, f := range s.Findings {
		consequences[f.Cause] = append(consequences[f.Cause], f.Check)
	}

	for _, f := range s.Findings {
		if f.Cause != "" && !all {
			continue
		}

		line("\n%s (%s): %s", cmdline.Colored(w, strings.ToUpper(f.Severity)), f.Job, f.Text)
		if len(f.Affects) > 0 {
			line("  affects: %s", strings.Join(f.Affects, ", "))
		}
		if checks := consequences[f.Check]; checks != nil && !all {
			line("  consequences: %s (--all lists them)", strings.Join(slices.Compact(slices.Sorted(slices.Values(checks))), ", "))
		}
		if f.Remedy != "" {
			line("  fix: %s", doclink.AsCommands(f.Remedy))
		}
		line("  help: %s", helpCommand(f.Check))
	}

	for _, n := range s.Notes {
		line("\nNOTE: %s", n.Text)
		line("  %s", doclink.AsCommands(n.Remedy))
	}

	if len(s.Ends) > 0 {
		line("")
		expiryTable.Print(w, s.Ends)
	}
}

// helpCommand returns the command that explains a check.
func helpCommand(check string) string {
	if check == notReady {
		return doclink.Command("docs/operating/troubleshooting.md")
	}
	return doclink.Command(doclink.Check(check))
}

func verdict(s api.Status) error {
	if s.State == "ok" || s.State == "warning" {
		return nil
	}
	var jobs []string
	for _, j := range s.Jobs {
		if j.State == broken {
			jobs = append(jobs, plaintext.Visible(j.Name))
		}
	}
	return fmt.Errorf("broken: %s", strings.Join(jobs, ", "))
}
