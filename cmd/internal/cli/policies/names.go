package policies

import (
	"context"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"fmt"
	"io"
	"net/netip"
	"net/url"

	"github.com/spf13/cobra"

	"chancery/admin/policy"
	"chancery/api/rbac"
	"chancery/ca"
	"chancery/ca/san"
	"chancery/cmd/internal/cli/approve"
	"chancery/cmd/internal/cli/client"
	"chancery/cmd/internal/cli/command"
	"chancery/feature/connect"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
)

// NamesCommand returns chancery names, which edits the policy server/names.
func NamesCommand() *cobra.Command {
	c := &cobra.Command{Use: "names", Short: "Show and change the domains and networks that this CA certifies"}
	add := changeNames(&cobra.Command{
		Use: "add DOMAIN|NETWORK...", Short: "Ask the officers to allow further domains or networks",
		Long: "A domain covers its hosts, mailboxes, accounts and URIs, and those of its subdomains. A single rule, such as\n" +
			"dns:wiki or device:LAB-*, works too. If the CA allows any name so far, the list begins with these entries, the CA's own\n" +
			"host name and, unless you give a network, the private networks.",
		Example: "  chancery names add example.internal 192.0.2.0/24 --wait",
	}, ca.NameLimits.With)
	remove := changeNames(&cobra.Command{
		Use: "remove DOMAIN|NETWORK...", Short: "Ask the officers to stop certifying domains or networks",
		Long:    "The request lists the certificates that could no longer be renewed. They stay valid.",
		Example: "  chancery names remove old.example.internal",
	}, ca.NameLimits.Without)

	c.AddCommand(namesList(), add, remove)
	return c
}

func fetchNames(ctx context.Context, r *client.Remote) (limits ca.NameLimits, document jsontext.Value, err error) {
	if document, _, err = InForce(ctx, r, ca.ServerPolicy, ca.NamesDocument); err != nil {
		return limits, nil, err
	}
	if document == nil {
		return limits, nil, nil
	}
	if err := json.Unmarshal(document, &limits); err != nil {
		return limits, nil, fmt.Errorf("reading the policy server/names: %w", err)
	}
	return limits, document, nil
}

func namesList() *cobra.Command {
	var v client.View
	c := &cobra.Command{Use: "list", Short: "List the domains and networks", Args: command.NoArgs, Example: "  chancery names list"}
	c.RunE = func(c *cobra.Command, _ []string) error {
		limits, _, err := fetchNames(c.Context(), &v.API)
		if err != nil {
			return err
		}

		return v.PrintItem(c, limits, func(w io.Writer) {
			if len(limits.Permit) == 0 {
				plaintext.Printf(w, "This CA certifies any name. To restrict it: %s DOMAIN\n", ca.AddNamesCommand)
			}
			for _, entry := range limits.Entries() {
				plaintext.Printf(w, "%s\n", entry)
			}
		})
	}

	v.Flags(c)
	return command.Needs(c, rbac.ReadPolicies)
}

// changeNames makes c a command that asks the officers for an edited list.
func changeNames(c *cobra.Command, edit func(ca.NameLimits, []string) (ca.NameLimits, error)) *cobra.Command {
	var g approve.Request
	c.RunE = func(c *cobra.Command, args []string) error {
		entries := connect.Items(args...)
		if len(entries) == 0 {
			return exit.Errorf(exit.Usage, "give a DOMAIN or a NETWORK; see %s --help", c.CommandPath())
		}

		before, document, err := fetchNames(c.Context(), &g.API)
		if err != nil {
			return err
		}
		after, err := edit(before, entries)
		if err != nil {
			return exit.With(exit.Usage, err)
		}
		if len(before.Permit) == 0 {
			after = after.Including(hostOf(g.API.Server))
		}

		change := policy.Change{Kind: ca.ServerPolicy, Name: ca.NamesDocument, Document: []byte("{}")}
		if change, err = change.With("permit", after.Permit); err != nil {
			return err
		}
		return requestChange(c, &g, document, change)
	}

	g.Flags(c)
	command.CompleteArg(c, command.NoWords)
	return command.Needs(c, rbac.ReadPolicies, rbac.ReadApprovals, rbac.Propose)
}

// hostOf returns the name in the server's URL, which the server needs for its own certificate.
func hostOf(server string) []san.Name {
	u, err := url.Parse(server)
	if err != nil {
		return nil
	}

	kind := san.DNS
	if _, err := netip.ParseAddr(u.Hostname()); err == nil {
		kind = san.IP
	}
	name, err := san.ParsePrivate(kind, u.Hostname())
	if err != nil {
		return nil
	}
	return []san.Name{name}
}
