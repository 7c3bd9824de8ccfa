package policies

import (
	"cmp"
	"context"
	"encoding/json/jsontext"
	"io"
	"slices"
	"strconv"

	"github.com/spf13/cobra"

	"chancery/admin/adminapi"
	"chancery/api"
	"chancery/api/rbac"
	"chancery/ca"
	"chancery/cmd/features"
	"chancery/cmd/internal/cli/client"
	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/cmdline"
	"chancery/internal/plaintext"
	"chancery/ops/requests"
)

// PolicyCommands returns the commands of chancery policy that are for all kinds.
func PolicyCommands() []*cobra.Command {
	return []*cobra.Command{policyListCommand(), policyShowCommand(), policyEditCommand()}
}

// shownKind returns what users call a kind of policy.
func shownKind(name string) string {
	kind, _ := features.All().PolicyKinds().Find(name)
	return cmp.Or(kind.Shown, name)
}

// storedKind is the reverse of shownKind. It takes the stored name too.
func storedKind(shown string) string {
	for _, kind := range features.All().PolicyKinds() {
		if kind.Shown != "" && kind.Shown == shown {
			return kind.Name
		}
	}
	return shown
}

var policyTable = cmdline.Table[adminapi.Policy]{
	cmdline.ID("NAME", func(p adminapi.Policy) string { return p.Name }),
	cmdline.Text("KIND", func(p adminapi.Policy) string { return shownKind(p.Kind) }).Minor(),
	cmdline.Text("VERSION", versionOf),
	cmdline.Text("AUTHOR", func(p adminapi.Policy) string { return cmdline.Requester(p.Author) }),
}

func versionOf(p adminapi.Policy) string {
	if p.Version == 0 {
		return "built in"
	}
	return strconv.FormatUint(p.Version, 10)
}

func policyListCommand() *cobra.Command {
	c := &cobra.Command{Use: "list", Short: "List the policies in force", Example: "  chancery policy list", Args: command.NoArgs}

	return client.ListCommand(c, adminapi.ListPolicies, func(w io.Writer, list adminapi.PolicyList) {
		policyTable.Print(w, list.Policies)
	})
}

func policyShowCommand() *cobra.Command {
	var r client.Remote
	var version uint64
	c := &cobra.Command{
		Use: "show KIND NAME", Short: "Print a policy as JSON, for chancery apply", Args: cobra.ExactArgs(2),
		Example: "  chancery policy show encryption orders\n  chancery policy show provisioner default --version 2",
	}
	c.RunE = func(c *cobra.Command, args []string) error {
		p, err := fetchPolicy(c, &r, storedKind(args[0]), args[1], version)
		if client.IsNotFound(err) && version == 0 {
			p.Document, err = defaultsOf(c, &r, storedKind(args[0]), args[1], err)
		}
		if err != nil {
			return err
		}
		return command.PrintJSON(c.OutOrStdout(), []byte(p.Document))
	}

	r.Flags(c)
	c.Flags().Uint64Var(&version, "version", 0, "an older version or a draft; default: the one in force")
	command.CompleteArg(c, kindNames, namesOfTypedKind)
	return command.Needs(c, rbac.ReadPolicies)
}

// InForce returns the document of a policy that applies now with its version, or nil.
func InForce(ctx context.Context, r *client.Remote, kind, name string) (document jsontext.Value, version uint64, _ error) {
	all, err := r.PoliciesInForce(ctx)
	for _, p := range all {
		if p.Kind == kind && p.Name == name {
			return p.Document, p.Version, nil
		}
	}
	return nil, 0, err
}

// defaultsOf returns the document of something that exists without a stored policy, such as a new CA. Otherwise it returns notFound.
func defaultsOf(c *cobra.Command, r *client.Remote, kind, name string, notFound error) (jsontext.Value, error) {
	if builtIn, _, _ := InForce(c.Context(), r, kind, name); builtIn != nil { // notFound explains more than a second error
		return builtIn, nil
	}

	if kind != ca.IssuerPolicy || !hasIssuer(c.Context(), r, name) {
		return nil, notFound
	}

	plaintext.Printf(c.ErrOrStderr(), "All settings have their defaults; chancery docs reference/policies lists them.\n")
	return jsontext.Value("{}"), nil
}

func hasIssuer(ctx context.Context, r *client.Remote, name string) bool {
	list, _ := r.Get(ctx, api.ListIssuers) // the caller has an error to report if the name is not found
	return slices.ContainsFunc(list.Issuers, func(i api.Issuer) bool { return i.Name == name })
}

func kindNames(context.Context, *cobra.Command) (names []string) {
	for _, kind := range requests.PolicyKinds(features.All()) {
		names = append(names, shownKind(kind.Name))
	}
	return names
}

// namesOfTypedKind returns the policies of the kind that the first argument names.
func namesOfTypedKind(ctx context.Context, c *cobra.Command) []string {
	kind := storedKind(c.Flags().Arg(0))
	if kind == ca.IssuerPolicy {
		return client.IssuerNames(ctx, c)
	}
	return client.PolicyNames(kind)(ctx, c)
}
