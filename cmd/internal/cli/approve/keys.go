package approve

import (
	"context"
	"fmt"
	"io"
	"net/url"
	"time"

	"chancery/cmd/internal/cli/client"
	"chancery/internal/plaintext"
	"chancery/ops/keys"
	"chancery/ops/opsapi"
	"chancery/ops/requests"
)

// PrintImpact tells what and who would be affected if a key were taken out of use. version 0 is the version that has the name. In an
// emergency nothing may keep a key from being stopped, so it reports a failure and goes on.
func PrintImpact(ctx context.Context, w io.Writer, r *client.Remote, name string, stop keys.Stop, version int) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()

	query := url.Values{"of": {string(stop)}}
	if version > 0 {
		query.Set("version", fmt.Sprint(version))
	}

	impact, err := r.Get(ctx, opsapi.ShowKeyImpact.For(name).Where(query))
	if err != nil {
		plaintext.Printf(w, "warning    the server did not say whom this affects\n")
		return
	}

	for _, warning := range requests.ImpactWarnings(name, impact) {
		printLine(w, "warning", warning.String())
	}
}
