package integrity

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
	"chancery/audit/archive"
)

// violate returns a violation at an entry. Its text follows "entry N: ", so "it" in a message is that entry.
func violate(index uint64, format string, args ...any) *audit.Violation {
	return &audit.Violation{Index: index, What: fmt.Sprintf(format, args...)}
}

// withPromise names the promise that a violation breaks, unless an inner check has named one. Other errors pass unchanged. The
// promises are, in short:
//
//   - P1: every use of a key is recorded first, and its intent is closed once
//   - P3: the stored certificates match the audit log
//   - P4: serial numbers are unique, and revocation status is true
//   - P7: sensitive operations need a quorum of officers
//   - P8: a key serves one purpose
//   - P9: changes to the audit log can be detected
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
	Uses         uint64    `json:"uses,omitempty"` // listed in the intents of batches
	Done         uint64    `json:"done"`
	Failed       uint64    `json:"failed"`
	Orphans      uint64    `json:"orphans"`
	Open         uint64    `json:"open"`
	Certificates uint64    `json:"certificates"`
	Revocations  uint64    `json:"revocations"`
	Grants       uint64    `json:"grants"`      // of the officers, each with its signatures
	Opened       uint64    `json:"opened"`      // commitments that can be opened
	Erased       uint64    `json:"erased"`      // commitments whose openings an entry erased
	Keyless      uint64    `json:"keyless"`     // archived entries whose openings were not checked, for lack of their key
	Checkpoints  uint64    `json:"checkpoints"` // signed ones in the database
	Anchored     uint64    `json:"anchored"`    // signed ones outside it
	Journaled    uint64    `json:"journaled"`   // entries that the intent journal vouches for
	Signed       uint64    `json:"signed_size"` // size of the newest signed checkpoint
	Backward     uint64    `json:"backward"`    // entries dated more than 2 s before their predecessor
	Last         time.Time `json:"last"`
	Ledger       string    `json:"ledger"`              // id, hex
	Recovered    int       `json:"recovered,omitempty"` // times that the officers let the audit log continue from an older database
	Replaced     int       `json:"replaced,omitempty"`  // times that the officers replaced lost HSMs
	Succeeds     string    `json:"succeeds,omitempty"`  // id of the audit log that this log was restored from
	Exported     []Export  `json:"exported,omitempty"`
	Archived     uint64    `json:"archived,omitempty"` // entries that were read from the archive
	Hashes       Hashes    `json:"file_hashes,omitzero"`
}

// Export is the entry by which a key left the HSMs. From then on, the audit log may lack uses of that key.
type Export struct {
	Entry uint64 `json:"entry"`
	Key   string `json:"key"`
}

// closeWithin is how old an open intent may be, relative to the newest entry, before it counts as never closed.
const closeWithin = time.Minute

// verifyPage is how many entries are read at a time.
const verifyPage = 4096

// verifier is one pass over the entries, from entry 0 on. [Ledger] makes one pass, and the sweeper has two.
type verifier struct {
	src       Source
	report    Report
	signers   signers
	ledger    audit.LedgerID
	keys      [][]byte // the checkpoint keys of entry 0
	origin    string
	head      audit.Head  // as stored, which the pass must arrive at
	journaled []tlog.Hash // leaf hashes in the intent journal, by index; zero where it has none

	edge       audit.Edge // the tree over the entries read so far, whose size is the position of the pass
	open       map[uint64]openIntent
	pending    []pendingCheckpoint // checkpoints not yet reached, smallest first
	lastOK     uint64              // size at which the tree last agreed with a checkpoint
	rows       rows
	tally      *Tally    // lastCounts the uses of keys; may be nil
	lastCounts time.Time // date of the newest OpCounts entry

	openings openings

	archived  uint64    // entries below this one were in the archive
	segments  uint64    // number of archived segments passed
	horizon   time.Time // [archive.Record.Horizon] of the last of them
	announced uint64    // where the archive ends according to the entries so far

	mayLackHistory bool // see [WhatIsLeft]
	mayHaveCrashed bool // see [Servable]
	unread         []Unread

	unsigned  []unsignedRow     // for the sweeper: recent checkpoints that were not signed yet
	recovered []audit.Recovered // as the database lists them; checkRows confirms them against the entries

	knownOnly bool // an unknown operation or purpose ends the pass; the sweeper skips the operations and purposes of newer nodes
}

