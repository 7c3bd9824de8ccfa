package ca_test

import (
	"context"
	"crypto/x509"
	"fmt"
	"runtime"
	"sync/atomic"
	"testing"
	"time"

	"chancery/ca"
	"chancery/test/kit/await"
	"chancery/test/kit/catest"
	"chancery/test/kit/expect"
	"chancery/test/kit/inject"
)

// The test is not parallel, because it changes the number of processors: a round issues one CRL on each.
func TestOrderAndFormOfCRLs(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(2))

	h := &fixture{catest.New(t)}
	a := h.ownNode(t)
	h.FreshCRLs(t, a)
	hooks(a).Set("issuing", ca.IssuerSettings{CRL: ca.CRLSettings{ShardSize: 1}})
	h.Issue(t, a, serverRequest().CSR)
	h.FreshCRLs(t, a)

	t.Run("a slow CRL", func(t *testing.T) { testSlowCRLIsNotOvertaken(t, h) })
	t.Run("two delta CRLs", func(t *testing.T) { testCRLWaitsOnlyForTheIntentOfTheOneBefore(t, h) })
	t.Run("the extensions", func(t *testing.T) { testCRLsNameTheirScopeAndEachOther(t, h) })
	t.Run("the floor of a start", func(t *testing.T) { testCRLAtTheFloorOfAStartIsReplaced(t, h) })
}

// withBothShardsDue returns a node that reissues the CRLs of the shards 0 and 1 in each round.
func (h *fixture) withBothShardsDue(t *testing.T, delta bool, views ...view) *catest.Node {
	a := h.nodeWith(t, views...)
	must(a.Registry.Refresh(t.Context()))
	hooks(a).Set("issuing", ca.IssuerSettings{CRL: ca.CRLSettings{Delta: delta}})
	markWrong(a, 0)
	markWrong(a, 1)
	return a
}

func testSlowCRLIsNotOvertaken(t *testing.T, h *fixture) {
	begun := make(chan struct{}, 9)
	whileStoring[ca.BeginCRL](t, h, func() error {
		begun <- struct{}{}
		return nil
	})

	// A CRL looks its key up after it has got its number. Nothing shows that the other CRL is waiting, so the delay needs a limit.
	var isSlow atomic.Bool
	delay := func(string) error {
		if isSlow.Swap(false) {
			select {
			case <-begun:
			case <-time.After(200 * time.Millisecond):
			}
		}
		return nil
	}
	a := h.withBothShardsDue(t, false, func(cfg *ca.Config) { cfg.Keys = faultyKeys{cfg.Keys, delay} })

	isSlow.Store(true)
	expect.ErrorIs(t, "FreshCRLs", h.round(t.Context(), a), nil)
}

func testCRLWaitsOnlyForTheIntentOfTheOneBefore(t *testing.T, h *fixture) {
	ctx := await.Context(t)
	var arrived atomic.Int32
	both := make(chan struct{})

	// Releases are read for a delta CRL, after its complete CRL. Each shard stops there until the other has come as far.
	a := h.withBothShardsDue(t, true, beforeEachRead(func(method string) error {
		if method != "Released" {
			return nil
		}
		if arrived.Add(1) == 2 {
			close(both)
		}

		select {
		case <-both:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}))

	expect.ErrorIs(t, "FreshCRLs", h.round(ctx, a), nil)
	expect.Equal(t, "the number of delta CRLs", arrived.Load(), 2)
}

func testCRLsNameTheirScopeAndEachOther(t *testing.T, h *fixture) {
	const authorityKey, number, deltaIndicator, scope, freshest = "2.5.29.35", "2.5.29.20", "2.5.29.27", "2.5.29.28", "2.5.29.46"
	a := h.withBothShardsDue(t, true)
	h.FreshCRLs(t, a)

	for _, c := range []struct {
		shard uint64
		delta bool
		want  []string
	}{
		{0, false, []string{authorityKey, number, freshest}},
		{0, true, []string{authorityKey, number, deltaIndicator}},
		{1, false, []string{authorityKey, number, scope, freshest}},
		{1, true, []string{authorityKey, number, scope, deltaIndicator}},
	} {
		var ids []string
		for _, e := range must(x509.ParseRevocationList(must(a.Publisher.CRL(t.Context(), "issuing", c.shard, c.delta)).DER)).Extensions {
			ids = append(ids, e.Id.String())
		}
		expect.Equal(t, fmt.Sprintf("the extensions of shard %d, delta %t", c.shard, c.delta), ids, c.want)
	}
}

// renumberedCRLs is a database that lists every CRL with the same number.
type renumberedCRLs struct {
	ca.CRLRows
	number uint64
}

func (r renumberedCRLs) CRLs(ctx context.Context, issuer [32]byte) ([]ca.CRLRecord, error) {
	all, err := r.CRLRows.CRLs(ctx, issuer)
	for i := range all {
		all[i].Number = r.number
	}
	return all, err
}

func testCRLAtTheFloorOfAStartIsReplaced(t *testing.T, h *fixture) {
	h.FreshCRLs(t, h.Authority)
	key := ca.CRLKey{Issuer: h.spki(t, "limited")}
	stored := func() uint64 { return must(h.DB.CA().CRL(t.Context(), key, false)).Number }

	for _, above := range []int64{1, 0} {
		h.Advance(2 * time.Second)
		start := h.Now()
		number := uint64(start.Unix()*100 + above)
		a := h.nodeWith(t, clockAt(start), func(cfg *ca.Config) { cfg.Storage.CRLs = renumberedCRLs{cfg.Storage.CRLs, number} })
		before := stored()

		stop := catest.Background(a.Publisher.Run)
		a.Publisher.AwaitFirstRound(await.Context(t))
		stop()

		expect.Equal(t, fmt.Sprint("whether a CRL with a number ", above, " above the floor is replaced"), stored() != before, above == 0)
	}
}

// manyDue is a database in which 100 shards of an issuer are always due, and no CRL can be read. It notes the first shard that is read.
type manyDue struct {
	ca.CRLRows
	issuer [32]byte
	first  chan uint64
}

func (m manyDue) DueCRLs(context.Context, time.Time) (due []ca.CRLRecord, err error) {
	for shard := range uint64(100) {
		due = append(due, ca.CRLRecord{Issuer: m.issuer, Shard: shard})
	}
	return due, nil
}

func (m manyDue) CRL(_ context.Context, key ca.CRLKey, _ bool) (*ca.CRLRecord, error) {
	if key.Issuer == m.issuer {
		select {
		case m.first <- key.Shard:
		default:
		}
	}
	return nil, inject.ErrInjected
}

// Otherwise all nodes would begin with the same CRL, and collide.
func TestRoundBeginsWithAnyOfTheDueCRLs(t *testing.T) {
	h := home(t)
	rows := manyDue{h.DB.CA(), h.spki(t, "issuing"), make(chan uint64, 1)}
	a := h.nodeWith(t, func(cfg *ca.Config) { cfg.Storage.CRLs = rows })

	const rounds = 60
	for range rounds {
		expect.ErrorIs(t, "FreshCRLs", a.Publisher.FreshCRLs(t.Context()), inject.ErrInjected)
		if <-rows.first >= 50 {
			return
		}
	}
	t.Errorf("all %d rounds began in the first half of the shards, want a random order", rounds)
}
