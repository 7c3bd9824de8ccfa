package audit

import (
	"bufio"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"chancery/internal/safefile"

	"golang.org/x/mod/sumdb/tlog"
)

// Journal is the intent journal: an append-only text file, ideally on another disk than the database, with a line for every
// entry. An intent's line is durable before the HSM is called. So the journal exposes a rollback of the database, and still knows
// the serial numbers that the database has lost.
//
// Each line has five fields. These are the kinds of lines:
//
//	<size before the batch> <index> <leaf hash> <issuer> <serial>   an entry
//	<size> - - - -                                                  a tree of this size is committed
//	<size> - <leaf hash> - -                                        the same, naming the last decision record
//	<size> void - - -                                               the database has refused the batch before this line
//	<index> recovering <grant> - -                                  earlier lines from this index on are abandoned
//	<size> recovered <grant> - -                                    that recovery is complete
//	<size> archived <SHA-256> - -                                   the journal's beginning is archived; see trim.go
//
// Issuer and serial are "-" unless the entry is a certificate's intent or a revocation. "/<shard>" follows a serial that is not
// in shard 0. The hash of the last decision record lets a recovery notice a decision journal that lacks it.
//
// Lines are written before COMMIT, so lines of a batch that was never committed may occur anywhere. They do no harm, and their
// indexes are used again. A batch is known to be committed when the next line begins with the size at which it ended.
//
// The file is locked, so a second server with the same journal does not start.
type Journal struct {
	journalFile
	base       uint64 // largest committed size that the journal knows
	recovering bool   // a recovery was started and is not complete

	grant      [32]byte // of the recovery that this process carries out
	lastMarkAt int64    // offset of the last recovery mark in the file

	earlier    [][]byte      // archived pieces, oldest first
	unreadable uint64        // see [Journal.Disregard]
	trims      atomic.Uint64 // see [Journal.Trims]
	trimmed    sync.Map      // see [Journal.Trimmed]
}

// journalRecord is what the intent journal keeps of one entry.
type journalRecord struct {
	index          uint64
	hash           tlog.Hash
	issuer, serial string // hex, or "-"
}

// newJournalRecord returns the journal's record of an entry, given both its encoded and its decoded form.
func newJournalRecord(index uint64, b []byte, leaf Leaf) journalRecord {
	r := journalRecord{index: index, hash: LeafHash(b), issuer: "-", serial: "-"}
	if leaf.Kind != KindIntent && leaf.Op != OpRevoke {
		return r
	}

	// If the database loses this entry, a recovery revokes the serial number from this line alone.
	issuer, hasIssuer := leaf.Get(TagIssuer)
	serial, hasSerial := leaf.Get(TagSerial)
	if hasIssuer && hasSerial {
		r.issuer = hex.EncodeToString(issuer)
		r.serial = hex.EncodeToString(serial)
		if shard, ok := leaf.Uint(TagShard); ok {
			r.serial += "/" + strconv.FormatUint(shard, 10)
		}
	}

	return r
}

// journalWait is how long OpenJournal waits for the lock, which a process that is exiting may still hold.
const journalWait = 5 * time.Second

// OpenJournal opens or creates the intent journal (mode 0600), and locks it.
func OpenJournal(path string) (*Journal, error) {
	f, err := safefile.OpenAppend(path)
	if err != nil {
		return nil, fmt.Errorf("opening the intent journal (ledger.journal): %w", err)
	}
	if err := safefile.LockWithin(f, journalWait); err != nil {
		f.Close()
		return nil, fmt.Errorf("locking the intent journal %s: %w; if a server is using it, stop the server first", path, err)
	}

	j, err := loadJournal(f)
	if err != nil {
		return nil, err
	}
	if err := j.log.EndTornLine(); err != nil {
		return nil, errors.Join(j.writeError(err), j.Close())
	}
	return j, nil
}

// InspectJournal opens the intent journal of another node, or a copy of it, for [FindLoss].
func InspectJournal(path string) (*Journal, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, fmt.Errorf("opening an intent journal: %w", err)
	}
	return loadJournal(f)
}