// pendingCheckpoint is a checkpoint whose root the tree must have when it reaches that size.
type pendingCheckpoint struct {
	audit.Checkpoint
	anchored bool
}

type openIntent struct {
	hash tlog.Hash
	leaf audit.Leaf
}

// Ledger verifies a whole audit log. It checks that:
//
//   - the entries hash to the stored tiles, the head and the signed checkpoints;
//   - every intent is closed at most once, and in time;
//   - the rows of the database (certificates, serials, revocations, CRLs, keys, HSMs, the officers' decisions) are what the
//     entries say, no more and no less;
//   - stored evidence has the digest that its intent names;
//   - every commitment has its opening, or an entry that erased it.
//
// journal and anchors are the witnesses outside the database, and either may be absent. Only they can expose an audit log that was
// truncated, or rewritten together with all its rows. A broken promise is a [*audit.Violation]. A log that a later version has written to
// gives an error that wraps [audit.ErrNewer].
func Ledger(ctx context.Context, src Source, journal io.Reader, anchors ...io.Reader) (Report, error) {
	return newVerifier(src).verifyAll(ctx, journal, anchors)
}

func newVerifier(src Source) *verifier {
	v := &verifier{src: src, open: map[uint64]openIntent{}, rows: newRows(), openings: openings{missing: map[audit.OpeningRef]struct{}{}}}
	v.knownOnly = true
	return v
}

// verifyAll makes the whole pass.
func (v *verifier) verifyAll(ctx context.Context, journal io.Reader, anchors []io.Reader) (Report, error) {
	src := v.src
	head, err := src.Ledger.Head(ctx)
	if err != nil {
		return v.report, fmt.Errorf("reading the head: %w", err)
	}
	v.head = head
	if head.Size == 0 {
		return v.report, violate(0, "the audit log is empty: there is no genesis").In("ledger_head")
	}

	// The pass ends at the head, so it would never see rows that belong to later entries.
	n, table, err := src.Ledger.Beyond(ctx, head.Size)
	if err != nil {
		return v.report, fmt.Errorf("looking for rows beyond the head: %w", err)
	}
	if n > 0 {
		return v.report, violate(head.Size, "%d entries, tiles or revocations exist beyond the head of size %d", n, head.Size).
			In(table + " or ledger_head")
	}
	if err := v.readGenesis(ctx); err != nil {
		return v.report, err
	}

	// Recoveries excuse some anchored checkpoints, so they must be known first. Their signatures are checked at the end.
	at, err := src.Ledger.Recoveries(ctx)
	if err != nil {
		return v.report, fmt.Errorf("reading recoveries: %w", err)
	}
	v.recovered, err = audit.ReadRecovered(ctx, src.Ledger, at)
	if errors.Is(err, audit.ErrTampered) {
		return v.report, violate(0, "%v", err)
	}
	if err != nil {
		return v.report, fmt.Errorf("reading recoveries: %w", err)
	}

	if err := v.readWitnesses(ctx, journal, anchors); err != nil {
		return v.report, err
	}
	if err := v.rows.loadIssuers(ctx, src); err != nil {
		return v.report, err
	}

	checkpoints := v.pending
	for v.edge.Size() < head.Size {
		if err := v.advance(ctx); err != nil {
			return v.report, v.declineIfNewer(ctx, err, checkpoints)
		}
	}

	v.report.Archived = v.archived
	return v.report, v.finish(ctx)
}

// advance checks the next segment of the archive, or the next page of the database.
func (v *verifier) advance(ctx context.Context) error {
	s, archived, err := v.archivedAt(ctx)
	if err != nil {
		return err
	}
	if archived {
		return v.readArchived(ctx, s)
	}
	return v.checkPage(ctx, v.edge.Size(), min(v.edge.Size()+verifyPage, v.head.Size))
}

