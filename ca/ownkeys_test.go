package ca_test

import (
	"log/slog"
	"testing"

	"chancery/ca"
	"chancery/ca/revocation"
	"chancery/hsmstore"
	"chancery/hsmstore/softhsm/softhsmtest"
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
	return nodeWithLostRecords(t, h, must(h.DB.Cluster().Keys(t.Context())), views...)
}

// nodeWithLostRecords is nodeWithLostKeys with other rows of keys.
func nodeWithLostRecords(t *testing.T, h *catest.CA, records []hsmstore.KeyRecord, views ...view) *catest.Node {
	t.Helper()

	for i := range records {
		records[i].Members = nil
	}

	token := must(softhsmtest.New(t.Context(), t.TempDir(), "empty"))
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

// The audit log records no replacement of HSMs, so whatever the rows of a key say, it has not been lost.
func TestRowsAloneDoNotPutTheLossOfAKeyOnRecord(t *testing.T) {
	h := home(t)
	records := must(h.DB.Cluster().Keys(t.Context()))
	for i := range records {
		records[i].State = hsmstore.KeyDisabled
		records[i].CreationEntry = 0
	}
	issuer := must(nodeWithLostRecords(t, h.CA, records).Registry.Issuer("issuing"))

	expect.Equal(t, "KeyUnavailable", issuer.KeyUnavailable(), true)
	expect.Equal(t, "KeyUnavailableOnRecord", issuer.KeyUnavailableOnRecord(), false)
}
