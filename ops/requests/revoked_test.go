package requests

import (
	"encoding/json/v2"
	"errors"
	"strings"
	"testing"

	"chancery/audit"
	"chancery/ca"
	"chancery/ca/revocation"
	"chancery/test/kit/expect"
)

func TestRevocationNamesWhatStaysValid(t *testing.T) {
	for want, others := range map[string][]*ca.Certificate{
		`{"already":0,"revoked":7}`: nil,
		`{"already":0,"revoked":7,"still_valid_with_same_key":2,"search":"serial:0x4a,4b"}`: {{Serial: "4a"}, {Serial: "4b"}},
	} {
		if got, err := json.Marshal(revokedOf(revocation.BulkResult{Revoked: 7, SameKey: others})); err != nil || string(got) != want {
			t.Errorf("got %s, want %s: %v", got, want, err)
		}
	}
}

func TestFailedRevocationNamesWhatStaysValid(t *testing.T) {
	others := []*ca.Certificate{{Serial: "4a"}, {Serial: "4b"}}
	cause := errors.New(strings.Repeat("a long message of the database ", 20))
	err := warnOfSameKey(cause, others)
	expect.ErrorIs(t, "warnOfSameKey", err, cause)
	expect.Contains(t, "the error as the ledger records it", audit.Text(err.Error(), 500), "serial:0x4a,4b")
	if err := warnOfSameKey(nil, others); err != nil {
		t.Error(err)
	}
}
