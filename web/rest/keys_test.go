package rest_test

import (
	"testing"

	. "chancery/test/kit/webtest"
)

// A role that is limited to a key reaches no other. Only a caller who may read the other key learns that it exists.
func TestReleasedRefusalsOfKeyChanges(t *testing.T) {
	f := NewFixture(t)
	for _, action := range []string{"disable", "enable", "describe", "certificate-request"} {
		for token, want := range map[string]int{"role:crypto-officer,key=other": 404, "role:crypto-officer,key=other+auditor": 403} {
			if got, _ := f.As(token, Call{Method: "POST", Path: "/api/v1/keys/issuing/" + action, Body: `{}`}); got != want {
				t.Errorf("%s by %s: status %d, want %d", action, token, got, want)
			}
		}
	}
}

func TestAKeyIsCheckedBeforeTheBodyIsRead(t *testing.T) {
	f := NewFixture(t)
	for _, action := range []string{"disable", "enable", "describe", "certificate-request"} {
		WantProblem(t, f.Do(Call{Method: "POST", Path: "/api/v1/keys/missing/" + action, Body: "{"}), 404, "not-found")
	}
}
