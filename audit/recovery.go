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

// A recovery lets the audit log continue from a database that has lost its newest entries, such as an old backup or a lagging standby. The
// officers must approve it, because it abandons entries under which keys have signed. Starting a new log instead would mean taking over
// every row. The price of continuing is that the checkpoints of the lost entries belong to another tree.
//
// `chancery recover audit-log-only` takes these steps:
//
//  1. [FindLoss] compares the database with the journals and the anchor, and the officers sign the result.
//  2. [Journal.BeginRecovery] marks the journal. After a crash from here on no server starts, and the command is run again.
//  3. One transaction replays the lost decision records and appends the OpRecovery entry. That entry has the officers' signatures
//     over the tree before it, so they cover the replayed entries too.
//  4. Every serial number that the intent journal knows and the database does not is revoked.
//  5. The HSMs are told, since their workers refuse to sign a smaller tree than before, and [Journal.EndRecovery] marks the end.

// recoverCommand is the command that starts a recovery request.
const recoverCommand = "chancery recover --help"

// rollbackRemedy tells the operator what to do about a database that was rolled back.
const rollbackRemedy = "Restore the newer database (a copy of SQLite's may only lack its -wal file); " +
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
	Shard  uint64   `json:"shard,omitzero"` // the CRL shard

	// These are known only from the decision journal, or from a signer.
	Reason    string    `json:"reason,omitzero"`     // of its revocation
	At        time.Time `json:"at,omitzero"`         // of its revocation
	Since     time.Time `json:"since,omitzero"`      // of the compromise of its key
	IfUnknown bool      `json:"if_unknown,omitzero"` // the serial number was assigned, and stays valid if its certificate was restored

	// Blocked is the SHA-256 of the SPKI that its revocation has blocked, if only a signer knows that revocation.
	Blocked [32]byte `json:"blocked,omitzero"`
}

// WasIssued reports whether the lost entry issued the certificate, rather than revoking it or only assigning its serial number.
func (s LostSerial) WasIssued() bool { return s.Reason == "" && !s.IfUnknown }

// Loss describes the entries that the witnesses (the journals and the anchor) know and the database lacks.
type Loss struct {
	Ledger     LedgerID
	Genesis    Leaf
	Size       uint64       // number of entries that the database still has
	Root       tlog.Hash    // root of their tree
	Common     uint64       // how many of them match the witnesses; the rest were written after the loss by a node that missed it
	Known      uint64       // size of the audit log according to the witnesses
	Checkpoint string       // the newest anchored checkpoint that does not match the database, or ""
	Serials    []LostSerial // from the intent journal, without the serial numbers of entries that the decision journal has
	Decided    Decided      // the decision journal, with only the records from Common on
	Begun      bool         // an earlier recovery is unfinished, and what it had found lost is included

	// Answered maps the leaf hashes of decision records that the intent journal confirms as committed to the size of the audit log after
	// their batch. A decision journal that lacks such a record from Common on is incomplete.
	Answered  map[tlog.Hash]uint64
	Recovered map[[32]byte]bool // grants of the recoveries that were completed with this journal
}

// RecoveryReader reads an audit log and which recoveries it has gone through.
type RecoveryReader interface {
	Reader
	Recoveries(ctx context.Context) ([]uint64, error)
}

// ErrNoLedger means that a recovery was given an empty database.
var ErrNoLedger = fmt.Errorf("%w: the database is empty: there is no audit log to recover", ErrTampered)

// AnchorFile is a file of checkpoints for [FindLoss]. The zero value means none.
type AnchorFile struct {
	Path string

	// AfterRecoveries says that its checkpoints were signed after all earlier recoveries, so that none of those can excuse them.
	AfterRecoveries bool
}

