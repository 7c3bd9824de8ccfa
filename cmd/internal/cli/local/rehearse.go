package local

import (
	"os"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"chancery/cmd/features"
	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/cmdline"
	"chancery/cmd/internal/config"
	"chancery/hsmstore"
	"chancery/internal/exit"
	"chancery/ops/backup"
)

func hsmRehearseCommand() *cobra.Command {
	var manifestFile, ledger, configFile, out string
	var maxAge time.Duration
	var replacements command.ReplacementKeys
	c := &cobra.Command{
		Use:     "rehearse --manifest FILE --ledger ID --config BACKUP-SITE.yaml",
		Short:   "Prove that a backup can be restored, without a server",
		Example: "  chancery hsm rehearse --manifest backups --ledger 4f2a… --config site.yaml",
		Long: "Verifies the manifest and its proof offline. The backup HSM (in hsm.backups or hsm.members of the configuration file)\n" +
			"then unwraps every key as a session object, signs a challenge with it, and discards it. The command also checks that no\n" +
			"key has weaker attributes than before. Needs the token's user PIN only. Exit code 7 if a key cannot be restored.",
		Args: command.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if manifestFile == "" || configFile == "" {
				return exit.Errorf(exit.Usage, "--manifest FILE and --config FILE are needed")
			}

			manifestFile, err := newestManifest(manifestFile, configFile)
			if err != nil {
				return err
			}

			m, err := backup.Read(features.All(), manifestFile)
			if err != nil {
				return err
			}
			if err := m.CheckLedger(ledger); err != nil {
				return err
			}
			if err := replacements.Check(m.Replacement); err != nil {
				return err
			}

			cfg, err := config.Load(configFile, "")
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

			if err := r.Write(c.OutOrStdout(), out); err != nil {
				return err
			}
			if !r.OK {
				return exit.Errorf(exit.Verify, "the backup cannot be fully restored; the report says why")
			}
			if maxAge > 0 && time.Since(m.Made).Abs() > maxAge {
				return exit.Errorf(exit.Verify, "the manifest is dated %s, not within --max-age %v; check that copies still arrive",
					m.Made.Format(time.RFC3339), maxAge)
			}

			return nil
		},
	}

	c.Flags().StringVar(&manifestFile, "manifest", "", "the manifest, with its proof beside it; or a folder, to use its newest manifest")
	cmdline.Duration(c.Flags(), &maxAge, "max-age", 0, "exit with code 7 if the manifest is older than this")
	c.Flags().StringVar(&ledger, "ledger", "", ledgerUsage)
	replacements.Flag(c)
	c.Flags().StringVar(&configFile, "config", "", "configuration file that names the backup HSM")
	command.OutOrStdoutFlag(c, &out, "write the report to this file: .json, or text for any other name; default standard output")
	return command.NeedsNone(c, "tries a backup on tokens of its own")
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
