package acme

import (
	"cmp"
	"encoding/json/v2"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"chancery/acme"
	"chancery/acme/validation"
	"chancery/admin/adminapi"
	"chancery/api/rbac"
	"chancery/cmd/internal/cli/approve"
	"chancery/cmd/internal/cli/client"
	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/cli/policies"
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

	c.AddCommand(provisionerCreate(), provisionerList(), show, retire)
	return c
}

// provisionerCreation is a request for a provisioner, from flags or from a file.
type provisionerCreation struct {
	approve.Request
	settings   acme.Provisioner
	challenges []string
	file       string
}

func provisionerCreate() *cobra.Command {
	var o provisionerCreation
	c := &cobra.Command{
		Use: "create NAME", Short: "Ask the officers for a new provisioner",
		Long: "Its clients use the directory /acme/NAME/directory. For groups, limits and the other settings, define the provisioner\n" +
			"in a file (docs/certificates/acme.md).",
		RunE: o.run,
	}

	o.Flags(c)
	f := c.Flags()
	f.StringSliceVar(&o.settings.Names.Permit, "permit", nil, "the only domains and networks that clients may order; default: any")
	f.StringSliceVar(&o.settings.Names.Deny, "deny", nil, "domains and networks that clients may not order")
	f.StringVar(&o.settings.Profile, "profile", "", "the certificate profile; default tls-server")
	f.StringVar(&o.settings.Issuer, "issuer", "", "the CA that signs; default: the profile's issuer")
	f.StringSliceVar(&o.challenges, "challenges", nil, "the accepted challenges; default: http-01, dns-01 and tls-alpn-01")
	f.BoolVar(&o.settings.ExternalAccount, "external-account", false, "admit only clients with a key from chancery acme eab create")
	f.StringVarP(&o.file, "file", "f", "", "`FILE` with the whole provisioner, in JSON or YAML")

	command.CompleteArg(c, command.NoWords)
	command.CompleteFlag(c, "profile", client.ProfileNames)
	return command.Needs(c, rbac.ReadPolicies, rbac.ReadApprovals, rbac.Propose)
}

func (o *provisionerCreation) run(c *cobra.Command, args []string) error {
	name, err := command.OneName(c, args)
	if err != nil {
		return err
	}

	document, err := o.document(c)
	if err != nil {
		return err
	}
	return provisioners.Create(c, &o.Request, name, document)
}

func (o *provisionerCreation) document(c *cobra.Command) ([]byte, error) {
	if o.file != "" {
		return policies.ReadWhole(c, o.file, "permit", "deny", "profile", "issuer", "challenges", "external-account")
	}
	if err := policies.RefuseEmptyLists(c, "permit", "deny", "challenges"); err != nil {
		return nil, err
	}

	for _, name := range o.challenges {
		o.settings.Challenges = append(o.settings.Challenges, validation.Method(name))
	}
	return json.Marshal(o.settings)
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