// FindLoss compares a database that no server is using with the journals and the anchor file. It changes nothing.
//
// at is the size from which the recovery continues: 0 for the size of the head, or the size of an unfinished recovery to resume it.
// keyEntries are the indexes of the entries that generated checkpoint keys.
func FindLoss(ctx context.Context, r RecoveryReader, j *Journal, anchor AnchorFile, at uint64, keyEntries []uint64) (Loss, error) {
	head, err := r.Head(ctx)
	if err != nil {
		return Loss{}, fmt.Errorf("reading the head: %w", err)
	}
	if head.Size == 0 {
		return Loss{}, ErrNoLedger
	}

	// A recovery excuses missing entries, but not a database that contradicts itself.
	if _, err := loadEdge(ctx, r, head); err != nil {
		return Loss{}, err
	}

	if at == 0 || at > head.Size {
		at = head.Size
	}

	l := Loss{Size: at, Answered: map[tlog.Hash]uint64{}, Recovered: map[[32]byte]bool{}}
	if l.Root, err = tlog.TreeHash(int64(at), hashReader(ctx, r, head.Size)); err != nil {
		return Loss{}, fmt.Errorf("computing the tree of %d entries: %w", at, err)
	}

	var origin string
	var keys [][]byte
	err = r.Leaves(ctx, 0, 1, func(_ uint64, b []byte) (err error) { l.Genesis, origin, _, err = OpenGenesis(b); return err })
	if err != nil {
		return Loss{}, fmt.Errorf("%w: leaf 0: %v", ErrTampered, err)
	}

	l.Ledger = l.Genesis.Ledger
	if _, _, keys, err = CheckpointKeys(ctx, r, keyEntries); err != nil {
		return Loss{}, err
	}

	// The decision journal comes first, because readJournal leaves out the serials of the entries that it has.
	if l.Decided, err = readDecisionsOf(j); err != nil {
		return Loss{}, err
	}

	if err := l.readJournal(ctx, r, head, j); err != nil {
		return Loss{}, err
	}
	if err := l.readAnchors(ctx, r, head, anchor, origin, keys, j.unreadable); err != nil {
		return Loss{}, err
	}

	l.Decided.Entries = slices.DeleteFunc(l.Decided.Entries, func(e DecisionRecord) bool { return e.Index < l.Common })
	return l, nil
}

// Disregard has [FindLoss] compare nothing below a size with this journal and its anchor. It is for entries that the database has
// archived and that the archive has lost. Any difference among them would show in the later entries too.
func (j *Journal) Disregard(size uint64) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.unreadable = size
}

// serialLine is a line of the intent journal that names a serial number.
type serialLine struct {
	hash tlog.Hash
	LostSerial
}

