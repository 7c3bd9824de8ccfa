// Package officer is chancery people and chancery logins: users, their roles and logins, and the quorum.
package officer

import (
	"bytes"
	"cmp"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"chancery/admin"
	"chancery/admin/adminapi"
	"chancery/admin/quorum"
	"chancery/api"
	"chancery/api/rbac"
	"chancery/cmd/internal/cli/approve"
	"chancery/cmd/internal/cli/client"
	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/cmdline"
	"chancery/internal/exit"
	"chancery/internal/jsondoc"
	"chancery/internal/plaintext"
	"chancery/internal/safefile/userfile"
	"chancery/internal/textfile"
)

// Command returns chancery people.
func Command() *cobra.Command {
	c := &cobra.Command{
		Use: "people", Short: "Manage users, their roles and the quorum",
		Long: "Officers are the users who vote. Only they can change who has access, with which keys and roles, and the quorum:\n" +
			"each command that does so submits a request (chancery approve).",
	}
	cmdline.Lacks(c, "create", "chancery people invite creates a link with which a user enrols")
	c.AddCommand(officerNew(), officerList(), officerShow(), officerInvite(), officerWithdraw(), officerAccept(), officerAdd(),
		officerRemove(), officerRoles(), officerQuorum(), officerChange())
	return c
}

func officerList() *cobra.Command {
	var r client.Remote
	var asJSON bool
	c := &cobra.Command{
		Use: "list", Short: "List the users, the quorum and open enrolment links", Args: command.NoArgs,
		Example: "  chancery people list",
		RunE: func(c *cobra.Command, _ []string) error {
			reply, err := r.GetReply(c.Context(), adminapi.ListOfficers)
			if err != nil {
				return err
			}
			if asJSON {
				return command.PrintJSON(c.OutOrStdout(), reply.JSON)
			}

			v := reply.Value

			return printOfficers(c.OutOrStdout(), &v)
		},
	}

	r.Flags(c)
	c.Flags().BoolVar(&asJSON, "json", false, "print the server's response")
	return command.Needs(c, rbac.ReadOfficers)
}

func printOfficers(out io.Writer, v *adminapi.OfficerList) error {
	b := cmdline.Align(out)
	plaintext.Printf(b, "%d officers must approve a request (version %d, entry %d of the audit log)\n", v.UserList.Quorum, v.Version,
		v.Entry)
	if v.UserList.CLI > 0 {
		plaintext.Printf(b, "by CLI keys  %d of the approvals\n", v.UserList.CLI)
	}

	for _, g := range v.UserList.Groups {
		plaintext.Printf(b, "group        %s: %d of %s\n", g.Name, g.Quorum, strings.Join(g.Members, ", "))
	}

	users := cmdline.Table[quorum.Officer]{
		cmdline.ID("NAME", func(o quorum.Officer) string { return o.Name }),
		cmdline.Text("VOTES", func(o quorum.Officer) string { return yesNo(v.UserList.Votes(o)) }),
		cmdline.Text("CLI KEY", func(o quorum.Officer) string { return yesNo(o.SPKI != nil) }),
		cmdline.Number("PASSKEYS", func(o quorum.Officer) int { return len(o.Passkeys) }),
		cmdline.Text("ROLES", rolesOf),
	}
	users.Print(b, v.UserList.Officers)

	for _, e := range v.Enrolments {
		if e.State == admin.EnrolmentOpen && e.Expires.After(time.Now()) {
			plaintext.Printf(b, "enrolment    %s for %s, open until %s\n", e.ID, e.Name, e.Expires)
		}
	}

	return b.Flush()
}

func rolesOf(o quorum.Officer) string {
	var roles []string
	for _, a := range o.Roles {
		roles = append(roles, a.String())
	}
	return plaintext.Roles(roles)
}

func officerShow() *cobra.Command {
	var v client.View
	c := &cobra.Command{Use: "show NAME", Short: "Show a user's roles, keys and groups", Example: "  chancery people show ada"}
	c.RunE = command.WithName(func(c *cobra.Command, name string) error {
		list, err := v.API.Get(c.Context(), adminapi.ListOfficers)
		if err != nil {
			return err
		}
		at, err := officerIn(&list.UserList, name)
		if err != nil {
			return err
		}

		person := list.UserList.Officers[at]
		return v.PrintItem(c, person, func(w io.Writer) { printPerson(w, list.UserList, person) })
	})

	v.Flags(c)
	command.CompleteArg(c, userNames)
	return command.Needs(c, rbac.ReadOfficers)
}

