package audit

import (
	"bufio"
	"context"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"sort"

	"chancery/internal/safefile"

	"golang.org/x/mod/sumdb/tlog"
)

// DecisionRecord is an entry that must survive the loss of the database, such as a new key, a decision of the officers or a revocation of
// access. It comes with the rows that a recovery needs to repeat it.
type DecisionRecord struct {
	Index uint64         `json:"index"`
	Leaf  []byte         `json:"leaf"`
	Rows  jsontext.Value `json:"rows"` // from [Options.DecisionRows]; opaque to this package
}

// PutDecisionRecord stores the rows of a [DecisionRecord] in the same transaction as its entry. Other nodes copy the record from
// there into their own decision journals.
type PutDecisionRecord struct{ Rows []byte }

// RowChange implements [RowChange].
func (PutDecisionRecord) RowChange() {}

// ErrDecisionsMissing means that somebody has deleted or changed decision records in the database.
var ErrDecisionsMissing = errors.New("decision records are missing")

// DecisionReader reads what [PutDecisionRecord] stored.
type DecisionReader interface {
	// DecisionRecords calls fn for the decision records among the entries from..to-1, in order. It leaves out what no node has
	// written. If a record from that index on is missing, fn still gets the others, and the error wraps [ErrDecisionsMissing].
	DecisionRecords(ctx context.Context, from, to uint64, fn func(DecisionRecord) error) error
}

// DecisionsSuffix is appended to the path of an intent journal to give the path of its decision journal.
const DecisionsSuffix = ".decisions"

// Decisions is the decision journal: a file beside the intent journal with a copy of every [DecisionRecord], whichever node wrote
// it. A node's own records are durable there before their caller is answered (P12: decisions survive the loss of the database).
//
// The lock on the intent journal covers this file too, and only the sequencer writes to it.
type Decisions struct {
	journalFile
	ledger Reader
	db     DecisionReader
	next   uint64 // the file has every decision record below this index
	dirty  bool   // the file has lines that are not durable yet
}

// decisionLine is a line of the decision journal, in JSON. One member is set.
type decisionLine struct {
	Since *uint64         `json:"since,omitzero"` // entries below this one were written before the file was started
	Cut   *uint64         `json:"cut,omitzero"`   // voids earlier lines from this index on: never committed, or abandoned by a recovery
	Gap   *uint64         `json:"gap,omitzero"`   // the database has withheld a record at or after this index; it counts as a damaged line
	Entry *DecisionRecord `json:"entry,omitzero"`
}

// OpenDecisions opens or creates the decision journal beside an intent journal.
func OpenDecisions(j *Journal, ledger Reader, db DecisionReader) (*Decisions, error) {
	d := &Decisions{ledger: ledger, db: db}
	d.name = "decision journal"
	d.path = j.path + DecisionsSuffix

	var err error
	if d.log, err = safefile.OpenLog(d.path); err != nil {
		return nil, fmt.Errorf("opening the decision journal: %w", err)
	}
	return d, nil
}

// Decided is the content of a decision journal.
type Decided struct {
	Since   uint64             // the journal was started at this index; NoIndex if it does not say
	Entries []DecisionRecord   // the records that are not void, in order
	Seen    map[tlog.Hash]bool // leaf hashes of all entries, void or not
	Damaged int                // lines that cannot be read; a crash can leave such a line
}

// ReadDecisions reads a decision journal. It may begin within a line.
func ReadDecisions(r io.Reader) (Decided, error) {
	d := Decided{Since: NoIndex, Seen: map[tlog.Hash]bool{}}
	lines := bufio.NewReader(r)
	for {
		text, err := lines.ReadBytes('\n')
		if err != nil && err != io.EOF {
			return d, err
		}
		if len(text) == 0 {
			return d, nil
		}

		var line decisionLine
		err = json.Unmarshal(text, &line)
		switch {
		case err != nil:
			d.Damaged++
		case line.Entry != nil && line.Entry.Rows != nil:
			d.Entries = append(d.Entries, *line.Entry)
			d.Seen[LeafHash(line.Entry.Leaf)] = true
		case line.Cut != nil:
			d.Entries = slices.DeleteFunc(d.Entries, func(e DecisionRecord) bool { return e.Index >= *line.Cut })
		case line.Since != nil:
			d.Since = min(d.Since, *line.Since)
		default:
			d.Damaged++
		}
	}
}

// readDecisionsOf reads the decision journal beside an intent journal. Versions before 0.3.0 wrote none.
func readDecisionsOf(j *Journal) (Decided, error) {
	f, err := os.Open(j.path + DecisionsSuffix)
	if errors.Is(err, os.ErrNotExist) {
		return Decided{Since: NoIndex}, nil
	}
	if err != nil {
		return Decided{}, fmt.Errorf("opening the decision journal: %w", err)
	}
	defer f.Close()
	return ReadDecisions(f)
}

