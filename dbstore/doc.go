// Package dbstore is the core of the database: connections, dialects, transactions, migrations, the locks of nodes, and the audit log's own
// tables with their archive. It knows no domain. It and the packages below it alone import gorm and database drivers, and hold all SQL.
//
// Writes have one entry point: [Store.Update], which the audit log's sequencer calls from one goroutine. On SQLite it owns the only write
// connection; reads have a pool of their own and see what is committed. The statements of the hot path are plain SQL, prepared once; what
// administrators read uses gorm. The SQLite driver is mattn/go-sqlite3: the HSM modules need cgo anyway, it is faster under -race, and the
// offline verifier needs no database.
//
// # Stores
//
// All other tables belong to a store, which is a package below this package, such as certificates or acme. A store reads through a [DB]. It
// declares as a [TableSet] which row changes it stores on a [Tx], and the core finds the writers of a row change by its type. Package
// tables lists the stores, and is how a program opens a database.
//
// On SQLite a store may answer its most frequent reads from memory, with package cache. Each writer says which cached rows it changes, and
// a writer that does not say empties all caches; see [WriterOf].
//
// If there are backups, each transaction also appends its statements to a redo log (redo.go). So a statement that only PostgreSQL
// understands needs a portable twin; see [Tx.WithShortcut].
//
// # Protection against those who can write to the database
//
// The database stores who may do what, and is never the source of it. That rests on a secret which only the nodes have.
//
//   - The head row has a MAC. It covers the root of the audit log, and so every entry, and the end of a log of changes. A reader
//     proves a single entry with [audit.Ledger.CheckIncluded]. The MAC also covers the end of the list of decision records (decisions.go).
//   - A store declares the tables that grant or revoke access as protected. Each node has these in memory (package replica), and runs
//     all their statements there. The rows that change go into that log, which is encrypted and a hash chain; other nodes and the next
//     start load them from it. So an inserted, deleted or old row changes nothing.
//   - The database's own copy of a protected table is a mirror without secrets. It serves searches, exports and the verifier, and is what
//     remains if the secret is lost. [Store.Damaged] compares it with the log.
//   - A table that grows with each certificate or order would not fit into memory. Its rows have a MAC, called a tag (package dbkey), and
//     whatever revokes such a row is in a protected table. A row that allows something a single time leaves a receipt; see [Once].
//   - Putting back the head row with its log is a rollback. The intent journal shows that, and so does the node's mark (package
//     protection), which also keeps the protection from being removed.
//
// A database of an earlier version is not protected, and is trusted, until [Store.Adopt] has taken its rows as they are. Read protected.go,
// protected_write.go and protected_read.go, in this order.
//
// Large tables are checked in the background with a fiftieth of a core, so a modified row can go unreported for more than a minute unless a
// request reads it. Memory and startup time grow with the protected rows. Adopting the rows is one transaction, during which no node issues
// anything. A recovery repairs only the protected tables, and stops if a trigger or constraint rejects a revocation that it repeats.
//
// A store also declares which of its tables a repair computes again ([Derived]), and which it takes from a backup ([Restorable]). The
// steps of a repair are in repair.go.
//
// # PostgreSQL and mixed versions
//
// On PostgreSQL, nodes take turns writing under the lock on the head row. The committing connection also holds its node's advisory lock,
// which is released only when that session ends. So a restart waits for the old backend to exit before it evaluates open intents, and a
// dead node's intents are closed under that node's lock. If the connection is lost during COMMIT, the head is reread under that lock: the
// batch is either there or not, and is never written twice.
//
// The database may be far away, so round trips count. A batch's statements travel with its commit (pipeline.go), on the head row that the
// node already knows (head.go). A writer keeps that up with [Tx.Put], [Tx.Swap], [Tx.Require] and [Tx.Forbid]; every [Tx.Exec] and [Tx.Row]
// on the database's own tables costs a round trip under the lock. A read of the protected tables first asks for the head row, and
// concurrent requests share that query (package sharedread).
//
// The previous release can run beside this one. Every write first locks ledger_head, which names the migration a writer must know, so the
// version check cannot race with a migration. Each release sets it to the newest migration of the release before. Migrations are tracked
// individually, as a lower number may arrive later.
package dbstore
