package trace

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"chancery/cmd/internal/cli/client"
	"chancery/cmd/internal/cli/internal/clitest"
	"chancery/test/kit/expect"
	"chancery/web/problem"
)

func TestOlderServerStillRevokes(t *testing.T) {
	var bodies []string
	flags := clitest.ServeAPI(t, func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		bodies = append(bodies, string(body))
		if strings.Contains(string(body), "comment") {
			w.WriteHeader(http.StatusBadRequest)
			fmt.Fprintf(w, `{"type": %q, "title": "Bad JSON"}`, problem.URL("https://ca.example", problem.BadJSON))
			return
		}
		fmt.Fprint(w, `{"revoked": 1}`)
	})

	r := revocation{api: &client.Remote{}, reason: "token in a log"}
	c := &cobra.Command{}
	r.api.Flags(c)
	expect.Outcome(t, "ParseFlags", c.ParseFlags(flags), "")

	expect.Outcome(t, "revokeCertificates", r.revokeCertificates(t.Context(), []string{"4f2a"}), "")
	expect.Equal(t, "revoked", r.revoked, 1)
	expect.Equal(t, "requests", len(bodies), 2)
	expect.Contains(t, "the first request", bodies[0], "token in a log")
}
