package dbstore

import (
	"reflect"
	"testing"

	"chancery/acme"
	"chancery/audit"
	"chancery/dbstore/cache"
)

type unlisted struct{}

func (unlisted) Projection() {}

// isCached reads a row and reports whether the cache had it.
func isCached[V any](rows *cache.Rows[V]) bool {
	cached := true
	_, _ = rows.Get("id", func() (row V, _ error) {
		cached = false
		return row, nil
	})
	return cached
}

// isLoaded asks a filter and reports whether it knew without its table.
func isLoaded(f *cache.Filter) bool {
	loaded := true
	f.Lacks("id", func(func(string)) error {
		loaded = false
		return nil
	})
	return loaded
}

// checkCacheAfter fills a cache, commits a projection, and checks that each kind of row is still there, or none.
func checkCacheAfter(t *testing.T, p audit.Projection, want bool) {
	t.Helper()
	c := newCache()
	read := func() map[string]bool {
		_, order := c.orders.ByID("id")
		return map[string]bool{
			"orders": order, "accounts": isCached(c.accounts), "buckets": isCached(c.buckets),
			"machines": isCached(c.machines), "roster": isCached(c.roster), "unrevoked": isCached(c.unrevoked),
			"blocked": isLoaded(c.blocked), "thumbprints": isLoaded(c.thumbprints),
		}
	}
	c.follow(changes{applied: []audit.Projection{acme.CreateOrder{Order: acme.Order{ID: "id"}}}}, nil)
	if checked, all := len(read()), reflect.TypeFor[caches]().NumField(); checked != all {
		t.Fatalf("the cache has %d kinds of rows, and this test reads %d", all, checked)
	}
	c.follow(changes{applied: []audit.Projection{p}}, nil)
	for kind, got := range read() {
		if got != want {
			t.Errorf("%s after %T: cached %t, want %t", kind, p, got, want)
		}
	}
}

func TestUnlistedProjectionEmptiesTheCache(t *testing.T) { checkCacheAfter(t, unlisted{}, false) }

func TestUnrelatedProjectionKeepsTheCache(t *testing.T) {
	checkCacheAfter(t, acme.CreateAccount{}, true)
}
