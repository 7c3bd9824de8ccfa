package cert

import (
	"encoding/json/v2"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"chancery/api"
	"chancery/cmd/internal/cli/internal/clitest"
	"chancery/internal/exit"
	"chancery/test/kit/expect"
)

func TestReasonNeedsACause(t *testing.T) {
	for _, c := range []struct {
		args           []string
		cause, comment string // both empty: nothing may be sent
	}{
		{[]string{"--reason", "keyCompromise"}, "", ""},
		{[]string{"--cause", "key-compromise"}, "keyCompromise", ""},
		{[]string{"--reason", "certificateHold"}, "", ""},
		{[]string{"--cause", "KeyCompromise", "--reason", "compromised laptop"}, "keyCompromise", "compromised laptop"},
		{[]string{"--cause", "superseded", "--reason", "Superseded"}, "superseded", "Superseded"},
		{[]string{"--cause", "superseded", "--reason", "keyCompromise"}, "", ""},
		{[]string{"--cause", "key leaked"}, "", ""},
		{[]string{"--cause", "superseded", "--reason", "new", "server"}, "", ""},
		{[]string{"--reason", "suspend"}, "", ""},
		{[]string{"--reason", "keyCompromize"}, "", ""},
		{[]string{"--reason", "compromised laptop"}, "", ""},
		{[]string{"--reason", "on hold"}, "", ""},
		{[]string{"--reason", "certificateHld"}, "", ""},
		{[]string{"--reason", "1"}, "", ""},
		{[]string{"--reason", ""}, "", ""},
	} {
		var sent api.BulkRequest
		flags := clitest.ServeAPI(t, func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodGet { // the search for certificates with the same names
				http.NotFound(w, r)
				return
			}

			if err := json.UnmarshalRead(r.Body, &sent); err != nil {
				t.Error(err)
			}
			fmt.Fprint(w, `{"revoked": 1}`)
		})

		revoke := certRevoke()
		revoke.SetIn(strings.NewReader("unspecified\n")) // not a terminal
		revoke.SetOut(io.Discard)
		revoke.SetErr(io.Discard)
		revoke.SetArgs(slices.Concat(flags, c.args, []string{"4f2a"}))
		err := revoke.ExecuteContext(t.Context())

		if sent.Reason != c.cause || sent.Comment != c.comment || (err != nil) != (c.cause == "") {
			t.Errorf("cert revoke %q = %v, and sent %q with the comment %q; want %q with %q",
				c.args, err, sent.Reason, sent.Comment, c.cause, c.comment)
		}
	}
}

func TestReasonWithoutACauseFails(t *testing.T) {
	revoke := certRevoke()
	revoke.SetOut(io.Discard)
	revoke.SetErr(io.Discard)
	revoke.SetIn(strings.NewReader(""))
	revoke.SetArgs([]string{"4f2a", "--reason", "keyCompromise"})

	err := revoke.ExecuteContext(t.Context())
	expect.Error(t, "cert revoke", err, "nothing was revoked")
	expect.Equal(t, "the exit code", exit.Code(err), exit.Failure)
}
