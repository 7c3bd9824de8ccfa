package verify

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/mod/sumdb/tlog"

	"chancery/audit"
)

func violate(index uint64, format string, args ...any) *audit.Violation {
	return &audit.Violation{Index: index, What: fmt.Sprintf(format, args...)}
}

// withPromise sets a violation's promise, unless it is already set.
func withPromise(promise string, err error) error {
	var v *audit.Violation
	if errors.As(err, &v) && v.Promise == "" {
		v.Promise = promise
	}
	return err
}

// Report summarizes a verification.
type Report struct {
	Origin       string    `json:"origin"`
	Size         uint64    `json:"size"`
	Root         string    `json:"root"`
	Intents      uint64    `json:"intents"`
	Uses         uint64    `json:"uses,omitempty"` // that intents list
	Done         uint64    `json:"done"`
	Failed       uint64    `json:"failed"`
	Orphans      uint64    `json:"orphans"`
	Open         uint64    `json:"open"`
	Certificates uint64    `json:"certificates"`
	Revocations  uint64    `json:"revocations"`
	Grants       uint64    `json:"grants"`      // of the officers, each with its signatures
	Opened       uint64    `json:"opened"`      // commitments that can be opened
	Erased       uint64    `json:"erased"`      // commitments whose openings an entry erased
	Checkpoints  uint64    `json:"checkpoints"` // signed ones in the database
	Anchored     uint64    `json:"anchored"`    // signed ones outside it
	Journaled    uint64    `json:"journaled"`   // entries that the intent journal vouches for
	Signed       uint64    `json:"signed_size"` // size of the newest signed checkpoint
	Backward     uint64    `json:"backward"`    // entries dated more than 2 s before their predecessor
	Last         time.Time `json:"last"`
	Ledger       string    `json:"ledger"`              // id, hex
	Recovered    int       `json:"recovered,omitempty"` // times that the officers let the ledger continue from an older database
	Replaced     int       `json:"replaced,omitempty"`  // times that the officers replaced lost HSMs
	Succeeds     string    `json:"succeeds,omitempty"`  // id of the ledger that this one was restored from
	Exported     []Export  `json:"exported,omitempty"`
	Archived     uint64    `json:"archived,omitempty"` // entries that were read from the archive
}

// Export is the entry by which a key left the HSMs. From then on, the ledger may lack uses of that key.
type Export struct {
	Entry uint64 `json:"entry"`
	Key   string `json:"key"`
}

// closeWithin is how old an open intent may be, relative to the newest entry, before it counts as never closed.
const closeWithin = time.Minute

const verifyPage = 4096

type verifier struct {
	src     Source
	report  Report
	signers signers
	ledger  audit.LedgerID
	keys    [][]byte
	origin  string
	head    audit.Head
	kept    []tlog.Hash // leaf hashes of the intent journal, zero where it has none

	edge   audit.Edge
	open   map[uint64]openIntent
	marks  []mark // checkpoints not yet reached, smallest first
	lastOK uint64 // size at which the tree last agreed with a checkpoint
	rows   rows
	tally  *Tally    // counts uses of keys; nil: not counted
	counts time.Time // of the newest entry that counts exempt signatures

	openings openings

	archived  uint64    // entries below this one were in the archive
	stretches uint64    // of the archive
	horizon   time.Time // of the last of them
	announced uint64    // where the archive ends according to the entries so far

	unsigned  []unsignedRow     // of the sweeper: the newest checkpoints that had no note
	recovered []audit.Recovered // as the database lists them; each is found again among the leaves
}

// mark is a checkpoint that the tree has to reach. A recovery may have given up the entries of one that is anchored outside
// the database.
type mark struct {
	audit.Checkpoint
	anchored bool
}

type openIntent struct {
	hash tlog.Hash
	leaf audit.Leaf
}

