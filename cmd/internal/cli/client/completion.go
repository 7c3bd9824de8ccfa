package client

import (
	"context"
	"slices"

	"github.com/spf13/cobra"

	"chancery/admin/adminapi"
	"chancery/ca"
	"chancery/cmd/internal/cli/command"
	"chancery/hsmstore"
	"chancery/hsmstore/hsmapi"
)

// FetchForCompletion queries the server with a command's flags. On failure the result is empty.
func FetchForCompletion(ctx context.Context, c *cobra.Command, path string, into any) bool {
	flag := func(name string) string {
		if f := c.Flags().Lookup(name); f != nil {
			return f.Value.String()
		}
		return ""
	}
	r := Remote{Dir: flag("dir"), Context: flag("context"), Server: flag("server"), TokenFile: flag("token-file"), Roots: flag("roots")}
	return r.Get(ctx, path, into) == nil
}

// MemberNames returns the members in any of the given states, or all if none is given.
func MemberNames(states ...hsmstore.State) command.Words {
	return func(ctx context.Context, c *cobra.Command) (out []string) {
		var list hsmapi.MemberList
		if !FetchForCompletion(ctx, c, "/api/v1/hsm/members", &list) {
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

// KeyNames are the keys that match a condition; nil: all.
func KeyNames(which func(hsmapi.Key) bool) command.Words {
	return func(ctx context.Context, c *cobra.Command) (out []string) {
		var list hsmapi.KeyList
		if !FetchForCompletion(ctx, c, "/api/v1/keys", &list) {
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

// NamesIn returns the names that a function finds in the response to a path.
func NamesIn[Response any](path string, names func(Response) []string) command.Words {
	return func(ctx context.Context, c *cobra.Command) (out []string) {
		var response Response
		if !FetchForCompletion(ctx, c, path, &response) {
			return nil
		}

		for _, name := range names(response) {
			out = append(out, command.Described(name))
		}
		return out
	}
}

// PolicyNames returns the policies of a kind that are in force.
func PolicyNames(kind string) command.Words {
	return NamesIn("/api/v1/policies", func(list adminapi.PolicyList) (names []string) {
		for _, p := range withDefaultProvisioner(list) {
			if p.Kind == kind {
				names = append(names, p.Name)
			}
		}
		return names
	})
}

// ProfileNames returns the profiles in force.
var ProfileNames = PolicyNames(ca.ProfilePolicy)
