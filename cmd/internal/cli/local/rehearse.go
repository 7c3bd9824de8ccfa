package local

import (
	"os"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"chancery/admin/quorum"
	"chancery/cmd/features"
	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/cmdline"
	"chancery/cmd/internal/config"
	"chancery/hsmstore"
	"chancery/internal/exit"
	"chancery/ops/backup"
)

// manifestTest is the test of a manifest on the backup HSM.
type manifestTest struct {
	manifest, ledger, configFile, out string
	maxAge                            time.Duration
	replacements                      command.ReplacementKeys
}

func (t *manifestTest) flags(c *cobra.Command) {
	c.Flags().StringVar(&t.manifest, "manifest", "", "test only this manifest, with its proof beside it; or the newest in this folder")
	command.OutOrStdoutFlag(c, &t.out, "with --manifest: file for the report, .json or text; default standard output")
}

func backupVerifyCommand() *cobra.Command {
	f := recoverFlags{rehearse: true, lifetime: quorum.DefaultLifetime} // it makes no request, but the flags are checked alike
	var t manifestTest
	c := &cobra.Command{
		Use: "verify [FOLDER]… --ledger ID (--key FILE | --manifest FILE)", Short: "Test that the CA could be recovered from a backup",
		Long: "Decrypts and verifies the newest backup in a temporary folder. If the backup HSM in the configuration file is\n" +
			"connected, with its user PIN, it unwraps every key as a session object, signs with it, and discards it. The command\n" +
			"needs no server and no officers, and may run beside a server. Without FOLDER it reads the backups from backup.to.\n" +
			"Exit code 7 if the backup is damaged or too old, or a key cannot be restored.",
		Example: "  chancery backup verify /mnt/backups --ledger 4f2a… --key recovery.key --max-age 36h\n" +
			"  chancery backup verify --manifest manifests --ledger 4f2a… --config site.yaml",
	}

	c.RunE = func(c *cobra.Command, args []string) error {
		switch {
		case t.manifest == "" && c.Flags().Changed("out"):
			return exit.Errorf(exit.Usage, "--out requires --manifest")
		case t.manifest == "":
			return f.checkAndRun(c, args)
		case len(args)+len(f.keyFiles) > 0:
			return exit.Errorf(exit.Usage, "--manifest tests no backup, so it takes neither a FOLDER nor --key")
		}

		t.ledger = f.ledger
		t.configFile = f.at.name(c)
		t.maxAge = f.maxAge
		t.replacements = f.replacementKeys
		return t.run(c)
	}

	f.at.flags(c)
	f.backupFlags(c)
	f.replacementKeys.Flag(c)
	f.logFlag(c)
	cmdline.Duration(c.Flags(), &f.maxAge, "max-age", 0, "exit with code 7 if the backup is older than this")
	t.flags(c)
	return command.NeedsNone(c, "reads a backup, with the recovery key")
}

func (t *manifestTest) run(c *cobra.Command) error {
	if t.manifest == "" || t.configFile == "" {
		return exit.Errorf(exit.Usage, "--manifest FILE and --config FILE are needed")
	}

	if err := command.CheckOptional(backup.ReportFile(t.out)); err != nil {
		return err
	}

	manifestFile, err := newestManifest(t.manifest, t.configFile)
	if err != nil {
		return err
	}

	m, err := backup.Read(features.All(), manifestFile)
	if err != nil {
		return err
	}
	if err := m.CheckLedger(t.ledger); err != nil {
		return err
	}
	if err := t.replacements.Check(m.Replacement); err != nil {
		return err
	}

	cfg, err := config.Load(t.configFile, "")
	if err != nil {
		return err
	}
	cfg.IgnoreAbsentSigner()
	if err := cfg.BorrowSignerUser(config.UserPIN); err != nil {
		return err
	}
	token, err := recipientToken(cfg, m.Recipient.Name)
	if err != nil {
		return err
	}

	p := command.ProgressOf(c)
	p.Show("verifying every key in the backup on the token")
	r, err := backup.Rehearse(c.Context(), token, m, manifestFile)
	p.End()
	if err != nil {
		return err
	}

	command.SetResult(c.Context(), r)
	if err := r.Write(c.OutOrStdout(), t.out); err != nil {
		return err
	}
	if !r.OK {
		return exit.Errorf(exit.Verify, "the backup cannot be fully restored; the report says why")
	}
	if t.maxAge > 0 && time.Since(m.Made).Abs() > t.maxAge {
		return exit.Errorf(exit.Verify, "the manifest is dated %s, not within --max-age %v; check that copies still arrive",
			m.Made.Format(time.RFC3339), t.maxAge)
	}

	return nil
}

// newestManifest returns path, or if that is a folder, the newest manifest there for the first configured token that has a manifest. A
// damaged manifest is not passed over: the rehearsal is there to find it.
func newestManifest(path, configFile string) (string, error) {
	if info, err := os.Stat(path); err != nil || !info.IsDir() {
		return path, nil // reading it says what is wrong
	}

	cfg, err := config.Load(configFile, "")
	if err != nil {
		return "", err
	}

	for _, token := range slices.Concat(cfg.HSM.Backups, cfg.HSM.Members) {
		all, err := backup.List(path, token.Name)
		if err != nil {
			return "", err
		}
		if len(all) > 0 {
			return all[len(all)-1], nil
		}
	}

	return "", exit.Errorf(exit.Verify, "%s holds no manifest for a token that %s names", path, configFile)
}

// recipientToken finds the token of a backup among HSMs and backups of a configuration: by the recipient's name, or the only token.
func recipientToken(cfg *config.Config, name string) (hsmstore.HSMConfig, error) {
	list, err := cfg.Backups()
	if err != nil {
		return hsmstore.HSMConfig{}, err
	}

	if len(cfg.HSM.Members) > 0 {
		hsms, err := cfg.HSMs()
		if err != nil {
			return hsmstore.HSMConfig{}, err
		}
		list = append(list, hsms...)
	}

	for _, m := range list {
		if m.Name == name || len(list) == 1 {
			return m, nil
		}
	}

	return hsmstore.HSMConfig{}, exit.Errorf(exit.Config,
		"config: neither hsm.backups nor hsm.members names %q, the recipient of the backup", name)
}

const ledgerUsage = "ID of the audit log that was backed up, 64 hex digits, from your own records: hsm backup and audit verify show it"