// Ledger recomputes the tree from the leaves and checks it against tiles, head and
// signed checkpoints; it checks that every intent is closed at most once and in
// time, and that the rows of the database – certificates, serials, revocations,
// CRLs, keys, members, officers' decisions – are what the leaves say, no more and no less;
// that evidence has the digest of its intent, and that every commitment is opened by what is
// stored for it, or was erased by an entry.
//
// The witnesses outside the database are its intent journal and anchors; either may be absent. They vouch for the entries
// that they name: a tail that was cut off, or a ledger that was rewritten with all that belongs to it, shows there. A broken
// promise is a [*audit.Violation].
func Ledger(ctx context.Context, src Source, journal io.Reader, anchors ...io.Reader) (Report, error) {
	v := &verifier{src: src, open: map[uint64]openIntent{}, rows: newRows(), openings: openings{missing: map[audit.OpeningRef]struct{}{}}}
	head, err := src.Ledger.Head(ctx)
	if err != nil {
		return v.report, fmt.Errorf("reading the head: %w", err)
	}
	v.head = head
	if head.Size == 0 {
		return v.report, violate(0, "the ledger is empty: there is no genesis")
	}

	if n, err := src.Ledger.Beyond(ctx, head.Size); err != nil || n > 0 {
		if err != nil {
			return v.report, err
		}
		return v.report, violate(head.Size, "%d entries, tiles or revocations exist beyond the head of size %d", n, head.Size)
	}
	if err := v.genesis(ctx); err != nil {
		return v.report, err
	}

	at, err := src.Ledger.Recoveries(ctx)
	if err != nil {
		return v.report, err
	}
	if v.recovered, err = audit.ReadRecovered(ctx, src.Ledger, at); err != nil {
		return v.report, violate(0, "%v", err)
	}

	if err := v.readWitnesses(ctx, journal, anchors); err != nil {
		return v.report, err
	}
	if err := v.rows.loadIssuers(ctx, src); err != nil {
		return v.report, err
	}

	for v.edge.Size() < head.Size {
		if err := v.advance(ctx); err != nil {
			return v.report, err
		}
	}

	v.report.Archived = v.archived
	return v.report, v.finish(ctx)
}

// advance checks the next stretch of the archive, or the next page of the database.
func (v *verifier) advance(ctx context.Context) error {
	s, archived, err := v.archivedAt(ctx)
	if err != nil {
		return err
	}
	if archived {
		return v.readArchived(ctx, s)
	}
	return v.page(ctx, v.edge.Size(), min(v.edge.Size()+verifyPage, v.head.Size))
}

func (v *verifier) genesis(ctx context.Context) error {
	return v.src.Ledger.Leaves(ctx, 0, 1, func(_ uint64, b []byte) error {
		g, origin, keys, err := audit.OpenGenesis(b)
		if err != nil {
			return violate(0, "%v", err)
		}
		v.ledger, v.origin, v.keys, v.signers = g.Ledger, origin, keys, newSigners(origin, keys)
		v.report.Origin, v.report.Ledger = v.origin, hex.EncodeToString(g.Ledger[:])
		return nil
	})
}

// readWitnesses reads what vouches for the entries: journal, anchors, and the checkpoints
// of the database.
func (v *verifier) readWitnesses(ctx context.Context, journal io.Reader, anchors []io.Reader) error {
	if journal != nil {
		base, err := audit.ReadJournal(journal, func(i uint64, h tlog.Hash) {
			for i < v.head.Size && uint64(len(v.kept)) <= i {
				v.kept = append(v.kept, tlog.Hash{})
			}
			if i < v.head.Size {
				v.kept[i] = h
			}
		}, func(size uint64, whole bool) { // entries after a recovery are replaced
			if !whole && size < uint64(len(v.kept)) {
				clear(v.kept[size:])
			}
		})
		if err != nil {
			return fmt.Errorf("reading the intent journal: %w", err)
		}
		if base > v.head.Size {
			return violate(v.head.Size, "the intent journal knows %d entries, the ledger ends at %d: entries were cut off",
				base, v.head.Size)
		}
	}

	for _, a := range anchors {
		err := audit.ReadAnchor(a, v.origin, func(note string) error {
			v.report.Anchored++
			return v.addNote(note, true)
		})
		if err != nil {
			return fmt.Errorf("reading an anchor: %w", err)
		}
	}

	err := v.src.Ledger.Checkpoints(ctx, func(size uint64, body, note string) error {
		return v.storedCheckpoint(size, body, note)
	})
	slices.SortStableFunc(v.marks, func(a, b mark) int { return cmp.Compare(a.Size, b.Size) })
	return err
}

