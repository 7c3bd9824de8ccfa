package compound

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"io"
	"slices"
	"unicode"
	"unicode/utf16"

	"chancery/formats"
)

var le = binary.LittleEndian

// Entry is a stream or a storage, which is a folder of entries. The fields of its directory record stay as they were read,
// except for its location.
type Entry struct {
	Children []*Entry // of a storage
	record   [recordSize]byte
	open     func() io.Reader // of a stream
}

// Directory records ([MS-CFB] §2.6.1).
const (
	recordSize = 128
	maxName    = 62 // bytes of UTF-16, without the final zero

	atNameLength = 64
	atType       = 66
	atColour     = 67
	atLeft       = 68
	atRight      = 72
	atChild      = 76
	atClass      = 80
	atState      = 96
	atTimes      = 100
	atStart      = 116
	atSize       = 120

	typeUnused  = 0
	typeStorage = 1
	typeStream  = 2
	typeRoot    = 5

	black = 1
)

// NewStream creates a stream; its name has at most 31 characters.
func NewStream(name string, content []byte) (*Entry, error) {
	e := &Entry{open: func() io.Reader { return bytes.NewReader(content) }}
	units := utf16.Encode([]rune(name))
	if 2*len(units) > maxName {
		return nil, fmt.Errorf("%w: stream name %q is longer than 31 characters", formats.ErrUnsupported, name)
	}

	for i, u := range units {
		le.PutUint16(e.record[2*i:], u)
	}

	le.PutUint16(e.record[atNameLength:], uint16(2*len(units)+2))
	e.record[atType] = typeStream
	le.PutUint64(e.record[atSize:], uint64(len(content)))
	return e, nil
}

// IsStream distinguishes a stream from a storage.
func (e *Entry) IsStream() bool { return e.record[atType] == typeStream }

// RawName returns the name in UTF-16LE with its final zero; the root's is meaningless.
func (e *Entry) RawName() []byte { return e.record[:le.Uint16(e.record[atNameLength:])] }

// Name returns the name for display and comparison.
func (e *Entry) Name() string { return string(utf16.Decode(e.units())) }

func (e *Entry) units() []uint16 {
	raw := e.RawName()
	units := make([]uint16, 0, maxName/2)
	for i := 0; i+2 < len(raw); i += 2 {
		units = append(units, le.Uint16(raw[i:]))
	}
	return units
}

// Class returns the CLSID of a storage, State its user flags, Times when it was made and changed, all as they appear in the
// file.
func (e *Entry) Class() []byte { return e.record[atClass:atState] }
func (e *Entry) State() []byte { return e.record[atState:atTimes] }
func (e *Entry) Times() []byte { return e.record[atTimes:atStart] }

// Size returns the length of a stream in bytes.
func (e *Entry) Size() int64 { return int64(le.Uint64(e.record[atSize:])) }

// Open reads a stream from its beginning.
func (e *Entry) Open() io.Reader { return e.open() }

// compare orders siblings: shorter names first, then case-insensitively ([MS-CFB] §2.6.4).
func compare(a, b *Entry) int {
	x, y := a.units(), b.units()
	if len(x) != len(y) {
		return cmp.Compare(len(x), len(y))
	}
	return slices.CompareFunc(x, y, func(i, j uint16) int { return cmp.Compare(upper(i), upper(j)) })
}

func upper(u uint16) rune { return unicode.ToUpper(rune(u)) }