// loadJournal reads from the last lines the largest committed size, and whether a recovery is unfinished. If it fails, it closes f.
func loadJournal(f *os.File) (*Journal, error) {
	log, err := safefile.NewLog(f)
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}

	j := &Journal{log: log, name: "intent journal", path: f.Name()}
	onRecovery := func(_ uint64, complete bool) { j.recovering = !complete }
	if j.base, err = ReadJournal(j.tail(), func(uint64, tlog.Hash) {}, onRecovery); err != nil {
		f.Close()
		return nil, fmt.Errorf("reading the intent journal %s: %w", j.path, err)
	}
	return j, nil
}

// ReadJournal calls fn, in order, for each entry of the batches that are known to be committed, and returns the largest
// committed size. r may begin within a line.
//
// onRecovery is called for each mark of a recovery. With complete false, the entries that were reported at index size and
// above are abandoned. With complete true, the recovery has ended.
func ReadJournal(
	r io.Reader, fn func(index uint64, hash tlog.Hash), onRecovery func(size uint64, complete bool),
) (committed uint64, err error) {
	var batch []journalRecord // the last lines, whose commit no later line has confirmed yet
	var began uint64          // size of the audit log before the batch

	sc := bufio.NewScanner(r)
	for sc.Scan() {
		// A line that cannot be parsed is skipped: a crash may have torn it, or r may begin within it.
		f := strings.Fields(sc.Text())
		if len(f) != 5 {
			continue
		}

		size, err := strconv.ParseUint(f[0], 10, 63)
		if err != nil {
			continue
		}
		followsBatch := size == began+uint64(len(batch))

		// A recovery is the only thing that lowers the committed size. A long recovery repeats its mark after a committed batch.
		if f[1] == markRecovering {
			if followsBatch {
				for _, r := range batch {
					fn(r.index, r.hash)
				}
			}
			onRecovery(size, false)
			batch = batch[:0]
			began = size
			committed = size
			continue
		}

		if f[1] == markVoid {
			batch = batch[:0]
			continue
		}

		index, indexErr := strconv.ParseUint(f[1], 10, 63)
		hash, hashErr := hex.DecodeString(f[2])
		hasHash := hashErr == nil && len(hash) == tlog.HashSize
		isEntry := indexErr == nil && hasHash
		isMark := f[1] == "-" || f[1] == markRecovered
		if !isEntry && !isMark {
			continue
		}

		// A line that begins where the batch ended confirms it, provided that the batch was read from its first line.
		committed = max(committed, size)
		readFromStart := len(batch) == 0 || batch[0].index == began
		if followsBatch && readFromStart {
			for _, r := range batch {
				fn(r.index, r.hash)
			}
		}

		if f[1] == markRecovered {
			onRecovery(size, true)
		}

		// An index that occurs again means that the batch was rolled back, and that another batch takes its place.
		sameBatch := isEntry && size == began
		repeatsIndex := len(batch) > 0 && index <= batch[len(batch)-1].index
		if !sameBatch || repeatsIndex {
			batch = batch[:0]
			began = size
		}
		if isEntry {
			batch = append(batch, journalRecord{index: index, hash: tlog.Hash(hash)})
		}
	}

	return committed, sc.Err()
}

// compareSize refuses a database that is older than the journal, and any database while a recovery is unfinished.
func (j *Journal) compareSize(h Head) error {
	j.mu.Lock()
	defer j.mu.Unlock()

	switch {
	case j.recovering:
		return fmt.Errorf(
			"%w: the intent journal %s says that a recovery was started and not finished; run the command with --warrant again",
			ErrTampered, j.path)
	case h.Size < j.base:
		return fmt.Errorf(
			"%w: the intent journal %s knows an audit log of %d entries, the database holds %d: it was rolled back "+
				"(table ledger_head). %s. Nothing is signed until then",
			ErrTampered, j.path, j.base, h.Size, rollbackRemedy)
	}

	return nil
}

