package local

import (
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"chancery/audit"
	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/database"
	"chancery/cmd/internal/provenance"
	"chancery/cmd/internal/provenance/record"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
)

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
				return fmt.Errorf("the audit log has %d entries, the last is %d", head.Size, head.Size-1)
			}

			records := provenance.In(st)
			_, l, err := records.Entry(c.Context(), entry)
			if err != nil {
				return err
			}
			openings, err := records.Openings(c.Context(), entry)
			if err != nil {
				return err
			}

			values, err := record.OpenPersonal(entry, l, openings)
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

func printPersonal(w io.Writer, entry uint64, l audit.Leaf, values []record.Personal) error {
	var b strings.Builder
	plaintext.Printf(&b, "entry   %d, %s of %s, %s\n", entry, l.Kind, l.Op, l.Time.Format(record.TimeFormat))
	for _, p := range values {
		plaintext.Printf(&b, "%-7s %s\n", p.Name, p.String())
	}
	if len(values) == 0 {
		b.WriteString("it commits to nothing personal\n")
	}
	_, err := io.WriteString(w, b.String())
	return err
}
