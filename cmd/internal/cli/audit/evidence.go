package audit

import (
	"errors"
	"io"
	"time"

	"github.com/spf13/cobra"

	"chancery/api"
	"chancery/api/rbac"
	"chancery/audit/activity"
	"chancery/cmd/internal/cli/command"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
	"chancery/internal/safefile/userfile"
	"chancery/ops/audittask"
)

func evidenceCommand(local Local) *cobra.Command {
	var at sourceFlags
	var out string
	var asJSON bool
	order := api.AuditOrder{Kind: api.AuditEvidence}

	c := &cobra.Command{
		Use:   "evidence (--from DATE [--to DATE] | --period PERIOD) --out FILE.zip",
		Short: "Write the audit evidence for a period to one file",
		Example: "  chancery audit evidence --from 2026-12-01 --to 2026-12-31 --out december.zip\n" +
			"  chancery audit evidence --period 2026-Q4 --seed \"chosen by the auditor\" --out q4.zip",
		Long: "Writes a zip file with a report to print, tables for a spreadsheet, and the audit log from which they are derived: each\n" +
			"key's signatures and whether all are accounted for, incidents, the signers' reports, policies, signing limits,\n" +
			"certificates, revocations, roles, votes, ceremonies, keys, HSMs, witnesses, and a sample of certificates that were\n" +
			"linted again. chancery-verify recomputes everything, offline. Days are in UTC, and the first and last day\n" +
			"are included. Exit code 7 if the log does not verify.",
		Args: command.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if out == "" {
				return exit.Errorf(exit.Usage, "--out FILE.zip is needed; see chancery audit evidence --help")
			}

			order, err := audittask.Complete(order, time.Now())
			if err != nil {
				return exit.With(exit.Usage, err)
			}

			result, err := writeEvidence(c, &at, order, out)
			if err != nil {
				return err
			}

			noteWhatIsMissing(c, result.Export)
			if asJSON {
				return plaintext.PrintJSON(c.OutOrStdout(), result.Evidence)
			}
			return showEvidence(c.OutOrStdout(), out, order, result.Evidence)
		},
	}

	at.flags(c, local)
	command.OutFlag(c, &out, "new zip file to write")
	c.Flags().StringVar(&order.From, "from", "", "first `DATE`, as 2026-12-01")
	c.Flags().StringVar(&order.To, "to", "", "last `DATE`; default today")
	c.Flags().StringVar(&order.Period, "period", "", "`PERIOD` instead of dates: last-month, last-year, 90d, 2026-12, 2026-Q4 and the like")
	c.Flags().StringVar(&order.Seed, "seed", "", "any `TEXT`, from which the sample of certificates is derived; default: random")
	c.Flags().BoolVar(&order.PersonalData, "with-personal-data", false, "include the addresses of clients, and subjects of certificates")
	c.Flags().BoolVar(&asJSON, "json", false, "print the summary as JSON")
	command.CompleteFlag(c, "period", command.FixedWords(activity.Presets...))
	return command.Needs(c, rbac.ReadAuditLog)
}

// writeEvidence writes the file, which appears under its name only when it is whole.
func writeEvidence(c *cobra.Command, at *sourceFlags, order api.AuditOrder, out string) (api.AuditResult, error) {
	file := userfile.Output{Path: out} // earlier evidence is never replaced
	if order.PersonalData {
		file.Mode = userfile.Private
	}
	if err := file.Check(); err != nil {
		return api.AuditResult{}, err
	}

	log, err := at.open(c)
	if err != nil {
		return api.AuditResult{}, err
	}

	p := command.ProgressOf(c)
	defer p.End()

	var result api.AuditResult
	err = file.Stream(func(w io.Writer) error {
		result, err = log.Write(c.Context(), order, w, ShowSteps(p))
		return err
	})
	if err != nil {
		return api.AuditResult{}, err
	}

	if result.Evidence == nil || result.Export == nil {
		return api.AuditResult{}, errNoSummary
	}
	return result, nil
}

var errNoSummary = errors.New("the server's answer has no summary")

func showEvidence(w io.Writer, file string, order api.AuditOrder, e *api.EvidenceSummary) error {
	plaintext.Printf(w, "period       %s to %s\n", order.From, order.To)
	plaintext.Printf(w, "signatures   %s\n", e.Verdict)
	for _, k := range e.Keys {
		for _, gap := range k.Gaps {
			plaintext.Printf(w, "             %s: %s\n", k.Name, gap.Text)
		}
	}

	if e.Incidents > 0 {
		plaintext.Printf(w, "incidents    %d; the report lists them first\n", e.Incidents)
	}
	plaintext.Printf(w, "certificates %d issued, %d revoked (SSH included); %d linted again, %d with findings\n",
		e.Certificates, e.Revocations, e.Sampled, e.Findings)
	if e.NoSignerReport {
		plaintext.Printf(w, "note         no signer checked this period, so only the server says that every key use was recorded\n")
	}
	if e.Misdated > 0 {
		plaintext.Printf(w, "note         %d entries are counted whose dates are outside the period, as when a clock was wrong\n",
			e.Misdated)
	}

	return plaintext.Printf(w, "written      %s; verify it with chancery-verify, and begin with report.html in it\n", file)
}
