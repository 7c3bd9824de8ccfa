package policies

import (
	"bytes"
	"context"
	"encoding/json/jsontext"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"chancery/admin"
	"chancery/admin/adminapi"
	"chancery/admin/policy"
	"chancery/api/rbac"
	"chancery/cmd/internal/cli/approve"
	"chancery/cmd/internal/cli/client"
	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/cmdline"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
)

// Kind holds what the commands of a group share, if each of its resources is a policy.
type Kind struct {
	Name string // as the API spells it
	Noun string // as in "there is no profile week"
}

// InForce returns the policies of the kind that apply now, the built-in ones included.
func (k Kind) InForce(ctx context.Context, r *client.Remote) ([]adminapi.Policy, error) {
	all, err := r.PoliciesInForce(ctx)
	return slices.DeleteFunc(all, func(p adminapi.Policy) bool { return p.Kind != k.Name }), err
}

// Show makes c the command that prints a policy in force as JSON.
func (k Kind) Show(c *cobra.Command) *cobra.Command {
	var r client.Remote
	c.RunE = command.WithName(func(c *cobra.Command, name string) error {
		inForce, err := k.InForce(c.Context(), &r)
		if err != nil {
			return err
		}

		at := slices.IndexFunc(inForce, func(p adminapi.Policy) bool { return p.Name == name })
		if at < 0 {
			return cmdline.UnknownName(
				fmt.Errorf("there is no %s %s; %s list shows all", k.Noun, plaintext.Visible(name), c.Parent().CommandPath()))
		}
		return command.PrintJSON(c.OutOrStdout(), inForce[at].Document)
	})

	r.Flags(c)
	command.CompleteArg(c, client.PolicyNames(k.Name))
	return command.Needs(c, rbac.ReadPolicies)
}

// Retire makes c the command that asks the officers to deactivate a policy.
func (k Kind) Retire(c *cobra.Command) *cobra.Command {
	var g approve.Request
	c.RunE = command.WithName(func(c *cobra.Command, name string) error {
		return g.Run(c, admin.ChangePolicy, policy.Parameters{Changes: []policy.Change{{Kind: k.Name, Name: name}}})
	})

	g.Flags(c)
	command.CompleteArg(c, client.PolicyNames(k.Name))
	return command.Needs(c, rbac.ReadApprovals, rbac.Propose)
}

// Switch makes c the command that asks the officers to set or clear a flag of a policy in force.
func (k Kind) Switch(c *cobra.Command, member string, on bool) *cobra.Command {
	var g approve.Request
	c.RunE = command.WithName(func(c *cobra.Command, name string) error {
		document, _, err := InForce(c.Context(), &g.API, k.Name, name)
		if err != nil {
			return err
		}
		if document == nil {
			return cmdline.UnknownName(fmt.Errorf("there is no %s %s", k.Noun, plaintext.Visible(name)))
		}

		var value any
		if on {
			value = true
		}
		change, err := policy.Change{Kind: k.Name, Name: name, Document: document}.With(member, value)
		if err != nil {
			return err
		}
		return requestChange(c, &g, document, change)
	})

	g.Flags(c)
	command.CompleteArg(c, client.PolicyNames(k.Name))
	return command.Needs(c, rbac.ReadPolicies, rbac.ReadApprovals, rbac.Propose)
}

// requestChange shows whom a change affects, and asks the officers for it. before is the document in force, or nil.
func requestChange(c *cobra.Command, g *approve.Request, before jsontext.Value, change policy.Change) error {
	if before = before.Clone(); before.Canonicalize() == nil && bytes.Equal(before, change.Document) {
		return g.NothingToDo(c, "Nothing to do: the policy in force already says so.")
	}

	changes := []policy.Change{change}
	if err := approve.PlanPolicies(c.Context(), c.ErrOrStderr(), &g.API, changes); err != nil {
		return err
	}
	g.Warned = true
	return g.Run(c, admin.ChangePolicy, policy.Parameters{Changes: changes})
}

// RefuseEmptyLists fails for a flag that was given no value, as by an unset shell variable. An empty list would lift a limit.
func RefuseEmptyLists(c *cobra.Command, flags ...string) error {
	for _, flag := range flags {
		values, err := c.Flags().GetStringSlice(flag)
		if err != nil {
			return err
		}

		isEmpty := strings.TrimSpace(strings.Join(values, "")) == ""
		if c.Flags().Changed(flag) && isEmpty {
			return exit.Errorf(exit.Usage, "--%s has an empty value; give one, or leave it out", flag)
		}
	}
	return nil
}
