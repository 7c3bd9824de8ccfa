package pdf

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"

	"chancery/formats"
)

const (
	// maxNumber is the highest number of an object (ISO 32000-1 Annex C).
	maxNumber = 8388607
	// maxGeneration is the highest generation of an object (§7.5.4).
	maxGeneration = 65535
	// maxSections bounds how often a file was saved incrementally.
	maxSections = 4096
)

// entry reports where an object is (§7.5.4, §7.5.8).
type entry struct {
	num  int
	kind kind
	at   int64 // of a plain object: its offset; of a packed one: the number of its object stream
	gen  int   // of a plain object: its generation; of a packed one: its index in the stream
}

type kind byte

const (
	free   kind = 0
	plain  kind = 1
	packed kind = 2
)

// section is one cross-reference table or stream with its trailer.
type section struct {
	extent  span
	entries []entry // in ascending order of number
	trailer dict
	table   bool
}

func (x *section) find(num int) (entry, bool) {
	i, ok := slices.BinarySearchFunc(x.entries, num, func(e entry, num int) int { return cmp.Compare(e.num, num) })
	if !ok {
		return entry{}, false
	}
	return x.entries[i], true
}

// sort puts the entries in order and refuses two for one object.
func (x *section) sort() error {
	slices.SortFunc(x.entries, func(a, b entry) int { return cmp.Compare(a.num, b.num) })
	for i := 1; i < len(x.entries); i++ {
		if x.entries[i].num == x.entries[i-1].num {
			return fmt.Errorf("%w: PDF, byte %d: the cross-reference section has object %d twice",
				formats.ErrMalformed, x.extent.from, x.entries[i].num)
		}
	}
	return nil
}

// readSections follows the chain of sections from the newest at byte at. Sections that were read before, for another revision of the same
// file, are taken from known.
func (f *file) readSections(at int64) error {
	seen := map[int64]bool{}
	for {
		if seen[at] || len(seen) == maxSections {
			return fmt.Errorf("%w: PDF, byte %d: cross-reference sections form a cycle, or there are more than %d",
				formats.ErrMalformed, at, maxSections)
		}

		seen[at] = true
		x, err := f.section(at)
		if err != nil {
			return err
		}
		f.sections = append(f.sections, x)

		if stm, ok := x.trailer["XRefStm"].(int64); ok && x.table {
			if err := f.readHybridStream(x, stm); err != nil {
				return err
			}
		}

		prev, ok := x.trailer["Prev"]
		if !ok {
			return nil
		}
		if at, ok = prev.(int64); !ok {
			return fmt.Errorf("%w: PDF, byte %d: /Prev must be a number", formats.ErrMalformed, x.extent.from)
		}
	}
}

// readHybridStream reads the stream of a hybrid file, which comes between a table and the section before it (§7.5.8.4). Readers
// disagree on which wins if the table itself marks such an object free.
func (f *file) readHybridStream(x *section, at int64) error {
	h, err := f.section(at)
	if err != nil {
		return err
	}
	if h.table {
		return fmt.Errorf("%w: PDF, byte %d: /XRefStm must point to a stream", formats.ErrMalformed, at)
	}

	for _, e := range h.entries {
		if old, ok := x.find(e.num); ok && old.kind != e.kind {
			return fmt.Errorf("%w: PDF, byte %d: object %d is in the table and, with another meaning, in its /XRefStm",
				formats.ErrMalformed, at, e.num)
		}
	}

	f.sections = append(f.sections, h)
	return nil
}

func (f *file) section(at int64) (*section, error) {
	if x := f.known[at]; x != nil && x.extent.to <= f.size {
		return x, nil
	}
	if at < 0 || at >= f.size {
		return nil, fmt.Errorf("%w: PDF: a cross-reference section should be at byte %d, outside the file", formats.ErrMalformed, at)
	}

	s := scan(f.src, at, f.size)
	s.space()
	x := &section{table: s.peek() == 'x'}
	read := f.readStream
	if x.table {
		read = f.readTable
	}

	if err := read(x, s); err != nil {
		return nil, fmt.Errorf("cross-references at byte %d: %w", at, err)
	}

	x.extent = span{at, s.pos()}
	if err := x.sort(); err != nil {
		return nil, err
	}

	f.known[at] = x
	return x, nil
}