// storedCheckpoint adds a checkpoint from the database; note is "" if it is not signed.
func (v *verifier) storedCheckpoint(size uint64, body, note string) error {
	if note != "" {
		v.report.Checkpoints++
		if err := v.addNote(note, false); err != nil {
			return err
		}
	}

	c, err := audit.ParseCheckpoint(body)
	if err != nil || c.Size != size || c.Origin != v.origin || note != "" && !strings.HasPrefix(note, body) {
		return violate(size, "the row of its checkpoint contains a different checkpoint")
	}

	return v.mark(c, false)
}

// addNote adds a signed checkpoint.
func (v *verifier) addNote(note string, anchored bool) error {
	c, err := v.signers.add(note)
	if err != nil {
		return violate(sizeOfNote(note), "its checkpoint is not signed by the ledger's key: %v", err)
	}
	if c.Size <= v.head.Size {
		v.report.Signed = max(v.report.Signed, c.Size)
	}
	return v.mark(c, anchored)
}

// sizeOfNote returns the size that a checkpoint claims; 0 if it has none.
func sizeOfNote(note string) uint64 {
	_, after, _ := strings.Cut(note, "\n")
	line, _, _ := strings.Cut(after, "\n")
	size, _ := strconv.ParseUint(line, 10, 64)
	return size
}

func (v *verifier) mark(c audit.Checkpoint, anchored bool) error {
	if c.Size > v.head.Size && anchored && audit.GaveUp(v.recovered, c.Size) {
		v.signers.forget(c)
		return nil
	}
	if c.Size > v.head.Size {
		return violate(v.head.Size, "there is a checkpoint of %d entries, but the ledger ends at %d: entries were cut off",
			c.Size, v.head.Size)
	}

	if c.Size > 0 {
		c.Note = "" // not needed any more, and there may be many
		v.marks = append(v.marks, mark{c, anchored})
	}

	return nil
}

func (v *verifier) page(ctx context.Context, from, to uint64) error {
	var leaves []audit.StoredLeaf
	if err := v.src.Ledger.StoredLeaves(ctx, from, to,
		func(l audit.StoredLeaf) error { leaves = append(leaves, l); return nil }); err != nil {
		return err
	}

	for i := range to - from {
		if i >= uint64(len(leaves)) || leaves[i].Index != from+i {
			return violate(from+i, "it is missing")
		}
	}

	arts := map[uint64]Artefact{}
	err := v.src.Certificates.Artefacts(ctx, from, to, func(a Artefact) error {
		if _, twice := arts[a.Done]; twice {
			return withPromise("P3", violate(a.Done, "two certificates claim it"))
		}
		arts[a.Done] = a
		return nil
	})
	if err != nil {
		return err
	}

	if err := v.openings.read(ctx, v.src, from, to); err != nil {
		return err
	}

	for _, l := range leaves {
		if err := v.leaf(ctx, l, arts); err != nil {
			return err
		}
	}

	for done := range arts {
		return withPromise("P3", violate(done, "a certificate names it as its done leaf, which it is not"))
	}

	return withPromise("P4", v.rows.past.page(ctx, v.src, from, to))
}

func (v *verifier) leaf(ctx context.Context, s audit.StoredLeaf, arts map[uint64]Artefact) error {
	index, h := s.Index, audit.LeafHash(s.Bytes)
	if index < uint64(len(v.kept)) && v.kept[index] != (tlog.Hash{}) {
		v.report.Journaled++
		if v.kept[index] != h {
			return violate(index, "it is not what the intent journal kept")
		}
	}

	if signsRoot(s.Bytes) { // what the officers signed is about the entries before it
		v.rows.approvals.root = v.edge.Head().Root()
	}

	for _, t := range v.edge.Add(h) {
		if err := v.tile(ctx, t); err != nil {
			return err
		}
	}

	if err := v.entry(ctx, s, h, arts); err != nil {
		return err
	}

	for len(v.marks) > 0 && v.marks[0].Size == index+1 {
		if m := v.marks[0]; v.edge.Head().Root() != m.Root {
			if !m.anchored || !audit.GaveUp(v.recovered, m.Size) {
				return violate(v.lastOK, "the entries from here to %d do not hash to the checkpoint that follows them", index)
			}
			v.signers.forget(m.Checkpoint)
		}
		v.marks, v.lastOK = v.marks[1:], index+1
	}

	return nil
}

