package ssh

import (
	"cmp"
	"strings"

	"github.com/spf13/cobra"

	"chancery/admin"
	"chancery/api/rbac"
	"chancery/cmd/internal/cli/approve"
	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/cli/policies"
	"chancery/feature/connect"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
	"chancery/ops/opsapi"
	"chancery/sshca"
)

type creation struct {
	approve.Request
	options         sshca.Outline
	file, algorithm string
}

func createCommand() *cobra.Command {
	var o creation
	c := &cobra.Command{
		Use: "create [NAME]", Short: "Ask the officers for an SSH CA and its keys, in one request", Args: cobra.MaximumNArgs(1),
		Long: "With --users, the listed users log in under their own names. With --hosts, invited hosts get certificates for the\n" +
			"listed names. For other roles, define the CA in a file. The CA is named default unless you give a NAME. It replaces any\n" +
			"SSH CA of that name, and keeps that CA's keys.",
		RunE: o.run,
	}

	o.CallerFlags(c)
	f := c.Flags()
	f.StringArrayVar(&o.options.Users, "users", nil, "`REQUESTERS` with commas, like officer:* or group:staff")
	f.StringVar(&o.options.Domain, "domain", "", "the `DOMAIN` of users whose single sign-on name is an email address; "+
		"their login name is the part before the @")
	f.StringArrayVar(&o.options.Hosts, "hosts", nil, "`RULES` for the hosts' names, with commas: a domain, a network or a pattern")
	f.StringVar(&o.algorithm, "algorithm", "", "algorithm of new keys: P-256 (default), P-384, P-521, RSA-3072 or RSA-4096")
	f.StringVarP(&o.file, "file", "f", "", "`FILE` with the whole CA, in JSON or YAML")
	return command.Needs(c, rbac.ReadApprovals, rbac.Propose)
}

func (o *creation) run(c *cobra.Command, args []string) error {
	name := cmp.Or(strings.Join(args, ""), sshca.DefaultName)
	document, err := o.document(c)
	if err != nil {
		return exit.With(exit.Usage, err)
	}
	if _, err := sshca.Read(name, document); err != nil {
		return exit.Errorf(exit.Usage, "SSH CA %s: %w", name, err)
	}

	options := connect.Options{Name: name, Use: sshca.Use, Provisioner: document, Algorithm: o.algorithm}
	p, err := o.API.Post(c.Context(), opsapi.PlanConnection, options)
	if err != nil {
		return err
	}
	if p.IsFulfilled() {
		plaintext.Printf(c.ErrOrStderr(), "Nothing to do: SSH CA %s is in force like this.\n", name)
		return nil
	}

	err = o.Run(c, admin.ConnectProgram, p)
	if (err == nil || exit.Code(err) == exit.Pending) && !o.JSON {
		plaintext.Printf(c.OutOrStdout(), "Once it is in force, this prints the lines for sshd and ssh:\n\n  %s ssh setup --ca %s\n\n",
			command.Program(), plaintext.Verbatim(plaintext.ShellQuote(name)))
	}

	return err
}

func (o *creation) document(c *cobra.Command) ([]byte, error) {
	byFlags := c.Flags().Changed("users") || c.Flags().Changed("hosts") || c.Flags().Changed("domain")
	if byFlags == (o.file != "") {
		return nil, exit.Errorf(exit.Usage,
			"give --users, --hosts or both, like --users 'officer:*' --hosts example.internal; or only --file")
	}
	if byFlags {
		return o.options.Document()
	}
	return command.ReadDocument(o.file)
}

func retireCommand() *cobra.Command {
	return policies.Kind{Name: sshca.PolicyKind, Noun: "SSH CA"}.Retire(&cobra.Command{
		Use: "retire NAME", Short: "Ask the officers to deactivate an SSH CA",
		Long:    "Nobody can then get or renew its certificates. They stay valid and can be revoked, and its keys stay.",
		Example: "  chancery ssh retire lab --reason \"closed\"",
	})
}
