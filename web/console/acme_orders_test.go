package console_test

import (
	"testing"

	. "chancery/test/kit/consoletest"
)

func TestFollowUpRefusalsAreNotListed(t *testing.T) {
	f := NewFixture(t)
	f.Office.FollowUp = true
	for _, path := range []string{"/console/acme/orders", "/console/acme/orders/" + ACMEID} {
		Lacks(t, Has(t, f.SignedIn(t).Get(path), 200, "rateLimited"), "the authorization is invalid")
	}
}
