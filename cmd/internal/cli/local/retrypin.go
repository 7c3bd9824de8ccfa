package local

import (
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/config"
	"chancery/hsmstore/protocol/pintries"
	"chancery/internal/exit"
)

func hsmRetryPINCommand() *cobra.Command {
	var at snapshotFlags
	c := &cobra.Command{
		Use: "retry-pin NAME", Short: "Let this server try an HSM's PIN again after it was rejected",
		Example: "  chancery hsm retry-pin alpha",
		Long: "A server remembers that an HSM rejected its PIN, and does not log in again however often it is started.\n" +
			"Correct the PIN, run this on each such server, and start it. The command does not contact the HSM.\n" +
			"For a server that is still running, use chancery hsm admit.",
		RunE: func(c *cobra.Command, args []string) error {
			name, err := command.OneName(c, args)
			if err != nil {
				return err
			}

			cfg, err := at.config(c)
			if err != nil {
				return err
			}
			if !slices.ContainsFunc(cfg.HSM.Members, func(m config.MemberConfig) bool { return m.Name == name }) {
				return exit.Errorf(exit.Usage, "hsm.members of %s names no HSM %q", at.name(c), name)
			}
			if err := cfg.BecomeServiceUser(); err != nil {
				return err
			}

			journal := cfg.WorkerJournal(name)
			if !pintries.Failed(journal) {
				_, err = fmt.Fprintf(c.OutOrStdout(), "No rejected PIN is recorded in %s.\n"+
					"If a server withholds the PIN of %s, run this on its machine, or with its journal's volume.\n",
					pintries.Path(journal), name)
				return err
			}
			if err := pintries.Forget(journal); err != nil {
				return err
			}

			_, err = fmt.Fprintf(c.OutOrStdout(), "The next start tries the PIN of %s once.\n", name)
			return err
		},
	}

	at.flags(c)
	command.CompleteArg(c, configuredMembers)
	return command.NeedsNone(c, "removes a file of this machine")
}
