package acme

import (
	"cmp"
	"encoding/json/v2"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"chancery/acme"
	"chancery/admin/adminapi"
	"chancery/api/rbac"
	"chancery/cmd/internal/cli/client"
	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/cli/policies"
	"chancery/cmd/internal/cmdline"
)

var provisioners = policies.Kind{Name: acme.PolicyKind, Noun: "provisioner"}

func provisionerCommand() *cobra.Command {
	c := &cobra.Command{Use: "provisioner", Short: "Manage provisioners: the ACME directories, each with its own rules"}
	show := provisioners.Show(&cobra.Command{
		Use: "show NAME", Short: "Print a provisioner as JSON, for chancery apply", Example: "  chancery acme provisioner show default",
	})
	retire := provisioners.Retire(&cobra.Command{
		Use: "retire NAME", Short: "Ask the officers to deactivate a provisioner",
		Long:    "The certificates that it has issued stay valid.",
		Example: "  chancery acme provisioner retire lab --reason \"closed\"",
	})

	closing := provisioners.Switch(&cobra.Command{
		Use: "close NAME", Short: "Ask the officers to close a provisioner to new accounts and all orders",
		Long:    "The request lists the certificates that could no longer be renewed. Accounts can still revoke their certificates.",
		Example: "  chancery acme provisioner close default",
	}, "closed", true)
	opening := provisioners.Switch(&cobra.Command{
		Use: "open NAME", Short: "Ask the officers to reopen a closed provisioner", Example: "  chancery acme provisioner open default",
	}, "closed", false)

	cmdline.Lacks(c, "create", "chancery connect NAME --for acme creates one, and so does chancery policy edit provisioner NAME")
	c.AddCommand(provisionerList(), show, closing, opening, retire)
	return c
}

func provisionerList() *cobra.Command {
	var v client.View
	c := &cobra.Command{
		Use: "list", Short: "List the provisioners, with their directories", Args: command.NoArgs,
		Example: "  chancery acme provisioner list",
	}
	c.RunE = func(c *cobra.Command, _ []string) error {
		inForce, err := provisioners.InForce(c.Context(), &v.API)
		if err != nil {
			return err
		}

		list := adminapi.PolicyList{Policies: append([]adminapi.Policy{}, inForce...)}
		return v.PrintItem(c, list, func(w io.Writer) { printProvisioners(w, inForce) })
	}

	v.Flags(c)
	return command.Needs(c, rbac.ReadPolicies)
}

// provisionerRow has no values but the name if a newer version has written the provisioner.
type provisionerRow struct{ name, profile, names, accounts, directory string }

var provisionerTable = cmdline.Table[provisionerRow]{
	cmdline.ID("NAME", func(r provisionerRow) string { return r.name }),
	cmdline.Text("PROFILE", func(r provisionerRow) string { return r.profile }).Minor(),
	cmdline.Text("NAMES", func(r provisionerRow) string { return r.names }),
	cmdline.Text("ACCOUNTS", func(r provisionerRow) string { return r.accounts }),
	cmdline.Text("DIRECTORY", func(r provisionerRow) string { return r.directory }),
}

func printProvisioners(w io.Writer, list []adminapi.Policy) {
	var rows []provisionerRow
	for _, one := range list {
		rows = append(rows, rowOfProvisioner(one))
	}
	provisionerTable.Print(w, rows)
}

func rowOfProvisioner(policy adminapi.Policy) provisionerRow {
	row := provisionerRow{name: policy.Name}
	var p acme.Provisioner
	if json.Unmarshal(policy.Document, &p) != nil {
		return row
	}

	row.profile = cmp.Or(p.Profile, "tls-server")
	row.directory = acme.DirectoryURL("", policy.Name)

	row.names = cmp.Or(strings.Join(p.Names.Permit, ", "), "any")
	if p.Names.PrivateOnly {
		row.names += ", if private"
	}
	if len(p.Names.Deny) > 0 {
		row.names += ", but not " + strings.Join(p.Names.Deny, ", ")
	}
	if p.IsExclusive() {
		row.names += ", exclusively"
	}

	switch {
	case p.Closed:
		row.accounts = "closed"
	case p.ExternalAccount:
		row.accounts = "need a key"
	default:
		row.accounts = "anyone"
	}
	return row
}
