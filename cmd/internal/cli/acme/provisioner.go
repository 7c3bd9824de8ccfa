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

	cmdline.Lacks(c, "create", "chancery connect NAME --for acme creates one, and so does chancery policy edit provisioner NAME")
	c.AddCommand(provisionerList(), show, retire)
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

func printProvisioners(w io.Writer, list []adminapi.Policy) {
	client.Row(w, "NAME", "PROFILE", "NAMES", "ACCOUNTS", "DIRECTORY")
	for _, one := range list {
		var p acme.Provisioner
		if json.Unmarshal(one.Document, &p) != nil { // a newer version has written it
			client.Row(w, one.Name, "", "", "", "")
			continue
		}

		names := cmp.Or(strings.Join(p.Names.Permit, ", "), "any")
		if p.Names.PrivateOnly {
			names += ", if private"
		}
		if len(p.Names.Deny) > 0 {
			names += ", but not " + strings.Join(p.Names.Deny, ", ")
		}

		accounts := "anyone"
		if p.ExternalAccount {
			accounts = "need a key"
		}

		client.Row(w, one.Name, cmp.Or(p.Profile, "tls-server"), names, accounts, acme.DirectoryURL("", one.Name))
	}
}
