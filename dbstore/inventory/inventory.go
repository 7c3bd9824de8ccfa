// Package inventory has the SQL of searches for certificates, and of what users keep beside them: owners, notes and endpoints.
//
// The inventory table has a narrow row per certificate and carries the indexes that issuance should not pay for. It is derived data on
// which only searches depend. It follows the done entries 200 certificates at a time, through the sequencer, pausing four times as long as
// each write takes. Newer certificates are matched directly by ca.Query.Matches, which the SQL is also tested against. Triggers on the
// revocation table keep the status current for every revocation. Certificates from other CAs have positions far below 0, so every index,
// trigger and page works for them and they sort last. A certificate renews the latest earlier certificate with the same names and profile.
// Each row holds a hash of both, and the older row holds its successor's done entry, so "overdue" is an index lookup. The view
// inventory_link says when a revoked certificate counts as a successor.
//
// Damage to the inventory could hide a certificate from a search. So it is compared with the certificates in the background, and before a
// search that revokes (check.go). Such a search does without the index of names and the counts by expiry, which nothing checks.
//
// Searches are bounded in time rather than left to the database's planner, because any combination of terms is
// allowed and some have no good index; search.go describes the three steps. Pages are keysets by done entry.
// Access limits are part of the query, so pages are exact.
//
// Substrings are indexed by trigram, and only the rare trigrams of a long word are looked up. SQLite uses FTS5 without content or
// positions; if FTS5 is missing, searches stop earlier. PostgreSQL uses the table inventory_part, because pg_trgm does not return rows in
// search order, so each of thousands of candidates would cost a table page. For each trigram and each segment of 16,384 audit log entries,
// inventory_part holds the positions themselves, two bytes each. It is read newest first, the lists are intersected, and only the remaining
// rows are examined. A segment is written once, in a separate transaction, when the inventory has passed it; newer rows are scanned.
package inventory

import (
	"context"
	"sync/atomic"

	"chancery/dbstore"
	"chancery/dbstore/certificates"
)

// Index is what the writers and readers of one database share.
type Index struct {
	steps Steps
	usual atomic.Pointer[counted]
}

// NewIndex returns an Index with the steps for a database in service.
func NewIndex() *Index {
	return &Index{steps: Steps{First: 1_000, Few: 10_000, AtOnce: 500, Round: 10_000, Time: searchTime, SegmentBits: 14}}
}

// writer has the writer that adds to the index of trigrams on PostgreSQL.
type writer struct{ index *Index }

// TableSet declares the row changes that this package stores.
func TableSet(index *Index) dbstore.TableSet {
	w := writer{index: index}
	return dbstore.TableSet{
		Checks: []dbstore.TableCheck{{Table: "inventory", Intact: func(ctx context.Context, snap *dbstore.DB) (bool, error) {
			return isIntact(ctx, snap, true)
		}}},
		Derived: []dbstore.Derived{{Table: "inventory", Sources: []string{"certificate", "foreign_certificate"}, Rebuild: w.rebuild}},
		Writers: []dbstore.Writer{
			dbstore.Write(putInventory).KeepsCache(),
			dbstore.Write(w.putForeign).KeepsCache(),
			dbstore.Write(putNotes).KeepsCache(),
			dbstore.Write(dismiss).KeepsCache(),
			dbstore.Write(putBrowserKey).KeepsCache(),
			dbstore.Write(putEndpoints).KeepsCache(),
		},
	}
}

// Reader searches the inventory.
type Reader struct {
	db    *dbstore.DB
	index *Index
	certs *certificates.Reader
}

// NewReader returns the reader of a database or of a snapshot.
func NewReader(db *dbstore.DB, index *Index) *Reader {
	return &Reader{db: db, index: index, certs: certificates.NewReader(db, certificates.Cache{})}
}

// ScaleDown replaces the steps, so that in a test a few hundred rows are what millions are in service. Only an empty database may get other
// SegmentBits.
func (s *Reader) ScaleDown(steps Steps) { s.index.steps = steps }
