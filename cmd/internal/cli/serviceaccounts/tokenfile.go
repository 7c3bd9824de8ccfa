package serviceaccounts

import (
	"fmt"

	"github.com/spf13/cobra"

	"chancery/admin/adminapi"
	"chancery/cmd/internal/cli/command"
	"chancery/internal/plaintext"
	"chancery/internal/safefile/userfile"
)

// deliverToken has a token created, and writes it to a new file, or prints it if out is "".
func deliverToken(c *cobra.Command, out string, asJSON bool, create func() (accountReply, error)) error {
	if err := command.CheckOptional(newTokenFile(out)); err != nil {
		return fmt.Errorf("--out: %w", err)
	}

	reply, err := create()
	if err != nil {
		return err
	}

	one := reply.Value
	if out != "" {
		if err := newTokenFile(out).Write([]byte(one.Token + "\n")); err != nil {
			return fmt.Errorf("the token was created, but cannot be written; replace it (chancery service-account rotate %s): %w",
				plaintext.Visible(one.ID), err)
		}
		return reportToken(c, one, out)
	}

	if asJSON {
		return command.PrintJSON(c.OutOrStdout(), reply.JSON)
	}
	if err := plaintext.Printf(c.OutOrStdout(), "%s\n", one.Token); err != nil {
		return err
	}

	return plaintext.Printf(c.ErrOrStderr(), "%s: token of %s, shown only now, until %s\n", one.ID, one.Name, one.Expires)
}

func reportToken(c *cobra.Command, one adminapi.ServiceAccount, file string) error {
	return plaintext.Printf(c.OutOrStdout(), "%s: token of %s in %s, until %s\n", one.ID, one.Name, file, one.Expires)
}

func newTokenFile(path string) userfile.Output {
	return userfile.Output{Path: path, Mode: userfile.Private}
}
