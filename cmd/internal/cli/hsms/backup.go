package hsms

import (
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"chancery/admin"
	"chancery/api"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/cmd/features"
	"chancery/cmd/internal/cli/approve"
	"chancery/cmd/internal/cli/command"
	"chancery/hsmstore/hsmapi"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
	"chancery/ops/backup"
)

func hsmBackupCommand() *cobra.Command {
	var g approve.Request
	var b backupRequest
	c := &cobra.Command{
		Use: "backup RECIPIENT", Short: "Add, check or remove a backup HSM, and write the manifest of its keys",
		Example: "  chancery hsm backup far --designate\n" +
			"  chancery hsm backup far --wait --out backups\n" +
			"  chancery hsm backup far --verify",
		Long: "RECIPIENT is a backup HSM: a token outside the cluster, listed in hsm.backups. --designate asks the officers to make it\n" +
			"a backup recipient. From then on, every new key is wrapped for it when the key is generated, so it must be reachable\n" +
			"with both PINs at that time.\n\n" +
			"Without --designate, the command asks the officers to wrap the keys that are not backed up yet (exit code 5 while they\n" +
			"decide). If all keys are backed up, it writes the manifest and its proof to --out. Only that backup HSM can use these\n" +
			"two files, so copy them to its site.",
		RunE: command.WithName(func(c *cobra.Command, name string) error {
			if b.designate && b.remove || (b.designate || b.remove) && (b.verify || c.Flags().Changed("out")) {
				return exit.Errorf(exit.Usage, "--designate and --remove cannot be combined with other flags")
			}
			return b.run(c, &g, name)
		}),
	}

	g.Flags(c)
	c.Flags().BoolVar(&b.designate, "designate", false, "ask the officers to make this HSM a backup recipient")
	c.Flags().BoolVar(&b.remove, "remove", false, "ask the officers to stop wrapping keys for this HSM; existing backups are kept")
	c.Flags().BoolVar(&b.verify, "verify", false, "also verify every key on the backup HSM")
	b.out = "."
	command.OutFlag(c, &b.out, "folder for manifest and proof")
	command.CompleteArg(c, recipientNames)
	return command.Needs(c, rbac.ReadBackups, rbac.ManageBackups, rbac.ReadApprovals, rbac.Propose)
}

type backupRequest struct {
	designate, remove, verify bool
	out                       string
}

func (b *backupRequest) run(c *cobra.Command, g *approve.Request, name string) error {
	ctx := c.Context()
	if b.designate {
		p, err := g.API.Get(ctx, hsmapi.ShowBackupCandidate.For(name))
		if err != nil {
			return err
		}

		err = g.Run(c, admin.BackupRecipient, p)
		if g.Ledger != (audit.LedgerID{}) {
			plaintext.Printf(c.ErrOrStderr(),
				"audit log ID  %x\n\nKeep the audit log ID with the officers: a restore from this HSM asks for it.\n",
				g.Ledger)
		}

		return err
	}

	list, err := g.API.Get(ctx, hsmapi.ListBackupHSMs)
	if err != nil {
		return err
	}

	var rec *hsmapi.BackupRecipient
	for i := range list.Recipients {
		if r := &list.Recipients[i]; r.Name == name && !r.Removed {
			rec = r
		}
	}

	if rec == nil {
		return fmt.Errorf("there is no backup recipient %s; designate it first: %s hsm backup %s --designate",
			plaintext.Visible(name), command.Program(), plaintext.ShellQuote(name))
	}
	if b.remove {
		return g.Run(c, admin.RemoveRecipient, admin.RecipientParameters{Name: rec.Name, Serial: rec.Serial})
	}

	if dry, _ := c.Flags().GetBool("dry-run"); !dry {
		if err := os.MkdirAll(b.out, 0o700); err != nil {
			return fmt.Errorf("--out: %w", err)
		}
	}

	if len(rec.Missing) > 0 {
		plaintext.Printf(c.ErrOrStderr(), "%s lacks %s\n", name, strings.Join(rec.Missing, ", "))
		if err := g.Run(c, admin.Backup, admin.BackupParameters{Recipient: name, Serial: rec.Serial}); err != nil {
			return err
		}
	}

	p := command.ProgressOf(c)
	defer p.End()

	// A manifest is of no use while its backup HSM fails, so that is tested again first.
	if b.verify || rec.Failure != "" {
		p.Show("verifying every key on %s", name)
		checks, err := g.API.Post(ctx, hsmapi.VerifyBackup.For(name), api.Empty{})
		if err != nil {
			return err
		}
		if bad := backup.FailedChecks(checks.Keys); len(bad) > 0 {
			return exit.Errorf(exit.Verify, "keys could not be restored: %s", plaintext.Visible(strings.Join(bad, "; ")))
		}
	}

	p.Show("writing the manifest")
	m, err := g.API.Post(ctx, hsmapi.CreateManifest.For(name), api.Empty{})
	if err != nil {
		return err
	}

	p.End()
	opened, err := backup.Open(features.All(), m.Manifest, m.Proof)
	if err != nil {
		return exit.Errorf(exit.Verify, "the server's manifest: %w", err)
	}

	file, err := backup.Save(b.out, m)
	if err != nil {
		return err
	}

	err = plaintext.Printf(c.OutOrStdout(),
		"manifest      %s\n"+
			"proof         %s\n"+
			"keys          %d, for token %s only\n"+
			"sha256        %x\n"+
			"audit log ID  %x\n\n"+
			"Keep the audit log ID separate from these files: a restore asks for it.\n", file,
		strings.TrimSuffix(file, backup.ManifestSuffix)+
			backup.ProofSuffix, len(opened.WrappedKeys), opened.Recipient.Serial, opened.Hash, opened.LedgerID)
	if err != nil {
		return err
	}

	if lacking := opened.MissingIssuerKeys(); len(lacking) > 0 {
		return fmt.Errorf("the manifest lacks %s; activate the offline HSM, and run this again",
			plaintext.Visible(strings.Join(lacking, ", ")))
	}
	return nil
}

func hsmRetireCommand() *cobra.Command {
	var g approve.Request
	c := &cobra.Command{
		Use: "retire --reason TEXT", Short: "Ask the officers to retire this cluster because another has taken over its keys",
		Example: "  chancery hsm retire --reason \"moved to the new cluster\"",
		Long: "Every HSM is fenced permanently: nothing is signed here any more, even after a restart. Do it before the CA\n" +
			"that was restored elsewhere goes into service. The keys stay on the tokens: wipe those with the vendor's tools.",
		Args: command.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if g.Reason == "" {
				return exit.Errorf(exit.Usage, "--reason is needed: it is recorded in the audit log")
			}
			return g.Run(c, admin.RetireCluster, admin.RetireParameters{Reason: g.Reason})
		},
	}

	g.Flags(c)
	return command.Needs(c, rbac.ReadApprovals, rbac.Propose)
}
