package jar

import (
	"bytes"
	"compress/flate"
	"fmt"
	"hash/crc32"
	"io"

	"chancery/signing/artefact"
)

// unpack writes the content of a file to w, and not one byte more than the directory says.
func (a *archive) unpack(e *entry, w io.Writer) error {
	packed := io.NewSectionReader(a.f, e.data, e.compressed())
	var r io.Reader = packed
	if le.Uint16(e.record[atMethod:]) == deflate {
		r = flate.NewReader(packed)
	}

	crc := crc32.NewIEEE()
	n, err := io.Copy(io.MultiWriter(w, crc), io.LimitReader(r, e.size()+1))
	if err != nil {
		return malformed("file %q cannot be unpacked: %w", e.name, err)
	}
	if n != e.size() || crc.Sum32() != le.Uint32(e.record[atCRC:]) {
		return malformed("file %q does not match the %d bytes described in the directory", e.name, e.size())
	}

	return nil
}

// unpackInMemory unpacks a file that is held in memory.
func (a *archive) unpackInMemory(e *entry, limit int64) ([]byte, error) {
	if e.size() > limit {
		return nil, fmt.Errorf("%w: %s has %d bytes; at most %d are allowed", artefact.ErrUnsupported, e.name, e.size(), limit)
	}
	var b bytes.Buffer
	err := a.unpack(e, &b)
	return b.Bytes(), err
}
