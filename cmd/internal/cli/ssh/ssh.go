// Package ssh is chancery ssh. The commands that chancery-sign has too are in package sshclient.
package ssh

import (
	"fmt"
	"io"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"chancery/admin/adminapi"
	"chancery/api"
	"chancery/api/rbac"
	"chancery/cmd/internal/cli/client"
	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/cli/workloads"
	"chancery/cmd/internal/cmdline"
	"chancery/cmd/internal/sshclient"
	"chancery/enrol/devices"
	"chancery/internal/exit"
	"chancery/internal/period"
	"chancery/internal/plaintext"
	"chancery/sshca"
	"chancery/sshca/sshapi"
)

// Command returns chancery ssh.
func Command() *cobra.Command {
	c := &cobra.Command{Use: "ssh", Short: "Issue and revoke SSH certificates for users and hosts"}
	refusals := workloads.RefusalsCommand("ssh", adminapi.ListDeviceRefusals,
		"Show why users, hosts and devices were refused, and what to do")

	cmdline.Lacks(c, "create", "chancery connect NAME --for ssh creates an SSH CA")

	const public = "its routes are public"
	c.AddCommand(
		command.Needs(sshclient.LoginCommand(reach), rbac.EnrolCertificates),
		command.Needs(sshclient.SignCommand(reach), rbac.EnrolCertificates),
		command.NeedsNone(sshclient.SetupCommand(reach), public),
		command.NeedsNone(sshclient.EnrolCommand(reach), public),
		command.NeedsNone(sshclient.RenewCommand(reach), public),
		retireCommand(), rolesCommand(), inviteCommand(), listCommand(), showCommand(), revokeCommand(),
		importCommand(), refusals)

	return c
}

// reach is a [sshclient.Connect].
func reach(c *cobra.Command, anonymous bool) sshclient.Send {
	r := &client.Remote{Anonymous: anonymous}
	r.Flags(c)
	return r.Send
}

var roleTable = cmdline.Table[sshapi.Role]{
	cmdline.Text("CA", func(r sshapi.Role) string { return r.CA }),
	cmdline.Text("TYPE", func(r sshapi.Role) string { return r.Type }),
	cmdline.Text("ROLE", func(r sshapi.Role) string { return r.Name }),
	cmdline.Text("PRINCIPALS", func(r sshapi.Role) string { return strings.Join(r.Principals, ", ") }),
	cmdline.Text("TTL", func(r sshapi.Role) string { return period.Duration(sshca.Seconds(r.TTL)).String() }),
	cmdline.Text("REQUESTERS", func(r sshapi.Role) string {
		var who []string
		for _, pattern := range r.Requesters {
			who = append(who, cmdline.Requester(pattern))
		}
		return strings.Join(who, ", ")
	}),
	cmdline.Text("KEY", func(r sshapi.Role) string { return r.Key }),
}

func rolesCommand() *cobra.Command {
	var v client.View
	c := &cobra.Command{
		Use: "roles", Short: "List the SSH CAs with their roles", Args: command.NoArgs, Example: "  chancery ssh roles",
		Long: "If you cannot read policies, you see only the roles that you can use.",
	}
	c.RunE = func(c *cobra.Command, _ []string) error {
		return v.Show(c, sshapi.ListRoles, func(w io.Writer, list sshapi.RoleList) { roleTable.Print(w, list.Roles) })
	}

	v.Flags(c)
	return command.NeedsNone(c, "open to any authenticated caller")
}

func inviteCommand() *cobra.Command {
	var v client.View
	var body sshapi.InvitationRequest
	var lifetime time.Duration
	c := &cobra.Command{
		Use: "invite HOST…", Short: "Create a one-time password with which a host gets a certificate for these names",
		Long: "The password is shown once. chancery enrol invitations lists invitations, " +
			"and chancery enrol revoke revokes an invitation.",
		Example: "  chancery ssh invite web1.example.internal 10.0.0.7",
	}

	c.RunE = func(c *cobra.Command, args []string) error {
		if len(args) == 0 {
			return exit.Errorf(exit.Usage, "give the names of the host, like: %s ssh invite web1.example.internal", command.Program())
		}
		if lifetime < time.Second {
			return exit.Errorf(exit.Usage, "--valid-for must be at least 1s")
		}

		body.Names = sshclient.Split(args)
		body.Lifetime = int64(lifetime / time.Second)
		return v.Run(c, sshapi.InviteHost, body, func(w io.Writer, i api.Invitation) {
			client.Row(w, "password", i.Password)
			client.Row(w, "names", strings.Join(i.Names, ", "))
			client.Row(w, "until", i.Expires.UTC().Format(time.RFC3339))
			client.Row(w, "ID", i.ID)
			client.Row(w, "on the host", "echo "+plaintext.ShellQuote(i.Password)+
				" | chancery-sign ssh enrol --server "+plaintext.ShellQuote(v.API.Server)+" --roots root.pem")
		})
	}

	v.Flags(c)
	sshclient.CAFlag(c, &body.CA)
	c.Flags().StringVar(&body.Role, "role", "", "`NAME` of the CA's role; default: the one named default, or the only one that fits")
	cmdline.ValidFor(c.Flags(), &lifetime, devices.DefaultLifetime, "how long the password can be used, at most 90d")
	return command.Needs(c, rbac.IssueCertificates)
}

