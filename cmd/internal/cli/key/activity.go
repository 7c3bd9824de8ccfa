package key

import (
	"cmp"
	"encoding/csv"
	"fmt"
	"io"
	"net/url"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"chancery/audit/activity"
	"chancery/cmd/internal/cli/client"
	"chancery/cmd/internal/cmdline"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
	"chancery/ops/opsapi"
)

// Activity asks who has used a key, for what and how often.
type Activity struct {
	client.View
	Period, From, To string // see [activity.ParsePeriod]
	CSV              bool
}

// Show prints the report for a key.
func (a *Activity) Show(c *cobra.Command, name string) error {
	if a.CSV && a.JSON {
		return exit.Errorf(exit.Usage, "give --csv or --json, not both")
	}
	if _, err := activity.ParsePeriod(a.Period, a.From, a.To, time.Now()); err != nil {
		return exit.With(exit.Usage, err)
	}

	query := url.Values{}
	for parameter, value := range map[string]string{"period": a.Period, "from": a.From, "to": a.To} {
		if value != "" {
			query.Set(parameter, value)
		}
	}

	reply, err := a.API.GetReply(c.Context(), opsapi.ShowKeyActivity.For(name).Where(query))
	if err != nil {
		return withTenantHint(err)
	}

	r := reply.Value
	if a.CSV {
		err = WriteUses(c.OutOrStdout(), r.Uses)
	} else {
		err = a.Print(c, reply, printUses)
	}

	if r.Uncounted > 0 {
		return cmp.Or(err, fmt.Errorf("this is incomplete: the server has %d entries of the audit log left to count", r.Uncounted))
	}

	return err
}

func cells(u activity.Use) []string {
	return []string{plaintext.Visible(u.Requester), plaintext.Visible(u.Action), strconv.FormatUint(u.Count, 10),
		u.First.Format(time.RFC3339), u.Last.Format(time.RFC3339)}
}

var useTable = cmdline.Table[activity.Use]{
	cmdline.Text("REQUESTER", func(u activity.Use) string { return cmdline.Requester(u.Requester) }),
	cmdline.Text("ACTION", func(u activity.Use) string { return u.Action }),
	cmdline.Number("USES", func(u activity.Use) uint64 { return u.Count }),
	cmdline.Time("FIRST", "", func(u activity.Use) time.Time { return u.First }),
	cmdline.Time("LAST", "", func(u activity.Use) time.Time { return u.Last }),
}

func printUses(w io.Writer, r activity.Report) {
	if len(r.Uses) > 0 {
		useTable.Print(w, r.Uses)
	}
	plaintext.Printf(w, "%s from %s to %s\n", cmdline.Count(int(r.Total), "use"), r.From, r.To)
}

// WriteUses prints uses as CSV.
func WriteUses(w io.Writer, uses []activity.Use) error {
	rows := [][]string{{"requester", "action", "uses", "first", "last"}}
	for _, u := range uses {
		row := cells(u)
		for i := range row {
			row[i] = plaintext.Cell(row[i])
		}
		rows = append(rows, row)
	}
	return csv.NewWriter(w).WriteAll(rows)
}

// withTenantHint adds where the uses of a tenant key are, if the server knows no such key of the officers.
func withTenantHint(err error) error {
	if !client.IsNotFound(err) {
		return err
	}
	return fmt.Errorf("%w. For a tenant key, use chancery encryption tenant show NAME", err)
}
