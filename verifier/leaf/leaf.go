// Package leaf reads the entries of a Chancery audit log as docs/reference/encodings.md defines them. It is written a second time on
// purpose: package audit of the server writes what is read here, and neither knows the other.
package leaf

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"
)

// Max is the largest leaf in bytes: C2SP tlog-tiles gives it a uint16 for its length.
const Max = 65535

// None stands for "closes nothing".
const None = math.MaxUint64

// head is magic 4, kind 1, op 2, ledger_id 32, op_id 16, time_us 8, closes 8.
const head = 71

// Hash is a SHA-256; in JSON it is hexadecimal.
type Hash [32]byte

func (h Hash) String() string { return hex.EncodeToString(h[:]) }

// MarshalText encodes a hash for JSON, as a key too.
func (h Hash) MarshalText() ([]byte, error) { return hex.AppendEncode(nil, h[:]), nil }

// UnmarshalText reads what MarshalText wrote.
func (h *Hash) UnmarshalText(b []byte) error {
	if len(b) != 2*len(h) {
		return errors.New("a hash has 64 hexadecimal digits")
	}
	_, err := hex.Decode(h[:], b)
	return err
}

// Sum is SHA-256.
func Sum(b []byte) Hash { return sha256.Sum256(b) }

// Digest returns H(ctx, x) of docs/reference/encodings.md with ctx = "chancery/<name>/v1".
func Digest(name string, x ...[]byte) (h Hash) {
	ctx := "chancery/" + name + "/v1"
	d := sha256.New()
	d.Write([]byte{byte(len(ctx))})
	d.Write([]byte(ctx))
	for _, b := range x {
		d.Write(b)
	}
	d.Sum(h[:0])
	return h
}

// Field is one tag with its value.
type Field struct {
	Tag   Tag
	Value []byte
}

// Leaf is a decoded entry. Values point into the bytes that it was read from.
type Leaf struct {
	Kind   Kind
	Op     Op
	Ledger Hash
	ID     [16]byte
	Time   int64  // microseconds since 1970
	Closes uint64 // index of the intent, or None
	Fields []Field
}

// NewestFormat is the highest version of an export or a proof bundle that this program reads.
const NewestFormat = 5

// ErrNewer is wrapped by the errors about what a later version may write.
var ErrNewer = errors.New("newer than this program")

// Decode reads a leaf into l, reusing its memory. Anything but the canonical encoding of a leaf is an error. After an unknown
// mandatory tag, l has all fields nevertheless.
func Decode(b []byte, l *Leaf) error {
	*l = Leaf{Fields: l.Fields[:0]}
	switch {
	case len(b) > Max:
		return fmt.Errorf("it has %d bytes, more than %d", len(b), Max)
	case len(b) < head || string(b[:4]) != "CHL1":
		return errors.New("it does not begin with a leaf header")
	}

	l.Kind, l.Op = Kind(b[4]), Op(binary.BigEndian.Uint16(b[5:]))
	l.Ledger, l.ID = Hash(b[7:39]), [16]byte(b[39:55])
	us := binary.BigEndian.Uint64(b[55:])
	l.Closes = binary.BigEndian.Uint64(b[63:])

	closing := l.Kind == Done || l.Kind == Failed || l.Kind == Orphan
	switch {
	case us > math.MaxInt64:
		return errors.New("its time is out of range")
	case l.Kind > Event:
		return fmt.Errorf("its kind %d is unknown, so it is %w", l.Kind, ErrNewer)
	case closing && l.Closes == None:
		return fmt.Errorf("it is of kind %s and closes nothing", l.Kind)
	case !closing && l.Closes != None:
		return fmt.Errorf("it is of kind %s and closes an intent", l.Kind)
	case (l.Kind == Genesis) != (l.Op == OpGenesis):
		return fmt.Errorf("kind %s is not valid with op %s", l.Kind, l.Op)
	}

	l.Time = int64(us)
	return l.fields(b[head:])
}

// fields reads the TLV: tags increase, known ones have their shape, nothing is left over.
func (l *Leaf) fields(b []byte) error {
	var unknown error
	last := -1
	for len(b) > 0 {
		if len(b) < 6 {
			return fmt.Errorf("%d bytes are left over", len(b))
		}

		tag, n := Tag(binary.BigEndian.Uint16(b)), uint64(binary.BigEndian.Uint32(b[2:]))
		b = b[6:]
		switch {
		case n > uint64(len(b)):
			return fmt.Errorf("tag %d claims %d bytes, %d are left", tag, n, len(b))
		case int(tag) <= last:
			return fmt.Errorf("tag %d follows tag %d", tag, last)
		}

		value := b[:n:n]
		s, known := shapes[tag]
		switch {
		case known:
			if err := s.check(value); err != nil {
				return fmt.Errorf("tag %d: %w", tag, err)
			}
		case tag < optional:
			unknown = fmt.Errorf("tag %d is unknown, so it is %w", tag, ErrNewer)
		}

		l.Fields = append(l.Fields, Field{tag, value})
		last, b = int(tag), b[n:]
	}

	return unknown
}

