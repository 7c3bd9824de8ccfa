// Package archive defines the format of history that has left the database, and reads and writes it. Package archiver decides
// what leaves and when. The store is not trusted: every file of a stretch is checked against a digest that the ledger commits
// to, or is authenticated by its encryption.
//
// Begin with stretch.go, which has the record of a stretch. contents.go has its files, archive.go and read.go move them, and
// rows.go lists the changes to the database.
//
// # Stretches
//
// The ledger is archived from its beginning, in stretches of whole tiles. A stretch is a folder with the files of an export, and
// a list of their digests. Its name contains the digest of that list, so nothing is ever overwritten with other content: not by a
// second attempt, another node, or a ledger that continues from an older database.
//
// A stretch exists once an entry of [audit.OpArchive] commits to its [Record]. A crash before that leaves a folder that no entry
// names, and that nothing reads. From then on readers go to the archive for whatever they do not find in the database. So rows
// can be deleted in small steps, and a crash between two of them does no harm.
//
// # What stays
//
// A running CA never needs the archive. The entries from which its state follows stay in the database too, and the [Summary]
// stands in for the others when the sweeper reads the ledger. A certificate stays until it has expired.
//
// # Personal values
//
// A locked bucket deletes nothing, so personal values are erased by crypto-shredding. The openings of a stretch are archived
// encrypted, under a key that only the database has. To erase one, all openings of the stretch return to the database and the key
// is destroyed. What remains after the erasure is archived again under a new key.
//
// # Limits
//
// Nothing checks the hashes by which archived certificates are looked up. A certificate whose hash is lost is still in the log, in
// exports and in the archive's lists. The database also no longer refuses the serial number of an archived certificate. Serial numbers
// are random, and chancery-verify checks that none repeats.
package archive
