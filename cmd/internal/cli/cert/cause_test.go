package cert

import (
	"encoding/json/v2"
	"fmt"
	"io"
	"net/http"
	"slices"
	"testing"

	"chancery/api"
	"chancery/cmd/internal/cli/internal/clitest"
)

func TestReasonIsACauseOnlyIfItSpellsOne(t *testing.T) {
	for _, c := range []struct {
		args           []string
		cause, comment string // both empty: nothing may be sent
	}{
		{[]string{"--reason", "key-compromise"}, "keyCompromise", ""},
		{[]string{"--reason", "certificateHold"}, "certificateHold", ""},
		{[]string{"--reason", "key leaked"}, "unspecified", "key leaked"},
		{[]string{"--reason", "the holder has left"}, "unspecified", "the holder has left"},
		{[]string{"--cause", "superseded", "--reason", "keyCompromise"}, "superseded", "keyCompromise"},
		{[]string{"--cause", "KeyCompromise", "--reason", "compromised laptop"}, "keyCompromise", "compromised laptop"},
		{[]string{"--reason", "keyCompromize"}, "", ""},
		{[]string{"--reason", "compromised laptop"}, "", ""},
		{[]string{"--reason", "on hold"}, "", ""},
		{[]string{"--reason", "certificateHld"}, "", ""},
		{[]string{"--reason", "1"}, "", ""},
		{[]string{"--reason", ""}, "", ""},
	} {
		var sent api.BulkRequest
		flags := clitest.ServeAPI(t, func(w http.ResponseWriter, r *http.Request) {
			if err := json.UnmarshalRead(r.Body, &sent); err != nil {
				t.Error(err)
			}
			fmt.Fprint(w, `{"revoked": 1}`)
		})

		revoke := certRevoke()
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
