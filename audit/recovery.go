package audit

import (
	"bufio"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/mod/sumdb/tlog"
)

// A recovery lets the ledger continue from a database that lost its newest entries: an old backup, a lagging standby. The
// officers must approve it, because it gives up entries under which keys signed. It is recorded in the ledger itself: an
// OpRecovery leaf at the exact size from which it continues, with the officers' signatures and the newest checkpoint that is
// given up. Before that leaf come the [Lasting] entries that are put back, so the signed root covers them. Every serial that the
// intent journal knows and the database does not is revoked.

// recoverCommand is the command that starts a recovery request.
const recoverCommand = "chancery audit recover --help"

// rollbackCure is for a database that is older than what was signed.
const rollbackCure = "Restore the newer database (a copy of SQLite's may only lack its -wal file); " +
	"if it is lost, the officers can decide to continue: " + recoverCommand

// The marks of a recovery in the intent journal.
const (
	markRecovering = "recovering"
	markRecovered  = "recovered"
	markLine       = "%d %s %x - -\n"
)

// LostSerial is a serial that a lost entry assigned or revoked.
type LostSerial struct {
	Issuer [32]byte `json:"issuer"` // SHA-256 of the issuer's SPKI
	Serial []byte   `json:"serial"`
	Shard  uint64   `json:"shard,omitzero"` // of the issuer's certificates

	// The decision journal adds these.
	Reason    string    `json:"reason,omitzero"`     // of its revocation
	At        time.Time `json:"at,omitzero"`         // of its revocation
	IfUnknown bool      `json:"if_unknown,omitzero"` // it was assigned, and stays valid if its certificate was put back
}

// Loss describes the entries that the witnesses know and the database lacks.
type Loss struct {
	Ledger     LedgerID
	Genesis    Leaf
	Size       uint64       // entries that are left
	Root       tlog.Hash    // of these
	Common     uint64       // of these, those that match the witnesses; the rest came after the loss, from a node that did not notice
	Known      uint64       // entries that the witnesses know
	Checkpoint string       // the newest anchored note that does not match the remaining entries, or ""
	Serials    []LostSerial // but not those of entries in the decision journal
	Decided    Decided      // with the entries from Common on
	Begun      bool         // a recovery was started earlier and is not complete; its losses count

	// Answered are lasting entries that the intent journal knows to be committed, each with the ledger's size afterwards. Every
	// decision journal should have those from Common on.
	Answered  map[tlog.Hash]uint64
	Recovered map[[32]byte]bool // grants of recoveries that were carried out here
}

// RecoveryReader reads a ledger and which recoveries it has gone through.
type RecoveryReader interface {
	Reader
	Recoveries(ctx context.Context) ([]uint64, error)
}

// FindLoss checks a database that no server uses against intent journal and anchor file (anchor "" for none). at is the size
// from which a recovery continues: the head's, or, to resume one, its own; 0: the head's. births are the leaves in which
// checkpoint keys were generated.
func FindLoss(ctx context.Context, r RecoveryReader, j *Journal, anchor string, at uint64, births []uint64) (Loss, error) {
	head, err := r.Head(ctx)
	if err != nil {
		return Loss{}, fmt.Errorf("reading the head: %w", err)
	}
	if head.Size == 0 {
		return Loss{}, fmt.Errorf("%w: the database is empty: there is no ledger to recover", ErrTampered)
	}
	if _, err := loadEdge(ctx, r, head); err != nil {
		return Loss{}, err
	}

	if at == 0 || at > head.Size {
		at = head.Size
	}

	l := Loss{Size: at, Answered: map[tlog.Hash]uint64{}, Recovered: map[[32]byte]bool{}}
	if l.Root, err = tlog.TreeHash(int64(at), hashes(ctx, r, head.Size)); err != nil {
		return Loss{}, fmt.Errorf("computing the tree of %d entries: %w", at, err)
	}

	var origin string
	var keys [][]byte
	err = r.Leaves(ctx, 0, 1, func(_ uint64, b []byte) (err error) { l.Genesis, origin, _, err = OpenGenesis(b); return err })
	if err != nil {
		return Loss{}, fmt.Errorf("%w: leaf 0: %v", ErrTampered, err)
	}

	l.Ledger = l.Genesis.Ledger
	if _, _, keys, err = CheckpointKeys(ctx, r, births); err != nil {
		return Loss{}, err
	}
	if l.Decided, err = readDecisionsOf(j); err != nil {
		return Loss{}, err
	}

	if err := l.readJournal(ctx, r, head, j); err != nil {
		return Loss{}, err
	}
	if err := l.readAnchors(ctx, r, head, anchor, origin, keys); err != nil {
		return Loss{}, err
	}

	l.Decided.Entries = slices.DeleteFunc(l.Decided.Entries, func(e Lasting) bool { return e.Index < l.Common })
	return l, nil
}

