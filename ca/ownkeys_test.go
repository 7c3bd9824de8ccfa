package ca_test

import (
	"log/slog"
	"testing"

	"chancery/ca"
	"chancery/ca/revocation"
	"chancery/hsmstore"
	"chancery/hsmstore/softhsm"
	"chancery/test/kit/catest"
	"chancery/test/kit/expect"
)

func TestBlockKeyRefusesOwnKeys(t *testing.T) {
	h := home(t)
	block := func(key [32]byte) error {
		return h.Authority.Revoker.BlockKey(t.Context(), revocation.KeyChange{Key: key, Reason: "stolen", Requester: "test"})
	}

	for _, name := range []string{"issuing", "ocsp"} {
		key := must(h.HSM.KeyInAnyState(name)).SPKIHash()
		h.Untouched(t, func() { expect.Error(t, "blocking key "+name, block(key), "a key of this CA") })
	}
}

// nodeWithLostKeys returns a node whose keys are on no HSM.
func nodeWithLostKeys(t *testing.T, h *catest.CA, views ...view) *catest.Node {
	t.Helper()
	records := must(h.DB.Cluster().Keys(t.Context()))
	for i := range records {
		records[i].Members = nil
	}

	token := must(softhsm.WriteConfig(t.TempDir(), "empty"))
	expect.ErrorIs(t, "InitToken", softhsm.InitToken(t.Context(), token, token.TokenLabel), nil)
	store := must(hsmstore.Open(t.Context(), hsmstore.Config{
		HSMs: []hsmstore.HSMConfig{token}, Keys: records, Ledger: h.Ledger, Log: slog.New(slog.DiscardHandler),
	}))
	t.Cleanup(func() { store.Close() })

	return (&fixture{h}).nodeWith(t, append(views, func(cfg *ca.Config) { cfg.Keys = store })...)
}

func TestRevokeIssuerRefusesWhenParentKeyIsLost(t *testing.T) {
	h := home(t)
	expect.ErrorIs(t, "with the root's key", h.Authority.Revoker.MayRevokeIssuer(t.Context(), "issuing", "superseded"), nil)

	node := nodeWithLostKeys(t, h.CA)
	expect.Error(t, "without the root's key", node.Revoker.MayRevokeIssuer(t.Context(), "issuing", "superseded"), "key of root was lost")
}
