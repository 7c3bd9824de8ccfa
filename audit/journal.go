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
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/mod/sumdb/tlog"
)

// Journal is the intent journal: a file on a different disk from the database that names each leaf before the HSM may be
// called for it. After the database was rolled back it still knows the serials that the database lost.
//
// One line per leaf: "<size before the batch> <index> <leaf hash> <issuer> <serial>"; issuer and serial are "-" where the
// leaf is neither a certificate's intent nor a revocation; "/<shard>" follows a serial that is not in shard 0. A sequencer
// that ends writes "<size> - - - -", and one that has committed [Lasting] entries "<size> - <leaf hash of the last> - -", which
// shows a decision journal that lacks them. A recovery (see recovery.go) writes "<index> recovering <grant> - -" and, when it is
// complete, "<size> recovered <grant> - -": entries from that index on that precede it were given up. A long recovery repeats
// its first mark, so that the last lines always show it. Lines of a batch that was never committed are possible anywhere and do
// no harm: their index is reused. A batch is known to be committed when the next line begins where it ended.
//
// The file is locked: a second server with the same journal does not start.
type Journal struct {
	journalFile
	base uint64 // largest committed size that the journal knows
	cut  bool   // a recovery was started and is not complete

	grant  [32]byte // of the recovery that this process carries out
	marked int64    // size of the file before its last mark

	earlier [][]byte // archived pieces, oldest first
	trims   atomic.Uint64
}

type journalRecord struct {
	index          uint64
	hash           tlog.Hash
	issuer, serial string // hex, or "-"
}

// record returns what the journal keeps of a leaf.
func record(index uint64, b []byte, leaf Leaf) journalRecord {
	r := journalRecord{index: index, hash: LeafHash(b), issuer: "-", serial: "-"}
	issuer, named := leaf.Get(TagIssuer)
	serial, numbered := leaf.Get(TagSerial)
	if named && numbered && (leaf.Kind == KindIntent || leaf.Op == OpRevoke) {
		r.issuer, r.serial = hex.EncodeToString(issuer), hex.EncodeToString(serial)
		if shard, ok := leaf.Uint(TagShard); ok {
			r.serial += "/" + strconv.FormatUint(shard, 10)
		}
	}
	return r
}

// journalWait is how long the journal waits for a process that is exiting.
const journalWait = 5 * time.Second

// OpenJournal opens or creates the journal file (mode 0600).
func OpenJournal(path string) (*Journal, error) {
	f, err := openAppend(path, os.O_RDWR)
	if err != nil {
		return nil, fmt.Errorf("opening the intent journal (ledger.journal): %w", err)
	}

	j := newJournal(f)
	err = errors.Join(j.lock(), j.scan())
	if err == nil {
		err = j.endLine()
	}
	if err != nil {
		f.Close()
		return nil, err
	}

	return j, nil
}

// InspectJournal opens the intent journal of another node, or a copy of it, for [FindLoss].
func InspectJournal(path string) (*Journal, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, fmt.Errorf("opening an intent journal: %w", err)
	}
	j := newJournal(f)
	if err := j.scan(); err != nil {
		f.Close()
		return nil, err
	}
	return j, nil
}

func newJournal(f *os.File) *Journal {
	return &Journal{journalFile: journalFile{f: f, name: "intent journal", path: f.Name()}}
}