// noted is a line of the intent journal that names a serial.
type noted struct {
	hash tlog.Hash
	LostSerial
}

// readJournal reads the whole intent journal and checks it against all entries: a serial whose entry is missing is lost.
func (l *Loss) readJournal(ctx context.Context, r Reader, head Head, j *Journal) error {
	j.mu.Lock()
	defer j.mu.Unlock()

	kept := map[uint64]tlog.Hash{}
	forget := func(size uint64, whole bool) {
		maps.DeleteFunc(kept, func(i uint64, _ tlog.Hash) bool { return !whole && i >= size })
	}
	if _, err := ReadJournal(j.whole(), func(i uint64, hash tlog.Hash) { kept[i] = hash }, forget); err != nil {
		return err
	}

	first, _ := archivedBefore(j.whole())
	if first > l.Size {
		return fmt.Errorf("the intent journal %s lacks the entries from %d to %d, which are archived", j.path, l.Size, first-1)
	}

	l.Common, l.Begun = l.Size, j.cut
	lines := map[uint64][]noted{}
	var known uint64    // before an incomplete recovery; the losses of a complete one are settled
	recovering := false // lines are those of a recovery
	sc := bufio.NewScanner(j.whole())
	for sc.Scan() {
		f := strings.Fields(sc.Text())
		if len(f) != 5 {
			continue
		}

		base, err := strconv.ParseUint(f[0], 10, 63)
		if err != nil {
			continue
		}

		third, herr := hex.DecodeString(f[2])
		if herr != nil || len(third) != 32 {
			if f[1] == "-" && !recovering {
				known = max(known, base)
			}
			continue
		}

		switch {
		case f[1] == markRecovering:
			if !recovering {
				l.Common = min(l.Common, base)
			}
			recovering = true
		case f[1] == markRecovered:
			l.Recovered[[32]byte(third)] = true
			l.Common, known, recovering = l.Size, base, false
			clear(l.Answered)
		case !recovering:
			known = max(known, base)
			if f[1] == "-" {
				l.Answered[tlog.Hash(third)] = base
			}
		}

		index, err := strconv.ParseUint(f[1], 10, 63)
		if err != nil {
			continue
		}
		if !recovering {
			known = max(known, index+1)
		}

		issuer, ierr := hex.DecodeString(f[3])
		text, part, _ := strings.Cut(f[4], "/")
		serial, serr := hex.DecodeString(text)
		shard, _ := strconv.ParseUint(part, 10, 63) // 0 where there is none
		if ierr == nil && serr == nil && len(issuer) == 32 && len(serial) > 0 && len(serial) <= 20 && !l.Decided.Seen[tlog.Hash(third)] {
			lines[index] = append(lines[index], noted{tlog.Hash(third), LostSerial{Issuer: [32]byte(issuer), Serial: serial, Shard: shard}})
		}
	}
	if err := sc.Err(); err != nil {
		return err
	}

	l.Known = max(known, l.Size)
	for i := range lines { // a piece may begin before the size that its mark names
		first = min(first, i)
	}

	err := r.Leaves(ctx, first, head.Size, func(i uint64, b []byte) error {
		h := LeafHash(b)
		if want, ok := kept[i]; ok && want != h {
			l.Common = min(l.Common, i)
		}
		lines[i] = slices.DeleteFunc(lines[i], func(n noted) bool { return n.hash == h })
		return nil
	})
	if err != nil {
		return err
	}

	seen := map[string]bool{}
	for _, i := range slices.Sorted(maps.Keys(lines)) {
		for _, n := range lines[i] {
			if k := string(n.Issuer[:]) + string(n.Serial); !seen[k] {
				seen[k] = true
				l.Serials = append(l.Serials, n.LostSerial)
			}
		}
	}

	return nil
}