func printPerson(w io.Writer, userList quorum.UserList, o quorum.Officer) {
	var groups []string
	for _, g := range userList.Groups {
		if slices.Contains(g.Members, o.Name) {
			groups = append(groups, g.Name)
		}
	}

	client.Row(w, "name", o.Name)
	client.Row(w, "roles", rolesOf(o))
	client.Row(w, "votes", yesNo(userList.Votes(o)))
	client.Row(w, "groups", strings.Join(groups, ", "))
	client.Row(w, "CLI key", yesNo(o.SPKI != nil))
	client.Row(w, "passkeys", strconv.Itoa(len(o.Passkeys)))
}

func yesNo(b bool) string {
	if b {
		return "yes"
	}
	return "no"
}

func officerInvite() *cobra.Command {
	var r client.Remote
	var roles []string
	var lifetime time.Duration
	var asJSON bool
	c := &cobra.Command{
		Use: "invite NAME --role ROLE", Short: "Create a link with which a user enrols passkeys",
		Example: "  chancery people invite ada --role administrator --role crypto-officer",
		Long: "The link works once. The passkeys take effect when the officers approve them. NAME may be an existing user who needs\n" +
			"another passkey or has lost all passkeys; then no role is needed.",
		RunE: func(c *cobra.Command, args []string) error {
			if len(args) != 1 {
				return exit.Errorf(exit.Usage, "give one NAME; see chancery people invite --help")
			}
			if _, err := ParseRoles(roles); err != nil {
				return err
			}

			reply, err := r.PostReply(c.Context(), adminapi.Invite, adminapi.InviteRequest{
				Name:     args[0],
				Roles:    roles,
				Lifetime: int64(lifetime / time.Second),
			})
			if err != nil {
				return err
			}

			if asJSON {
				return command.PrintJSON(c.OutOrStdout(), reply.JSON)
			}

			e := reply.Value

			return plaintext.Printf(c.OutOrStdout(),
				"Give this link to %s; it works once, until %s:\n\n  %s\n\nRevoke it with: %s people withdraw %s\n",
				e.Name, e.Expires, e.Link, command.Program(),
				e.ID)
		},
	}

	r.Flags(c)
	RoleFlags(c, &roles)
	cmdline.ValidFor(c.Flags(), &lifetime, admin.DefaultEnrolment, "how long the link works, at most 168h")
	c.Flags().BoolVar(&asJSON, "json", false, "print the server's response")
	return command.Needs(c, rbac.ManageOfficers)
}

// RoleFlags adds --role.
func RoleFlags(c *cobra.Command, roles *[]string) {
	c.Flags().StringArrayVar(roles, "role", nil,
		"`ROLE` (repeatable): "+rbac.RoleWords()+"; it can be limited, as in signer,key=release")
}

// ParseRoles reads the values of --role.
func ParseRoles(texts []string) (out []rbac.Assignment, err error) {
	for _, t := range texts {
		a, err := rbac.ParseAssignment(t)
		if err != nil {
			return nil, exit.Errorf(exit.Usage, "--role: %w", err)
		}
		out = append(out, a)
	}
	return out, nil
}

func officerWithdraw() *cobra.Command {
	var r client.Remote
	var body api.ReasonRequest
	c := &cobra.Command{
		Use: "withdraw NAME|ID", Short: "Revoke an unused enrolment link",
		Example: "  chancery people withdraw ada",
		RunE: func(c *cobra.Command, args []string) error {
			if len(args) != 1 {
				return exit.Errorf(exit.Usage, "give one NAME or ID; chancery people list shows them")
			}

			var e adminapi.Enrolment
			withdraw := func(id string) (err error) {
				e, err = r.Post(c.Context(), adminapi.WithdrawEnrolment.For(id), body)
				return err
			}
			byName := func() (string, error) { return recentEnrolmentID(c, &r, args[0]) }
			if err := client.ByIDOrName(args[0], withdraw, byName); err != nil {
				return err
			}

			return plaintext.Printf(c.OutOrStdout(), "%s: %s\n", e.ID, e.State)
		},
	}

	r.Flags(c)
	command.ReasonFlag(c, &body.Reason)
	return command.Needs(c, rbac.ManageOfficers)
}