func (j *Journal) lock() error {
	for began := time.Now(); ; time.Sleep(10 * time.Millisecond) {
		err := syscall.Flock(int(j.f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
		switch {
		case err == nil && !isAt(j.f, j.path): // its holder has trimmed it meanwhile
			return fmt.Errorf("locking the intent journal %s: it was replaced; is another server using it?", j.path)
		case err == nil:
			return nil
		case !errors.Is(err, syscall.EWOULDBLOCK) || time.Since(began) > journalWait:
			return fmt.Errorf("locking the intent journal %s: %w; is another server using it?", j.path, err)
		}
	}
}

// scan reads the largest committed size from the last lines.
func (j *Journal) scan() (err error) {
	if err := j.readSize(); err != nil {
		return err
	}
	if j.base, err = ReadJournal(j.tail(), func(uint64, tlog.Hash) {}, func(_ uint64, whole bool) { j.cut = !whole }); err != nil {
		return fmt.Errorf("reading the intent journal %s: %w", j.path, err)
	}
	return nil
}

// ReadJournal calls fn for each leaf of the batches that are known to be committed, in their order, and returns the largest
// committed size. It may begin within a line. cut is called for the marks of a recovery: from the first on, entries at size
// and above are replaced; the last says that it is complete.
func ReadJournal(r io.Reader, fn func(index uint64, hash tlog.Hash), cut func(size uint64, whole bool)) (base uint64, err error) {
	var batch []journalRecord
	var began uint64
	sc := bufio.NewScanner(r)
	for sc.Scan() {
		f := strings.Fields(sc.Text())
		if len(f) != 5 {
			continue
		}

		b, err := strconv.ParseUint(f[0], 10, 63)
		if err != nil {
			continue
		}

		if f[1] == markRecovering {
			if b == began+uint64(len(batch)) { // a repeated mark, after a committed batch
				for _, r := range batch {
					fn(r.index, r.hash)
				}
			}
			cut(b, false)
			batch, began, base = batch[:0], b, b
			continue
		}

		n, nerr := strconv.ParseUint(f[1], 10, 63)
		h, herr := hex.DecodeString(f[2])
		record := nerr == nil && herr == nil && len(h) == tlog.HashSize
		if !record && f[1] != "-" && f[1] != markRecovered {
			continue
		}

		base = max(base, b)
		if b == began+uint64(len(batch)) && (len(batch) == 0 || batch[0].index == began) {
			for _, r := range batch {
				fn(r.index, r.hash)
			}
		}

		if f[1] == markRecovered {
			cut(b, true)
		}
		if b != began || !record || len(batch) > 0 && n <= batch[len(batch)-1].index {
			batch, began = batch[:0], b
		}
		if record {
			batch = append(batch, journalRecord{index: n, hash: tlog.Hash(h)})
		}
	}

	return base, sc.Err()
}

// compareSize refuses a database that is older than the journal.
func (j *Journal) compareSize(h Head) error {
	j.mu.Lock()
	defer j.mu.Unlock()

	switch {
	case j.cut:
		return fmt.Errorf(
			"%w: the intent journal %s says that a recovery was started and not finished; resume it: chancery audit recover --warrant FILE",
			ErrTampered, j.path)
	case h.Size < j.base:
		return fmt.Errorf(
			"%w: the intent journal %s knows a ledger of %d entries, the database holds %d: it was rolled back. "+
				"%s. Nothing is signed until then",
			ErrTampered, j.path, j.base, h.Size, rollbackCure)
	}

	return nil
}

// compareLeaves refuses a database whose newest leaves differ from the journal's. It skips those below an index.
func (j *Journal) compareLeaves(ctx context.Context, r Reader, h Head, skip uint64) error {
	j.mu.Lock()
	defer j.mu.Unlock()

	kept := map[uint64]tlog.Hash{}
	from := h.Size
	forget := func(size uint64, whole bool) {
		maps.DeleteFunc(kept, func(i uint64, _ tlog.Hash) bool { return !whole && i >= size })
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

// write hands the records of a batch to the operating system; sync makes them durable. base is the committed size before the
// batch. When it fails, none of them is in the file.
func (j *Journal) write(base uint64, recs []journalRecord) error {
	var b []byte
	for _, r := range recs {
		b = fmt.Appendf(b, "%d %d %x %s %s\n", base, r.index, r.hash[:], r.issuer, r.serial)
	}

	j.mu.Lock()
	defer j.mu.Unlock()

	marked := j.marked
	if j.cut && j.size-marked > journalTail/2 {
		b = append(fmt.Appendf(nil, markLine, base, markRecovering, j.grant), b...)
		marked = j.size
	}
	if err := j.append(b); err != nil {
		return err
	}

	j.base, j.marked = max(j.base, base), marked
	return nil
}

// seal records durably that a tree of this size is committed. decided are the lasting entries of its last batch.
func (j *Journal) seal(size uint64, decided ...Lasting) error {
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

// Base returns the largest committed ledger size that the journal knows.
func (j *Journal) Base() uint64 {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.base
}
