package audit

import (
	"bytes"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"sort"
	"time"

	"golang.org/x/mod/sumdb/tlog"

	"chancery/audit/logformat"
	"chancery/internal/plaintext"
)

// MaxLeaf is the largest leaf in bytes: a tlog-tiles entry carries its length in
// a uint16 (C2SP tlog-tiles, "Log entries").
const MaxLeaf = 65535

const leafMagic = "CHL1"

// leafHeader is the length of a leaf's fixed part: magic, kind, op, ledger_id, op_id, time_us and closes.
const leafHeader = 4 + 1 + 2 + 32 + 16 + 8 + 8

// OpID identifies one operation. An intent and its closing entry share it.
type OpID [16]byte

// NewOpID generates a fresh operation id.
func NewOpID() OpID {
	var id OpID
	rand.Read(id[:]) // never fails (crypto/rand, since Go 1.24)
	return id
}

// LeafHash returns the Merkle leaf hash SHA-256(0x00 ‖ leaf) of RFC 6962 §2.1.
func LeafHash(leaf []byte) tlog.Hash { return tlog.RecordHash(leaf) }

// Field is one tag and its value.
type Field struct {
	Tag   Tag
	Value []byte
}

// Leaf is an entry as the Merkle tree has it, in decoded form. Each leaf has exactly one encoding, so its hash is unambiguous.
type Leaf struct {
	Kind   Kind
	Op     Op
	Ledger LedgerID
	ID     OpID
	Time   time.Time // microseconds, UTC
	Closes uint64    // index of the intent closed, or NoIndex
	Fields []Field   // ascending tags, each once
}

// ErrLeaf is wrapped by every error about a malformed leaf.
var ErrLeaf = errors.New("invalid leaf")

// Encode returns the canonical encoding of l, or an error that wraps [ErrLeaf].
func (l Leaf) Encode() ([]byte, error) {
	n := leafHeader
	for _, f := range l.Fields {
		n += 6 + len(f.Value)
	}
	if n > MaxLeaf {
		return nil, fmt.Errorf("%w: %d bytes, at most %d allowed", ErrLeaf, n, MaxLeaf)
	}

	b := make([]byte, 0, n)
	b = append(b, leafMagic...)
	b = append(b, byte(l.Kind))
	b = binary.BigEndian.AppendUint16(b, uint16(l.Op))
	b = append(b, l.Ledger[:]...)
	b = append(b, l.ID[:]...)
	b = binary.BigEndian.AppendUint64(b, uint64(l.Time.UnixMicro()))
	b = binary.BigEndian.AppendUint64(b, l.Closes)
	for _, f := range l.Fields {
		b = binary.BigEndian.AppendUint16(b, uint16(f.Tag))
		b = binary.BigEndian.AppendUint32(b, uint32(len(f.Value)))
		b = append(b, f.Value...)
	}

	if err := l.check(); err != nil {
		return nil, err
	}

	return b, nil
}

// DecodeLeaf reads the bytes of a leaf. Exactly the output of [Leaf.Encode] is
// accepted; anything else gives an error that wraps [ErrLeaf].
func DecodeLeaf(b []byte) (Leaf, error) {
	var l Leaf
	validLength := len(b) >= leafHeader && len(b) <= MaxLeaf
	if !validLength || string(b[:4]) != leafMagic {
		return l, fmt.Errorf("%w: not a %s leaf of %d..%d bytes", ErrLeaf, leafMagic, leafHeader, MaxLeaf)
	}

	l.Kind = Kind(b[4])
	l.Op = Op(binary.BigEndian.Uint16(b[5:]))
	copy(l.Ledger[:], b[7:])
	copy(l.ID[:], b[39:])

	us := binary.BigEndian.Uint64(b[55:])
	if us > math.MaxInt64 {
		return l, fmt.Errorf("%w: time out of range", ErrLeaf)
	}
	l.Time = time.UnixMicro(int64(us)).UTC()
	l.Closes = binary.BigEndian.Uint64(b[63:])

	// The fields follow, each as tag u16 ‖ length u32 ‖ value.
	for rest := b[leafHeader:]; len(rest) > 0; {
		if len(rest) < 6 {
			return l, fmt.Errorf("%w: %d trailing bytes", ErrLeaf, len(rest))
		}

		tag := Tag(binary.BigEndian.Uint16(rest))
		n := binary.BigEndian.Uint32(rest[2:])
		rest = rest[6:]
		if uint64(n) > uint64(len(rest)) {
			return l, fmt.Errorf("%w: tag %d claims %d bytes, %d are left", ErrLeaf, tag, n, len(rest))
		}
		l.Fields = append(l.Fields, Field{tag, bytes.Clone(rest[:n])})
		rest = rest[n:]
	}

	return l, l.check()
}

