// Package archive is the format of history that has left the database, and reads it. Package archiver decides what leaves and when.
//
// # Stretches
//
// The ledger is archived from its beginning, in stretches of whole tiles. A stretch is a folder with the files of an export,
// and a list of their digests. Its name contains the digest of that list, so nothing is ever overwritten with other content: not
// by a second attempt, another node, or a ledger that continues from an older database.
//
// A stretch exists once an entry of [audit.OpArchive] commits to its [Record]. From then on readers go to the archive for whatever
// they do not find in the database, so rows can be deleted in small steps, and a crash between two of them does no harm.
//
// # What stays
//
// A running CA never needs the archive. The entries from which its state follows stay in the database too, and the [Summary]
// stands in for the others when the sweeper reads the ledger. A certificate stays until it has expired.
//
// # Personal values
//
// A locked bucket deletes nothing, so openings are archived encrypted, under a key of their stretch that only the database has. To
// erase one, all openings of the stretch return to the database and the key is destroyed. What remains after the erasure is
// archived again under a new key.
package archive