// entry checks what an entry with the leaf hash h says, and follows it.
func (v *verifier) entry(ctx context.Context, s audit.StoredLeaf, h tlog.Hash, arts map[uint64]Artefact) error {
	index := s.Index
	l, err := audit.DecodeLeaf(s.Bytes)
	if err != nil {
		return violate(index, "%v", err)
	}
	if l.Ledger != v.ledger || (index == 0) != (l.Kind == audit.KindGenesis) {
		return violate(index, "it belongs to another ledger or index")
	}
	if s.Kind != l.Kind || s.Closes != l.Closes {
		return violate(index, "its row is of kind %s and closes %d, which the entry does not say", s.Kind, s.Closes)
	}

	if v.report.Last.Sub(l.Time) > audit.MaxBackward {
		v.report.Backward++
	}
	v.report.Last = l.Time
	if err := v.openings.leaf(index, l); err != nil {
		return err
	}

	if err := v.checkUses(ctx, index, l); err != nil {
		return withPromise("P1", err)
	}
	if err := v.trackIntent(index, h, l, arts); err != nil {
		return withPromise("P1", err)
	}
	if err := v.announcement(index, l); err != nil {
		return err
	}

	if l.Op == audit.OpCounts {
		v.counts = l.Time
	}
	if v.tally != nil {
		v.tally.add(index, l)
	}

	return nil
}

// tile checks a full tile against the stored one.
func (v *verifier) tile(ctx context.Context, t audit.Tile) error {
	stored, err := v.src.Ledger.Tile(ctx, t.Level, t.N)
	if err != nil && !errors.Is(err, audit.ErrNotFound) {
		return err
	}
	if string(stored) == string(t.Data) {
		return nil
	}

	at := v.lastOK
	if t.Level == 0 && len(stored) == len(t.Data) {
		for i := 0; i < audit.TileWidth; i++ {
			if string(stored[i*32:i*32+32]) != string(t.Data[i*32:i*32+32]) {
				at = t.N*audit.TileWidth + uint64(i)
				break
			}
		}
	}

	return violate(at, "the entries do not hash to tile %d/%d", t.Level, t.N)
}

// trackIntent follows intents to their closing leaves and certificates to their done leaf.
func (v *verifier) trackIntent(index uint64, h tlog.Hash, l audit.Leaf, arts map[uint64]Artefact) error {
	switch l.Kind {
	case audit.KindIntent:
		v.report.Intents++
		v.open[index] = openIntent{h, l}
		if err := checkBatch(l, index, nil); err != nil {
			return err
		}
		return v.rows.intent(index, l)
	case audit.KindGenesis:
		v.rows.approvals.genesis(l)
		return nil
	case audit.KindEvent:
		if err := v.rows.event(index, l); err != nil {
			return err
		}
		return v.signers.event(index, l, v.rows.approvals.zero)
	case audit.KindDone, audit.KindFailed, audit.KindOrphan:
	default:
		return nil
	}

	in, ok := v.open[l.Closes]
	if !ok {
		return violate(index, "it closes %d, which is not an open intent", l.Closes)
	}
	if ref, _ := l.Hash(audit.TagIntentHash); ref != in.hash || in.leaf.Op != l.Op || in.leaf.ID != l.ID {
		return violate(l.Closes, "the leaf %d that closes it names another intent", index)
	}

	delete(v.open, l.Closes)
	switch l.Kind {
	case audit.KindFailed:
		v.report.Failed++
		return nil
	case audit.KindOrphan:
		v.report.Orphans++
		v.rows.orphan(index, in.leaf)
		return nil
	}

	v.report.Done++
	if err := checkUsesDone(in.leaf, index, l); err != nil {
		return err
	}
	if err := checkBatch(in.leaf, l.Closes, &l); err != nil {
		return err
	}

	if l.Op == audit.OpCRL {
		v.rows.crl(index, in.leaf, l)
	}
	if l.Op != audit.OpCertificate {
		return nil
	}

	return withPromise("P3", v.certificate(index, l, in.leaf, arts))
}

