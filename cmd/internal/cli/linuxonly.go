package cli

import (
	"runtime"
	"strings"

	"github.com/spf13/cobra"

	"chancery/internal/exit"
)

const (
	onServer = "it needs the server's files or HSMs; run it on the server"
	onLinux  = "it runs only on Linux"
)

// linuxOnly has the commands that the programs for other systems lack, each with the reason.
var linuxOnly = map[string]string{
	"dev": onLinux, "agent": onLinux, "agent-relay": onLinux, "kms-plugin": onLinux, "ceremony rehearse": onLinux,

	"init": onServer, "serve": onServer, "config": onServer, "doctor": onServer, "recover": onServer, "export": onServer,
	"backup settings": onServer, "backup verify": onServer,

	"audit open": onServer, "audit keys": onServer, "audit surplus": onServer, "audit repair": onServer,
	"audit revoke-missing": onServer, "audit adopt": onServer, "audit confirm-no-rollback": onServer,

	"hsm qualify": onServer, "hsm retry-pin": onServer,
	"hsm trust": onServer, "hsm supply-so-pins": onServer, "hsm prepare": onServer, "hsm iam-policy": onServer,
	"hsm init-softhsm": onServer,
}

// addStandIns adds a hidden command for each command of [linuxOnly]. Whatever its arguments, it says where to run the real command.
func addStandIns(root *cobra.Command) {
	for path, reason := range linuxOnly {
		words := strings.Fields(path)
		last := len(words) - 1
		group(root, words[:last]...).AddCommand(&cobra.Command{
			Use: words[last], Short: "Not in this program: " + reason, Hidden: true, DisableFlagParsing: true,
			RunE: func(*cobra.Command, []string) error {
				return exit.Errorf(exit.Usage, "%s is not in the program for %s: %s", path, runtime.GOOS, reason)
			},
		})
	}
}
