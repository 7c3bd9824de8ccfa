package local

import (
	"cmp"
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"chancery/cmd/internal/cli/command"
	"chancery/hsmstore/hsmconfig"
	"chancery/hsmstore/softhsm"
	"chancery/hsmstore/softhsm/distro"
	"chancery/internal/exit"
)

// hsmInitSoftHSMCommand exists because softhsm2-util takes PINs only from a terminal or as arguments, which every user can see.
func hsmInitSoftHSMCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "init-softhsm LABEL", Short: "Create a SoftHSM token, unless there is one with this label",
		Long:    "Reads the user PIN and the SO PIN from standard input, one on each line. chancery-softhsm-token runs this command.",
		Example: "  cat pin so-pin | chancery hsm init-softhsm ca-alpha",
		RunE: command.WithName(func(c *cobra.Command, label string) error {
			var pin, soPIN string
			if _, err := fmt.Fscanf(c.InOrStdin(), "%s\n%s\n", &pin, &soPIN); err != nil {
				return exit.Errorf(exit.Usage, "standard input must have the user PIN and the SO PIN, one on each line")
			}

			module, installed := distro.Module()
			if !installed {
				return fmt.Errorf("SoftHSM is not installed; run %s", distro.InstallCommands)
			}

			token := hsmconfig.HSM{
				Name:   "softhsm",
				Module: module,
				PIN:    func() (string, error) { return pin, nil },
				SOPIN:  func() (string, error) { return soPIN, nil },
				Env:    []string{"SOFTHSM2_CONF=" + cmp.Or(os.Getenv("SOFTHSM2_CONF"), distro.Config())},
			}
			return softhsm.InitToken(c.Context(), token, label)
		}),
	}

	command.CompleteArg(c, command.NoWords)
	return command.NeedsNone(c, "creates a token on this machine")
}