// certificate checks a done leaf against the certificate that is stored for it.
func (v *verifier) certificate(index uint64, l, in audit.Leaf, arts map[uint64]Artefact) error {
	a, ok := arts[index]
	if !ok {
		return violate(index, "it records a certificate that is not stored")
	}

	delete(arts, index)
	if err := checkArtefact(index, l, in, a); err != nil {
		return err
	}

	if standing := a.Brief && v.rows.approvals.mounted; a.CA && !standing {
		if err := v.rows.approvals.signsCA(l.Closes, in); err != nil {
			return withPromise("P7", err)
		}
	}

	v.rows.certificate(a.Hash)
	v.report.Certificates++
	return nil
}

// checkArtefact checks a certificate against its done entry l and its intent.
func checkArtefact(index uint64, l, in audit.Leaf, a Artefact) error {
	artefact, _ := l.Hash(audit.TagArtefact)
	serial, _ := in.Get(audit.TagSerial)
	issuer, _ := in.Hash(audit.TagIssuer)
	tbs, _ := in.Hash(audit.TagTBSHash)
	if a.Intent != l.Closes || a.Hash != artefact || a.Issuer != issuer || string(a.Serial) != string(serial) || a.TBS != tbs {
		return violate(index, "the stored certificate %x is not the one that was recorded", a.Serial)
	}

	if requester, _ := in.Get(audit.TagRequester); a.Odd == "" && audit.Text(a.Requester, 1024) != string(requester) {
		a.Odd = "requester"
	}
	if shard, _ := in.Uint(audit.TagShard); a.Odd == "" && a.Shard != shard {
		a.Odd = "shard"
	}

	if a.Odd != "" {
		return violate(index, "column %s of certificate %x is not what was recorded", a.Odd, a.Serial)
	}

	return nil
}

func (v *verifier) finish(ctx context.Context) error {
	if err := v.checkHead(); err != nil {
		return err
	}

	for i, in := range v.open {
		if v.report.Last.Sub(in.leaf.Time) > closeWithin {
			return withPromise("P1", violate(i, "the intent was never closed"))
		}
	}

	err := v.checkRows(ctx)
	v.report.Succeeds, v.report.Recovered = v.rows.approvals.succeeds, len(v.rows.approvals.recoveries)
	v.report.Replaced = len(v.rows.approvals.replacements)
	v.report.Exported = v.rows.approvals.exported
	if err != nil {
		return err
	}

	root := v.head.Root()
	v.report.Size, v.report.Open, v.report.Root = v.head.Size, uint64(len(v.open)), hex.EncodeToString(root[:])
	v.report.Opened, v.report.Erased = v.openings.opened, v.openings.erased
	v.report.Revocations, v.report.Grants = v.rows.past.found, v.rows.approvals.made
	return nil
}

// checkHead checks the tree against the head.
func (v *verifier) checkHead() error {
	if !v.edge.Equal(v.head) {
		return violate(v.lastOK, "the entries from here on do not hash to the head of size %d", v.head.Size)
	}
	return nil
}

// checkRows checks the rows of the database against what all entries have said.
func (v *verifier) checkRows(ctx context.Context) error {
	if err := v.signers.checkNotes(); err != nil {
		return withPromise("P9", err)
	}
	if err := v.openRows(ctx); err != nil {
		return withPromise("P1", err)
	}

	if err := v.openings.finish(ctx, v.src, v.head.Size); err != nil {
		return err
	}
	if err := v.rows.finish(ctx, v.src, v.keys); err != nil {
		return err
	}

	for _, r := range v.recovered {
		if _, ok := v.rows.approvals.recoveries[r.From]; !ok {
			return violate(r.From, "the database lists it as a recovery, which it is not")
		}
	}

	return nil
}

// openRows checks the list that a restart works through against the open intents.
func (v *verifier) openRows(ctx context.Context) error {
	listed := 0
	err := v.src.Ledger.OpenRows(ctx, func(index uint64, node string) error {
		in, ok := v.open[index]
		if !ok {
			return violate(index, "it is listed as an open intent, which it is not")
		}
		if own, _ := in.leaf.Get(audit.TagNode); audit.Text(node, 1024) != string(own) {
			return violate(index, "its intent is listed for node %q", node)
		}
		listed++
		return nil
	})
	if err != nil || listed == len(v.open) {
		return err
	}

	return violate(slices.Min(slices.Collect(maps.Keys(v.open))), "%d of %d open intents from here on are not listed as open",
		len(v.open)-listed, len(v.open))
}
