package approve

import (
	"context"
	"strings"

	"github.com/spf13/cobra"

	"chancery/admin/adminapi"
	"chancery/cmd/internal/cli/client"
	"chancery/cmd/internal/cli/command"
)

// requestIDs returns the ids of proposals in a state; "all": of every one.
func requestIDs(state string) command.Words {
	return func(ctx context.Context, c *cobra.Command) (out []string) {
		path := "/api/v1/approvals"
		if state != "all" {
			path += "?state=" + state
		}

		var list adminapi.ApprovalList
		if !client.FetchForCompletion(ctx, c, path, &list) {
			return nil
		}

		for _, a := range list.Approvals {
			out = append(out, command.Described(a.ID, string(a.State), strings.Join(a.Acts, "; ")))
		}

		return out
	}
}

func officerNames(ctx context.Context, c *cobra.Command) (out []string) {
	var list adminapi.ApprovalList
	if !client.FetchForCompletion(ctx, c, "/api/v1/approvals?state=pending", &list) {
		return nil
	}
	for _, o := range list.Terms.Roster.Officers {
		out = append(out, command.Described(o.Name, "officer"))
	}
	return out
}
