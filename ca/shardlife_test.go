package ca_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"chancery/audit"
	"chancery/ca"
	"chancery/ca/revocation"
	"chancery/test/kit/catest"
	"chancery/test/kit/expect"
)

// openShard is a database in which every issuer has an open shard with some serials.
type openShard struct {
	ca.CRLRows
	number  uint64
	serials int
}

func (o openShard) OpenShard(context.Context, [32]byte, int) (uint64, int, error) {
	return o.number, o.serials, nil
}

func TestLastCertificateOfAShardAsksForTheNextShard(t *testing.T) {
	a := home(t).nodeWith(t, func(cfg *ca.Config) { cfg.Storage.CRLs = openShard{cfg.Storage.CRLs, 4, 3} })
	issuer := must(a.Registry.Issuer("issuing"))

	for _, c := range []struct {
		size   int
		isFull bool
	}{{0, false}, {3, true}, {5, false}} {
		hooks(a).Set("issuing", ca.IssuerSettings{CRL: ca.CRLSettings{ShardSize: c.size}})
		expect.Equal(t, fmt.Sprint("whether a shard of size ", c.size, " is full"), must(issuer.LoadShard(t.Context())), c.isFull)
	}

	for _, isLast := range []bool{false, true} {
		tbs := ca.TBSForTest(must(a.Prepare(t.Context(), serverRequest())))
		expect.Equal(t, "the shard", audit.ShardOf(parseTBS(t, tbs)), 4)
		expect.Equal(t, "whether a CRL was requested", wasCRLRequested(a), isLast)
	}
}

// longExpired is a database in which the certificates of all shards have expired long ago.
type longExpired struct{ ca.CRLRows }

func (longExpired) ShardEnds(context.Context, [32]byte, uint64) (time.Time, error) {
	return time.Unix(1, 0), nil
}

func TestWhatARoundLeavesBehind(t *testing.T) {
	t.Parallel()
	h := &fixture{catest.New(t)}
	h.FreshCRLs(t, h.Authority)

	t.Run("the node has its own CRL in an outage", func(t *testing.T) {
		var outage error
		a := h.nodeWith(t, beforeEachRead(func(string) error { return outage }))
		markWrong(a, 0)
		h.FreshCRLs(t, a)

		outage = audit.ErrUnavailable
		expect.ErrorIs(t, "CRL", errorOf(a.Publisher.CRL(t.Context(), "issuing", 0, false)), nil)
	})

	t.Run("the node knows of a revoked issuer", func(t *testing.T) {
		var rows storedKeyCertificate
		a := h.nodeWithKeyCertificate(t, &rows)
		rows.revoked = true
		h.FreshCRLs(t, a)
		expect.Equal(t, "Revoked", must(a.Registry.Issuer("limited")).Revoked(), true)
	})

	t.Run("an imported CRL with the last number is superseded", func(t *testing.T) {
		for _, name := range []string{"issuing", "limited", "root"} {
			last := must(h.Authority.Publisher.CRL(t.Context(), name, 0, false))
			h.Advance(2 * time.Second)
			must(h.Authority.Revoker.ImportCRL(t.Context(), revocation.CRLRequest{Issuer: name, DER: last.DER}))
			expect.Equal(t, "the number of "+name, must(h.Authority.Publisher.CRL(t.Context(), name, 0, false)).Number, last.Number+1)
		}
	})

	t.Run("only a shard between the first and the newest ends", func(t *testing.T) {
		a := h.nodeWith(t, func(cfg *ca.Config) { cfg.Storage.CRLs = longExpired{cfg.Storage.CRLs} })
		hooks(a).Set("issuing", ca.IssuerSettings{CRL: ca.CRLSettings{ShardSize: 1}})
		for range 2 {
			h.Issue(t, a, serverRequest().CSR)
			h.FreshCRLs(t, a)
		}
		for shard := range uint64(3) {
			markWrong(a, shard)
		}
		h.FreshCRLs(t, a)

		var renewed []uint64
		for _, crl := range must(h.DB.CA().CRLs(t.Context(), h.spki(t, "issuing"))) {
			renewed = append(renewed, crl.Shard)
		}
		expect.Equal(t, "the shards that are still renewed", renewed, []uint64{0, 2})
	})
}
