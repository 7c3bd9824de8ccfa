// Package archive defines the format of history that has left the database, and reads and writes it. Package archiver decides what leaves
// and when. The store is not trusted: every file of an archive segment is checked against a digest that the audit log commits to, or is
// authenticated by its encryption.
//
// Begin with segment.go, which has the record of an archive segment. contents.go has its files, archive.go and read.go move them, and
// rows.go lists the changes to the database.
//
// # Archive segments
//
// The audit log is archived from its beginning, in archive segments of whole tiles. A segment is a folder with the files of an export, and
// a list of their digests. Its name contains the digest of that list, so nothing is ever overwritten with other content: not by a second
// attempt, another node, or a log that continues from an older database.
//
// An archive segment exists once an entry of [audit.OpArchive] commits to its [Record]. A crash before that leaves a folder that no entry
// names, and that nothing reads. From then on readers go to the archive for whatever they do not find in the database. So rows can be
// deleted in small steps, and a crash between two steps does no harm.
//
// # What stays
//
// A running CA never needs the archive. The entries from which its state follows stay in the database too, and the [Summary] stands in for
// the other entries when the sweeper reads the audit log. A certificate stays until it has expired.
//
// # Personal values
//
// A locked bucket deletes nothing, so personal values are erased by crypto-shredding. The openings of an archive segment are archived
// encrypted, under a key that only the database has. To erase an opening, all openings of the segment return to the database and the key is
// destroyed. What remains after the erasure is archived again under a new key.
//
// # Limits
//
// Nothing checks the hashes by which archived certificates are looked up. A certificate whose hash is lost is still in the log, in
// exports and in the archive's lists. The database also no longer refuses the serial number of an archived certificate. Serial numbers
// are random, and chancery-verify checks that none repeats.
package archive
