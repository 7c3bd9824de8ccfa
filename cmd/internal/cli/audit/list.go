package audit

import (
	"cmp"
	"context"
	"encoding/json/v2"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"chancery/api/rbac"
	"chancery/api/whyapi"
	"chancery/audit/activity"
	"chancery/cmd/internal/cli/client"
	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/cmdline"
	"chancery/internal/exit"
	"chancery/internal/period"
	"chancery/internal/plaintext"
)

// listFlags are the flags of chancery audit list.
type listFlags struct {
	source               sourceFlags
	query                whyapi.EventQuery
	since, until, period string
	asJSON               bool
	from                 uint64
	cursorFile           string
	summary, asCSV       bool
	ciphertext           string
}

// eventSource answers a query from a server or from the database.
type eventSource func(context.Context, whyapi.EventQuery) (whyapi.EventPage, error)

func listCommand(local Local) *cobra.Command {
	var l listFlags
	c := &cobra.Command{
		Use: "list", Short: "Search the audit log, or stream it to a SIEM",
		Example: "  chancery audit list --name pay.example.com --since 7d\n" +
			"  chancery audit list --key release --period last-month --json\n" +
			"  chancery audit list --key issuing --summary --period 2026-Q1 --csv\n" +
			"  chancery audit list --ciphertext report.pdf.sealed\n" +
			"  chancery audit list --follow --from 0 --cursor siem.cursor",
		Long: "Lists operations, newest first, with the names of their actors, keys and certificates. All filters must match.\n\n" +
			"With --follow it prints each new entry as a line of JSON, and waits while the server is unavailable. With --cursor it\n" +
			"resumes where it stopped. Exit code 7 if the audit log has lost entries that were read.",
		Args: command.NoArgs,
		RunE: l.run,
	}

	l.source.flags(c, local)
	f := c.Flags()
	f.StringVar(&l.since, "since", "", "earliest `TIME`: 2027-01-31 (UTC), 2027-01-31T08:00:00+01:00, or 36h for that long ago")
	f.StringVar(&l.until, "until", "", "latest `TIME`; a date includes its whole day")
	f.StringVar(&l.period, "period", "", "the days to cover, such as today, last-month, 2026-12 or 2026-Q4")
	f.StringVar(&l.query.Actor, "actor", "", "part of the `NAME` of a requester or voting officer")
	f.StringVar(&l.query.Key, "key", "", "`NAME` of a key, or of one of its versions")
	f.StringVar(&l.query.Name, "name", "", "part of a certificate's `NAME`; with --with-personal-data, also of a requested name, "+
		"or of a file sent to the console or the file API (for files of chancery sign, use audit why)")
	f.StringVar(&l.query.Op, "op", "", "`OPERATION`, such as certificate, revoke or vote")
	f.BoolVar(&l.query.PersonalData, "with-personal-data", false, "include client addresses and requested names, unless they were erased")
	f.IntVar(&l.query.Limit, "limit", 50, "the most operations to list")
	f.BoolVar(&l.asJSON, "json", false, "print JSON")
	f.BoolVar(&l.query.Follow, "follow", false, "print entries as lines of JSON, oldest first, until interrupted")
	f.Uint64Var(&l.from, "from", 0, "with --follow: `INDEX` of the first entry, instead of only new entries; 0 is the whole log")
	f.StringVar(&l.cursorFile, "cursor", "", "with --follow: `FILE` that keeps the position; once it exists, --from is ignored")
	f.BoolVar(&l.summary, "summary", false,
		"with --key: count the successful uses per requester in whole days, by default the last 30; needs only keys.read")
	f.BoolVar(&l.asCSV, "csv", false, "with --summary: print CSV")
	f.StringVar(&l.ciphertext, "ciphertext", "", "list who encrypted or decrypted this `FILE`, ciphertext or ID; only the ID is sent")
	command.CompleteFlag(c, "key", client.KeyNames(nil))
	command.CompleteFlag(c, "period", command.FixedWords(activity.Presets...))
	return command.Needs(c, rbac.ReadAuditLog)
}

