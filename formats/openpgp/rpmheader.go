package openpgp

import (
	"bufio"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"io"
	"os"
	"slices"

	"chancery/formats"
	"chancery/internal/pgptrailer"
)

// An RPM header is a magic, the counts of its entries and of its bytes of data, the entries, and the
// data: "Package File Format" of rpm.org, "Header format".
type rpmHeader struct {
	from, to int64 // in the file
	data     int64 // where the data begins
	entries  []rpmEntry
}

// rpmEntry says where a value is.
type rpmEntry struct {
	tag, kind     uint32
	offset, count uint32 // from the beginning of the data; values, not bytes
}

const (
	headerMagic = "\x8e\xad\xe8\x01\x00\x00\x00\x00"
	entrySize   = 16
	// maxEntries and maxHeaderData are the limits of what rpm itself reads.
	maxEntries    = 0xffff
	maxHeaderData = 256 << 20
	// maxSignatureData bounds what is held in memory: per-file (IMA) signatures are the largest.
	maxSignatureData = 16 << 20
)

// Types of values. Those before kindString have a fixed size each.
const (
	kindString  = 6
	kindBinary  = 7
	kindStrings = 8
	kindI18N    = 9
)

var kindSizes = [...]uint32{0, 1, 1, 2, 4, 8, 1, 1}

func padding(at, to int64) int64 { return (to - at%to) % to }

func readRPMHeader(f *os.File, from, size int64) (rpmHeader, error) {
	start := make([]byte, 16)
	if _, err := f.ReadAt(start, from); err != nil || string(start[:8]) != headerMagic {
		return rpmHeader{}, fmt.Errorf("%w: no RPM header at byte %d", formats.ErrMalformed, from)
	}

	n, octets := binary.BigEndian.Uint32(start[8:]), binary.BigEndian.Uint32(start[12:])
	h := rpmHeader{from: from, data: from + 16 + int64(n)*entrySize}
	h.to = h.data + int64(octets)
	if n == 0 || n > maxEntries || octets > maxHeaderData || h.to > size {
		return rpmHeader{}, fmt.Errorf("%w: RPM header of %d entries and %d bytes, which exceeds the file",
			formats.ErrMalformed, n, octets)
	}

	index := make([]byte, n*entrySize)
	if _, err := f.ReadAt(index, from+16); err != nil {
		return rpmHeader{}, err
	}

	seen := map[uint32]bool{}
	for ; len(index) > 0; index = index[entrySize:] {
		e := rpmEntry{binary.BigEndian.Uint32(index), binary.BigEndian.Uint32(index[4:]), binary.BigEndian.Uint32(index[8:]),
			binary.BigEndian.Uint32(index[12:])}
		if e.kind > kindI18N || e.offset > octets || e.count > octets || seen[e.tag] {
			return rpmHeader{}, fmt.Errorf("%w: RPM tag %d appears twice or has no value in the header", formats.ErrMalformed, e.tag)
		}
		seen[e.tag] = true
		h.entries = append(h.entries, e)
	}

	return h, nil
}

// value reads the bytes of a tag; nil if there is none.
func (h rpmHeader) value(f *os.File, tag uint32) ([]byte, error) {
	for _, e := range h.entries {
		if e.tag == tag {
			return h.read(f, e)
		}
	}
	return nil, nil
}

func (h rpmHeader) read(f *os.File, e rpmEntry) ([]byte, error) {
	at, room := h.data+int64(e.offset), h.to-h.data-int64(e.offset)
	long := fmt.Errorf("%w: the value of RPM tag %d goes beyond its header or is too long", formats.ErrMalformed, e.tag)
	if e.kind != kindString && e.kind < kindStrings {
		size := int64(e.count) * int64(kindSizes[e.kind])
		if size > min(room, maxSignatureData) {
			return nil, long
		}
		b := make([]byte, size)
		_, err := f.ReadAt(b, at)
		return b, err
	}

	strings := bufio.NewReader(io.NewSectionReader(f, at, min(room, maxSignatureData)))
	var b []byte
	for range e.count {
		one, err := strings.ReadBytes(0)
		if err != nil {
			return nil, long
		}
		b = append(b, one...)
	}

	return b, nil
}

// withSignatures returns the signature header with signatures in place of all existing ones, padded to where the main header may
// begin. latest: it is for rpm 6 too, which alone reads more than the first.
func (h rpmHeader) withSignatures(f *os.File, signatures []signature, latest bool) ([]byte, error) {
	if h.to-h.data > maxSignatureData {
		return nil, fmt.Errorf("%w: signature header of %d bytes; at most %d are written",
			formats.ErrUnsupported, h.to-h.data, maxSignatureData)
	}
	type entry struct {
		rpmEntry
		value []byte
	}
	var keep []entry
	for _, e := range h.entries {
		switch e.tag {
		case tagHeaderOrder, tagDSAHeader, tagRSAHeader, tagOpenPGP, tagPGP, tagGPG, tagReserved:
			continue
		}
		value, err := h.read(f, e)
		if err != nil {
			return nil, err
		}
		keep = append(keep, entry{e, value})
	}

	first := signatures[0]
	tag := uint32(tagDSAHeader)
	if first.hashed[2] == pgptrailer.RSA {
		tag = tagRSAHeader
	}
	keep = append(keep, entry{rpmEntry{tag: tag, kind: kindBinary, count: uint32(len(first.packet))}, first.packet})

	if latest {
		var texts []byte
		for _, s := range signatures {
			texts = append(base64.StdEncoding.AppendEncode(texts, s.packet), 0)
		}
		keep = append(keep, entry{rpmEntry{tag: tagOpenPGP, kind: kindStrings, count: uint32(len(signatures))}, texts})
	}
	slices.SortFunc(keep, func(a, b entry) int { return int(a.tag) - int(b.tag) })

	var index, data []byte
	for _, e := range keep {
		if e.kind < kindString { // numbers appear at multiples of their size
			data = append(data, make([]byte, padding(int64(len(data)), int64(max(kindSizes[e.kind], 1))))...)
		}
		index = appendEntry(index, e.tag, e.kind, uint32(len(data)), e.count)
		data = append(data, e.value...)
	}
	// The region: its entry is the first, and its end says how many entries it has, itself included.
	n := uint32(len(keep) + 1)
	region := appendEntry(nil, tagHeaderOrder, kindBinary, uint32(len(data)), entrySize)
	data = appendEntry(data, tagHeaderOrder, kindBinary, -n*entrySize, entrySize)

	b := binary.BigEndian.AppendUint32([]byte(headerMagic), n)
	b = binary.BigEndian.AppendUint32(b, uint32(len(data)))
	b = slices.Concat(b, region, index, data)
	return append(b, make([]byte, padding(int64(len(b)), 8))...), nil
}

func appendEntry(b []byte, fields ...uint32) []byte {
	for _, f := range fields {
		b = binary.BigEndian.AppendUint32(b, f)
	}
	return b
}
