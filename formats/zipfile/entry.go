package zipfile

import (
	"bytes"
	"fmt"
	"io"
	"strings"

	"chancery/formats"
)

// Entry is a file or folder of an archive.
type Entry struct {
	Name string
	Size int64 // unpacked, as the directory declares it

	record     []byte // of the central directory (§4.3.12)
	listed     int64  // its place among the records
	packed     int64  // the size of its data
	start, end int64  // of header, data and data descriptor
	data       int64  // where the data begin
	wide       bool   // its record or header has a field of Zip64
}

// Method is how the data of an entry are compressed (§4.4.5).
type Method uint16

// The methods that all readers have.
const (
	Store   Method = 0
	Deflate Method = 8
)

const (
	localSignature      = "PK\x03\x04"
	directorySignature  = "PK\x01\x02"
	descriptorSignature = "PK\x07\x08"

	// The lengths of the fixed parts.
	directoryRecord = 46
	localRecord     = 30

	// Offsets in a directory record.
	atNeeded        = 6
	atFlags         = 8
	atMethod        = 10
	atCRC           = 16
	atPacked        = 20
	atSize          = 24
	atNameLength    = 28
	atExtraLength   = 30
	atCommentLength = 32
	atAttributes    = 38
	atOffset        = 42

	flagEncrypted  = 1 | 1<<6 | 1<<13
	flagDescriptor = 1 << 3 // sizes follow the data
	flagUTF8       = 1 << 11

	versionDeflate = 20
	versionZip64   = 45

	// maxOffset bounds sizes and places, so that their sums cannot overflow.
	maxOffset = 1 << 60
)

// Method returns how the entry is compressed.
func (e *Entry) Method() Method { return Method(le.Uint16(e.record[atMethod:])) }

// IsRegular reports whether the entry is a file, and not a folder or symbolic link.
func (e *Entry) IsRegular() bool {
	const unix, macOS, typeBits, regular = 3, 19, 0o170000, 0o100000

	kind := le.Uint32(e.record[atAttributes:]) >> 16 & typeBits
	hasMode := (e.record[5] == unix || e.record[5] == macOS) && kind != 0 // §4.4.2
	return !strings.HasSuffix(e.Name, "/") && (!hasMode || kind == regular)
}

// DataStart returns the place of the entry's data.
func (e *Entry) DataStart() int64 { return e.data }

// End returns the place of the first byte after the entry.
func (e *Entry) End() int64 { return e.end }

// parseRecord reads the directory record at the beginning of rest.
func parseRecord(rest []byte) (*Entry, error) {
	name := int(le.Uint16(rest[atNameLength:]))
	length := directoryRecord + name + int(le.Uint16(rest[atExtraLength:])) + int(le.Uint16(rest[atCommentLength:]))
	if length > len(rest) {
		return nil, malformed("the directory ends within an entry")
	}

	e := &Entry{Name: string(rest[directoryRecord:][:name]), record: rest[:length]}
	values, err := e.widen(recordExtra(e.record), e.record[atSize:], e.record[atPacked:], e.record[atOffset:])
	if err != nil {
		return nil, fmt.Errorf("%w (file %q)", err, e.Name)
	}

	e.Size, e.packed, e.start = values[0], values[1], values[2]
	return e, nil
}

// widen reads fields of 32 bits, and takes the fields that are full from the extra field of Zip64, in their order (§4.5.3).
func (e *Entry) widen(extra []byte, fields ...[]byte) ([]int64, error) {
	var values []int64
	wide, _, found := splitExtra(extra)
	for _, field := range fields {
		value := uint64(le.Uint32(field))
		if value == full32 {
			if found != 1 || len(wide) < 8 || le.Uint64(wide) > maxOffset {
				return nil, malformed("a size or place is missing from its Zip64 field, or it has two such fields")
			}
			value, wide = le.Uint64(wide), wide[8:]
			e.wide = true
		}
		values = append(values, int64(value))
	}

	return values, nil
}