// readGenesis takes the ledger ID, origin and first checkpoint keys from entry 0.
func (v *verifier) readGenesis(ctx context.Context) error {
	return v.src.Ledger.Leaves(ctx, 0, 1, func(_ uint64, b []byte) error {
		// The pass itself stops at a genesis that is newer.
		g, origin, keys, err := audit.OpenGenesis(b)
		if err != nil && !errors.Is(err, audit.ErrNewer) {
			return violate(0, "%v", err)
		}

		v.ledger = g.Ledger
		v.origin = origin
		v.keys = keys
		v.signers = newSigners(origin, keys)

		v.report.Origin = origin
		v.report.Ledger = hex.EncodeToString(g.Ledger[:])
		return nil
	})
}

// readWitnesses loads what the entries will be compared with: the intent journal, the anchors, and the checkpoints in the
// database.
func (v *verifier) readWitnesses(ctx context.Context, journal io.Reader, anchors []io.Reader) error {
	if journal != nil {
		base, err := audit.ReadJournal(journal, func(i uint64, h tlog.Hash) {
			for i < v.head.Size && uint64(len(v.journaled)) <= i {
				v.journaled = append(v.journaled, tlog.Hash{})
			}
			if i < v.head.Size {
				v.journaled[i] = h
			}
		}, func(size uint64, complete bool) {
			// A recovery abandons the entries from this index on, and others take their place.
			if !complete && size < uint64(len(v.journaled)) {
				clear(v.journaled[size:])
			}
		})
		if err != nil {
			return fmt.Errorf("reading the intent journal: %w", err)
		}
		if base > v.head.Size {
			return violate(v.head.Size, "the intent journal knows %d entries, the audit log ends at %d: entries were cut off",
				base, v.head.Size).In("ledger_head")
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
		return v.addStoredCheckpoint(size, body, note)
	})
	slices.SortStableFunc(v.pending, func(a, b pendingCheckpoint) int { return cmp.Compare(a.Size, b.Size) })
	if v.mayLackHistory && archive.IsLost(err) { // the segment is reported when its entries are read
		return nil
	}
	return err
}

// addStoredCheckpoint adds a checkpoint from the database. note is "" if it is not signed, and its root must match even then.
func (v *verifier) addStoredCheckpoint(size uint64, body, note string) error {
	if note != "" {
		v.report.Checkpoints++
		if err := v.addNote(note, false); err != nil {
			return err
		}
	}

	c, err := audit.ParseCheckpoint(body)
	if err != nil {
		return violate(size, "the row of its checkpoint contains a different checkpoint").In("ledger_checkpoint")
	}

	bodyFitsRow := c.Size == size && c.Origin == v.origin
	noteFitsBody := note == "" || strings.HasPrefix(note, body)
	if !bodyFitsRow || !noteFitsBody {
		return violate(size, "the row of its checkpoint contains a different checkpoint").In("ledger_checkpoint")
	}

	return v.expectCheckpoint(c, false)
}

// addNote adds a signed checkpoint.
func (v *verifier) addNote(note string, anchored bool) error {
	c, err := v.signers.add(note)
	if err != nil {
		return violate(sizeOfNote(note), "its checkpoint is not signed by the audit log's key: %v", err).In("ledger_checkpoint")
	}
	if c.Size <= v.head.Size {
		v.report.Signed = max(v.report.Signed, c.Size)
	}
	return v.expectCheckpoint(c, anchored)
}

// sizeOfNote returns the size that a checkpoint claims; 0 if it has none.
func sizeOfNote(note string) uint64 {
	_, after, _ := strings.Cut(note, "\n")
	line, _, _ := strings.Cut(after, "\n")
	size, _ := strconv.ParseUint(line, 10, 64)
	return size
}

// expectCheckpoint queues a checkpoint, to be compared with the tree when the pass reaches its size.
func (v *verifier) expectCheckpoint(c audit.Checkpoint, anchored bool) error {
	// A checkpoint beyond the head proves a truncation, unless a recovery excuses it. A recovery deletes such checkpoints from the
	// database, so only anchored ones can be excused.
	if c.Size > v.head.Size {
		if anchored && audit.GaveUp(v.recovered, c.Size) {
			v.signers.forget(c)
			return nil
		}
		return violate(v.head.Size, "there is a checkpoint of %d entries, but the audit log ends at %d: entries were cut off",
			c.Size, v.head.Size).In("ledger_head")
	}

	if c.Size > 0 {
		c.Note = "" // not needed any more, and there may be many
		v.pending = append(v.pending, pendingCheckpoint{c, anchored})
	}

	return nil
}

