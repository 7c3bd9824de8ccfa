package ca_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"chancery/ca"
	"chancery/ca/certsearch"
	"chancery/test/kit/expect"
	"chancery/test/kit/inject"
	"chancery/test/kit/program"
)

func searchFor(text string) []certsearch.Term { return must(certsearch.Parse(text, time.Now())) }

// numberedInventory has certificates at the positions 1 to newest, of which those up to mark are indexed, and some imported ones.
type numberedInventory struct {
	ca.InventoryRows
	issuer       [32]byte
	newest, mark uint64
	imported     int
}

func (n numberedInventory) row(position uint64) ca.StoredCertificate {
	return ca.StoredCertificate{Done: position, Place: int64(position), Issuer: n.issuer, Profile: "tls-server"}
}

func (n numberedInventory) InventoryMark(context.Context) (uint64, error) { return n.mark, nil }

func (n numberedInventory) Newest(_ context.Context, before, after uint64, limit int) (rows []ca.StoredCertificate, err error) {
	for position := n.newest; position > after && len(rows) < limit; position-- {
		if before == 0 || position < before {
			rows = append(rows, n.row(position))
		}
	}
	return rows, nil
}

func (n numberedInventory) Certificates(ctx context.Context, q ca.Query) ([]ca.StoredCertificate, int64, error) {
	rows, err := n.Newest(ctx, min(uint64(q.Before), n.mark+1), 0, q.Limit)
	for range min(n.imported, q.Limit-len(rows)) {
		rows = append(rows, n.row(0))
	}
	return rows, 0, err
}

func TestPageHasANextOneOnlyIfCertificatesAreLeft(t *testing.T) {
	h := home(t)

	for _, c := range []struct {
		search    string
		inventory numberedInventory
		limit     int
		found     int
		next      int64
	}{
		{"", numberedInventory{newest: 4}, 3, 3, 2},
		{"", numberedInventory{newest: 3}, 3, 3, 0},
		{"", numberedInventory{newest: 3, imported: 1}, 3, 3, 1},
		{"", numberedInventory{newest: 2, imported: 1}, 3, 3, 0},
		{"profile:tls-server", numberedInventory{newest: 255, mark: 5}, 300, 255, 0},
	} {
		c.inventory.issuer = h.spki(t, "issuing")
		a := h.nodeWith(t, func(cfg *ca.Config) { cfg.Storage.Inventory = c.inventory })

		page := must(a.Inventory.Certificates(t.Context(), ca.Query{Limit: c.limit, Terms: searchFor(c.search)}))
		what := fmt.Sprintf("%d own and %d imported certificates", c.inventory.newest, c.inventory.imported)
		expect.Equal(t, "the number found of "+what, len(page.Certificates), c.found)
		expect.Equal(t, "the next page of "+what, page.Next, c.next)
	}
}

// backlog is an inventory whose missing certificates come from a function.
type backlog struct {
	ca.InventoryRows
	missing func() (ca.Unlisted, error)
}

func (b backlog) NotInInventory(context.Context, int) (ca.Unlisted, error) { return b.missing() }
func (backlog) IndexNames(context.Context) (bool, error)                   { return false, nil }

func TestInventoryThatFallsBehindIsLoggedOnce(t *testing.T) {
	h := home(t)
	var stop context.CancelFunc

	for _, c := range []struct {
		what, cause string
		missing     func() (ca.Unlisted, error)
	}{
		{"nothing to do", "", func() (ca.Unlisted, error) { return ca.Unlisted{}, nil }},
		{"a failed read", "injected fault", func() (ca.Unlisted, error) { return ca.Unlisted{}, inject.ErrInjected }},
		{"a damaged row", unreadable, func() (ca.Unlisted, error) {
			return ca.Unlisted{Certificates: []ca.StoredCertificate{{DER: []byte{1}}}}, nil
		}},
		{"a shutdown", "", func() (ca.Unlisted, error) {
			stop()
			return ca.Unlisted{}, context.Canceled
		}},
	} {
		var log program.Output
		a := h.nodeWith(t, logTo(&log), func(cfg *ca.Config) { cfg.Storage.Inventory = backlog{missing: c.missing} })

		synctest.Test(t, func(t *testing.T) {
			var ctx context.Context
			ctx, stop = context.WithTimeout(t.Context(), time.Minute)
			defer stop()
			expect.ErrorIs(t, "RunInventory with "+c.what, a.Inventory.RunInventory(ctx), nil)
		})

		expect.Equal(t, "the warnings for "+c.what, strings.Count(log.String(), "is falling behind"), min(len(c.cause), 1))
		expect.Contains(t, "the log for "+c.what, log.String(), c.cause)
	}
}
