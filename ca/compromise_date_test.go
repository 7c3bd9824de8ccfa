package ca_test

import (
	"testing"
	"time"

	"chancery/ca"
	"chancery/ca/revocation"
	"chancery/internal/refusal"
	"chancery/test/kit/expect"
)

func TestBulkRevocationChecksTheCompromiseDate(t *testing.T) {
	h := home(t)
	revokeSince := func(since time.Time) error {
		r := revocation.BulkRequest{Reason: ca.KeyCompromise, Since: since, Requester: "test"}
		_, err := h.Authority.Revoker.RevokeMany(t.Context(), r, func(func(string, error) bool) {})
		return err
	}

	h.Refuses(t, "a future date", func() error { return revokeSince(h.ago(-aDay)) }, refusal.Invalid)
	expect.Outcome(t, "a past date", revokeSince(h.ago(time.Minute)), "")
}
