package jar

import (
	"bytes"
	"compress/flate"
	"fmt"
	"hash/crc32"
	"io"
	"slices"
	"strings"

	"chancery/signing/artefact"
)

// file is one to be added.
type file struct {
	name    string
	content []byte
}

// write writes the archive with new files at its beginning, where Java looks for the manifest. All others are copied byte for
// byte, except those that the new ones replace.
func (c *content) write(w io.Writer, signer string, files []file) error {
	var directory []byte
	at, count := int64(0), 0
	put := func(r io.Reader, record []byte) error {
		record = bytes.Clone(record)
		le.PutUint32(record[atOffset:], uint32(at))
		directory = append(directory, record...)
		count++
		n, err := io.Copy(w, r)
		at += n
		return err
	}

	for i, f := range files {
		local, record, err := pack(f, i == 0)
		if err != nil {
			return err
		}
		if err := put(bytes.NewReader(local), record); err != nil {
			return err
		}
	}

	for _, e := range c.entries {
		stem, _, ok := signatureFile(e.name)
		if ok && stem == signer || strings.EqualFold(e.name, manifestName) {
			continue
		}
		if err := put(c.raw(e), e.record); err != nil {
			return err
		}
	}

	if at+int64(len(directory)) > maxArchive || count >= 0xffff {
		return fmt.Errorf("%w: the signed archive would have more than 65534 files or 4 GiB", artefact.ErrUnsupported)
	}

	end := slices.Concat([]byte("PK\x05\x06\x00\x00\x00\x00"), le.AppendUint16(nil, uint16(count)), le.AppendUint16(nil, uint16(count)),
		le.AppendUint32(nil, uint32(len(directory))), le.AppendUint32(nil, uint32(at)),
		le.AppendUint16(nil, uint16(len(c.comment))), c.comment)
	_, err := w.Write(append(directory, end...))
	return err
}

// javaMagic in the extra field of the first file tells programs that it is not an ordinary archive.
const javaMagic = "\xfe\xca\x00\x00"

// pack makes an entry with its header (APPNOTE §4.3.7) and its record for the directory (§4.3.12).
// Its time is always 1980: the same archive and signature give the same file.
func pack(f file, first bool) (local, record []byte, err error) {
	var packed bytes.Buffer
	z, err := flate.NewWriter(&packed, flate.DefaultCompression)
	if err != nil {
		return nil, nil, err
	}
	if _, err := z.Write(f.content); err != nil {
		return nil, nil, err
	}
	if err := z.Close(); err != nil {
		return nil, nil, err
	}

	extra := ""
	if first {
		extra = javaMagic
	}

	// From "version needed" to the length of the extra field both records are alike.
	common := le.AppendUint16(nil, 20)
	common = le.AppendUint16(common, 0) // flags
	common = le.AppendUint16(common, deflate)
	common = le.AppendUint32(common, 1<<21|1<<16) // 1 January 1980, 0:00
	common = le.AppendUint32(common, crc32.ChecksumIEEE(f.content))
	common = le.AppendUint32(common, uint32(packed.Len()))
	common = le.AppendUint32(common, uint32(len(f.content)))
	common = le.AppendUint16(common, uint16(len(f.name)))
	common = le.AppendUint16(common, uint16(len(extra)))
	local = slices.Concat([]byte("PK\x03\x04"), common, []byte(f.name+extra), packed.Bytes())

	// Made by version 2.0; no comment, disk, attributes; the offset comes later.
	record = slices.Concat([]byte("PK\x01\x02\x14\x00"), common, make([]byte, 14), []byte(f.name+extra))
	return local, record, nil
}
