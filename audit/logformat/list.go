package logformat

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"math"
	"slices"

	"golang.org/x/mod/sumdb/tlog"
)

// EncodeList returns the items, each prefixed with its u16 length. A longer item is truncated.
func EncodeList(items ...[]byte) (b []byte) {
	for _, item := range items {
		item = item[:min(len(item), math.MaxUint16)]
		b = binary.BigEndian.AppendUint16(b, uint16(len(item)))
		b = append(b, item...)
	}
	return b
}

// ParseList reads what [EncodeList] wrote.
func ParseList(b []byte) (items [][]byte, err error) {
	for len(b) > 0 {
		if len(b) < 2 || len(b) < 2+int(binary.BigEndian.Uint16(b)) {
			return nil, errors.New("list is truncated")
		}
		end := 2 + int(binary.BigEndian.Uint16(b))
		items = append(items, b[2:end])
		b = b[end:]
	}
	return items, nil
}

// BatchRoot returns one hash that stands for several messages, signatures or artefacts: the root of the RFC 6962 tree over
// H("batch-item", item), in their order (docs/reference/encodings.md, batch root).
func BatchRoot(items [][]byte) [32]byte {
	level := make([]tlog.Hash, len(items))
	for i, item := range items {
		level[i] = BatchItemHash(item)
	}
	if len(level) == 0 {
		return sha256.Sum256(nil)
	}

	// Each pass hashes pairs. A last hash without a partner moves up unchanged, which gives the tree of RFC 6962 §2.1.
	for len(level) > 1 {
		above := level[:0]
		for pair := range slices.Chunk(level, 2) {
			if len(pair) == 1 {
				above = append(above, pair[0])
			} else {
				above = append(above, tlog.NodeHash(pair[0], pair[1]))
			}
		}
		level = above
	}
	return level[0]
}

// BatchItemHash returns the leaf of an item in the tree of [BatchRoot].
func BatchItemHash(item []byte) tlog.Hash {
	d := Digest("batch-item", item)
	return tlog.RecordHash(d[:])
}
