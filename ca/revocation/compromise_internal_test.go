package revocation

import (
	"errors"
	"testing"

	"chancery/internal/refusal"
	"chancery/test/kit/expect"
)

func TestCompromiseThatPartlyFailedIsNoSuccess(t *testing.T) {
	already := refusal.New(refusal.AlreadyRevoked, "serial", "already revoked")
	for _, outcome := range []error{nil, already} {
		complete := BulkResult{Revoked: 2}
		expect.Equal(t, "whether a complete recall keeps its outcome", errors.Is(complete.joinedTo(outcome), outcome), true)

		failed := BulkResult{Failed: []BulkFailure{{Serial: "0a", Err: errors.New("no such issuer")}}}
		err := failed.joinedTo(outcome)
		expect.Error(t, "with a failure", err, "but 1 more with its key or of its renewal chain could not be; 0a: no such issuer")
		expect.Equal(t, "whether callers take it for recorded", refusal.Is(err, refusal.AlreadyRevoked, refusal.Unpublished), false)

		unpublished := BulkResult{Revoked: 1, Unpublished: []string{"the key of old was lost"}}
		err = unpublished.joinedTo(outcome)
		expect.Error(t, "without a CRL", err, "unpublished: issuer: the key of old was lost")
		expect.Equal(t, "WasRevoked", WasRevoked(err), outcome != nil)
	}
}
