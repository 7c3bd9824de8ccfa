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

	"golang.org/x/mod/sumdb/tlog"
)

// Lasting is an entry that must survive the loss of the database, with the rows that a recovery needs to repeat it: a key, a
// decision of the officers, a withdrawal of access.
type Lasting struct {
	Index uint64         `json:"index"`
	Leaf  []byte         `json:"leaf"`
	Rows  jsontext.Value `json:"rows"` // from [Options.Lasting]; this package does not read them
}

// PutLasting commits with a lasting entry. Other nodes copy it from the database into their own decision journals.
type PutLasting struct{ Rows []byte }

// Projection implements [Projection].
func (PutLasting) Projection() {}

// LastingReader reads what [PutLasting] stored.
type LastingReader interface {
	// LastingEntries calls fn for the lasting entries among from..to-1, in order.
	LastingEntries(ctx context.Context, from, to uint64, fn func(Lasting) error) error
}

// DecisionsSuffix follows the path of an intent journal in the path of its decision journal.
const DecisionsSuffix = ".decisions"

// Decisions is the decision journal: a file beside the intent journal with a copy of every lasting entry, whichever node wrote
// it. A node's own entries are durable there before their caller is answered. The lock on the intent journal covers it, and
// only the sequencer uses it.
type Decisions struct {
	journalFile
	ledger Reader
	db     LastingReader
	next   uint64 // the file has all lasting entries below
	dirty  bool   // it has lines that are not durable yet
}

// decisionLine is a line of the decision journal, in JSON. One member is set.
type decisionLine struct {
	Since *uint64  `json:"since,omitzero"` // entries below this one were written before the file was started
	Cut   *uint64  `json:"cut,omitzero"`   // earlier lines of entries from here on are void: never committed, or recovered
	Entry *Lasting `json:"entry,omitzero"`
}

// OpenDecisions opens or creates the decision journal beside an intent journal.
func OpenDecisions(j *Journal, ledger Reader, db LastingReader) (*Decisions, error) {
	d := &Decisions{ledger: ledger, db: db}
	d.name, d.path = "decision journal", j.path+DecisionsSuffix
	var err error
	if d.f, err = openAppend(d.path, os.O_RDWR); err != nil {
		return nil, fmt.Errorf("opening the decision journal: %w", err)
	}

	err = d.readSize()
	if err == nil {
		err = d.endLine()
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("reading the decision journal %s: %w", d.path, err), d.Close())
	}

	return d, nil
}

// Decided is the content of a decision journal.
type Decided struct {
	Since   uint64             // it has no record of earlier entries; NoIndex: of none at all
	Entries []Lasting          // that are not void, in order
	Seen    map[tlog.Hash]bool // leaf hashes of all entries, void or not
	Damaged int                // lines that cannot be read; a crash can leave one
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
		case err == nil && line.Entry != nil && line.Entry.Rows != nil:
			d.Entries = append(d.Entries, *line.Entry)
			d.Seen[LeafHash(line.Entry.Leaf)] = true
		case err == nil && line.Cut != nil:
			d.Entries = slices.DeleteFunc(d.Entries, func(e Lasting) bool { return e.Index >= *line.Cut })
		case err == nil && line.Since != nil:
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

// start makes the file agree with a database that is known to have lost nothing. Lines that the database lacks are from a
// batch that a crash kept from committing, or from before a recovery; they become void. Entries that other nodes wrote in the
// meantime are added.
func (d *Decisions) start(ctx context.Context, size uint64) error {
	if d.size == 0 {
		if err := d.appendLines(decisionLine{Since: &size}); err != nil {
			return err
		}
	}

	kept, all, err := d.findEnd(ctx, d.tail(), size)
	if err == nil && kept == 0 {
		kept, all, err = d.findEnd(ctx, d.whole(), size)
	}
	if err != nil {
		return fmt.Errorf("reading the decision journal %s: %w", d.path, err)
	}

	if kept < all {
		if err := d.appendLines(decisionLine{Cut: new(d.next)}); err != nil {
			return err
		}
	}

	if err := d.follow(ctx, size); err != nil {
		return err
	}

	return d.flush()
}

// findEnd counts the entries in a part of the file, and those of them that the database has. It sets next after these.
func (d *Decisions) findEnd(ctx context.Context, part io.Reader, size uint64) (kept, all int, err error) {
	found, err := ReadDecisions(part)
	if err != nil {
		return 0, 0, err
	}

	kept = sort.Search(len(found.Entries), func(i int) bool {
		e := found.Entries[i]
		if e.Index >= size {
			return true
		}

		differs := false
		err = errors.Join(err, d.ledger.Leaves(ctx, e.Index, e.Index+1, func(_ uint64, leaf []byte) error {
			differs = !slices.Equal(leaf, e.Leaf)
			return nil
		}))
		return differs
	})

	if kept > 0 {
		d.next = found.Entries[kept-1].Index + 1
	}

	return kept, len(found.Entries), err
}

// follow copies the lasting entries below size that the file lacks.
func (d *Decisions) follow(ctx context.Context, size uint64) error {
	if d.next >= size {
		return nil
	}

	err := d.db.LastingEntries(ctx, d.next, size, func(e Lasting) error {
		if !e.Rows.IsValid() { // one damaged row must not stop every node (P13); a recovery reports the entry as unreadable
			e.Rows = jsontext.Value(`"damaged in the database"`)
		}
		return d.write(e)
	})
	if err != nil {
		return fmt.Errorf("copying entries to the decision journal: %w", err)
	}

	d.next = size
	return nil
}

// write hands entries to the operating system; flush makes them durable.
func (d *Decisions) write(entries ...Lasting) error {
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

// void withdraws the entries of a batch that was not committed, so that no recovery repeats what its callers were refused.
func (d *Decisions) void(first uint64) error {
	d.next = first
	if err := d.appendLines(decisionLine{Cut: &first}); err != nil {
		return fmt.Errorf("%w: %v", ErrDisk, err) // the next start does it
	}
	return d.flush()
}
