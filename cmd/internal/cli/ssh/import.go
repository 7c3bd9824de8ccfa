package ssh

import (
	"fmt"
	"io"
	"os"
	"slices"

	"github.com/spf13/cobra"

	"chancery/api/rbac"
	"chancery/cmd/internal/cli/client"
	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/sshclient"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
	"chancery/sshca/krl"
	"chancery/sshca/sshapi"
)

// importedAtOnce keeps a request small, even if each entry has a long key ID or another CA.
const importedAtOnce = 10

// maxKRLFile is in bytes. A list has 8 for each certificate.
const maxKRLFile = 64 << 20

func importCommand() *cobra.Command {
	var r client.Remote
	var reason string
	var plan bool
	c := &cobra.Command{
		Use: "import-krl FILE", Short: "Restore lost revocations from a host's revocation list (KRL)",
		Long: "After a restore, ssh setup --out fails on hosts that have later revocations. FILE is the revoked.krl of such a host.\n" +
			"The file is not signed, and revocations cannot be undone, so take it from a host that you trust, and preview the result\n" +
			"with --plan.",
		Example: "  chancery ssh import-krl revoked.krl --plan\n  chancery ssh import-krl revoked.krl",
		Args:    cobra.ExactArgs(1),
	}

	c.RunE = func(c *cobra.Command, args []string) error {
		list, err := readKRL(args[0])
		if err != nil {
			return exit.With(exit.Usage, err)
		}
		unknown, err := sshclient.Send(r.Send).Unknown(c.Context(), list)
		if err != nil {
			return err
		}

		if len(unknown) == 0 {
			return plaintext.Printf(c.OutOrStdout(), "This CA has all revocations of the list.\n")
		}
		if plan {
			for _, e := range unknown {
				plaintext.Printf(c.OutOrStdout(), "%s: would be revoked\n", e)
			}
			return nil
		}

		for part := range slices.Chunk(unknown, importedAtOnce) {
			body := sshapi.ImportRequest{KRL: krl.Of(part...).Marshal(0), Reason: reason}
			done, err := r.Post(c.Context(), sshapi.ImportKRL, body)
			if err != nil {
				return err
			}
			for _, one := range done.Revocations {
				printRevoked(c, one)
			}
		}

		return nil
	}

	r.Flags(c)
	c.Flags().StringVar(&reason, "reason", "imported from a machine's list", "the reason, for the audit log")
	c.Flags().BoolVar(&plan, "plan", false, "only show what would be revoked")
	return command.Needs(c, rbac.RevokeCertificates)
}

func readKRL(file string) (*krl.List, error) {
	f, err := os.Open(file)
	if err != nil {
		return nil, err
	}
	defer f.Close()

	raw, err := io.ReadAll(io.LimitReader(f, maxKRLFile+1))
	if err != nil {
		return nil, err
	}
	if len(raw) > maxKRLFile {
		return nil, fmt.Errorf("%s has more than %d bytes", file, maxKRLFile)
	}

	list, err := krl.Parse(raw)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	return list, nil
}
