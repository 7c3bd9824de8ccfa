package approve

import (
	"context"
	"net/url"
	"strings"

	"github.com/spf13/cobra"

	"chancery/admin/adminapi"
	"chancery/cmd/internal/cli/client"
	"chancery/cmd/internal/cli/command"
)

// requestIDs returns the ids of proposals in a state; "all": of every one.
func requestIDs(state string) command.Words {
	return func(ctx context.Context, c *cobra.Command) (out []string) {
		query := url.Values{}
		if state != "all" {
			query.Set("state", state)
		}

		list, ok := client.FetchForCompletion(ctx, c, adminapi.ListApprovals.Where(query))
		if !ok {
			return nil
		}

		for _, a := range list.Approvals {
			out = append(out, command.Described(a.ID, string(a.State), strings.Join(a.Acts, "; ")))
		}

		return out
	}
}

func officerNames(ctx context.Context, c *cobra.Command) (out []string) {
	list, ok := client.FetchForCompletion(ctx, c, adminapi.ListApprovals.Where(url.Values{"state": {"pending"}}))
	if !ok {
		return nil
	}
	for _, o := range list.Terms.UserList.Officers {
		out = append(out, command.Described(o.Name, "officer"))
	}
	return out
}
