package integrity

import (
	"os"

	"chancery/audit"
)

// witnessFile is a journal or the anchor, which must only grow while the server runs.
type witnessFile struct {
	name, path string
	seen       os.FileInfo // nil until the file has been found
	size       [2]int64    // at the last two checks
	gone       bool
	trimmed    os.FileInfo // [audit.Journal.Trimmed] at the last check
}

// isIntact reports whether the file is unchanged apart from appends, and from the audit log's own trimming. A loss is remembered until a
// restart. journal may be nil.
func (k *witnessFile) isIntact(journal *audit.Journal) bool {
	// This reads a seqlock. If a trim was in progress during the Stat, its result means nothing.
	before := journal.Trims()
	trimmed := journal.Trimmed(k.path)
	now, err := os.Stat(k.path)
	if before%2 == 1 || before != journal.Trims() {
		return !k.gone
	}

	// A trim replaces the file by a shorter one, with which the comparison goes on.
	if trimmed != k.trimmed {
		k.trimmed = trimmed
		k.compareWith(trimmed)
	}

	if err != nil {
		k.gone = k.seen != nil // otherwise the file is not there yet
		return !k.gone
	}
	if k.seen == nil {
		k.compareWith(now)
	}

	// A write to a full disk is truncated again. At most one check can have seen it, so the smaller of two sizes is safe.
	replaced := !os.SameFile(now, k.seen)
	truncated := now.Size() < min(k.size[0], k.size[1])
	if replaced || truncated {
		k.gone = true
	}

	k.size = [2]int64{k.size[1], now.Size()}
	return !k.gone
}

// compareWith sets the file that later checks expect, and its least size.
func (k *witnessFile) compareWith(file os.FileInfo) {
	k.seen = file
	k.size = [2]int64{file.Size(), file.Size()}
}
