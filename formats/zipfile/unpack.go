package zipfile

import (
	"bufio"
	"bytes"
	"compress/flate"
	"fmt"
	"hash/crc32"
	"io"

	"chancery/formats"
)

// Limits on the unpacked size of an archive: a hundred times its size, and small ones a bit more.
const (
	maxRatio = 100
	freeSize = 16 << 20
)

// CheckUnpackedSize rejects an archive that is too large once unpacked. Callers that unpack many of its files call it first.
func (a *Archive) CheckUnpackedSize() error {
	total := int64(0)
	for _, e := range a.Entries {
		total += e.Size
		if total > maxRatio*a.end.start+freeSize {
			return malformed("its files have at least %d bytes, unpacked from %d: this looks like a zip bomb", total, a.end.start)
		}
	}
	return nil
}

// Unpack writes the content of a file to w, and not one byte more than the directory says.
func (a *Archive) Unpack(e *Entry, w io.Writer) error {
	packed := bufio.NewReader(a.Data(e)) // from this, flate takes no byte beyond the end of its stream
	var r io.Reader = packed
	if e.Method() == Deflate {
		r = flate.NewReader(packed)
	}

	crc := crc32.NewIEEE()
	source := &watchedReader{r: r}
	n, err := io.Copy(io.MultiWriter(w, crc), io.LimitReader(source, e.Size))
	if err != nil && source.err == nil { // the fault is the writer's
		return err
	}

	surplus, _ := io.CopyN(io.Discard, source, 1) // source keeps the error
	if source.err != nil {
		return malformed("file %q cannot be unpacked: %w", e.Name, source.err)
	}
	if n != e.Size || surplus != 0 || crc.Sum32() != e.crc() {
		return malformed("file %q does not match the %d bytes described in the directory", e.Name, e.Size)
	}

	// A reader that does not go by the directory looks for the next entry where the stream ends.
	if _, err := packed.ReadByte(); err != io.EOF {
		return malformed("data are hidden after the content of %q", e.Name)
	}

	return nil
}

// watchedReader remembers why reading failed.
type watchedReader struct {
	r   io.Reader
	err error
}

func (w *watchedReader) Read(b []byte) (int, error) {
	n, err := w.r.Read(b)
	if err != nil && err != io.EOF {
		w.err = err
	}
	return n, err
}

// Read unpacks a file of at most limit bytes into memory.
func (a *Archive) Read(e *Entry, limit int64) ([]byte, error) {
	if e.Size > limit {
		return nil, fmt.Errorf("%w: %s has %d bytes; at most %d are allowed", formats.ErrUnsupported, e.Name, e.Size, limit)
	}

	var b bytes.Buffer
	err := a.Unpack(e, &b)
	return b.Bytes(), err
}

// Data returns the data of an entry as they are in the archive, compressed or not.
func (a *Archive) Data(e *Entry) *io.SectionReader { return io.NewSectionReader(a.f, e.data, e.packed) }