func officerAccept() *cobra.Command {
	var g approve.Request
	c := &cobra.Command{
		Use: "accept NAME|ID", Short: "Ask the officers to accept the passkeys of an enrolment",
		Example: "  chancery people accept ada",
		RunE: func(c *cobra.Command, args []string) error {
			if len(args) != 1 {
				return exit.Errorf(exit.Usage, "give one NAME or ID; chancery people list --json shows them")
			}

			var e adminapi.Enrolment
			fetch := func(id string) (err error) {
				e, err = g.API.Get(c.Context(), adminapi.ShowEnrolment.For(id))
				return err
			}
			byName := func() (string, error) { return recentEnrolmentID(c, &g.API, args[0]) }
			if err := client.ByIDOrName(args[0], fetch, byName); err != nil {
				return err
			}

			if e.State != admin.EnrolmentDone {
				return fmt.Errorf("enrolment %s is %s: its passkeys have not been created yet",
					plaintext.Visible(args[0]), plaintext.Visible(e.State))
			}
			if len(e.Parameters) == 0 {
				return fmt.Errorf("enrolment %s has been used: its passkeys are in use, or were removed; create a new link",
					plaintext.Visible(args[0]))
			}

			return g.Run(c, quorum.ChangeUserList, e.Parameters)
		},
	}

	g.Flags(c)
	return command.Needs(c, rbac.ReadOfficers, rbac.ReadApprovals, rbac.Propose)
}

// recentEnrolmentID finds the one link that a user has received recently. Links in every state count, because a thief may have completed an
// earlier or a later link.
func recentEnrolmentID(c *cobra.Command, r *client.Remote, name string) (string, error) {
	const maxAge = 30 * 24 * time.Hour

	list, err := r.Get(c.Context(), adminapi.ListOfficers)
	if err != nil {
		return "", err
	}

	recent := slices.DeleteFunc(list.Enrolments, func(e adminapi.Enrolment) bool {
		return e.Name != name || time.Since(e.Created) > maxAge
	})
	e, err := client.Listing[adminapi.Enrolment]{Noun: "enrolment link of the last 30 days", Table: enrolmentTable}.Choose(c, name, recent)
	if err != nil {
		return "", err
	}

	plaintext.Printf(c.ErrOrStderr(), "That is the link %s, which %s created at %s.\n",
		e.ID, cmdline.Requester(e.By), e.Created)
	return e.ID, nil
}

var enrolmentTable = cmdline.Table[adminapi.Enrolment]{
	cmdline.ID("NAME", func(e adminapi.Enrolment) string { return e.Name }),
	cmdline.State(nil, func(e adminapi.Enrolment) string { return e.State }),
	cmdline.Time("CREATED", "", func(e adminapi.Enrolment) time.Time { return e.Created }),
	cmdline.Text("CREATED BY", func(e adminapi.Enrolment) string { return cmdline.Requester(e.By) }).Minor(),
	cmdline.ID("ID", func(e adminapi.Enrolment) string { return e.ID }),
}

// changeUserList asks the officers to approve the current user list as modified by edit.
func changeUserList(c *cobra.Command, g *approve.Request, edit func(next *quorum.UserList) error) error {
	v, err := g.API.Get(c.Context(), adminapi.ListOfficers)
	if err != nil {
		return err
	}

	next := v.UserList.Successor()
	if err := edit(&next); err != nil {
		return err
	}

	parameters, err := admin.ChangeParameters(v.UserList, next)
	if err != nil {
		return err
	}

	return g.Run(c, quorum.ChangeUserList, json.RawMessage(parameters))
}

// officerIn finds an officer by name.
func officerIn(r *quorum.UserList, name string) (int, error) {
	i := slices.IndexFunc(r.Officers, func(o quorum.Officer) bool { return o.Name == name })
	if i < 0 {
		return i, cmdline.UnknownName(
			exit.Errorf(exit.Usage, "there is no user %s; chancery people list shows all", plaintext.Visible(name)))
	}
	return i, nil
}

var userNames = client.NamesIn(adminapi.ListOfficers, func(list adminapi.OfficerList) (names []string) {
	for _, o := range list.UserList.Officers {
		names = append(names, o.Name)
	}
	return names
})

