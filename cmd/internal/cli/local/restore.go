package local

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"chancery/cmd/features"
	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/recovery"
	"chancery/internal/exit"
	"chancery/ops/backup"
)

func fromManifestCommand() *cobra.Command {
	var r restoreFlags
	var replacements command.ReplacementKeys
	c := &cobra.Command{
		Use:   "from-manifest --manifest FILE --ledger ID (--request FILE | --config NEW.yaml --warrant FILE)",
		Short: "Restore the keys of a backup into a new installation, with a new audit log",
		Example: "  chancery recover from-manifest --manifest manifest.json --ledger 4f2a… --request restore.json\n" +
			"  chancery recover from-manifest --manifest manifest.json --ledger 4f2a… --config new.yaml --warrant restore.json",
		Long: "First --request FILE writes the request for the old CA's officers; a quorum of them signs it without a server: chancery\n" +
			"approve sign --file FILE --officer NAME --officer-key FILE. Then --warrant FILE performs the restore. The configuration\n" +
			"file must name an empty database, and the backup HSM as the only HSM. A new audit log begins whose entry 0 names the\n" +
			"last checkpoint of the old one; the keys are unwrapped and verified; the CAs keep their certificates; their CRLs\n" +
			"continue in a new number range and list everything on the old CRLs. Retire the old cluster first if it still runs:\n" +
			"chancery hsm retire. If interrupted, start again with an empty database and journal. If only the HSMs are lost, keep\n" +
			"the database: chancery recover replace-hsms.",
		Args: command.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if r.manifest == "" || (r.request == "") == (r.signedApproval == "") || r.signedApproval != "" && r.files.Config == "" {
				return exit.Errorf(exit.Usage, "give --manifest FILE, and either --request FILE, or --config FILE and --warrant FILE")
			}

			m, err := backup.Read(features.All(), r.manifest)
			if err != nil {
				return err
			}
			if err := m.CheckLedger(r.ledger); err != nil {
				return err
			}

			if err := replacements.Check(m.Replacement); err != nil {
				return err
			}
			if err := r.checkAge(m, time.Now()); err != nil {
				return err
			}

			if err := r.begin(c); err != nil {
				return err
			}
			if r.request != "" {
				return r.plan(m)
			}

			return r.apply(c.Context(), m)
		},
	}

	c.Flags().StringVar(&r.manifest, "manifest", "", "the manifest; its proof must be in the same folder")
	c.Flags().StringVar(&r.ledger, "ledger", "", ledgerUsage)
	replacements.Flag(c)
	c.Flags().BoolVar(&r.oldOK, "old-manifest-ok", false, "accept a manifest that is older than two days")
	c.Flags().StringVar(&r.files.Config, "config", "", "configuration file of the new CA")
	c.Flags().StringVar(&r.files.AdminToken, "admin-token", "admin.token",
		"`FILE` for the new admin token (0600); an existing one is reused")
	r.flags(c)
	return command.NeedsNone(c, "begins an audit log, with a signed approval")
}

// restoreFlags are the flags of chancery recover from-manifest.
type restoreFlags struct {
	requestFiles
	manifest, ledger string
	files            recovery.Files
	oldOK            bool
}

// checkAge refuses an old manifest unless the user has confirmed it.
func (r *restoreFlags) checkAge(m *backup.Manifest, now time.Time) error {
	if age := now.Sub(m.Made); age > recovery.OldManifest && !r.oldOK {
		return exit.Errorf(exit.Usage,
			"the manifest is %s old: it lacks later revocations. Use a newer one, or pass --old-manifest-ok", age.Round(time.Hour))
	}
	return nil
}

func (r *restoreFlags) plan(m *backup.Manifest) error {
	plan, err := recovery.PlanRestore(m, r.lifetime)
	if err != nil {
		return err
	}
	if err := r.save(plan.Request); err != nil {
		return err
	}
	return r.print(formatRestorePlan(plan.Restore, r.howToSign(plan.Request)))
}

func (r *restoreFlags) apply(ctx context.Context, m *backup.Manifest) error {
	restored, err := recovery.ApplyRestore(ctx, r.env, m, r.approval, r.files)
	if err != nil {
		return err
	}
	return r.print(formatRestored(restored))
}
