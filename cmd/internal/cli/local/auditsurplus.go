package local

import (
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"chancery/audit/integrity"
	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/cmdline"
	"chancery/cmd/internal/database"
	"chancery/cmd/internal/server"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
)

func auditSurplusCommand() *cobra.Command {
	var at snapshotFlags
	var files, others []string
	var skew time.Duration
	var allowGaps bool
	c := &cobra.Command{
		Use:     "surplus --counts FILE.csv [--counts LATER.csv] [--dir DIR | --config FILE]",
		Short:   "Compare the HSMs' own counts of signatures with the audit log",
		Example: "  chancery audit surplus --counts january.csv --counts february.csv",
		Long: `Compares the signature counts from an HSM, or from its vendor's log, with Chancery's audit log. More signatures than
the audit log accounts for mean that the server was bypassed: exit code 7, and the key is named. Fewer only produce a
note: the counter began later or was reset. Exit code 1 if a key that the token has used could not be compared.

FILE.csv has a header and one line for each key on each token:

  token_serial,key_spki_sha256,count,from,to
  bb93e6a1a6d2a91f,4c1d…64 hex digits,1024,,2026-07-01T12:00:00Z

from and to are times (RFC 3339) between which the HSM made count signatures; an empty from means since
the key was put on the token. With two files, an earlier and a later reading of the same counters, what was
counted between the two is compared. Signatures in flight when a counter was read are allowed for.`,
		Args: command.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if len(files) == 0 || len(files) > 2 {
				return exit.Errorf(exit.Usage, "name one file of counts with --counts, or two: an earlier and a later one")
			}

			cfg, err := at.config(c)
			if err != nil {
				return err
			}

			var read [][]integrity.SignatureCount
			for _, f := range files {
				counts, err := server.ReadCounts(f)
				if err != nil {
					return err
				}
				read = append(read, counts)
			}

			counts := read[len(read)-1]
			var reset []integrity.SignatureCount
			if len(read) == 2 {
				counts, reset = integrity.CountsBetween(read[0], read[1])
				for _, r := range reset {
					plaintext.Printf(c.OutOrStdout(),
						"note: %s line %d: the counter was reset since %s, or is not the same; not compared\n",
						files[1], r.Line, files[0])
				}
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
			tally, err := integrity.ReadTally(c.Context(), st, head.Size)
			if err != nil {
				return err
			}

			journals := server.NewJournals(cfg, others...)
			if err := journals.Read(tally.Lost()); err != nil {
				return err
			}

			gaps, err := showSurplus(c.OutOrStdout(), tally, counts, journals, skew)
			if gaps += len(reset); err == nil && gaps > 0 && !allowGaps {
				return fmt.Errorf("%s could not be compared; --allow-gaps accepts that", cmdline.Count(gaps, "key"))
			}
			return err
		},
	}

	at.flags(c)
	c.Flags().StringArrayVar(&files, "counts", nil, "`FILE` of counts; give it twice for an earlier and a later one")
	c.Flags().StringArrayVar(&others, "journal", nil, "journal of a worker of another node (hsm-NAME.journal); repeatable")
	c.Flags().BoolVar(&allowGaps, "allow-gaps", false, "succeed although some keys could not be compared")
	cmdline.Duration(c.Flags(), &skew, "skew", 5*time.Second, "how far the HSM's clock may be off")
	return command.NeedsNone(c, "reads an HSM's log and the database")
}

// showSurplus returns how many keys it could not compare.
func showSurplus(
	out io.Writer, tally *integrity.Tally, counts []integrity.SignatureCount, journals integrity.WorkerJournals, skew time.Duration,
) (gaps int, err error) {
	surplus := 0
	for _, count := range counts {
		found := tally.Compare(count, journals, skew)
		word := "ok"
		switch {
		case found.Surplus:
			surplus++
			word = "ALARM"
		case found.Gap:
			gaps++
			word = "note"
		case found.Note != "":
			word = "note"
		}

		plaintext.Printf(out, "%s: %s\n", word, found)
	}

	for _, missing := range tally.Uncounted(counts) {
		gaps++
		plaintext.Printf(out, "note: key %s (%x) on token %s has no count; the audit log shows that it was used\n",
			missing.Name, missing.Key, missing.Token)
	}

	if surplus > 0 {
		return gaps, exit.Errorf(exit.Verify, "%d of %d counts show signatures that bypassed the audit log", surplus, len(counts))
	}

	return gaps, nil
}
