package local

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"chancery/audit"
	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/database"
	"chancery/cmd/internal/export"
	"chancery/dbstore/tables"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
)

// personal is the value behind a commitment of an entry.
type personal struct {
	Name        string   `json:"name"`
	Value       []string `json:"value"`                  // one per line; null: it was erased
	RetainUntil string   `json:"retain_until,omitempty"` // day
}

func (p personal) text() string {
	if p.Value == nil {
		return "erased; the commitment stays"
	}

	shown := make([]string, len(p.Value))
	for i, v := range p.Value {
		shown[i] = v
		if strings.ContainsAny(v, ",()\"") || v != visible(v) { // a client wrote it, perhaps to look like several values
			shown[i] = plaintext.Quote(v)
		}
	}

	return fmt.Sprintf("%s (kept until %s)", strings.Join(shown, ", "), p.RetainUntil)
}

// openedAt opens the commitments of an entry as far as possible.
func openedAt(ctx context.Context, st *tables.Store, index uint64, l audit.Leaf) (out []personal, err error) {
	stored := map[audit.Tag]personal{}
	err = st.Openings(ctx, audit.OpeningsAt(index), func(s audit.StoredOpenings) error {
		for _, o := range s.Openings {
			if uses, _ := l.Uses(); s.Index == index && !o.Opens(l) || s.Index != index && !uses.OpenNotes(o.Value) {
				return fmt.Errorf("%w: the stored opening for %s of entry %d does not match its commitment",
					audit.ErrTampered, o.Tag, index)
			}
			stored[o.Tag] = personal{
				Name:        o.Tag.String(),
				Value:       o.Lines(),
				RetainUntil: s.RetainUntil.Format("2006-01-02"),
			}
		}
		return nil
	})

	for _, f := range l.Fields {
		if f.Tag.Committed() {
			p := stored[f.Tag]
			p.Name = f.Tag.String()
			out = append(out, p)
		}
	}

	return out, err
}

func auditOpenCommand() *cobra.Command {
	var at snapshotFlags
	var entry uint64
	var asJSON bool
	c := &cobra.Command{
		Use: "open --entry N", Short: "Show the personal data of an entry of the audit log",
		Example: "  chancery audit open --entry 42",
		Long: "Reads the database, even while the server is running, and shows the values behind the commitments of an\n" +
			"entry: client addresses and the names requested for a certificate. Each is checked against its commitment.",
		Args: command.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if !c.Flags().Changed("entry") {
				return exit.Errorf(exit.Usage, "--entry N is needed; see chancery audit open --help")
			}

			cfg, err := at.config(c)
			if err != nil {
				return err
			}

			st, err := database.OpenSnapshot(c.Context(), cfg)
			if err != nil {
				return err
			}
			defer st.Close()

			head, err := st.Head(c.Context())
			if err != nil {
				return err
			}
			if entry >= head.Size {
				return fmt.Errorf("the ledger has %d entries, the last is %d", head.Size, head.Size-1)
			}

			l, _, err := leafAt(c.Context(), st, entry)
			if err != nil {
				return err
			}

			values, err := openedAt(c.Context(), st, entry, l)
			if err != nil {
				return err
			}
			if asJSON {
				return plaintext.NewJSONEncoder(c.OutOrStdout()).Encode(values)
			}

			return printPersonal(c.OutOrStdout(), entry, l, values)
		},
	}

	at.flags(c)
	c.Flags().Uint64Var(&entry, "entry", 0, "index of the entry")
	c.Flags().BoolVar(&asJSON, "json", false, "print the values as JSON")
	return command.NeedsNone(c, "reads an export or the database")
}

func printPersonal(w io.Writer, entry uint64, l audit.Leaf, values []personal) error {
	var b strings.Builder
	fmt.Fprintf(&b, "entry   %d, %s of %s, %s\n", entry, l.Kind, l.Op, l.Time.Format(export.TimeFormat))
	for _, p := range values {
		fmt.Fprintf(&b, "%-7s %s\n", p.Name, visible(p.text()))
	}
	if len(values) == 0 {
		b.WriteString("it commits to nothing personal\n")
	}
	_, err := io.WriteString(w, b.String())
	return err
}
