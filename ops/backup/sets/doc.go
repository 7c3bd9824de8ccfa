// Package sets writes and reads backup sets: all that a CA keeps outside its HSMs, encrypted, in a folder or a bucket.
//
// A set is a ZIP file with a snapshot of the database, the journals, the manifests and the settings. It is encrypted with age
// (age-encryption.org/v1) to keys whose private halves the server never has, and cut into parts that any object store accepts:
//
//	000042-20261230T120000Z-9f3a/part-00000                 the parts, in order
//	000042-20261230T120000Z-9f3a/set.json                   the [Label], in clear; a set without it is incomplete
//	000042-20261230T120000Z-9f3a/update-000000-5c1e         what the database and the journals have gained since
//	000042-20261230T120000Z-9f3a/copies/                    the label and the updates again
//	000042-20261230T120000Z-9f3a/checkpoints/000001         the audit log's newest checkpoint then, in clear
//	archive-8e21c04b77d3a950/                               the audit log's archive; see archive.go
//
// The number counts the sets of a place, so that a wrong clock cannot hide the newest. No file is ever changed.
//
// Updates keep a set current: they have the database's transactions (package redolog) and the journals' new lines. The updates of one set
// continue those of the previous set, so a damaged snapshot loses nothing while an older one is sound. The database is always read before
// the journals. So the journals know all that it has and more, and a recovery treats the rest as it treats any database that is behind.
//
// Anybody who knows the public key can encrypt, so age does not show who wrote a file. A recovery therefore verifies the database against
// the audit log's ID, and an update must repeat a secret that is inside the set.
//
// [Keeper] and [Watcher] are the server's side. [Find] and [Set.Unpack] are the side of a recovery.
//
// Somebody who can delete from the destination can hide the last updates or whole sets, and with them revocations of access; the
// officers see when the database ends. Without the whole archive, a recovery verifies the missing history only by its summaries,
// and does not check personal values.
package sets
