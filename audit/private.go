package audit

import (
	"cmp"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/text/unicode/norm"
)

// Private is a personal value of an entry, such as a client's address. Entries can never change, so the leaf has only a commitment to the
// value, which is a salted hash. The value and its salt, together called the opening, are stored beside the audit log in the same
// transaction. They can be erased (see [Ledger.Erase]) while every hash and proof stays valid.
type Private struct {
	Tag   Tag    // a tag that is [Tag.Committed]
	Value string // if empty, the entry gets no commitment
}

// Committed reports whether the value of a tag is a commitment.
func (t Tag) Committed() bool {
	switch t {
	case TagAddress, TagAsked, TagNotes:
		return true
	}
	return false
}

// Opening is the value and the salt behind one commitment of a leaf.
type Opening struct {
	Tag   Tag
	Salt  [32]byte
	Value []byte
}

// Commitment returns H("commit", ledger_id ‖ op_id ‖ tag u16 ‖ salt32 ‖ value) of docs/reference/encodings.md. The salt of
// 256 bits keeps anyone from guessing the value: without the opening the commitment reveals nothing.
func (o Opening) Commitment(ledger LedgerID, op OpID) [32]byte {
	b := make([]byte, 0, len(ledger)+len(op)+2+len(o.Salt)+len(o.Value))
	b = append(append(b, ledger[:]...), op[:]...)
	b = binary.BigEndian.AppendUint16(b, uint16(o.Tag))
	return Digest("commit", append(append(b, o.Salt[:]...), o.Value...))
}

// Opens reports whether o opens the commitment in l under its tag.
func (o Opening) Opens(l Leaf) bool {
	if !o.Tag.Committed() {
		return false
	}
	c, ok := l.Hash(o.Tag)
	return ok && c == o.Commitment(l.Ledger, l.ID)
}

// Is reports whether text is a line of the value or, for names and notes, the part of a line after the name of an attribute
// ("CN=") or the kind of a name ("dns:"). Case is ignored, since clients vary, and all forms of an address are equal.
func (o Opening) Is(text string) bool { return hasValue(o.Tag, o.Lines(), text) }

// Lines returns the value as text. Notes that cannot be read have no lines; verification reports them.
func (o Opening) Lines() []string {
	if o.Tag == TagNotes {
		notes, _ := ReadNotes(o.Value)
		return notes.lines()
	}
	return strings.Split(string(o.Value), "\n")
}

// hasValue implements [Opening.Is] for the lines of a value with the given tag.
func hasValue(tag Tag, lines []string, text string) bool {
	if text == "" {
		return false
	}

	text = norm.NFC.String(text) // normalized as [Text] normalized the value
	ip, err := netip.ParseAddr(text)
	same := func(part string) bool {
		if strings.EqualFold(part, text) {
			return true
		}
		if err != nil {
			return false
		}
		other, perr := netip.ParseAddr(part)
		return perr == nil && other.Unmap() == ip.Unmap()
	}

	for _, line := range lines {
		if same(line) {
			return true
		}
		if tag == TagAddress { // an address has no name, and the colons of IPv6 separate nothing
			continue
		}

		i := strings.IndexAny(line, "=:")
		if tag == TagNotes { // its names may contain colons
			i = strings.IndexByte(line, '=')
		}
		if i >= 0 && same(unquoted(tag, line[i+1:])) {
			return true
		}
	}

	return false
}

// unquoted undoes the quoting of [Note.With], and normalizes the result: text that was not in NFC is one of the things it quotes.
func unquoted(tag Tag, value string) string {
	if tag == TagNotes && strings.HasPrefix(value, `"`) {
		if plain, err := strconv.Unquote(value); err == nil {
			return norm.NFC.String(plain)
		}
	}
	return value
}

// PutOpenings stores the openings of an entry's commitments, in the same transaction as the entry.
type PutOpenings struct {
	RetainUntil time.Time // to the second
	Openings    []Opening
}

// OpeningRef names one opening.
type OpeningRef struct {
	Index uint64
	Tag   Tag
}

