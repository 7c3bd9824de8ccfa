package responder_test

import (
	"testing"
	"time"

	"chancery/ca"
	"chancery/test/kit/catest"
	"chancery/test/kit/csrtest"
	"chancery/test/kit/expect"
	"chancery/test/kit/inject"
	"chancery/test/kit/tier"
)

func TestPresignReportsEachFault(t *testing.T) {
	tier.WithoutRace(t)
	h := catest.New(t)
	r := newResponder(t, h, ca.OCSPSettings{Presign: true})
	c := h.Issue(t, h.Authority, csrtest.Good())
	ctx := inject.Ledger(t.Context())

	presign := func() error {
		r.ahead.Add(int64(2 * time.Minute)) // the lease of a failed batch ends
		return r.Presign(ctx)
	}
	// Each of these has a fallback.
	spared := []string{"cache.(*Filter)", "dbstore.(*follower).follow", "(*Authority).cachedKeyCert"}
	expect.ErrorIs(t, "Presign", inject.EachFault(t, "Presign", presign, spared...), nil)

	issuer := must(r.Registry.Issuer("issuing")).SPKI()
	_, err := h.DB.CA().PresignedOCSP(ctx, issuer, csrtest.Unhex(t, c.Serial))
	expect.ErrorIs(t, "reading the response that was signed in advance", err, nil)
}
