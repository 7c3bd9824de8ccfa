package cert

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"chancery/cmd/internal/cli/internal/clitest"
	"chancery/test/kit/expect"
)

// A revocation that stops names what stays valid with a compromised key: from earlier responses, and from the error.
func TestStoppedRevocationNamesSameKey(t *testing.T) {
	requests := 0
	flags := clitest.ServeAPI(t, func(w http.ResponseWriter, _ *http.Request) {
		if requests++; requests == 1 {
			fmt.Fprint(w, `{"revoked": 1000, "same_key": [{"serial": "7a77"}]}`)
			return
		}
		w.WriteHeader(http.StatusServiceUnavailable)
		fmt.Fprint(w, `{"title": "Unavailable", "detail": "no ledger", "same_key": [{"serial": "8a88"}]}`)
	})

	var out bytes.Buffer
	c := certRevoke()
	c.SetOut(&out)
	c.SetErr(&out)
	c.SetIn(strings.NewReader(strings.Repeat("4f2a\n", certBatch+1)))
	c.SetArgs(append(flags, "--cause", "keyCompromise", "--list", "-"))
	expect.Error(t, "cert revoke", c.ExecuteContext(t.Context()), "no ledger")

	for _, want := range []string{"2 other certificates have the same key", "7a77", "8a88"} {
		expect.Contains(t, "cert revoke: output", out.String(), want)
	}
}

// What a later batch revokes is no longer called valid, however its serial is spelt; what it fails to revoke still is.
func TestLaterBatchRevokesSameKey(t *testing.T) {
	responses := []string{
		`{"revoked": 1000, "same_key": [{"serial": "7a77"}, {"serial": "8a88"}, {"serial": "0100"}, {"serial": "9a99"}]}`,
		`{"revoked": 2, "failed": [{"serial": "8A88", "detail": "forbidden"}]}`,
	}
	flags := clitest.ServeAPI(t, func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, responses[0])
		responses = responses[1:]
	})

	var out bytes.Buffer
	c := certRevoke()
	c.SetOut(&out)
	c.SetErr(&out)
	c.SetIn(strings.NewReader(strings.Repeat("4f2a\n", certBatch) + "7A:77\n8A88\n256\n"))
	c.SetArgs(append(flags, "--cause", "keyCompromise", "--list", "-"))
	expect.Error(t, "cert revoke", c.ExecuteContext(t.Context()), "certificates that were not revoked: 1")
	for _, want := range []string{"2 other certificates have the same key", "\n  8a88 ", "\n  9a99 "} {
		expect.Contains(t, "its output", out.String(), want)
	}
}

func TestSearchWithoutAMatchFails(t *testing.T) {
	for revokedBefore, failure := range map[string]string{`[]`: "nothing was revoked", `[{"serial": "4f2a"}]`: ""} {
		flags := clitest.ServeAPI(t, func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodGet {
				fmt.Fprintf(w, `{"certificates": %s}`, revokedBefore)
				return
			}
			fmt.Fprint(w, `{"revoked": 0}`)
		})

		c := certRevoke()
		c.SetOut(io.Discard)
		c.SetErr(io.Discard)
		c.SetArgs(append(flags, "--search", "typo.example"))
		expect.Outcome(t, "cert revoke --search, with the revoked matches "+revokedBefore, c.ExecuteContext(t.Context()), failure)
	}
}