func officerAdd() *cobra.Command {
	var g approve.Request
	var public string
	var roles []string
	c := &cobra.Command{
		Use:     "add NAME --public-key FILE --role ROLE",
		Short:   "Ask the officers to add a user with a CLI key, or to give a user a CLI key",
		Example: "  chancery people add bob --public-key bob.pem.pub --role crypto-officer",
		RunE: func(c *cobra.Command, args []string) error {
			if len(args) != 1 || public == "" {
				return exit.Errorf(exit.Usage, "give one NAME and --public-key FILE, the .pub file of chancery people new-key; "+
					"for a user who logs in with a passkey, use chancery people invite")
			}

			spki, err := command.ReadPublicKey(public)
			if err != nil {
				return err
			}

			as, err := ParseRoles(roles)
			if err != nil {
				return err
			}

			return changeUserList(c, &g, func(next *quorum.UserList) error {
				i, err := officerIn(next, args[0])
				if err != nil {
					if len(as) == 0 {
						return exit.Errorf(exit.Usage, "%s is a new user: give at least one --role", plaintext.Visible(args[0]))
					}
					i, next.Officers = len(next.Officers), append(next.Officers, quorum.Officer{Name: args[0]})
				}

				next.Officers[i].SPKI = spki
				if len(as) > 0 {
					next.Officers[i].Roles = as
				}

				return nil
			})
		},
	}

	g.Flags(c)
	c.Flags().StringVar(&public, "public-key", "", "PEM file of the public key (FILE.pub of chancery people new-key)")
	RoleFlags(c, &roles)
	return command.Needs(c, rbac.ReadOfficers, rbac.ReadApprovals, rbac.Propose)
}

func officerRemove() *cobra.Command {
	var g approve.Request
	c := &cobra.Command{
		Use: "remove NAME", Short: "Ask the officers to remove a user",
		Example: "  chancery people remove bob --reason \"left the company\"",
		Long:    "Their sessions, logins, service accounts and pending votes become invalid as soon as the officers have approved.",
		RunE: func(c *cobra.Command, args []string) error {
			if len(args) != 1 {
				return exit.Errorf(exit.Usage, "give one NAME")
			}

			return changeUserList(c, &g, func(next *quorum.UserList) error {
				i, err := officerIn(next, args[0])
				if err != nil {
					return err
				}
				next.Officers = slices.Delete(next.Officers, i, i+1)

				for i := range next.Groups {
					g := &next.Groups[i]
					g.Members = slices.DeleteFunc(g.Members, func(m string) bool { return m == args[0] })
				}

				return nil
			})
		},
	}

	g.Flags(c)
	command.CompleteArg(c, userNames)
	return command.Needs(c, rbac.ReadOfficers, rbac.ReadApprovals, rbac.Propose)
}

func officerRoles() *cobra.Command {
	var g approve.Request
	var roles []string
	c := &cobra.Command{
		Use: "roles NAME --role ROLE", Short: "Ask the officers to replace a user's roles",
		Example: "  chancery people roles ada --role auditor",
		RunE: func(c *cobra.Command, args []string) error {
			if len(args) != 1 || len(roles) == 0 {
				return exit.Errorf(exit.Usage, "give one NAME and at least one --role")
			}

			as, err := ParseRoles(roles)
			if err != nil {
				return err
			}

			return changeUserList(c, &g, func(next *quorum.UserList) error {
				i, err := officerIn(next, args[0])
				if err == nil {
					next.Officers[i].Roles = as
				}
				return err
			})
		},
	}

	g.Flags(c)
	RoleFlags(c, &roles)
	command.CompleteArg(c, userNames)
	return command.Needs(c, rbac.ReadOfficers, rbac.ReadApprovals, rbac.Propose)
}