// checkPage checks the entries from..to-1, with the certificates, openings and revocations that belong to them.
func (v *verifier) checkPage(ctx context.Context, from, to uint64) error {
	var leaves []audit.StoredLeaf
	if err := v.src.Ledger.StoredLeaves(ctx, from, to,
		func(l audit.StoredLeaf) error { leaves = append(leaves, l); return nil }); err != nil {
		return err
	}

	for i := range to - from {
		if i >= uint64(len(leaves)) || leaves[i].Index != from+i {
			return violate(from+i, "it is missing").In("ledger_leaf")
		}
	}

	arts := map[uint64]Artefact{}
	err := v.src.Certificates.Artefacts(ctx, from, to, func(a Artefact) error {
		if _, twice := arts[a.Done]; twice {
			return withPromise("P3", violate(a.Done, "two certificates claim it").In("certificate"))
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
		if err := v.checkLeaf(ctx, l, arts); err != nil {
			return err
		}
	}

	// Each done entry has taken its certificate out of the map. A certificate that is left has no entry.
	for done := range arts {
		return withPromise("P3", violate(done, "a certificate names it as its done leaf, which it is not").In("certificate"))
	}

	return withPromise("P4", v.rows.revocations.checkPage(ctx, v.src, from, to))
}

// checkLeaf adds the next entry to the tree. It compares the entry with the intent journal, and the tree with the tiles and
// checkpoints that end here.
func (v *verifier) checkLeaf(ctx context.Context, s audit.StoredLeaf, arts map[uint64]Artefact) error {
	index := s.Index
	h := audit.LeafHash(s.Bytes)
	if err := v.checkJournaled(index, h); err != nil {
		return err
	}

	// A signed approval names the root of the entries before its own, so that root is saved before the tree grows.
	if signedApprovalNamesRoot(s.Bytes) {
		v.rows.approvals.root = v.edge.Head().Root()
	}

	for _, t := range v.edge.Add(h) {
		if err := v.checkTile(ctx, t); err != nil {
			return err
		}
	}

	if err := v.checkEntry(ctx, s, h, arts); err != nil {
		return err
	}

	return v.checkReached(index)
}

// checkJournaled compares the leaf hash of an entry with the intent journal, if the journal has a hash for it.
func (v *verifier) checkJournaled(index uint64, h tlog.Hash) error {
	if index >= uint64(len(v.journaled)) || v.journaled[index] == (tlog.Hash{}) {
		return nil
	}

	v.report.Journaled++
	if v.journaled[index] != h {
		return violate(index, "it is not what the intent journal kept").In("ledger_leaf")
	}

	return nil
}

// checkReached compares the tree with the checkpoints that end with the entry at index.
func (v *verifier) checkReached(index uint64) error {
	// A root that differs does not show which entry changed, so the violation names the first since the last good checkpoint.
	for len(v.pending) > 0 && v.pending[0].Size == index+1 {
		if m := v.pending[0]; v.edge.Head().Root() != m.Root {
			excused := m.anchored && audit.GaveUp(v.recovered, m.Size)
			if !excused {
				return violate(v.lastOK, "the entries from here to %d do not hash to the checkpoint that follows them", index).
					In("ledger_leaf or ledger_checkpoint")
			}
			v.signers.forget(m.Checkpoint)
		}
		v.pending = v.pending[1:]
		v.lastOK = index + 1
	}

	return nil
}

// checkEntry checks the content of an entry, whose leaf hash is h, and applies it to the state of the pass.
func (v *verifier) checkEntry(ctx context.Context, s audit.StoredLeaf, h tlog.Hash, arts map[uint64]Artefact) error {
	index := s.Index
	l, err := audit.DecodeLeaf(s.Bytes)
	if err == nil && v.knownOnly {
		err = l.CheckKnown()
	}
	if err != nil {
		return violate(index, "%v", err).In("ledger_leaf")
	}
	if l.Ledger != v.ledger || (index == 0) != (l.Kind == audit.KindGenesis) {
		return violate(index, "it belongs to another audit log or index").In("ledger_leaf")
	}

	// The row repeats these two in columns of their own, which the tree does not cover.
	if s.Kind != l.Kind || s.Closes != l.Closes {
		return violate(index, "its row is of kind %s and closes %d, which the entry does not say", s.Kind, s.Closes).In("ledger_leaf")
	}

	// Entries are ordered by index. A date that goes back is only counted, because clocks do get corrected.
	if v.report.Last.Sub(l.Time) > audit.MaxBackward {
		v.report.Backward++
	}
	v.report.Last = l.Time
	if err := v.openings.checkEntry(index, l); err != nil {
		return err
	}

	if err := v.checkUses(ctx, index, l); err != nil {
		return withPromise("P1", err)
	}
	if err := v.trackIntent(index, h, l, arts); err != nil {
		return withPromise("P1", err)
	}
	if err := v.checkAnnouncement(index, l); err != nil {
		return err
	}

	if l.Op == audit.OpCounts {
		v.lastCounts = l.Time
	}
	if v.tally != nil {
		v.tally.add(index, l)
	}

	return nil
}

// checkTile compares a full tile that the pass has computed with the stored one.
func (v *verifier) checkTile(ctx context.Context, t audit.Tile) error {
	stored, err := v.src.Ledger.Tile(ctx, t.Level, t.N)
	if err != nil && !errors.Is(err, audit.ErrNotFound) {
		return err
	}
	if string(stored) == string(t.Data) {
		return nil
	}

	// A tile of level 0 has the hash of each entry, so it shows which entry differs.
	at := v.lastOK
	if t.Level == 0 && len(stored) == len(t.Data) {
		for i := range audit.TileWidth {
			if string(stored[i*32:i*32+32]) != string(t.Data[i*32:i*32+32]) {
				at = t.N*audit.TileWidth + uint64(i)
				break
			}
		}
	}

	return violate(at, "the entries do not hash to tile %d/%d", t.Level, t.N).In("ledger_leaf or ledger_tile")
}

// trackIntent pairs each intent with its one closing entry, and passes every entry on to the checks for its kind.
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
		return v.signers.event(index, l, v.rows.approvals.genesisGrant)
	case audit.KindDone, audit.KindFailed, audit.KindOrphan:
	default:
		return nil
	}

	// What is left is a closing entry. Its intent leaves the map here, so a second closing entry finds none.
	in, ok := v.open[l.Closes]
	if !ok {
		return violate(index, "it closes %d, which is not an open intent", l.Closes)
	}

	intentHash, _ := l.Hash(audit.TagIntentHash)
	sameOperation := in.leaf.Op == l.Op && in.leaf.ID == l.ID
	if intentHash != in.hash || !sameOperation {
		return violate(l.Closes, "the leaf %d that closes it names another intent", index).In("ledger_leaf")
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
	v.report.Hashes.count(in.leaf)
	if err := checkUsesDone(in.leaf, index, l); err != nil {
		return err
	}
	if err := checkBatch(in.leaf, l.Closes, &l); err != nil {
		return err
	}

	if l.Op == audit.OpCRL {
		v.rows.crlDone(index, in.leaf, l)
	}
	if l.Op != audit.OpCertificate {
		return nil
	}

	return withPromise("P3", v.checkCertificate(index, l, in.leaf, arts))
}

// checkCertificate checks the done entry l and its intent against the certificate that is stored for them.
func (v *verifier) checkCertificate(index uint64, l, in audit.Leaf, arts map[uint64]Artefact) error {
	a, ok := arts[index]
	if !ok {
		return violate(index, "it records a certificate that is not stored").In("certificate")
	}

	delete(arts, index)
	if err := checkArtefact(index, l, in, a); err != nil {
		return err
	}

	// A CA certificate needs a grant of its own, except a short-lived one, which the officers approved with a PKI mount.
	approvedWithMount := a.Brief && v.rows.approvals.mounted
	if a.CA && !approvedWithMount {
		if err := v.rows.approvals.checkCAGrant(l.Closes, in); err != nil {
			return withPromise("P7", err)
		}
	}

	v.rows.markRecorded(a.Hash)
	v.report.Certificates++
	return nil
}

// checkArtefact checks a certificate against its done entry l and its intent.
func checkArtefact(index uint64, l, in audit.Leaf, a Artefact) error {
	artefact, _ := l.Hash(audit.TagArtefact)
	serial, _ := in.Get(audit.TagSerial)
	issuer, _ := in.Hash(audit.TagIssuer)
	tbs, _ := in.Hash(audit.TagTBSHash)

	matchesDone := a.Intent == l.Closes && a.Hash == artefact
	matchesIntent := a.Issuer == issuer && string(a.Serial) == string(serial) && a.TBS == tbs
	if !matchesDone || !matchesIntent {
		return violate(index, "the stored certificate %x is not the one that was recorded", a.Serial).In("certificate")
	}

	// The row also has columns that the certificate's hash does not cover.
	if requester, _ := in.Get(audit.TagRequester); a.Odd == "" && audit.Text(a.Requester, 1024) != string(requester) {
		a.Odd = "requester"
	}
	if shard, _ := in.Uint(audit.TagShard); a.Odd == "" && a.Shard != shard {
		a.Odd = "shard"
	}

	if a.Odd != "" {
		return violate(index, "column %s of certificate %x is not what was recorded", a.Odd, a.Serial).In("certificate")
	}

	return nil
}

// finish makes the checks that need all entries, and completes the report.
func (v *verifier) finish(ctx context.Context) error {
	if err := v.checkHead(); err != nil {
		return err
	}

	// A running server always has some intents in flight. Only an intent that the audit log has left far behind is a violation.
	for i, in := range v.open {
		if v.report.Last.Sub(in.leaf.Time) > closeWithin && !v.mayHaveCrashed {
			return withPromise("P1", violate(i, "the intent was never closed"))
		}
	}

	err := v.checkRows(ctx)
	v.report.Succeeds = v.rows.approvals.succeeds
	v.report.Recovered = len(v.rows.approvals.recoveries)
	v.report.Replaced = len(v.rows.approvals.replacements)
	v.report.Exported = v.rows.approvals.exported
	if err != nil {
		return err
	}

	root := v.head.Root()
	v.report.Size = v.head.Size
	v.report.Root = hex.EncodeToString(root[:])
	v.report.Open = uint64(len(v.open))
	v.report.Opened = v.openings.opened
	v.report.Erased = v.openings.erased
	v.report.Revocations = v.rows.revocations.found
	v.report.Grants = v.rows.approvals.grantCount
	return nil
}

// checkHead checks the tree against the head.
func (v *verifier) checkHead() error {
	if !v.edge.Equal(v.head) {
		return violate(v.lastOK, "the entries from here on do not hash to the head of size %d", v.head.Size).
			In("ledger_leaf or ledger_head")
	}
	return nil
}

// checkRows checks the rows of the database against what all entries have said.
func (v *verifier) checkRows(ctx context.Context) error {
	if err := v.signers.checkNotes(); err != nil {
		return withPromise("P9", err)
	}
	if err := v.checkOpenRows(ctx); err != nil {
		return withPromise("P1", err)
	}

	if err := v.openings.finish(ctx, v.src, v.head.Size); err != nil {
		return err
	}
	if err := v.rows.finish(ctx, v.src, v.keys); err != nil {
		return err
	}

	// The listed recoveries have excused checkpoints. Each must be a recovery whose signed approval has just been verified.
	for _, r := range v.recovered {
		if _, ok := v.rows.approvals.recoveries[r.From]; !ok {
			return violate(r.From, "the database lists it as a recovery, which it is not")
		}
	}

	return nil
}

// checkOpenRows checks the database's list of open intents. A restart closes only what is listed there for its node, so an intent
// that is missing would stay open, and its serial number unrevoked.
func (v *verifier) checkOpenRows(ctx context.Context) error {
	listed := 0
	err := v.src.Ledger.OpenRows(ctx, func(index uint64, node string) error {
		in, ok := v.open[index]
		if !ok {
			return violate(index, "it is listed as an open intent, which it is not").In("ledger_open")
		}
		if own, _ := in.leaf.Get(audit.TagNode); audit.Text(node, 1024) != string(own) {
			return violate(index, "its intent is listed for node %q", node).In("ledger_open")
		}
		listed++
		return nil
	})
	if err != nil {
		return err
	}
	if listed == len(v.open) {
		return nil
	}

	return violate(slices.Min(slices.Collect(maps.Keys(v.open))), "%d of %d open intents from here on are not listed as open",
		len(v.open)-listed, len(v.open)).In("ledger_open")
}