// lastPurpose is the highest purpose of a key that this program knows.
const lastPurpose = 15

// CheckKnown returns an error that wraps [ErrNewer] if the operation or the purpose is unknown.
func (l *Leaf) CheckKnown() error {
	if !l.Op.Known() {
		return fmt.Errorf("%s is unknown, so it is %w", l.Op, ErrNewer)
	}
	if purpose, _ := l.Uint(TagPurpose); purpose > lastPurpose {
		return fmt.Errorf("purpose %d is unknown, so it is %w", purpose, ErrNewer)
	}
	return nil
}

func (s shape) check(v []byte) error {
	if want := s.fixedSize(); want > 0 && len(v) != want {
		return fmt.Errorf("%d bytes, expected %d", len(v), want)
	}

	switch {
	case len(v) == 0:
		return errors.New("it is empty")
	case s == serial && (len(v) > 20 || v[0] == 0): // RFC 5280 §4.1.2.2
		return errors.New("a serial has 1 to 20 bytes and no leading zero")
	case s == text:
		return checkText(v)
	}

	return nil
}

// fixedSize returns the fixed length of a shape, 0 if it has none.
func (s shape) fixedSize() int {
	switch s {
	case hash:
		return 32
	case u8:
		return 1
	case u64:
		return 8
	}
	return 0
}

func checkText(v []byte) error {
	ascii := true
	for _, c := range v {
		ascii = ascii && c >= 0x20 && c < 0x7f
	}

	if ascii {
		return nil
	}
	if !utf8.Valid(v) || !norm.NFC.IsNormal(v) {
		return errors.New("it is not UTF-8 in normal form C")
	}

	for _, r := range string(v) {
		if unicode.Is(unicode.Cc, r) || r == '\u2028' || r == '\u2029' {
			return fmt.Errorf("it has the control character %U", r)
		}
	}

	return nil
}

// Get returns the value of a tag, nil if there is none; no value is empty.
func (l *Leaf) Get(t Tag) []byte {
	for i := range l.Fields {
		if l.Fields[i].Tag == t {
			return l.Fields[i].Value
		}
	}
	return nil
}

// Text returns the value of a text, "" if there is none.
func (l *Leaf) Text(t Tag) string { return string(l.Get(t)) }

// Hash returns the value of a tag of 32 bytes.
func (l *Leaf) Hash(t Tag) (h Hash, ok bool) {
	v := l.Get(t)
	if len(v) != len(h) {
		return h, false
	}
	return Hash(v), true
}

// Uint returns the value of an integer.
func (l *Leaf) Uint(t Tag) (n uint64, ok bool) {
	v := l.Get(t)
	if len(v) > 8 {
		return 0, false
	}
	for _, c := range v {
		n = n<<8 | uint64(c)
	}
	return n, v != nil
}

// List splits a sequence of items with u16 length prefixes.
func List(b []byte) (out [][]byte, err error) {
	for len(b) > 0 {
		if len(b) < 2 || len(b)-2 < int(binary.BigEndian.Uint16(b)) {
			return nil, errors.New("a list is truncated")
		}
		n := 2 + int(binary.BigEndian.Uint16(b))
		out, b = append(out, b[2:n:n]), b[n:]
	}
	return out, nil
}

// GenesisOf reads leaf 0: its ledger id must be the digest of itself with a zero id. It returns the origin of the audit log's checkpoints
// and the keys (SPKI DER) that sign them. These results also accompany an error that wraps [ErrNewer].
func GenesisOf(b []byte) (l Leaf, origin string, keys [][]byte, err error) {
	unknown := Decode(b, &l)
	if unknown != nil && !errors.Is(unknown, ErrNewer) {
		return l, "", nil, unknown
	}

	var zero Hash
	if id := Digest("ledger", b[:7], zero[:], b[39:]); l.Kind != Genesis || id != l.Ledger {
		return l, "", nil, errors.New("it is not a genesis: the audit log ID is not its digest")
	}
	if keys, err = List(l.Get(TagCheckpointKeys)); err == nil && len(keys) == 0 {
		err = errors.New("it names no checkpoint key")
	}

	return l, fmt.Sprintf("%s/ledger/%x", l.Text(TagDomain), l.Ledger[:8]), keys, cmp.Or(err, unknown)
}

// IsText reports whether an item of a list is valid text.
func IsText(v []byte) bool { return checkText(v) == nil }
