package local

import (
	"io"
	"slices"

	"github.com/spf13/cobra"

	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/config"
	"chancery/hsmstore/hsmconfig"
	"chancery/hsmstore/protocol/pintries"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
)

func hsmRetryPINCommand() *cobra.Command {
	var at snapshotFlags
	c := &cobra.Command{
		Use: "retry-pin NAME", Short: "Let this server try an HSM's PIN again after it was rejected",
		Example: "  chancery hsm retry-pin alpha",
		Long: "A server remembers that an HSM rejected its PIN, and does not log in again however often it is started.\n" +
			"Correct the PIN, run this on each affected server, and start it. The command does not contact the HSM.\n" +
			"For a server that is still running, use chancery hsm admit. The signer also remembers SO PINs and the PINs of\n" +
			"backup HSMs, and forgets a rejection only when root runs this command.",
		RunE: func(c *cobra.Command, args []string) error {
			name, err := command.OneName(c, args)
			if err != nil {
				return err
			}
			cfg, err := at.config(c)
			if err != nil {
				return err
			}

			journals := journalsNamed(cfg, name)
			if len(journals) == 0 {
				return exit.Errorf(exit.Usage, "hsm.members of %s names no HSM %q", at.name(c), name)
			}
			if err := cfg.BecomeOperator(); err != nil {
				return err
			}

			return retryPIN(c.OutOrStdout(), cfg.Signer(), name, journals)
		},
	}

	at.flags(c)
	command.CompleteArg(c, configuredHSMs)
	return command.NeedsNone(c, "removes a file of this machine")
}

// journalsNamed returns the journals beside which the logins to a token are recorded.
func journalsNamed(cfg *config.Config, name string) (journals []string) {
	isNamed := func(m config.HSMConfig) bool { return m.Name == name }
	if slices.ContainsFunc(cfg.HSM.Members, isNamed) {
		journals = append(journals, cfg.WorkerJournal(name))
	}
	if slices.ContainsFunc(cfg.HSM.Backups, isNamed) {
		journals = append(journals, cfg.BackupJournal(name))
	}
	return journals
}

func retryPIN(out io.Writer, signer *hsmconfig.Signer, name string, journals []string) error {
	failed := slices.DeleteFunc(slices.Clone(journals), func(journal string) bool { return !hasFailedLogin(signer, journal) })
	if len(failed) == 0 {
		return plaintext.Printf(out, "No rejected PIN is recorded in %s.\n"+
			"If a server withholds the PIN of %s, run this on its machine, or with its journal's volume.\n",
			pintries.Path(journals[0]), name)
	}

	for _, journal := range failed {
		if err := signer.AsItsUser(func() error { return pintries.Forget(journal) }); err != nil {
			return err
		}
	}

	return plaintext.Printf(out, "The signer tries each PIN of %s once more. If the HSM is fenced: chancery hsm admit %[1]s\n", name)
}

// hasFailedLogin reports whether a failed login of a token's user or SO is recorded. A signer's records are for its own user to read.
func hasFailedLogin(signer *hsmconfig.Signer, journal string) (failed bool) {
	if signer.IsRemote() {
		return false
	}

	_ = signer.AsItsUser(func() error {
		failed = pintries.Failed(journal) || pintries.Failed(pintries.OfSO(journal))
		return nil
	})
	return failed
}
