// Package workloads is chancery workload: how programs log in, and why they were refused.
package workloads

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"chancery/admin/adminapi"
	"chancery/admin/workload"
	"chancery/api"
	"chancery/api/rbac"
	"chancery/cmd/internal/cli/client"
	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/cli/policies"
	"chancery/cmd/internal/cmdline"
	"chancery/internal/plaintext"
)

// Command returns chancery workload.
func Command() *cobra.Command {
	c := &cobra.Command{Use: "workload", Short: "Log in a pod or job, list workload logins, and see why one was refused"}
	cmdline.Lacks(c, "create", "chancery connect creates a login with all that it needs, and chancery apply one from a file")
	refusals := RefusalsCommand("workload", adminapi.ListRefusals, "Show why logins, tokens and requests to PKI mounts were refused")
	c.AddCommand(listCommand(), showCommand(), refusals, revokeCommand(), tokenCommand())
	return c
}

func policyOf(kind, name string, builtIn bool) string {
	if builtIn {
		return "built in"
	}
	return kind + " " + name
}

// pathRow is a login or a mount.
type pathRow struct {
	path, kind, policy, issuer string
	roles                      []string
}

var pathTable = cmdline.Table[pathRow]{
	cmdline.Text("PATH", func(r pathRow) string { return r.path }),
	cmdline.Text("TYPE", func(r pathRow) string { return r.kind }),
	cmdline.Text("POLICY", func(r pathRow) string { return r.policy }),
	cmdline.Text("ROLES", func(r pathRow) string { return strings.Join(r.roles, ", ") }),
	cmdline.Text("ISSUER", func(r pathRow) string { return r.issuer }),
}

func listCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "list", Short: "List the logins of programs and the mounts of Vault's API",
		Example: "  chancery workload list",
	}

	return client.ListCommand(c, adminapi.ListAuth, func(w io.Writer, all adminapi.Auth) {
		var rows []pathRow
		for _, l := range all.Logins {
			rows = append(rows, pathRow{"auth/" + l.Path, string(l.Method), policyOf("login", l.Name, l.BuiltIn), l.Issuer, l.Roles})
		}

		for _, m := range all.Mounts {
			if m.Intermediate {
				m.Roles = append(m.Roles, "(intermediate)")
			}
			rows = append(rows, pathRow{m.Path, m.Type, policyOf("mount", m.Name, m.BuiltIn), m.Issuer, m.Roles})
		}
		pathTable.Print(w, rows)
	})
}

func showCommand() *cobra.Command {
	return policies.Kind{Name: workload.PolicyKind, Noun: "login policy"}.Show(&cobra.Command{
		Use: "show NAME", Short: "Print the policy of a login as JSON, for chancery apply", Example: "  chancery workload show k8s",
		Long: "NAME is in the column POLICY of the list. A built-in login has none. For a mount, use chancery policy show mount NAME.",
	})
}

var refusalTable = cmdline.Table[workload.Refusal]{
	cmdline.Time("TIME", "", func(r workload.Refusal) time.Time { return r.At }),
	cmdline.ID("ID", func(r workload.Refusal) string { return r.ID }),
	cmdline.Text("PATH", func(r workload.Refusal) string { return r.Path }),
	cmdline.Text("REQUESTER", func(r workload.Refusal) string { return cmp.Or(cmdline.Requester(r.Requester), r.Address) }),
	cmdline.Text("ANSWER", func(r workload.Refusal) string { return r.Told }),
}

// RefusalsCommand returns the command refusals of a group, which reads them at a path of the API.
func RefusalsCommand(group string, op api.Query[adminapi.RefusalList], short string) *cobra.Command {
	var v client.View
	c := &cobra.Command{
		Use: "refusals [ID]", Short: short, Args: cobra.MaximumNArgs(1),
		Long: "Lists the newest refusals. With an ID, which is also in the error that the client got, " +
			"it shows that refusal and its cause.",
		Example: fmt.Sprintf("  chancery %s refusals\n  chancery %[1]s refusals a5ff3ebc-793d-4e93-aa3d-58f3b4c9509f", group),
	}

	c.RunE = func(c *cobra.Command, args []string) error {
		if len(args) == 1 {
			return showRefusal(c, &v, op, args[0])
		}

		return v.Show(c, op, func(w io.Writer, list adminapi.RefusalList) { refusalTable.Print(w, list.Refusals) })
	}

	v.Flags(c)
	return command.Needs(c, op.Permission)
}

func showRefusal(c *cobra.Command, v *client.View, op api.Query[adminapi.RefusalList], id string) error {
	list, err := v.API.Get(c.Context(), op)
	if err != nil {
		return err
	}

	start := strings.ToLower(strings.Trim(id, " ()")) // a printer's display may cut the rest off
	at := slices.IndexFunc(list.Refusals, func(r workload.Refusal) bool { return len(start) >= 8 && strings.HasPrefix(r.ID, start) })
	if at < 0 {
		return fmt.Errorf("there is no refusal %s among the newest %d", plaintext.Visible(id), workload.KeptRefusals)
	}

	r := list.Refusals[at]
	return v.PrintItem(c, r, func(w io.Writer) {
		client.Row(w, "time", r.At.Format(time.RFC3339))
		client.Row(w, "path", r.Path)
		client.Row(w, "requester", cmdline.RequesterWithNotation(r.Requester))
		client.Row(w, "address", r.Address)
		client.Row(w, "answer", r.Told)
		if r.Cause != "" {
			client.Row(w, "cause", r.Cause)
		}
	})
}

func revokeCommand() *cobra.Command {
	var r client.Remote
	var reason string
	c := &cobra.Command{
		Use: "revoke SCOPE", Short: "Revoke the temporary tokens of a login, a role or one requester immediately", Args: cobra.ExactArgs(1),
		Long: "SCOPE is login:LOGIN, login:LOGIN/ROLE, machine:NAME, a whole requester name, or '*' for all temporary tokens.\n" +
			"Their holders can log in again. To prevent that, change the login's policy or revoke the service account.",
		Example: "  chancery workload revoke login:k8s/web/shop/api --reason 'token in a log file'",
	}

	c.RunE = func(c *cobra.Command, args []string) error {
		body := adminapi.RevokeTokens{Scope: args[0], Reason: command.OrNoReason(reason)}
		if _, err := r.Post(c.Context(), adminapi.RevokeShortTokens, body); err != nil {
			return err
		}
		return plaintext.Printf(c.OutOrStdout(), "Any tokens of exactly %s are revoked. It can log in again.\n", args[0])
	}

	r.Flags(c)
	command.ReasonFlag(c, &reason)
	return command.Needs(c, rbac.ManageServiceAccounts)
}
