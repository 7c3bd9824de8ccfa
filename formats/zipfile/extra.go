package zipfile

import (
	"bytes"
	"fmt"
	"iter"
	"slices"

	"chancery/formats"
)

// The blocks of an extra field that change how an entry is read.
const (
	zip64ID       = 1      // values of 64 bits (§4.5.3)
	unicodePathID = 0x7075 // a name that some readers use in place of the entry's (§4.6.9)
)

// recordExtra returns the extra field of a directory record.
func recordExtra(record []byte) []byte {
	return record[directoryRecord+int(le.Uint16(record[atNameLength:])):][:le.Uint16(record[atExtraLength:])]
}

// blocks yields the ID of each block of an extra field (§4.5.1), and the block with its header. Padding that is not a block is left out.
func blocks(extra []byte) iter.Seq2[uint16, []byte] {
	return func(yield func(uint16, []byte) bool) {
		for rest := extra; len(rest) >= 4; {
			length := 4 + int(le.Uint16(rest[2:]))
			if length > len(rest) || !yield(le.Uint16(rest), rest[:length]) {
				return
			}
			rest = rest[length:]
		}
	}
}

// splitExtra separates the data of an extra field's Zip64 block from its other blocks, and counts the former.
func splitExtra(extra []byte) (zip64, others []byte, found int) {
	for id, block := range blocks(extra) {
		if id == zip64ID {
			zip64 = block[4:]
			found++
		} else {
			others = append(others, block...)
		}
	}

	return zip64, others, found
}

// renames reports whether an extra field gives its entry another name. A JAR's signature does not cover that field.
func renames(extra []byte, name string) bool {
	const atName = 9 // after the block's header, a version and a checksum

	for id, block := range blocks(extra) {
		if id == unicodePathID && len(block) > atName && string(block[atName:]) != name {
			return true
		}
	}
	return false
}

// withExtra returns a directory record with another extra field.
func withExtra(record, extra []byte) []byte {
	from := directoryRecord + int(le.Uint16(record[atNameLength:]))
	out := slices.Concat(record[:from], extra, record[from+len(recordExtra(record)):])
	le.PutUint16(out[atExtraLength:], uint16(len(extra)))
	return out
}

// recordAt returns a directory record for an entry that is moved to offset. Nothing else changes unless the offset needs Zip64.
func recordAt(record []byte, offset int64) ([]byte, error) {
	record = bytes.Clone(record)
	wasWide := le.Uint32(record[atOffset:]) == full32
	if !wasWide && offset < full32 {
		le.PutUint32(record[atOffset:], uint32(offset))
		return record, nil
	}

	// The offset follows those sizes that are in the block.
	sizes := 0
	for _, at := range []int{atSize, atPacked} {
		if le.Uint32(record[at:]) == full32 {
			sizes += 8
		}
	}

	zip64, others, _ := splitExtra(recordExtra(record))
	if wasWide {
		le.PutUint64(zip64[sizes:], uint64(offset))
		return record, nil
	}

	extra := le.AppendUint16(le.AppendUint16(nil, zip64ID), uint16(sizes+8))
	extra = le.AppendUint64(append(extra, zip64[:sizes]...), uint64(offset))
	extra = append(extra, others...)
	if len(extra) > full16 {
		return nil, fmt.Errorf("%w: archive: an extra field has no room for Zip64", formats.ErrUnsupported)
	}

	le.PutUint32(record[atOffset:], full32)
	le.PutUint16(record[atNeeded:], max(le.Uint16(record[atNeeded:]), versionZip64))
	return withExtra(record, extra), nil
}
