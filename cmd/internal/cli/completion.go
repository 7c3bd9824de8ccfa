package cli

import (
	"context"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"chancery/ca"
	"chancery/cmd/internal/cli/command"
	"chancery/hsmstore"
	"chancery/internal/api"
	"chancery/internal/ops/acts"
)

func purposeNames() (out []string) {
	for _, p := range acts.KeyPurposes {
		out = append(out, p.String())
	}
	return out
}

// fetchForCompletion queries the server with a command's flags. On failure the result is empty.
func fetchForCompletion(ctx context.Context, c *cobra.Command, path string, into any) bool {
	flag := func(name string) string {
		if f := c.Flags().Lookup(name); f != nil {
			return f.Value.String()
		}
		return ""
	}
	r := remote{dir: flag("dir"), server: flag("server"), tokenFile: flag("token-file"), roots: flag("roots")}
	return r.get(ctx, path, into) == nil
}

// memberNames returns the members in any of the given states, or all if none is given.
func memberNames(states ...hsmstore.State) command.Words {
	return func(ctx context.Context, c *cobra.Command) (out []string) {
		var list api.MemberList
		if !fetchForCompletion(ctx, c, "/api/v1/hsm/members", &list) {
			return nil
		}
		for _, m := range list.Members {
			if len(states) == 0 || slices.Contains(states, m.State) {
				out = append(out, command.Described(m.Name, string(m.State), m.Label))
			}
		}
		return out
	}
}

// keyNames are the keys that match a condition; nil: all.
func keyNames(which func(api.Key) bool) command.Words {
	return func(ctx context.Context, c *cobra.Command) (out []string) {
		var list api.KeyList
		if !fetchForCompletion(ctx, c, "/api/v1/keys", &list) {
			return nil
		}
		for _, k := range list.Keys {
			if which == nil || which(k) {
				out = append(out, command.Described(k.Name, k.Purpose, k.Algorithm, string(k.State)))
			}
		}
		return out
	}
}

// searchWords returns what a search for certificates can begin with.
func searchWords(context.Context, *cobra.Command) (out []string) {
	for _, s := range ca.States {
		out = append(out, "state:"+string(s))
	}
	for _, k := range ca.SearchKeys {
		if k != ca.ByState {
			out = append(out, string(k)+":")
		}
	}
	return out
}

// serials returns those of the newest certificates.
func serials(ctx context.Context, c *cobra.Command) (out []string) {
	var list api.CertificatePage
	if !fetchForCompletion(ctx, c, "/api/v1/certificates?limit=20", &list) {
		return nil
	}
	for _, f := range list.Certificates {
		out = append(out, command.Described(f.Serial, joinNames(f.Names)))
	}
	return out
}

// proposals returns the ids of proposals in a state; "all": of every one.
func proposals(state string) command.Words {
	return func(ctx context.Context, c *cobra.Command) (out []string) {
		path := "/api/v1/approvals"
		if state != "all" {
			path += "?state=" + state
		}
		var list api.ApprovalList
		if !fetchForCompletion(ctx, c, path, &list) {
			return nil
		}
		for _, a := range list.Approvals {
			out = append(out, command.Described(a.ID, string(a.State), strings.Join(a.Acts, "; ")))
		}
		return out
	}
}

func officers(ctx context.Context, c *cobra.Command) (out []string) {
	var list api.ApprovalList
	if !fetchForCompletion(ctx, c, "/api/v1/approvals?state=pending", &list) {
		return nil
	}
	for _, o := range list.Terms.Roster.Officers {
		out = append(out, command.Described(o.Name, "officer"))
	}
	return out
}

// collecting returns the members whose ceremonies wait for shares.
func collecting(ctx context.Context, c *cobra.Command) (out []string) {
	var list api.Ceremonies
	if !fetchForCompletion(ctx, c, "/api/v1/hsm/ceremonies", &list) {
		return nil
	}
	for _, one := range list.Ceremonies {
		if !one.Device {
			out = append(out, command.Described(one.Member, waitsFor(one)))
		}
	}
	return out
}

// recipientNames returns the designated recipients and, with --designate, what the configuration of this machine names
// besides.
func recipientNames(ctx context.Context, c *cobra.Command) (out []string) {
	var list api.BackupRecipients
	if !fetchForCompletion(ctx, c, "/api/v1/hsm/backups", &list) {
		return nil
	}
	var known []string
	for _, r := range list.Recipients {
		if !r.Removed {
			known = append(known, r.Name)
			out = append(out, command.Described(r.Name, "token "+r.Serial))
		}
	}
	if designate, err := c.Flags().GetBool("designate"); err == nil && designate {
		out = nil
		for _, m := range command.LocalConfig(c).HSM.Backups {
			if !slices.Contains(known, m.Name) {
				out = append(out, command.Described(m.Name, "not designated yet"))
			}
		}
	}
	return out
}

// candidates are members that the configuration of this machine names and the server
// does not have.
func candidates(ctx context.Context, c *cobra.Command) (out []string) {
	var list api.MemberList
	if !fetchForCompletion(ctx, c, "/api/v1/hsm/members", &list) {
		return nil
	}
	for _, m := range command.LocalConfig(c).HSM.Members {
		if !slices.ContainsFunc(list.Members, func(v api.Member) bool { return v.Name == m.Name }) {
			out = append(out, command.Described(m.Name, "not a member yet"))
		}
	}
	return out
}

// policyNames returns the profiles in force.
func policyNames(ctx context.Context, c *cobra.Command) []string {
	var list api.PolicyList
	if !fetchForCompletion(ctx, c, "/api/v1/policies", &list) {
		return nil
	}
	var out []string
	for _, p := range list.Policies {
		if p.Kind == ca.ProfilePolicy {
			out = append(out, command.Described(p.Name, string(p.State)))
		}
	}
	return out
}
