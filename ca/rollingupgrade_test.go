package ca_test

import (
	"context"
	"testing"

	"chancery/audit"
	"chancery/ca"
	"chancery/ca/revocation"
	"chancery/test/fake/stub"
	"chancery/test/kit/catest"
	"chancery/test/kit/csrtest"
	"chancery/test/kit/expect"
)

func TestShardZeroKeepsItsScopeBesideAnOlderNode(t *testing.T) {
	h := &fixture{catest.New(t)}
	old := h.parted(t, ca.CRLSettings{ShardSize: 1})
	first := h.Issue(t, old, csrtest.Good())

	// The upgraded node starts before the other node opens a shard.
	older := 1
	cfg := h.Config("parted", h.Now, h.DB.CA())
	cfg.Nodes = stub.Nodes(func(context.Context) (int, error) { return older, nil })
	upgraded := must(catest.NewNode(t.Context(), cfg))
	whole, _ := list(t, old, 0, false)

	h.FreshCRLs(t, old)
	second, third := h.Issue(t, old, csrtest.Good()), h.Issue(t, old, csrtest.Good())
	expect.Equal(t, "the shards", []uint64{shardOf(first), shardOf(second)}, []uint64{0, 1})

	revoke := func(c *ca.Certificate) {
		expect.ErrorIs(t, "Revoke", upgraded.Revoker.Revoke(t.Context(), revocation.Request{Serial: c.Serial, Reason: ca.Superseded}), nil)
		h.FreshCRLs(t, upgraded)
	}
	revoke(first)
	revoke(second)

	crl, entries := list(t, upgraded, 0, false)
	_, scoped := audit.ShardOfCRL(crl)
	expect.Equal(t, "whether shard 0 names its scope beside an older node", scoped, true)
	expect.Equal(t, "its entries", entries, map[string]int{first.Serial: int(ca.Superseded)})

	_, err := upgraded.Revoker.ImportCRL(t.Context(), revocation.CRLRequest{Issuer: "parted", DER: whole.Raw})
	expect.Error(t, "ImportCRL of a whole CRL", err, "an older version")

	older = 0
	revoke(third)
	crl, entries = list(t, upgraded, 0, false)
	_, scoped = audit.ShardOfCRL(crl)
	expect.Equal(t, "whether shard 0 names its scope afterwards", scoped, false)
	expect.Equal(t, "the number of its entries", len(entries), 3)
}
