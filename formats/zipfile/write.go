package zipfile

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"slices"

	"chancery/formats"
)

// Writer writes a changed copy of an archive. The directory keeps its order, and the end its form and comment, so that copying all
// entries gives the same bytes.
type Writer struct {
	from    *Archive
	out     counter
	records []listing
	last    int64 // the latest place in the directory so far
}

// listing is a directory record with its place among the others.
type listing struct {
	record []byte
	listed int64
}

// NewWriter begins a copy of the archive, which has no entries yet.
func (a *Archive) NewWriter(w io.Writer) *Writer { return &Writer{from: a, out: counter{w: w}} }

// list records the entry that is written next.
func (w *Writer) list(record []byte, listed int64) error {
	record, err := recordAt(record, w.out.n)
	if err != nil {
		return err
	}

	w.records = append(w.records, listing{record, listed})
	w.last = max(w.last, listed)
	return nil
}

// Copy copies an entry byte for byte.
func (w *Writer) Copy(e *Entry) error {
	if err := w.list(e.record, e.listed); err != nil {
		return err
	}

	_, err := io.CopyN(&w.out, io.NewSectionReader(w.from.f, e.start, e.end-e.start), e.end-e.start)
	return err
}

// alignmentID identifies the block of an extra field that pads a header, as Android's apksigner writes it.
const alignmentID = 0xd935

// CopyAligned copies an entry so that its data begin at a multiple of alignment. Its header's extra field becomes padding.
func (w *Writer) CopyAligned(e *Entry, alignment uint16) error {
	if err := w.list(e.record, e.listed); err != nil {
		return err
	}

	header := make([]byte, HeaderSize(e))
	if _, err := w.from.f.ReadAt(header, e.start); err != nil {
		return err
	}

	const fixed = 6 // the block's ID and length, and the alignment
	padding := (int64(alignment) - (w.out.n+int64(len(header))+fixed)%int64(alignment)) % int64(alignment)
	le.PutUint16(header[28:], uint16(fixed+padding))
	for _, value := range []uint16{alignmentID, uint16(2 + padding), alignment} {
		header = le.AppendUint16(header, value)
	}
	if _, err := w.out.Write(append(header, make([]byte, padding)...)); err != nil {
		return err
	}

	_, err := io.CopyN(&w.out, io.NewSectionReader(w.from.f, e.data, e.end-e.data), e.end-e.data)
	return err
}

// Replace writes an entry with new content. Its time, attributes and comment stay, and its header has no extra field.
func (w *Writer) Replace(e *Entry, c *Content) error {
	_, others, _ := splitExtra(recordExtra(e.record))
	record := withExtra(e.record, others)
	le.PutUint16(record[atFlags:], le.Uint16(record[atFlags:])&flagUTF8)
	return w.put(record, e.listed, nil, c)
}

// HeaderSize returns the length of the header that [Writer.Replace] writes for an entry.
func HeaderSize(e *Entry) int { return localRecord + len(e.Name) }

// Add writes a new file whose name is ASCII. Its time is always 1980, so that the same input gives the same archive.
func (w *Writer) Add(name string, extra []byte, c *Content) error {
	record := slices.Concat([]byte(directorySignature), make([]byte, directoryRecord-4), []byte(name), extra)
	le.PutUint16(record[4:], versionDeflate)       // made by, on MS-DOS
	le.PutUint32(record[atMethod+2:], 1<<21|1<<16) // 1 January 1980, 0:00
	le.PutUint16(record[atNameLength:], uint16(len(name)))
	le.PutUint16(record[atExtraLength:], uint16(len(extra)))
	return w.put(record, w.last, extra, c)
}

// put completes a directory record for content, and writes the header (§4.3.7) and the data.
func (w *Writer) put(record []byte, listed int64, extra []byte, c *Content) error {
	le.PutUint16(record[atNeeded:], versionDeflate)
	le.PutUint16(record[atMethod:], uint16(c.packer.Method))
	le.PutUint32(record[atCRC:], c.sizes.crc)
	le.PutUint32(record[atPacked:], uint32(c.sizes.packed))
	le.PutUint32(record[atSize:], uint32(c.sizes.size))
	le.PutUint32(record[atOffset:], 0)
	if err := w.list(record, listed); err != nil {
		return err
	}

	// From the version needed to the length of the name, header and record are alike.
	name := record[directoryRecord:][:le.Uint16(record[atNameLength:])]
	header := slices.Concat([]byte(localSignature), record[atNeeded:atExtraLength], le.AppendUint16(nil, uint16(len(extra))), name, extra)
	if _, err := w.out.Write(header); err != nil {
		return err
	}

	written, err := c.pack(&w.out)
	if err == nil && written != c.sizes {
		err = fmt.Errorf("the new content of %q changed while it was written", name)
	}
	return err
}

// Directory returns the central directory and the end for the entries so far, without writing them.
func (w *Writer) Directory() (directory, end []byte, err error) {
	slices.SortStableFunc(w.records, func(x, y listing) int { return cmp.Compare(x.listed, y.listed) })
	var b bytes.Buffer
	for _, l := range w.records {
		b.Write(l.record)
	}

	if b.Len() > maxDirectory {
		return nil, nil, fmt.Errorf("%w: the archive's directory would have more than %d MiB", formats.ErrUnsupported, maxDirectory>>20)
	}

	return b.Bytes(), w.from.end.encode(int64(len(w.records)), w.out.n, int64(b.Len())), nil
}

// Close writes the central directory and the end.
func (w *Writer) Close() error {
	directory, end, err := w.Directory()
	if err != nil {
		return err
	}

	_, err = w.out.Write(append(directory, end...))
	return err
}
