// Package devices is chancery enrol: devices that get their certificates by EST or SCEP.
package devices

import (
	"fmt"
	"io"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"chancery/admin/adminapi"
	"chancery/api"
	"chancery/api/rbac"
	"chancery/cmd/internal/cli/client"
	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/cli/policies"
	"chancery/cmd/internal/cli/workloads"
	"chancery/cmd/internal/cmdline"
	"chancery/enrol/devices"
	"chancery/enrol/namerules"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
)

// Command returns chancery enrol.
func Command() *cobra.Command {
	c := &cobra.Command{
		Use: "enrol", Short: "Enrol devices by EST and SCEP: invite them, and see why one failed",
	}
	cmdline.Lacks(c, "create", "chancery connect NAME --for devices creates a provisioner")
	c.AddCommand(inviteCommand(), invitationsCommand(), revokeCommand(), listCommand(), showCommand(), retireCommand(),
		workloads.RefusalsCommand("enrol", adminapi.ListDeviceRefusals, "Show why devices were refused, and what to do"))
	return c
}

func inviteCommand() *cobra.Command {
	var v client.View
	var provisioner string
	lifetime := devices.DefaultLifetime

	c := &cobra.Command{
		Use: "invite NAME…", Short: "Create a one-time password with which a device gets a certificate for these names",
		Long: "The password is shown once. It is EST's password, with any user name, and SCEP's challenge. A NAME is a host, address,\n" +
			"mailbox or URI, upn:USER@DOMAIN, sid:SID, or a part of the subject, like 'subject:CN=Jane Doe'.",
		Example: "  chancery enrol invite printer-7.print.example.internal\n" +
			"  chancery enrol invite gw.example.internal 10.0.0.1 --provisioner network --valid-for 7d --json",
	}

	c.RunE = func(c *cobra.Command, args []string) error {
		if len(args) == 0 {
			return exit.Errorf(exit.Usage, "give the names of the device, like: %s enrol invite printer.example.internal",
				command.Program())
		}
		if lifetime < time.Second {
			return exit.Errorf(exit.Usage, "--valid-for must be at least 1s")
		}
		if at := slices.IndexFunc(args, isSpacedWords); at >= 0 {
			return exit.Errorf(exit.Usage, "a name has no spaces; for a common name write %s", plaintext.ShellQuote("subject:CN="+args[at]))
		}

		body := api.InvitationRequest{Names: namerules.Split(args...), Provisioner: provisioner, Lifetime: int64(lifetime / time.Second)}
		return v.Run(c, api.InviteDevice, body, func(w io.Writer, i api.Invitation) {
			client.Row(w, "password", i.Password)
			client.Row(w, "names", strings.Join(i.Names, ", "))
			client.Row(w, "EST URL", i.ESTURL)
			client.Row(w, "SCEP URL", i.SCEPURL)
			client.Row(w, "until", i.Expires.UTC().Format(time.RFC3339))
			client.Row(w, "ID", i.ID)
		})
	}

	v.Flags(c)
	c.Flags().StringVar(&provisioner, "provisioner", "", "`NAME` of the provisioner; default: the one named default, or the only one")
	cmdline.ValidFor(c.Flags(), &lifetime, lifetime, "how long the password can be used, at most 90d")
	return command.Needs(c, rbac.IssueCertificates)
}

// isSpacedWords reports whether an argument is like "Jane Doe", which is not meant as two hosts.
func isSpacedWords(arg string) bool {
	return len(strings.Fields(arg)) > 1 && !strings.ContainsAny(arg, ".:,")
}

func invitationsCommand() *cobra.Command {
	var v client.View
	limit := 50
	c := &cobra.Command{
		Use: "invitations", Short: "List invitations, newest first, with the certificate that was issued for each", Args: command.NoArgs,
		Example: "  chancery enrol invitations",
	}
	c.RunE = func(c *cobra.Command, _ []string) error {
		return v.List(c, api.ListInvitations, url.Values{}, "invitations", limit, func(w io.Writer, list api.InvitationList) {
			invitationTable.Print(w, list.Invitations)
		})
	}

	v.Flags(c)
	c.Flags().IntVar(&limit, "limit", limit, "maximum number of results")
	return command.Needs(c, rbac.ReadCertificates)
}

var states = cmdline.States{devices.Open: "not used yet", "orphaned": "creator has no access"}

var invitationTable = cmdline.Table[api.Invitation]{
	cmdline.Text("NAMES", func(i api.Invitation) string { return strings.Join(i.Names, ", ") }),
	cmdline.State(states, func(i api.Invitation) string { return i.State }),
	cmdline.Time("EXPIRES", "", func(i api.Invitation) time.Time { return i.Expires }),
	cmdline.Text("PROVISIONER", func(i api.Invitation) string { return i.Provisioner }),
	cmdline.Text("INVITED BY", func(i api.Invitation) string { return cmdline.Requester(i.Inviter) }),
	cmdline.ID("ID", func(i api.Invitation) string { return i.ID }),
	cmdline.Text("CERTIFICATE", func(i api.Invitation) string { return i.Serial }),
}

