package ca_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"chancery/ca"
	"chancery/ca/revocation"
	"chancery/dbstore/certificates"
	"chancery/internal/refusal"
	"chancery/test/fake/stub"
	"chancery/test/kit/catest"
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

// revocationsLost is a database that was restored from a backup without revocations.
type revocationsLost struct{ *certificates.Reader }

func (revocationsLost) SerialState(context.Context, [32]byte, []byte) (ca.SerialState, error) {
	return ca.SerialState{}, nil
}

func TestImportedCompromiseDateWaitsForOlderNodes(t *testing.T) {
	h := home(t)
	c := h.Issue(t, h.Authority, serverRequest().CSR)
	expect.Outcome(t, "Revoke", compromise(t, h.Authority, c, h.ago(time.Minute)), "")
	h.fresh(t)
	crl := must(h.Authority.Publisher.CRL(t.Context(), c.Issuer, shardOf(c), false))

	for older, reason := range []string{"", "an older version"} {
		cfg := h.Config("issuing", h.Now, revocationsLost{h.DB.CA()})
		cfg.Nodes = stub.Nodes(func(context.Context) (int, error) { return older, nil })
		a := must(catest.NewNode(t.Context(), cfg))

		_, err := a.Revoker.ImportCRL(t.Context(), revocation.CRLRequest{Issuer: c.Issuer, DER: crl.DER, DryRun: true})
		expect.Outcome(t, fmt.Sprintf("ImportCRL with %d older nodes", older), err, reason)
	}
}
