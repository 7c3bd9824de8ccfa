package main

import (
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// No command takes a secret as an argument, where everybody on the machine reads it: secrets come from
// files, credentials and the environment.
//
// Threat CFG-03 (audit log and deployment): PIN on the command line. Defence: no such flag.
func TestAttack_CFG_03_SecretAsArgument(t *testing.T) {
	names := regexp.MustCompile(`(^|-)(pin|password|passphrase|passwd|secret|token|hmac|credential)$`)
	n := 0
	var walk func(c *cobra.Command)
	walk = func(c *cobra.Command) {
		c.Flags().VisitAll(func(f *pflag.Flag) {
			n++
			if f.Value.Type() != "bool" && names.MatchString(f.Name) && !strings.Contains(strings.ToLower(f.Usage), "file") &&
				!strings.Contains(f.Usage, "label") {
				t.Errorf("%s --%s seems to take a secret, want it to name a file: %s", c.CommandPath(), f.Name, f.Usage)
			}
		})

		for _, below := range c.Commands() {
			walk(below)
		}
	}

	walk(root())
	if n < 100 {
		t.Errorf("%d flags were looked at", n)
	}
}
