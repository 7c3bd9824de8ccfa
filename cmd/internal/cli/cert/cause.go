package cert

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"chancery/ca"
	"chancery/cmd/internal/cli/command"
	"chancery/internal/exit"
)

// spellCause returns a cause as RFC 5280 spells it. Any other text is returned as it is.
func spellCause(text string) (cause string, known bool) {
	joined := strings.NewReplacer("-", "", "_", "", " ", "").Replace(text)
	for reason := ca.Unspecified; reason <= ca.PrivilegeWithdrawn; reason++ {
		if strings.EqualFold(joined, reason.String()) {
			return reason.String(), true
		}
	}
	return text, false
}

// readCause checks --cause. It refuses a --reason that was probably meant as the cause.
func (v *revoker) readCause(c *cobra.Command) error {
	var known bool
	if v.reason, known = spellCause(v.reason); !known {
		return fmt.Errorf("--cause must be one of %s; for your own words, use --reason", strings.Join(causes, ", "))
	}

	flag := c.Flags().Lookup("cause") // cert hold has none
	if flag == nil || !c.Flags().Changed("reason") {
		return nil
	}

	if !flag.Changed {
		return v.askForCause(c)
	}
	if spelled, isCause := spellCause(v.comment); isCause && spelled != v.reason {
		return exit.Errorf(exit.Usage, "--cause is %s, but --reason names the cause %s; specify one cause", v.reason, spelled)
	}
	return nil
}

// askForCause gets the cause for a text that may have been meant as one. Taken as a mere comment, "suspend" would revoke permanently, and
// "key leaked" would leave the key unblocked.
func (v *revoker) askForCause(c *cobra.Command) error {
	const choices = "keyCompromise if the key may have leaked, certificateHold to suspend it, " +
		"superseded, cessationOfOperation or unspecified"

	if command.AtTerminal(c.InOrStdin()) && !v.yes {
		answer := command.Ask(c, "Which cause should the CRL state: "+choices+"?")
		if cause, known := spellCause(answer); known {
			v.reason = cause
			return nil
		}
	}
	return exit.Errorf(exit.Failure, "nothing was revoked; --reason is your text for the audit log, so add the cause for the CRL with "+
		"--cause: %s", choices)
}

var causes = []string{
	"keyCompromise", "affiliationChanged", "superseded", "cessationOfOperation", "certificateHold", "privilegeWithdrawn", "unspecified",
}