// check enforces the rules that the byte layout alone does not.
func (l Leaf) check() error {
	if l.Time.Before(time.UnixMicro(0)) {
		return fmt.Errorf("%w: time out of range", ErrLeaf)
	}
	if l.Kind > KindEvent {
		return fmt.Errorf("%w: unknown kind %d: %w", ErrLeaf, l.Kind, ErrNewer)
	}

	// Closing entries, and no others, name an intent.
	if closing := l.Kind.closesIntent(); closing != (l.Closes != NoIndex) {
		return fmt.Errorf("%w: a %s leaf must %sclose an intent", ErrLeaf, l.Kind, map[bool]string{false: "not "}[closing])
	}
	if (l.Kind == KindGenesis) != (l.Op == OpGenesis) {
		return fmt.Errorf("%w: kind %s is not valid with op %s", ErrLeaf, l.Kind, l.Op)
	}

	// Strictly ascending tags make the encoding canonical, and rule out two values for one tag.
	last := -1
	for _, f := range l.Fields {
		if int(f.Tag) <= last {
			return fmt.Errorf("%w: tag %d after tag %d; tags must increase", ErrLeaf, f.Tag, last)
		}

		last = int(f.Tag)

		// An unknown tag could change the entry's meaning, so it is refused unless it is in the optional range.
		sh, known := tagShapes[f.Tag]
		if !known {
			if f.Tag < tagOptional {
				return fmt.Errorf("%w: unknown tag %d: %w", ErrLeaf, f.Tag, ErrNewer)
			}
			continue
		}
		if err := sh.check(f.Value); err != nil {
			return fmt.Errorf("%w: tag %d: %v", ErrLeaf, f.Tag, err)
		}
	}

	return nil
}

// check checks that a field's value has the shape. No value may be empty.
func (s shape) check(v []byte) error {
	n := len(v)
	switch s {
	case shapeHash:
		n = 32
	case shapeU8:
		n = 1
	case shapeU64:
		n = 8
	}

	if len(v) != n {
		return fmt.Errorf("%d bytes, must be %d", len(v), n)
	}

	switch {
	case len(v) == 0:
		return errors.New("empty")
	case s == shapeSerial:
		if len(v) > 20 || v[0] == 0 {
			return errors.New("not 1..20 bytes without a leading zero")
		}
	case s == shapeText:
		return plaintext.CheckNormalized(v)
	}

	return nil
}

// Get returns the value of a tag.
func (l Leaf) Get(t Tag) ([]byte, bool) {
	i := sort.Search(len(l.Fields), func(i int) bool { return l.Fields[i].Tag >= t })
	if i < len(l.Fields) && l.Fields[i].Tag == t {
		return l.Fields[i].Value, true
	}
	return nil, false
}

// Hash returns the value of a 32-byte tag.
func (l Leaf) Hash(t Tag) (h [32]byte, ok bool) {
	v, ok := l.Get(t)
	if !ok || len(v) != 32 {
		return h, false
	}
	return [32]byte(v), true
}

// Uint returns the value of an integer tag.
func (l Leaf) Uint(t Tag) (uint64, bool) {
	v, ok := l.Get(t)
	if !ok || len(v) > 8 {
		return 0, false
	}
	var n uint64
	for _, c := range v {
		n = n<<8 | uint64(c)
	}
	return n, true
}

// Fields collects the fields of a leaf in any order. Its setters skip empty values, which a leaf cannot have.
type Fields []Field

// Bytes sets a field unless v is empty.
func (f *Fields) Bytes(t Tag, v []byte) {
	if len(v) > 0 {
		*f = append(*f, Field{t, v})
	}
}

// Hash sets a field unless h is all zero.
func (f *Fields) Hash(t Tag, h [32]byte) {
	if h != ([32]byte{}) {
		f.Bytes(t, h[:])
	}
}

// Text sets a text field unless s is empty. The value is sanitized by [Text], and cut to 1,024 bytes.
func (f *Fields) Text(t Tag, s string) { f.Bytes(t, []byte(Text(s, 1024))) }

// Uint8 sets a one-byte field.
func (f *Fields) Uint8(t Tag, n uint8) { f.Bytes(t, []byte{n}) }

// Uint64 sets an eight-byte field.
func (f *Fields) Uint64(t Tag, n uint64) { f.Bytes(t, binary.BigEndian.AppendUint64(nil, n)) }

// List sets a field to u16-length-prefixed items.
func (f *Fields) List(t Tag, items ...[]byte) { f.Bytes(t, logformat.EncodeList(items...)) }

// ParseList reads what [Fields.List] wrote. Its errors wrap [ErrLeaf].
func ParseList(b []byte) ([][]byte, error) {
	items, err := logformat.ParseList(b)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrLeaf, err)
	}
	return items, nil
}

// Sorted sorts the fields in place by tag, as a leaf needs them, and returns them.
func (f Fields) Sorted() []Field {
	sort.SliceStable(f, func(i, j int) bool { return f[i].Tag < f[j].Tag })
	return f
}