// compareLeaves refuses a database whose newest entries differ from the entries in the journal's tail. That finds a database which was
// rolled back and has grown again, so that its size no longer shows it. Entries below skip are not read.
func (j *Journal) compareLeaves(ctx context.Context, r Reader, h Head, skip uint64) error {
	j.mu.Lock()
	defer j.mu.Unlock()

	kept := map[uint64]tlog.Hash{}
	from := h.Size
	forget := func(size uint64, complete bool) {
		maps.DeleteFunc(kept, func(i uint64, _ tlog.Hash) bool { return !complete && i >= size })
	}
	if _, err := ReadJournal(j.tail(), func(i uint64, hash tlog.Hash) { kept[i] = hash; from = min(from, i) }, forget); err != nil {
		return fmt.Errorf("reading the intent journal %s: %w", j.path, err)
	}

	return r.Leaves(ctx, max(from, skip), h.Size, func(i uint64, leaf []byte) error {
		if want, ok := kept[i]; ok && want != LeafHash(leaf) {
			return fmt.Errorf(
				"%w: entry %d is not the one that the intent journal %s kept. If a lagging standby was promoted, "+
					"the officers can decide to continue: %s", ErrTampered, i, j.path, recoverCommand)
		}
		return nil
	})
}

// disownUncommitted is for a start among several nodes. A crash may have left the lines of a batch that was never committed, in whose
// place other nodes have written as many entries. The next line would confirm that batch, unless one with the earlier size comes first.
func (j *Journal) disownUncommitted(ctx context.Context, r Reader, h Head) error {
	base := j.Base()
	last := map[uint64]tlog.Hash{}
	note := func(i uint64, hash tlog.Hash) {
		if i >= base {
			last[i] = hash
		}
	}

	nextLine := strings.NewReader(fmt.Sprintf("%d - - - -\n", h.Size))
	if _, err := ReadJournal(io.MultiReader(j.tail(), nextLine), note, func(uint64, bool) { clear(last) }); err != nil {
		return fmt.Errorf("reading the intent journal %s: %w", j.path, err)
	}
	if len(last) == 0 {
		return nil
	}

	committed := true
	err := r.Leaves(ctx, base, h.Size, func(i uint64, leaf []byte) error {
		committed = committed && last[i] == LeafHash(leaf)
		return nil
	})
	if err == nil && committed {
		return nil
	}
	return j.confirm(base)
}

// write appends the records of a batch, which only a later sync makes durable. base is the committed size before the batch. If it
// fails, none of the records is in the file.
func (j *Journal) write(base uint64, recs []journalRecord) error {
	var b []byte
	for _, r := range recs {
		b = fmt.Appendf(b, "%d %d %x %s %s\n", base, r.index, r.hash[:], r.issuer, r.serial)
	}

	j.mu.Lock()
	defer j.mu.Unlock()

	// A start reads only the tail of the file. A long recovery therefore repeats its mark, so that the tail always shows it.
	marked := j.lastMarkAt
	if j.recovering && j.log.Size()-marked > journalTail/2 {
		b = append(fmt.Appendf(nil, markLine, base, markRecovering, j.grant), b...)
		marked = j.log.Size()
	}
	if err := j.append(b); err != nil {
		return err
	}

	j.base = max(j.base, base)
	j.lastMarkAt = marked
	return nil
}

// markVoid is the second field of the line that [Journal.void] writes.
const markVoid = "void"

// void records that the last batch, which began at base, was not committed. The next sync makes that durable.
func (j *Journal) void(base uint64) error {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.append(fmt.Appendf(nil, "%d %s - - -\n", base, markVoid))
}

// confirm records durably that a tree of this size is committed. decided are the decision records of its last batch.
func (j *Journal) confirm(size uint64, decided ...DecisionRecord) error {
	if size == 0 {
		return nil
	}

	last := "-"
	if len(decided) > 0 {
		hash := LeafHash(decided[len(decided)-1].Leaf)
		last = hex.EncodeToString(hash[:])
	}

	j.mu.Lock()
	err := j.append(fmt.Appendf(nil, "%d - %s - -\n", size, last))
	if err == nil {
		j.base = max(j.base, size)
	}
	j.mu.Unlock()
	if err != nil {
		return err
	}

	return j.sync()
}

// Base returns the largest committed audit log size that the journal knows.
func (j *Journal) Base() uint64 {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.base
}