func officerQuorum() *cobra.Command {
	var g approve.Request
	var m, cli int
	var groups []string
	c := &cobra.Command{
		Use: "quorum --approvals M", Short: "Ask the officers to change the quorum and the groups that must all agree",
		Example: "  chancery people quorum --approvals 3",
		Long: "M of all voting officers must approve, and so must the required number from each group. The given groups replace\n" +
			"the existing ones; --group none removes them.",
		Args: command.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			changed := c.Flags().Changed
			if !changed("approvals") && !changed("group") && !changed("cli-votes") {
				return exit.Errorf(exit.Usage, "give --approvals, --group or --cli-votes")
			}

			var made []quorum.Group
			for _, text := range groups {
				if text == "none" && len(groups) == 1 {
					break
				}
				g, err := parseGroup(text)
				if err != nil {
					return err
				}
				made = append(made, g)
			}

			return changeUserList(c, &g, func(next *quorum.UserList) error {
				if changed("approvals") {
					next.Quorum = m
				}
				if changed("cli-votes") {
					next.CLI = cli
				}
				if changed("group") {
					next.Groups = made
				}
				return nil
			})
		},
	}

	g.Flags(c)
	c.Flags().IntVar(&m, "approvals", 0, "how many officers must approve, 2 to 20")
	c.Flags().IntVar(&cli, "cli-votes", 0, "how many of the approvals must be signed with a CLI key")
	c.Flags().StringArrayVar(&groups, "group", nil, "NAME=M:OFFICER,OFFICER…; repeat for each group")
	return command.Needs(c, rbac.ReadOfficers, rbac.ReadApprovals, rbac.Propose)
}

// parseGroup reads NAME=M:OFFICER,OFFICER….
func parseGroup(text string) (g quorum.Group, err error) {
	name, rest, _ := strings.Cut(text, "=")
	m, members, ok := strings.Cut(rest, ":")
	g.Name, g.Members = name, strings.Split(members, ",")
	if _, err := fmt.Sscanf(m, "%d", &g.Quorum); err != nil || !ok || name == "" {
		return g, exit.Errorf(exit.Usage, "--group %q must be NAME=M:OFFICER,OFFICER", text)
	}
	return g, nil
}

func officerChange() *cobra.Command {
	var g approve.Request
	var file string
	c := &cobra.Command{
		Use: "change --file FILE", Short: "Ask the officers to approve an edited list of all users, roles and the quorum",
		Example: "  chancery people change --file people.json",
		Long: "The file holds what chancery people list --json shows under \"roster\", with your changes; " +
			"its version is set by\nthis command.",
		Args: command.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if file == "" {
				return exit.Errorf(exit.Usage, "--file FILE is needed")
			}

			b, err := command.ReadFile(file)
			if err != nil {
				return fmt.Errorf("--file: %w", err)
			}

			d := json.NewDecoder(textfile.Reader(bytes.NewReader(b)))
			d.DisallowUnknownFields()
			var wanted quorum.UserList
			if err := d.Decode(&wanted); err != nil {
				return exit.Errorf(exit.Usage, "%s is not a list of users: %w",
					file, cmp.Or(jsondoc.CheckSpaces(textfile.Text(b)), err))
			}

			return changeUserList(c, &g, func(next *quorum.UserList) error {
				wanted.Version = next.Version
				*next = wanted
				return nil
			})
		},
	}

	g.Flags(c)
	c.Flags().StringVarP(&file, "file", "f", "", "JSON `FILE` with the users, their roles and the quorum")
	return command.Needs(c, rbac.ReadOfficers, rbac.ReadApprovals, rbac.Propose)
}

func officerNew() *cobra.Command {
	var out string
	n := &cobra.Command{
		Use: "new-key NAME --out FILE", Short: "Generate an officer's CLI key on their own machine",
		Example: "  chancery people new-key bob --out bob.pem",
		Long:    "Writes the private key to FILE (0600) and the public key, which chancery init needs, to FILE.pub.",
		RunE: func(c *cobra.Command, args []string) error {
			if len(args) != 1 || out == "" {
				return exit.Errorf(exit.Usage, "give one name and --out FILE")
			}

			k, err := admin.NewOfficerKey(args[0])
			if err != nil {
				return exit.With(exit.Usage, err)
			}

			o, err := k.Officer()
			if err != nil {
				return err
			}

			public := userfile.Output{Path: out + ".pub", Kind: command.PublicKeyFile}
			if err := public.Check(); err != nil && !errors.Is(err, fs.ErrNotExist) { // Save creates the folder
				return err
			}
			if err := k.Save(out); err != nil {
				return err
			}
			if err := public.Write(pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: o.SPKI})); err != nil {
				return err
			}

			return plaintext.Printf(c.OutOrStdout(), "private key %s (keep it), public key %s.pub\n", out, out)
		},
	}

	command.OutFlag(n, &out, "file for the private key")
	command.CompleteArg(n, command.NoWords)
	return command.NeedsNone(n, "generates a key on the officer's own machine")
}