// reconcile makes the file agree with an audit log that is known to have lost nothing.
func (d *Decisions) reconcile(ctx context.Context, l *Ledger) error {
	size := l.Head().Size
	if d.log.Size() == 0 {
		if err := d.appendLines(decisionLine{Since: &size}); err != nil {
			return err
		}
	}

	// Find the last record that the database has too. It is nearly always in the tail.
	kept, all, err := d.findEnd(ctx, d.tail(), l)
	if err == nil && kept == 0 {
		kept, all, err = d.findEnd(ctx, d.contents(), l)
	}
	if err != nil {
		return fmt.Errorf("reading the decision journal %s: %w", d.path, err)
	}

	// Records after it belong to a batch that a crash kept from committing, or to entries that a recovery abandoned.
	if kept < all {
		if err := d.appendLines(decisionLine{Cut: new(d.next)}); err != nil {
			return err
		}
	}

	// Add what the file lacks, such as the decisions that other nodes recorded while this one was down.
	if err := d.copyMissing(ctx, size); err != nil {
		return err
	}

	return d.flush()
}

// findEnd counts the records in a part of the file, and how many of them the database has too. It sets d.next to the index after
// the last of those.
func (d *Decisions) findEnd(ctx context.Context, part io.Reader, l *Ledger) (kept, all int, err error) {
	found, err := ReadDecisions(part)
	if err != nil {
		return 0, 0, err
	}

	// The records that the database has are a prefix of the list, so a binary search finds their end.
	kept = sort.Search(len(found.Entries), func(i int) bool {
		e := found.Entries[i]
		if e.Index >= l.Head().Size {
			return true
		}

		var stored []byte
		err = errors.Join(err, d.ledger.Leaves(ctx, e.Index, e.Index+1, func(_ uint64, leaf []byte) error {
			stored = leaf
			return nil
		}))
		if err != nil || slices.Equal(stored, e.Leaf) {
			return false
		}

		// The record will be voided, which a changed row must not bring about.
		err = l.CheckIncluded(ctx, e.Index, LeafHash(stored))
		return true
	})

	if kept > 0 {
		d.next = found.Entries[kept-1].Index + 1
	}

	return kept, len(found.Entries), err
}

// copyMissing copies from the database the decision records below size that the file lacks.
func (d *Decisions) copyMissing(ctx context.Context, size uint64) error {
	if d.next >= size {
		return nil
	}

	from := d.next
	err := d.db.DecisionRecords(ctx, from, size, func(e DecisionRecord) error {
		// One damaged row must not stop every node (P13: no stored object keeps the server from starting). A recovery reports the
		// record as unreadable.
		if !e.Rows.IsValid() {
			e.Rows = jsontext.Value(`"damaged in the database"`)
		}
		return d.write(e)
	})
	if errors.Is(err, ErrDecisionsMissing) {
		err = d.appendLines(decisionLine{Gap: &from})
	}
	if err != nil {
		return fmt.Errorf("copying entries to the decision journal: %w", err)
	}

	d.next = size
	return nil
}

// write appends records, which only a later flush makes durable.
func (d *Decisions) write(entries ...DecisionRecord) error {
	lines := make([]decisionLine, len(entries))
	for i := range entries {
		lines[i].Entry = &entries[i]
	}
	if err := d.appendLines(lines...); err != nil {
		return err
	}
	d.next = entries[len(entries)-1].Index + 1
	return nil
}

// appendLines appends all the lines or none, without syncing them.
func (d *Decisions) appendLines(lines ...decisionLine) error {
	var b []byte
	for _, line := range lines {
		text, err := json.Marshal(line)
		if err != nil {
			return fmt.Errorf("encoding a line of the decision journal: %w", err)
		}
		b = append(append(b, text...), '\n')
	}

	d.mu.Lock()
	defer d.mu.Unlock()

	d.dirty = true
	return d.append(b)
}

// flush makes what was written durable. d may be nil.
func (d *Decisions) flush() error {
	if d == nil || !d.dirty {
		return nil
	}
	d.dirty = false
	return d.sync()
}

// void cancels the records of a batch that was not committed, so that no recovery repeats what its callers were refused. first is the index
// at which the batch began.
func (d *Decisions) void(first uint64) error {
	d.next = first
	if err := d.appendLines(decisionLine{Cut: &first}); err != nil {
		// ErrDisk forces a restart, at which reconcile voids the records.
		return fmt.Errorf("%w: %v", ErrDisk, err)
	}
	return d.flush()
}
