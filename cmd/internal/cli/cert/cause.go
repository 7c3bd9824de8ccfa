package cert

import (
	"regexp"
	"strings"

	"github.com/spf13/cobra"

	"chancery/ca"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
)

// spellCause returns a cause as RFC 5280 spells it. Any other text is returned as it is, for the server to refuse.
func spellCause(text string) (cause string, known bool) {
	joined := strings.NewReplacer("-", "", "_", "", " ", "").Replace(text)
	for reason := ca.Unspecified; reason <= ca.PrivilegeWithdrawn; reason++ {
		if strings.EqualFold(joined, reason.String()) {
			return reason.String(), true
		}
	}
	return text, false
}

// likeCause matches a text that is probably meant as a cause. As a mere comment, it would turn a hold into a permanent revocation, or
// leave a compromised key unblocked.
var likeCause = regexp.MustCompile(`(?i)compromi|\bhold\b|^\d+$|^(key|certificate|supers|affil|cessat|privil|unspec|removefrom)\S*$`)

// readCause decides between the two meanings of --reason. It was released as the name of --cause, and keeps that meaning if it spells a
// cause and --cause is absent. Otherwise it is a text for the audit log, as in every other command.
func (v *revoker) readCause(c *cobra.Command) error {
	v.reason, _ = spellCause(v.reason)

	cause := c.Flags().Lookup("cause") // cert hold has none
	if cause == nil || cause.Changed || !c.Flags().Changed("reason") || v.looked {
		return nil
	}

	if spelled, known := spellCause(v.comment); known {
		v.reason = spelled
		v.comment = ""
		return nil
	}
	if text := strings.TrimSpace(v.comment); text == "" || likeCause.MatchString(text) {
		return exit.Errorf(exit.Usage, "--reason %q is only a text for the audit log; say with --cause what clients are told: %s",
			v.comment, strings.Join(causes, ", "))
	}

	return plaintext.Printf(c.ErrOrStderr(),
		"note: without --cause, the CRL states no cause. If the key has leaked, repeat the command with --cause keyCompromise.\n")
}

var causes = []string{
	"keyCompromise", "affiliationChanged", "superseded", "cessationOfOperation", "certificateHold", "privilegeWithdrawn", "unspecified",
}