func listCommand() *cobra.Command {
	var v client.View
	var kind string
	var expired bool
	var within time.Duration
	limit := 50

	c := &cobra.Command{
		Use: "list [TEXT]", Short: "List SSH certificates, newest first", Args: cobra.MaximumNArgs(1),
		Long:    "TEXT is a serial, the beginning of a key's fingerprint, or part of a principal, key ID or requester.",
		Example: "  chancery ssh list jane\n  chancery ssh list --type host --ends-within 7d",
	}
	c.RunE = func(c *cobra.Command, args []string) error {
		q := url.Values{"q": args, "expired": {strconv.FormatBool(expired)}}
		if kind != "" {
			q.Set("type", strings.ToLower(kind))
		}
		if c.Flags().Changed("ends-within") {
			q.Set("ends_within", strconv.FormatInt(int64(within/time.Second), 10))
		}

		return v.List(c, sshapi.ListCertificates, q, "certificates", limit, func(w io.Writer, list sshapi.CertificateList) {
			certificateTable.Print(w, list.Certificates)
		})
	}

	v.Flags(c)
	f := c.Flags()
	f.StringVar(&kind, "type", "", "user or host")
	f.BoolVar(&expired, "expired", false, "list expired certificates too")
	cmdline.Duration(f, &within, "ends-within", 0, "only certificates that expire within this time, "+
		"except for hosts that have a newer certificate")
	f.IntVar(&limit, "limit", limit, "maximum number of results")
	command.CompleteFlag(c, "type", command.FixedWords("user", "host"))
	return command.Needs(c, rbac.ReadCertificates)
}

var certificateTable = cmdline.Table[sshapi.Certificate]{
	cmdline.ID("SERIAL", func(c sshapi.Certificate) string { return c.Serial }),
	cmdline.Text("TYPE", func(c sshapi.Certificate) string { return c.Type }),
	cmdline.Text("PRINCIPALS", func(c sshapi.Certificate) string { return strings.Join(c.Principals, ", ") }),
	cmdline.State(states, func(c sshapi.Certificate) string { return c.State }),
	cmdline.Time("EXPIRES", "", func(c sshapi.Certificate) time.Time { return c.NotAfter }),
	cmdline.Text("REQUESTER", func(c sshapi.Certificate) string { return cmdline.Requester(c.Requester) }),
	cmdline.Text("ROLE", func(c sshapi.Certificate) string { return c.CA + "/" + c.Role }),
	cmdline.Text("KEY", func(c sshapi.Certificate) string { return c.Fingerprint }),
}

func showCommand() *cobra.Command {
	var v client.View
	c := &cobra.Command{
		Use: "show SERIAL|PRINCIPAL", Short: "Show an SSH certificate",
		Long:    "If several certificates that have not expired are for the principal, they are listed. chancery ssh roles shows the CAs.",
		Example: "  chancery ssh show web1.example.internal\n  chancery ssh show 7342980114563029541",
	}
	c.RunE = command.WithName(func(c *cobra.Command, word string) error {
		_, err := sshca.ParseSerial(word)
		isSerial := err == nil
		query := url.Values{"q": {word}, "expired": {strconv.FormatBool(isSerial)}}
		listing := client.Listing[sshapi.Certificate]{
			Noun: "SSH certificate", List: sshapi.ListCertificates.Operation, Member: "certificates", Table: certificateTable,
		}

		found, err := listing.Only(c, &v.API, word, query, func(one sshapi.Certificate) bool {
			return one.Serial == word || slices.Contains(one.Principals, word)
		})
		if err != nil {
			return err
		}
		return v.PrintItem(c, found, func(w io.Writer) { printCertificate(w, found) })
	})

	v.Flags(c)
	return command.Needs(c, rbac.ReadCertificates)
}

func printCertificate(w io.Writer, one sshapi.Certificate) {
	client.Row(w, "serial", one.Serial)
	states.PrintRow(w, one.State)
	client.Row(w, "type", one.Type)
	client.Row(w, "principals", strings.Join(one.Principals, ", "))
	client.Row(w, "key ID", one.KeyID)
	client.Row(w, "key", one.Fingerprint)
	client.Row(w, "role", one.CA+"/"+one.Role)
	client.Row(w, "requester", cmdline.RequesterWithNotation(one.Requester))
	client.Row(w, "valid from", one.NotBefore.UTC().Format(time.RFC3339))
	client.Row(w, "valid until", one.NotAfter.UTC().Format(time.RFC3339))
	client.Row(w, "extensions", strings.Join(one.Extensions, ", "))
	client.Row(w, "critical options", strings.Join(one.CriticalOptions, ", "))
	client.Row(w, "audit log", fmt.Sprintf("entry %d", one.Entry))
}

var states = cmdline.States{"good": "valid"}