// EraseOpenings deletes openings, in the same transaction as the entry that names them. It fails with [ErrConflict] if one of
// them is gone already.
type EraseOpenings struct{ Refs []OpeningRef } // by ascending index

func (PutOpenings) RowChange()   {}
func (EraseOpenings) RowChange() {}

// StoredOpenings are the openings of one leaf, as storage has them.
type StoredOpenings struct {
	Index       uint64
	RetainUntil time.Time
	Openings    []Opening
}

// OpeningQuery selects openings by entry and, unless Before is zero, by the end of their retention.
type OpeningQuery struct {
	From, To uint64 // entries From..To-1
	Before   time.Time
	Entry    uint64 // unless 0, replaces From and To; see [OpeningsAt]
	// Unreadable is told of archived openings that cannot be read, which are then left out. If it is nil, they end the query.
	Unreadable func(error)
}

// OpeningsAt selects the openings of one entry. If an erasure keeps the rest of its notes, they come under the erasure's index.
func OpeningsAt(index uint64) OpeningQuery {
	return OpeningQuery{From: index, To: index + 1, Entry: index}
}

// EncodeOpenings returns the bytes of a row: for each opening tag u16 ‖ salt32 ‖ u32 length ‖ value.
func EncodeOpenings(os []Opening) []byte {
	var b []byte
	for _, o := range os {
		b = append(binary.BigEndian.AppendUint16(b, uint16(o.Tag)), o.Salt[:]...)
		b = append(binary.BigEndian.AppendUint32(b, uint32(len(o.Value))), o.Value...)
	}
	return b
}

// DecodeOpenings reads what [EncodeOpenings] wrote.
func DecodeOpenings(b []byte) (out []Opening, err error) {
	const head = 2 + 32 + 4
	for len(b) > 0 {
		if len(b) < head || uint64(len(b)-head) < uint64(binary.BigEndian.Uint32(b[34:])) {
			return nil, errors.New("openings are truncated")
		}
		n := head + int(binary.BigEndian.Uint32(b[34:]))
		out = append(out, Opening{Tag: Tag(binary.BigEndian.Uint16(b)), Salt: [32]byte(b[2:34]), Value: b[head:n:n]})
		b = b[n:]
	}
	return out, nil
}

// DefaultRetain is how long personal values are kept unless the configuration says otherwise: seven years, as ETSI EN 319
// 411-1 §6.4.5 requires for certificate records.
const DefaultRetain = 7 * 365 * 24 * time.Hour

// addCommitments salts the personal values and adds their commitments to f. It returns the row change that stores their openings, if there
// are any.
func (l *Ledger) addCommitments(f *Fields, leaf Leaf, private []Private, until time.Time) (p []RowChange) {
	if len(private) == 0 {
		return nil
	}

	*f = slices.Clone(*f) // the caller may keep using its own
	var open []Opening
	for _, v := range private {
		if v.Value == "" {
			continue
		}
		o := Opening{Tag: v.Tag, Value: []byte(v.Value)}
		rand.Read(o.Salt[:]) // never fails (crypto/rand, since Go 1.24)
		f.Hash(v.Tag, o.Commitment(leaf.Ledger, leaf.ID))
		open = append(open, o)
	}

	if len(open) > 0 {
		p = []RowChange{PutOpenings{RetainUntil: cmp.Or(until, leaf.Time.Add(l.opt.Retain).Truncate(time.Second)), Openings: open}}
	}

	return p
}

// ErasedRefs returns the openings that an OpErase leaf names: (index u64, tag u16) each.
func ErasedRefs(b []byte) (out []OpeningRef, err error) {
	for ; len(b) >= 10; b = b[10:] {
		out = append(out, OpeningRef{binary.BigEndian.Uint64(b), Tag(binary.BigEndian.Uint16(b[8:]))})
	}
	if len(b) > 0 {
		err = fmt.Errorf("%w: list of erased openings is truncated", ErrLeaf)
	}
	return out, err
}