// readLocal compares an entry's own header (§4.3.7) and data descriptor (§4.3.9) with the directory. It must end by limit.
func (e *Entry) readLocal(f io.ReaderAt, limit int64) error {
	flags := le.Uint16(e.record[atFlags:])
	if flags&flagEncrypted != 0 || e.Method() != Store && e.Method() != Deflate {
		return fmt.Errorf("%w: archive: entry is encrypted, or compressed with method %d; use deflate", formats.ErrUnsupported, e.Method())
	}
	if e.Method() == Store && e.Size != e.packed || strings.HasSuffix(e.Name, "/") && e.Size != 0 {
		return malformed("sizes do not agree")
	}

	h := make([]byte, localRecord+len(e.Name))
	if _, err := f.ReadAt(h, e.start); err != nil || !Begins(h) {
		return malformed("there is no header at byte %d", e.start)
	}
	if int(le.Uint16(h[26:])) != len(e.Name) || string(h[localRecord:]) != e.Name || !bytes.Equal(h[6:10], e.record[atFlags:atFlags+4]) {
		return malformed("its header and the directory do not agree")
	}

	e.data = e.start + int64(len(h)) + int64(le.Uint16(h[28:]))
	e.end = e.data + e.packed
	if e.end > limit {
		return malformed("it overlaps what follows it")
	}

	extra, err := e.localExtra(f)
	if err != nil {
		return err
	}
	if renames(extra, e.Name) || renames(recordExtra(e.record), e.Name) {
		return malformed("it has a second name in a Unicode Path field; build the archive with names in UTF-8")
	}

	sizes, err := e.widen(extra, h[22:], h[18:])
	if err != nil {
		return err
	}

	// Before a descriptor, the header may leave each value open.
	agrees := func(local, listed int64) bool { return local == listed || flags&flagDescriptor != 0 && local == 0 }
	if !agrees(int64(le.Uint32(h[14:])), int64(e.crc())) || !agrees(sizes[0], e.Size) || !agrees(sizes[1], e.packed) {
		return malformed("its header and the directory do not agree on its size")
	}

	if flags&flagDescriptor == 0 {
		return nil
	}
	return e.readDescriptor(f, limit, le.Uint16(h[4:]) >= versionZip64)
}

func (e *Entry) crc() uint32 { return le.Uint32(e.record[atCRC:]) }

// localExtra reads the extra field of the entry's own header.
func (e *Entry) localExtra(f io.ReaderAt) ([]byte, error) {
	from := e.start + localRecord + int64(len(e.Name))
	extra := make([]byte, e.data-from)
	_, err := io.ReadFull(io.NewSectionReader(f, from, e.data-from), extra)
	return extra, err
}

// readDescriptor finds the data descriptor. Its signature is optional, and its sizes may have 64 bits if the header asks for Zip64.
func (e *Entry) readDescriptor(f io.ReaderAt, limit int64, zip64 bool) error {
	var forms [][]byte
	crc := e.record[atCRC : atCRC+4 : atCRC+4]
	if zip64 || max(e.packed, e.Size) >= full32 {
		forms = append(forms, le.AppendUint64(le.AppendUint64(crc, uint64(e.packed)), uint64(e.Size)))
	}
	if max(e.packed, e.Size) <= full32 {
		forms = append(forms, le.AppendUint32(le.AppendUint32(crc, uint32(e.packed)), uint32(e.Size)))
	}

	behind := make([]byte, min(limit-e.end, 24))
	if _, err := f.ReadAt(behind, e.end); err != nil {
		return err
	}

	rest, _ := bytes.CutPrefix(behind, []byte(descriptorSignature))
	for _, form := range forms {
		if bytes.HasPrefix(rest, form) {
			e.end += int64(len(behind) - len(rest) + len(form))
			return nil
		}
	}

	return malformed("what follows it and the directory do not agree on its size")
}