func revokeCommand() *cobra.Command {
	var r client.Remote
	var body api.ReasonRequest
	c := &cobra.Command{
		Use: "revoke ID|NAME", Short: "Revoke an invitation that is not used yet",
		Example: "  chancery enrol revoke printer-7.print.example.internal\n  chancery enrol revoke 4f2a9c07d1e35b68",
	}
	c.RunE = command.WithName(func(c *cobra.Command, id string) error {
		if devices.IsPassword(id) { // the password would be in the server's log
			return exit.Errorf(exit.Usage, "that is a password; %s enrol invitations lists the IDs", command.Program())
		}

		revoke := func(id string) error {
			if _, err := r.Post(c.Context(), api.RevokeInvitation.For(id), body); err != nil {
				return err
			}
			return plaintext.Printf(c.OutOrStdout(), "%s: revoked\n", id)
		}
		return client.ByIDOrName(id, revoke, func() (string, error) { return invitationID(c, &r, id) })
	})

	r.Flags(c)
	command.ReasonFlag(c, &body.Reason)
	return command.Needs(c, rbac.IssueCertificates)
}

// invitationID finds an invitation by one of its names, with or without the kind before it. Used invitations count too: revoking their
// replacement would not stop a thief.
func invitationID(c *cobra.Command, r *client.Remote, name string) (string, error) {
	isMeant := func(typed string) bool {
		_, value, _ := strings.Cut(typed, ":")
		return strings.EqualFold(typed, name) || strings.EqualFold(value, name)
	}

	listing := client.Listing[api.Invitation]{
		Noun: "invitation", List: api.ListInvitations.Operation, Member: "invitations", Table: invitationTable,
	}
	invitation, err := listing.Only(c, r, name, url.Values{}, func(i api.Invitation) bool {
		return slices.ContainsFunc(i.Names, isMeant)
	})
	return invitation.ID, err
}

var provisioners = policies.Kind{Name: devices.PolicyKind, Noun: "provisioner"}

func retireCommand() *cobra.Command {
	return provisioners.Retire(&cobra.Command{
		Use: "retire NAME", Short: "Ask the officers to deactivate a provisioner",
		Long: "Its devices can then neither enrol nor renew. Their certificates stay valid, and its key stays.\n" +
			"A later provisioner of the same name inherits neither its invitations nor its certificates.",
		Example: "  chancery enrol retire printers --reason \"all replaced\"",
	})
}

var provisionerTable = cmdline.Table[api.DeviceProvisioner]{
	cmdline.Text("PROVISIONER", func(p api.DeviceProvisioner) string { return p.Name }),
	cmdline.Text("PROFILE", func(p api.DeviceProvisioner) string { return p.Profile }).Minor(),
	cmdline.Text("NAMES", func(p api.DeviceProvisioner) string { return strings.Join(p.Names, ", ") }),
	cmdline.Text("EST URL", func(p api.DeviceProvisioner) string { return p.ESTURL }),
	cmdline.Text("SCEP URL", func(p api.DeviceProvisioner) string { return p.SCEPURL }),
}

func listCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "list", Short: "List the EST and SCEP provisioners, with their URLs", Example: "  chancery enrol list",
	}

	return client.ListCommand(c, api.ListDeviceProvisioners, func(w io.Writer, list api.DeviceProvisionerList) {
		provisionerTable.Print(w, list.Provisioners)
	})
}

func showCommand() *cobra.Command {
	var v client.View
	c := &cobra.Command{Use: "show NAME", Short: "Show an EST or SCEP provisioner", Example: "  chancery enrol show network"}
	c.RunE = command.WithName(func(c *cobra.Command, name string) error {
		list, err := v.API.Get(c.Context(), api.ListDeviceProvisioners)
		if err != nil {
			return err
		}

		at := slices.IndexFunc(list.Provisioners, func(p api.DeviceProvisioner) bool { return p.Name == name })
		if at < 0 {
			return cmdline.UnknownName(fmt.Errorf("there is no provisioner %s; chancery enrol list shows all", plaintext.Visible(name)))
		}
		return v.PrintItem(c, list.Provisioners[at], func(w io.Writer) { printProvisioner(w, list.Provisioners[at]) })
	})

	v.Flags(c)
	command.CompleteArg(c, client.PolicyNames(devices.PolicyKind))
	return command.Needs(c, rbac.ReadPolicies)
}

func printProvisioner(w io.Writer, p api.DeviceProvisioner) {
	client.Row(w, "name", p.Name)
	client.Row(w, "profile", p.Profile)
	client.Row(w, "issuer", p.Issuer)
	client.Row(w, "names", strings.Join(p.Names, ", "))
	client.Row(w, "EST URL", p.ESTURL)
	client.Row(w, "SCEP URL", p.SCEPURL)
	for _, requester := range p.Requesters {
		client.Row(w, "admits", cmdline.RequesterWithNotation(requester))
	}
	if !p.BuiltIn {
		client.Row(w, "all settings", "chancery policy show "+devices.PolicyKind+" "+p.Name)
	}
}
