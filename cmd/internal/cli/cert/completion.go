package cert

import (
	"cmp"
	"context"
	"net/url"

	"github.com/spf13/cobra"

	"chancery/api"
	"chancery/ca/certsearch"
	"chancery/cmd/internal/cli/client"
	"chancery/cmd/internal/cli/command"
)

// searchWords returns what a search for certificates can begin with.
func searchWords(context.Context, *cobra.Command) (out []string) {
	for _, s := range certsearch.States {
		out = append(out, "state:"+cmp.Or(states[string(s)], string(s)))
	}
	for _, k := range certsearch.Keys {
		if k != certsearch.ByState {
			out = append(out, string(k)+":")
		}
	}
	return out
}

// newestSerials returns the serials of the newest certificates.
func newestSerials(ctx context.Context, c *cobra.Command) (out []string) {
	list, ok := client.FetchForCompletion(ctx, c, api.ListCertificates.Where(url.Values{"limit": {"20"}}))
	if !ok {
		return nil
	}
	for _, f := range list.Certificates {
		out = append(out, command.Described(f.Serial, client.Whose(f)))
	}
	return out
}
