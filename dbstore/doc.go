// Package dbstore keeps everything that survives a restart: the ledger, and the
// rows that its projections write. It alone imports gorm and database drivers and
// holds all SQL.
//
// Writes have one entry point: [Store.Update], which the ledger's sequencer calls from one goroutine. On SQLite it owns the
// only write connection; reads have a pool of their own and see what is committed. The statements of the hot path are plain
// SQL, prepared once; what administrators read uses gorm. On SQLite, package cache answers the most frequent reads. The SQLite
// driver is mattn/go-sqlite3: the HSM modules need cgo anyway, it is faster under -race, and the offline verifier needs no
// database.
//
// # Searches
//
// The inventory table has a narrow row per certificate and carries the indexes that issuance should not pay for.
// It is derived data on which only searches depend. It follows the done entries 200 certificates at a time,
// through the sequencer, pausing four times as long as each write takes. Newer certificates are matched directly
// by ca.Query.Matches, which the SQL is also tested against. Triggers on the revocation table keep the status
// current, whoever revokes. Certificates from other CAs have positions far below 0, so every index, trigger and
// page works for them and they sort last. A certificate renews the latest earlier one with the same names and
// profile. Each row holds a hash of both, and the older row holds its successor's done entry, so "overdue" is an
// index lookup. The view inventory_link says when a revoked certificate counts as a successor.
//
// Searches are bounded in time rather than left to the database's planner, because any combination of terms is
// allowed and some have no good index; search.go describes the three steps. Pages are keysets by done entry.
// Access limits are part of the query, so pages are exact.
//
// Substrings are indexed by trigram, and only the rare trigrams of a long word are looked up. SQLite uses FTS5 without
// content or positions; if FTS5 is missing, searches stop earlier. PostgreSQL uses the table inventory_part, because pg_trgm
// does not return rows in search order, so each of thousands of candidates would cost a table page. For each trigram and each
// segment of 16,384 ledger entries, inventory_part holds the positions themselves, two bytes each. It is read newest first,
// the lists are intersected, and only the remaining rows are examined. A segment is written once, in a separate transaction,
// when the inventory has passed it; newer rows are scanned.
//
// # PostgreSQL and mixed versions
//
// On PostgreSQL, nodes take turns writing under the lock on the head row. The committing connection also holds its node's
// advisory lock, which is released only when that session ends. So a restart waits for the old backend to exit before it
// judges open intents, and a dead node's intents are closed under that node's lock. If the connection is lost during COMMIT,
// the head is reread under that lock: the batch is either there or not, and is never written twice. The entries and openings
// of a batch take one statement each, and the statements of issuance travel together (pipeline.go).
//
// Different versions can run side by side. Every write first locks ledger_head, which names the migration a writer must know,
// so the version check cannot race with a migration. Migrations that older nodes can tolerate, which is nearly all, leave it
// alone. Migrations are tracked individually, as a lower number may arrive later.
package dbstore
