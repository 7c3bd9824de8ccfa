package ca_test

import (
	"context"
	"crypto"
	"errors"
	"testing"

	"chancery/audit"
	"chancery/ca"
	"chancery/test/kit/csrtest"
	"chancery/test/kit/expect"
)

func TestPrepareRefusesKeyBlockedForSSH(t *testing.T) {
	h := home(t)
	prepare := func(blocked *ca.BlockedKey, lookupErr error) error {
		cfg := h.Config("issuing", h.Now, h.DB.CA())
		cfg.BlockedByOtherKinds = func(context.Context, crypto.PublicKey) (*ca.BlockedKey, error) { return blocked, lookupErr }
		authority := must(ca.New(t.Context(), cfg))

		_, err := authority.Prepare(t.Context(), ca.Request{Profile: "tls-server", CSR: csrtest.GoodWithNewKey("www.lab.example")})
		return err
	}

	expect.ErrorIs(t, "Prepare(key that is not blocked)", prepare(nil, audit.ErrNotFound), nil)
	expect.Error(t, "Prepare(blocked key)", prepare(&ca.BlockedKey{Reason: "revoked for SSH"}, nil), "revoked for SSH")

	unreadable := errors.New("the list is unreadable")
	expect.ErrorIs(t, "Prepare(with an unreadable list)", prepare(nil, unreadable), unreadable)
}
