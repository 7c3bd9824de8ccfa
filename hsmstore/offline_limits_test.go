package hsmstore_test

import (
	"testing"
	"time"

	"chancery/hsmstore"
	"chancery/test/kit/entryforms"
	"chancery/test/kit/expect"
	"chancery/test/kit/tier"
)

func TestLimitsOfAnActivation(t *testing.T) {
	tier.WithoutRace(t)
	t.Parallel()
	c := newOffline(t)
	activate := func(lasts time.Duration) error {
		return errorOf(c.Store.Custody.Activate(t.Context(), "vault", "test", lasts))
	}

	expect.ErrorIs(t, "a negative duration", activate(-1), hsmstore.ErrStanding)
	expect.ErrorIs(t, "more than the longest duration", activate(hsmstore.MaxActivation+1), hsmstore.ErrStanding)

	c.activate(t, hsmstore.MaxActivation)
	expect.ErrorIs(t, "activating an active HSM", activate(time.Hour), hsmstore.ErrStanding)

	expect.ErrorIs(t, "Deactivate", c.Store.Custody.Deactivate(t.Context(), "vault", "test"), nil)
	expect.Equal(t, "the state after Deactivate", c.status("vault").State, hsmstore.Inactive)
	entryforms.Expect(t, c.DB)
}
