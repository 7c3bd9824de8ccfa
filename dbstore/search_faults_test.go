package dbstore_test

import (
	"context"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"chancery/audit"
	"chancery/ca"
	"chancery/ca/catalog"
	"chancery/ca/certsearch"
	"chancery/dbstore/tables"
	"chancery/test/kit/expect"
	"chancery/test/kit/inject"
	"chancery/test/kit/inject/dbfaults"
	"chancery/test/kit/tier"
)

// A search that overlooks a failure shows too few certificates, and a bulk revocation then misses some.
func TestEachStepOfASearchReportsEachFailedStatement(t *testing.T) {
	tier.Slow(t)
	tier.WithoutRace(t)
	t.Parallel()
	dbfaults.Enable()
	ctx := t.Context()

	s := read(tables.Open(ctx, ready(t)))
	defer s.Close()
	steps := smallSteps
	steps.Time = time.Hour
	inventory := s.Inventory()
	inventory.ScaleDown(steps)
	model := randomCertificates(t, s, rand.New(rand.NewPCG(1, 2)))

	faults := &inject.Faults{Spared: []string{"cache.(*Filter)"}}
	sweep := func(what string, operation func() error) {
		expect.ErrorIs(t, what, faults.Each(t, what, operation), nil)
	}
	for more := true; more; {
		sweep("IndexNames", func() (err error) {
			more, err = inventory.IndexNames(ctx)
			return err
		})
	}

	for _, search := range []string{"www1.eu", "api profile:tls-client", "acct:1 expires:<30d", "issuer:root", "state:lapsed"} {
		q := ca.Query{Limit: 30, At: benchNow, Terms: read(certsearch.Parse(search, benchNow))}
		sweep("Certificates of "+search, func() error {
			_, _, err := inventory.Certificates(ctx, q)
			return err
		})
		sweep("Count of "+search, func() error { return errorOf(inventory.Count(ctx, q)) })
		sweep("Sorted of "+search, func() error {
			_, _, err := inventory.Sorted(ctx, q, catalog.EndsFirst)
			return err
		})

		q.Before = int64(model[len(model)-1].Done)
		sweep("a later page of "+search, func() error {
			_, _, err := inventory.Sorted(ctx, q, catalog.EndsLast)
			return err
		})
	}

	renewed := model[slices.IndexFunc(model, func(c *ca.Certificate) bool { return c.Renewed })]
	sweep("Renewal", func() error { return errorOf(inventory.Renewal(ctx, renewed.Done)) })
	sweep("AllCertificatesWithKeys", func() error {
		return errorOf(s.CA().AllCertificatesWithKeys(ctx, [][32]byte{{1}}, math.MinInt64, 9))
	})
}

func TestDevicesAndRequestersAreFoundByTheirPrefix(t *testing.T) {
	dbfaults.Enable()
	l := newLineage(t)
	for i, requester := range []string{"est:lan/invitation", "machine:web/a", "machine:webshop/b"} {
		due := benchNow.AddDate(0, 0, -1)
		l.add(ca.InventoryRow{Chain: [16]byte{byte(i)}, Requester: requester, CN: "printer", NotAfter: benchNow, Due: due})
	}
	l.finds(certsearch.Term{Key: certsearch.ByAccount, Text: "machine:web/*"}, nil, 2)

	var first []string
	err := inject.EachFault(t, "LapsedDevices", func() (err error) {
		_, first, err = l.s.Inventory().LapsedDevices(t.Context(), []string{"est:lan/invitation"}, benchNow.Add(time.Hour))
		return err
	})
	expect.ErrorIs(t, "LapsedDevices", err, nil)
	expect.Equal(t, "the lapsed devices", first, []string{"printer"})

	days := read(l.s.Inventory().Expiry(t.Context(), benchNow.Add(time.Hour), benchNow.AddDate(0, 0, 2)))
	expect.Equal(t, "the days after the last expiry", len(days), 0)
}

func TestCancelledCallerGetsItsError(t *testing.T) {
	n := newProtectedNode(t, nodeSecret)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	inventory, searched := n.store.Inventory(), n.store.Searched()

	for what, operation := range map[string]func() error{
		"Certificates": func() error {
			_, _, err := inventory.Certificates(ctx, ca.Query{Limit: 1})
			return err
		},
		"Sorted": func() error {
			_, _, err := inventory.Sorted(ctx, ca.Query{Limit: 1}, catalog.EndsFirst)
			return err
		},
		"Count":          func() error { return errorOf(inventory.Count(ctx, ca.Query{})) },
		"CheckInventory": func() error { return inventory.CheckInventory(ctx, false) },
		"Leaves":         func() error { return searched.Leaves(ctx, 0, 1, nil) },
		"Events":         func() error { return errorOf(searched.Events(ctx, 1, 1)) },
		"Refresh":        func() error { return n.store.DB().Protected().Refresh(ctx) },
		"Update":         func() error { return n.store.Update(ctx, func(audit.Tx) error { return nil }) },
	} {
		// A search that finds a free slot notices the cancellation either before it or after it.
		for range 20 {
			expect.ErrorIs(t, what, operation(), context.Canceled)
		}
	}
}