func (l *listFlags) run(c *cobra.Command, _ []string) error {
	switch {
	case l.summary:
		return l.summarize(c)
	case l.asCSV:
		return exit.Errorf(exit.Usage, "--csv requires --summary")
	case c.Flags().Changed("ciphertext"):
		return l.traceCiphertext(c)
	case l.query.Follow && firstGiven(c, "until", "period", "limit") != "":
		return exit.Errorf(exit.Usage, "--follow has no end, so it takes no --until, --period or --limit")
	case !l.query.Follow && firstGiven(c, "from", "cursor") != "":
		return exit.Errorf(exit.Usage, "--from and --cursor require --follow; to search from a time on, use --since")
	case l.period != "" && firstGiven(c, "since", "until") != "":
		return exit.Errorf(exit.Usage, "give --period, or --since and --until, not both")
	case l.query.Limit < 1:
		return exit.Errorf(exit.Usage, "--limit must be at least 1")
	}
	if err := l.readTimes(time.Now()); err != nil {
		return exit.With(exit.Usage, err)
	}

	log, err := l.source.open(c)
	if err != nil {
		return err
	}
	if l.query.Follow {
		return l.follow(c, log.Events)
	}
	return l.search(c, log.Events)
}

// readTimes puts the flags for times into the query.
func (l *listFlags) readTimes(now time.Time) (err error) {
	if l.period != "" {
		days, err := activity.ParsePeriod(l.period, "", "", now)
		if err != nil {
			return err
		}
		l.since = days.From.String()
		l.until = days.To.String()
	}

	if l.query.Since, err = period.ParseSince(l.since, now); err != nil {
		return err
	}
	until, err := period.ParseUntil(l.until, now)
	if err != nil || until.IsZero() {
		return err
	}

	// Entries are dated in microseconds, and the whole last second is included.
	l.query.Until = until.Truncate(time.Second).Add(time.Second - time.Microsecond)
	if l.query.Until.Before(l.query.Since) {
		return exit.Errorf(exit.Usage, "--until is before --since")
	}
	return nil
}

// search joins pages until it has enough events, and prints them.
func (l *listFlags) search(c *cobra.Command, source eventSource) error {
	all := whyapi.EventPage{Events: []whyapi.Event{}, More: true}
	for q := l.query; all.More && q.Limit > 0; {
		page, err := source(c.Context(), q)
		if err != nil {
			return err
		}

		all.Events = append(all.Events, page.Events...)
		all.More = page.More
		q.Before = page.Before
		q.Limit -= len(page.Events)
	}

	if l.asJSON {
		return plaintext.PrintJSON(c.OutOrStdout(), all)
	}
	if err := eventTable.Write(c.OutOrStdout(), all.Events); err != nil {
		return err
	}
	if all.More {
		plaintext.Printf(c.ErrOrStderr(), "there may be more: --limit\n")
	}
	return nil
}

var eventTable = cmdline.Table[whyapi.Event]{
	cmdline.Number("ENTRY", func(e whyapi.Event) uint64 { return e.Index }),
	cmdline.Time("TIME", "", func(e whyapi.Event) time.Time {
		at, _ := time.Parse(time.RFC3339, e.Time) // an unreadable entry has no time
		return at
	}),
	cmdline.Text("OPERATION", func(e whyapi.Event) string { return e.Op }),
	cmdline.Text("OUTCOME", func(e whyapi.Event) string { return cmp.Or(e.Outcome, e.Kind) }),
	cmdline.Text("ACTOR", func(e whyapi.Event) string { return strings.Join(e.Names.Actors, ", ") }),
	cmdline.Text("KEY", func(e whyapi.Event) string { return e.Names.Key }),
	cmdline.Text("NAMES", namesOf),
	cmdline.Text("REASON", func(e whyapi.Event) string { return strings.Join(reasonOf(e), ", ") }),
}

func namesOf(e whyapi.Event) string {
	names := slices.Concat(e.Names.Certificate, e.Personal["asked"], e.Personal["address"])
	if e.Names.Erased {
		names = append(names, "(erased)")
	}
	if e.Names.Incomplete {
		names = append(names, "(names unreadable)")
	}
	return strings.Join(names, ", ")
}

// reasonOf returns the reason of an entry. For a revocation, that is the cause and the requester's comment.
func reasonOf(e whyapi.Event) []string {
	var fields struct {
		Reason  string `json:"reason"`
		Comment string `json:"comment"`
	}
	_ = json.Unmarshal(e.Fields, &fields) // an unreadable entry has no reason
	return slices.DeleteFunc([]string{fields.Reason, fields.Comment}, func(text string) bool { return text == "" })
}