// readAnchors reads the anchor file for checkpoints of lost entries.
func (l *Loss) readAnchors(ctx context.Context, r RecoveryReader, head Head, path, origin string, keys [][]byte) error {
	if path == "" {
		return nil
	}

	f, err := os.Open(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("opening the anchor: %w", err)
	}
	defer f.Close()

	places, err := r.Recoveries(ctx)
	if err != nil {
		return fmt.Errorf("reading recoveries: %w", err)
	}
	before, err := ReadRecovered(ctx, r, places)
	if err != nil {
		return err
	}

	var newest Checkpoint
	err = ReadAnchor(f, origin, func(note string) error {
		c, err := OpenCheckpoint(note, origin, keys)
		if err != nil || c.Size == 0 || GaveUp(before, c.Size) {
			return nil // an unsigned note vouches for nothing
		}

		if c.Size <= head.Size {
			root, err := tlog.TreeHash(int64(c.Size), hashes(ctx, r, head.Size))
			if err != nil || root == c.Root {
				return err
			}
		}

		l.Common = min(l.Common, c.Size-1)
		if c.Size > newest.Size {
			newest = c
		}

		return nil
	})

	l.Known, l.Checkpoint = max(l.Known, newest.Size), newest.Note
	return err
}

// BeginRecovery notes in the journal that the entries from an index on are given up: until
// EndRecovery no server starts on it.
func (j *Journal) BeginRecovery(common uint64, grant [32]byte) error {
	return j.mark(common, markRecovering, grant)
}

// EndRecovery notes that a recovery is complete, with the ledger's current size.
func (j *Journal) EndRecovery(size uint64, grant [32]byte) error {
	return j.mark(size, markRecovered, grant)
}

func (j *Journal) mark(size uint64, what string, grant [32]byte) error {
	j.mu.Lock()
	at := j.size
	err := j.append(fmt.Appendf(nil, markLine, size, what, grant))
	if err == nil {
		j.base, j.cut, j.grant, j.marked = size, what == markRecovering, grant, at
	}
	j.mu.Unlock()
	if err != nil {
		return err
	}

	return j.sync()
}

// Recovered is a recovery that is recorded in the ledger.
type Recovered struct {
	From   uint64 // index of its leaf, and the size from which the ledger continued
	Common uint64 // entries below were not given up
	Known  uint64 // size that was known before
}

// GaveUp reports whether a checkpoint of a size may be one of entries that a recovery gave up.
func GaveUp(recs []Recovered, size uint64) bool {
	for _, r := range recs {
		if size > r.Common && size <= r.Known {
			return true
		}
	}
	return false
}

// ReadRecovered reads the recoveries whose leaves are at these indexes.
func ReadRecovered(ctx context.Context, r Reader, at []uint64) (out []Recovered, err error) {
	for _, from := range at {
		err := r.Leaves(ctx, from, from+1, func(index uint64, b []byte) error {
			l, err := DecodeLeaf(b)
			known, ok := l.Uint(TagKnown)
			common, there := l.Uint(TagCommon)
			if err != nil || l.Op != OpRecovery || !ok || !there || common > from {
				return fmt.Errorf("%w: entry %d is listed as a recovery, which it is not", ErrTampered, index)
			}
			out = append(out, Recovered{From: from, Common: common, Known: known})
			return nil
		})
		if err != nil {
			return nil, err
		}
	}

	return out, nil
}

// verifiedRecoveries reads the recoveries that the database lists and checks each against the officers' signatures: access to
// the database alone must not be enough to excuse an anchored checkpoint.
func (l *Ledger) verifiedRecoveries(ctx context.Context, head Head, at []uint64) ([]Recovered, error) {
	if len(at) == 0 {
		return nil, nil
	}

	recs, err := ReadRecovered(ctx, l.st, at)
	if err != nil {
		return nil, err
	}

	zero, err := l.Leaf(ctx, 0)
	if err != nil {
		return nil, err
	}

	first, _ := zero.Hash(TagRoster)
	e, err := ReadElectorates(ctx, l.st, first)
	if err != nil {
		return nil, fmt.Errorf("%w: the officers: %w", ErrTampered, err)
	}

	for _, r := range recs {
		leaf, err := l.Leaf(ctx, r.From)
		if err != nil {
			return nil, err
		}

		root, err := tlog.TreeHash(int64(r.From), hashes(ctx, l.st, head.Size))
		if err != nil {
			return nil, fmt.Errorf("computing the tree of %d entries: %w", r.From, err)
		}

		electorate, ok := e.InForceAt(r.From)
		if !ok {
			return nil, fmt.Errorf("%w: there are no officers", ErrTampered)
		}

		w, err := RecoveryWarrant(r.From, leaf, zero.Ledger, root, electorate.Digest())
		if err == nil {
			err = w.CheckVotes(electorate)
		}
		if err != nil {
			return nil, fmt.Errorf("%w: the recovery of %w", ErrTampered, err)
		}
	}

	return recs, nil
}

// PutRecovery notes the leaf of a recovery, so that it is found again.
type PutRecovery struct {
	Replayed uint64 // entries before it that were put back
}

// Projection marks the type as [Projection].
func (PutRecovery) Projection() {}