// readTable reads "xref", its subsections and the trailer (§7.5.4, §7.5.5).
func (f *file) readTable(x *section, s *scanner) error {
	if err := s.expect("xref"); err != nil {
		return err
	}

	for again := false; ; again = true { // there is one subsection at least, which may be empty
		s.space()
		if again && !isDigit(s.peek()) {
			break
		}

		first, err := s.number(maxNumber)
		if err != nil {
			return err
		}
		count, err := s.number(maxNumber + 1 - first)
		if err != nil {
			return err
		}

		for num := first; num < first+count; num++ {
			e, err := s.tableEntry(int(num))
			if err != nil {
				return err
			}
			x.entries = append(x.entries, e)
		}

		if err := f.count(count); err != nil {
			return err
		}
	}

	if err := s.expect("trailer"); err != nil {
		return err
	}

	s.left = maxObject
	o, err := s.object()
	if err != nil {
		return err
	}

	var ok bool
	if x.trailer, ok = o.(dict); !ok {
		return s.fail("the trailer must be a dictionary")
	}

	return nil
}

func (s *scanner) tableEntry(num int) (e entry, err error) {
	e.num = num
	if e.at, err = s.number(9999999999); err != nil {
		return e, err
	}

	gen, err := s.number(99999)
	if err != nil {
		return e, err
	}
	e.gen = int(gen)
	s.space()

	switch s.word() {
	case "n":
		// MuPDF and old versions of iText write 65536 for objects that do not exist. No reference can have that generation
		// (§7.5.4).
		e.kind = plain
		if e.gen > maxGeneration {
			e.kind = free
		}
	case "f":
		e.kind = free
	default:
		return e, s.fail("an entry must end with n or f")
	}

	return e, nil
}

// readStream reads a cross-reference stream, whose dictionary is the trailer too (§7.5.8).
func (f *file) readStream(x *section, s *scanner) error {
	_, o, err := f.readObject(s)
	if err != nil {
		return err
	}

	str, ok := o.(*stream)
	if !ok || str.dict["Type"] != name("XRef") {
		return s.fail("expected a cross-reference table or stream")
	}
	x.trailer = str.dict
	w, index, err := layout(str.dict)
	if err != nil {
		return err
	}

	data, err := f.data(str)
	if err != nil {
		return err
	}

	width := w[0] + w[1] + w[2]
	for ; len(index) > 0; index = index[2:] {
		first, count := index[0], index[1]
		if int64(len(data)) < count*int64(width) {
			return s.fail("the cross-reference stream is shorter than its /Index")
		}
		if err := f.count(count); err != nil {
			return err
		}

		for num := first; num < first+count; num++ {
			e, err := streamEntry(int(num), data[:width], w)
			if err != nil {
				return err
			}
			x.entries = append(x.entries, e)
			data = data[width:]
		}
	}

	return nil
}

// layout reads how wide the fields are and which objects have entries: pairs of the first number
// and how many.
func layout(d dict) (w [3]int, index []int64, err error) {
	bad := fmt.Errorf("%w: PDF: a cross-reference stream has a bad /W, /Index or /Size", formats.ErrMalformed)
	widths, _ := d["W"].(array)
	if len(widths) != 3 {
		return w, nil, bad
	}

	for i, o := range widths {
		n, ok := o.(int64)
		if !ok || n < 0 || n > 8 {
			return w, nil, bad
		}
		w[i] = int(n)
	}

	size, ok := d["Size"].(int64)
	if !ok || size < 0 || size > maxNumber+1 || w[1] == 0 {
		return w, nil, bad
	}

	pairs, ok := d["Index"].(array)
	if !ok {
		pairs = array{int64(0), size}
	}

	for _, o := range pairs {
		n, ok := o.(int64)
		if !ok || n < 0 || n > maxNumber+1 {
			return w, nil, bad
		}
		index = append(index, n)
	}

	if len(index)%2 != 0 {
		return w, nil, bad
	}

	for i := 0; i < len(index); i += 2 {
		if index[i]+index[i+1] > maxNumber+1 {
			return w, nil, bad
		}
	}

	return w, index, nil
}

func streamEntry(num int, b []byte, w [3]int) (entry, error) {
	field := func(width int, missing uint64) uint64 {
		if width == 0 {
			return missing
		}
		var n [8]byte
		copy(n[8-width:], b[:width])
		b = b[width:]
		return binary.BigEndian.Uint64(n[:])
	}

	typ, at, gen := field(w[0], uint64(plain)), field(w[1], 0), field(w[2], 0)
	if typ > uint64(packed) || at > 1<<62 || gen > maxNumber || typ == uint64(packed) && at > maxNumber {
		return entry{}, fmt.Errorf("%w: PDF: a cross-reference stream has an invalid entry for object %d",
			formats.ErrMalformed, num)
	}

	return entry{num: num, kind: kind(typ), at: int64(at), gen: int(gen)}, nil
}