// readJournal checks the whole intent journal against the database. It finds where they diverge, and the serial numbers whose
// entries the database lacks.
func (l *Loss) readJournal(ctx context.Context, r Reader, head Head, j *Journal) error {
	j.mu.Lock()
	defer j.mu.Unlock()

	// The first pass collects the hashes of the entries that are known to have been committed.
	kept := map[uint64]tlog.Hash{}
	forget := func(size uint64, complete bool) {
		maps.DeleteFunc(kept, func(i uint64, _ tlog.Hash) bool { return !complete && i >= size })
	}
	if _, err := ReadJournal(j.contents(), func(i uint64, hash tlog.Hash) { kept[i] = hash }, forget); err != nil {
		return err
	}

	first, _ := archivedBefore(j.contents())
	if first > l.Size {
		return fmt.Errorf("the intent journal %s lacks the entries from %d to %d, which are archived", j.path, l.Size, first-1)
	}

	l.Common = l.Size
	l.Begun = j.recovering

	// The second pass reads every line, confirmed or not: the HSM may have signed under the last batch, which nothing confirms.
	lines := map[uint64][]serialLine{}
	var known uint64       // the largest size since the last complete recovery, not counting the lines of an unfinished one
	recovering := false    // the lines being read were written by a recovery
	var batch []uint64     // the indexes at which the last batch has added to lines
	var knownBefore uint64 // that batch
	sc := bufio.NewScanner(j.contents())
	for sc.Scan() {
		f := strings.Fields(sc.Text())
		if len(f) != 5 {
			continue
		}

		base, err := strconv.ParseUint(f[0], 10, 63)
		if err != nil {
			continue
		}

		switch f[1] {
		case f[0]: // the first line of a batch
			batch = batch[:0]
			knownBefore = max(known, base)
		case markVoid:
			for _, index := range batch {
				lines[index] = lines[index][:len(lines[index])-1]
			}
			batch = batch[:0]
			known = max(knownBefore, base)
		}

		// The third field is a leaf hash, or in the mark of a recovery its grant. A plain confirmation has neither.
		hash, hashErr := hex.DecodeString(f[2])
		hasHash := hashErr == nil && len(hash) == 32
		if !hasHash {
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
			// A complete recovery has settled everything that was lost before it.
			l.Recovered[[32]byte(hash)] = true
			l.Common = l.Size
			known = base
			recovering = false
			clear(l.Answered)
		case !recovering:
			known = max(known, base)
			if f[1] == "-" {
				l.Answered[tlog.Hash(hash)] = base
			}
		}

		index, err := strconv.ParseUint(f[1], 10, 63)
		if err != nil {
			continue
		}
		if !recovering {
			known = max(known, index+1)
		}

		if serial, ok := parseJournalSerial(f[3], f[4]); ok && !l.Decided.Seen[tlog.Hash(hash)] {
			lines[index] = append(lines[index], serialLine{tlog.Hash(hash), serial})
			batch = append(batch, index)
		}
	}
	if err := sc.Err(); err != nil {
		return err
	}

	l.Known = max(known, l.Size)

	// A trimmed journal may begin a little before the size that its first line names.
	for i := range lines {
		first = min(first, i)
	}

	first = max(first, j.unreadable)
	maps.DeleteFunc(lines, func(i uint64, _ []serialLine) bool { return i < j.unreadable })

	// A line whose entry the database has is not lost. The first confirmed entry that differs ends the common history.
	err := EachProvedLeaf(ctx, r, head, first, func(i uint64, _ []byte, h tlog.Hash) {
		if want, ok := kept[i]; ok && want != h {
			l.Common = min(l.Common, i)
		}
		lines[i] = slices.DeleteFunc(lines[i], func(n serialLine) bool { return n.hash == h })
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

// parseJournalSerial reads the last two fields of a line of the intent journal. ok is false if they name no certificate.
func parseJournalSerial(issuerField, serialField string) (s LostSerial, ok bool) {
	issuer, err := hex.DecodeString(issuerField)
	if err != nil {
		return s, false
	}

	serialText, shardText, _ := strings.Cut(serialField, "/")
	serial, err := hex.DecodeString(serialText)
	if err != nil {
		return s, false
	}

	validSerial := len(serial) > 0 && len(serial) <= 20
	if len(issuer) != 32 || !validSerial {
		return s, false
	}

	shard, _ := strconv.ParseUint(shardText, 10, 63) // 0 if there is none
	return LostSerial{Issuer: [32]byte(issuer), Serial: serial, Shard: shard}, true
}

// readAnchors looks in the anchor file for checkpoints that the database does not continue. It leaves out those up to the size above.
func (l *Loss) readAnchors(
	ctx context.Context, r RecoveryReader, head Head, anchor AnchorFile, origin string, keys [][]byte, above uint64,
) error {
	if anchor.Path == "" {
		return nil
	}

	f, err := os.Open(anchor.Path)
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
	if anchor.AfterRecoveries {
		// Only the recovery that is being resumed remains.
		places = slices.DeleteFunc(slices.Clone(places), func(index uint64) bool { return index < l.Size })
	}
	before, err := ReadRecovered(ctx, r, places)
	if err != nil {
		return err
	}

	var newest Checkpoint
	err = ReadAnchor(f, origin, func(note string) error {
		c, err := OpenCheckpoint(note, origin, keys)
		if err != nil {
			return nil // a note without a valid signature proves nothing
		}
		if c.Size <= above || GaveUp(before, c.Size) {
			return nil
		}

		if c.Size <= head.Size {
			root, err := tlog.TreeHash(int64(c.Size), hashReader(ctx, r, head.Size))
			if err != nil {
				return err
			}
			if root == c.Root {
				return nil
			}
		}

		// A checkpoint shows only that one of its entries is lost or differs, not which.
		l.Common = min(l.Common, c.Size-1)
		if c.Size > newest.Size {
			newest = c
		}

		return nil
	})

	l.Known = max(l.Known, newest.Size)
	l.Checkpoint = newest.Note
	return err
}

// BeginRecovery durably notes that the entries from index common on are abandoned. No server starts on this journal until
// [Journal.EndRecovery].
func (j *Journal) BeginRecovery(common uint64, grant [32]byte) error {
	return j.mark(common, markRecovering, grant)
}

// EndRecovery notes that a recovery is complete, with the audit log's current size.
func (j *Journal) EndRecovery(size uint64, grant [32]byte) error {
	return j.mark(size, markRecovered, grant)
}

// mark durably appends a mark of a recovery. Unlike any other line, it can lower the committed size.
func (j *Journal) mark(size uint64, what string, grant [32]byte) error {
	j.mu.Lock()
	at := j.log.Size()
	err := j.append(fmt.Appendf(nil, markLine, size, what, grant))
	if err == nil {
		j.base = size
		j.recovering = what == markRecovering
		j.grant = grant
		j.lastMarkAt = at
	}
	j.mu.Unlock()
	if err != nil {
		return err
	}

	return j.sync()
}

// Recovered is a recovery that is recorded in the audit log.
type Recovered struct {
	From   uint64 // index of its entry, and so the size from which the audit log continued
	Common uint64 // the entries below this index were not abandoned
	Known  uint64 // size that the audit log had reached before the loss
}

// GaveUp reports whether a checkpoint of this size may belong to a tree that one of the recoveries abandoned. Such a checkpoint is excused
// if it does not match the audit log.
func GaveUp(recs []Recovered, size uint64) bool {
	for _, r := range recs {
		if size > r.Common && size <= r.Known {
			return true
		}
	}
	return false
}

// ReadRecovered reads the recoveries whose entries are at the given indexes. It does not check the officers' signatures.
func ReadRecovered(ctx context.Context, r Reader, at []uint64) (out []Recovered, err error) {
	for _, from := range at {
		err := r.Leaves(ctx, from, from+1, func(index uint64, b []byte) error {
			l, err := DecodeLeaf(b)
			isRecovery := err == nil && l.Op == OpRecovery
			known, hasKnown := l.Uint(TagKnown)
			common, hasCommon := l.Uint(TagCommon)
			hasRange := hasKnown && hasCommon && common <= from
			if !isRecovery || !hasRange {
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

	// The user lists come from the database too, so they must form a chain of approvals from the user list that entry 0 names.
	genesis, err := l.Leaf(ctx, 0)
	if err != nil {
		return nil, err
	}

	first, _ := genesis.Hash(TagRoster)
	e, err := ReadElectorates(ctx, l.st, first)
	if err != nil {
		return nil, fmt.Errorf("%w: the officers: %w", ErrTampered, err)
	}

	for _, r := range recs {
		leaf, err := l.Leaf(ctx, r.From)
		if err != nil {
			return nil, err
		}

		// The root is computed from this database, so an approval that was signed for any other state of the audit log fails.
		root, err := tlog.TreeHash(int64(r.From), hashReader(ctx, l.st, head.Size))
		if err != nil {
			return nil, fmt.Errorf("computing the tree of %d entries: %w", r.From, err)
		}

		electorate, ok := e.InForceAt(r.From)
		if !ok {
			return nil, fmt.Errorf("%w: there are no officers", ErrTampered)
		}

		w, err := RecoverySignedApproval(r.From, leaf, genesis.Ledger, root, electorate.Digest())
		if err == nil {
			err = w.CheckVotes(electorate)
		}
		if err != nil {
			return nil, fmt.Errorf("%w: the recovery of %w", ErrTampered, err)
		}
	}

	return recs, nil
}

// PutRecovery commits with the entry of a recovery and lists its index, so that it is found without a search.
type PutRecovery struct {
	Replayed uint64 // how many entries just before it were replayed
}

// RowChange marks the type as [RowChange].
func (PutRecovery) RowChange() {}
