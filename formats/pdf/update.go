package pdf

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"

	"chancery/formats"
)

// update collects changed and new objects, which are then appended to the unchanged file (ISO 32000-1 §7.5.6). So what was
// signed before stays untouched.
type update struct {
	file    *file
	changed map[ref]object
	next    int  // the first number that is free
	visible bool // the signature has an appearance
	advice  []string
}

// blob is a new stream.
type blob struct {
	dict dict
	data []byte
}

// spareNumbers are enough for the objects of a signature, apart from its appearance.
const spareNumbers = 100

var errNoNumbers = unsupported("the PDF has no numbers left for new objects; rewrite it (qpdf OLD NEW)")

// update begins an update, after [file.inspect]: a new object must not get the number of a dangling reference.
func (f *file) update() (*update, error) {
	next := max(f.numbers(), f.referred+1)
	for _, x := range f.sections {
		if size, ok := x.trailer["Size"].(int64); ok && size <= maxNumber {
			next = max(next, int(size))
		}
	}
	if next > maxNumber-spareNumbers {
		return nil, errNoNumbers
	}
	return &update{file: f, changed: map[ref]object{}, next: next}, nil
}

func (u *update) add(o object) ref {
	r := ref{num: u.next}
	u.next++
	u.changed[r] = o
	return r
}

// read returns a dictionary with pending changes applied.
func (u *update) read(r ref) (dict, error) {
	if d, ok := u.changed[r].(dict); ok {
		return d, nil
	}
	return u.file.dictOf(r)
}

// edit returns a dictionary that may be changed in place.
func (u *update) edit(r ref) (dict, error) {
	d, err := u.read(r)
	if err != nil {
		return nil, err
	}
	if d == nil {
		return nil, fmt.Errorf("%w: PDF: object %d is missing", formats.ErrMalformed, r.num)
	}

	if _, ok := u.changed[r]; !ok {
		d = maps.Clone(d)
		u.changed[r] = d
	}

	return d, nil
}

// extend appends values to the array that dictionary home has under key. The array may be an indirect object; then only that
// is written.
func (u *update) extend(home ref, key name, more ...object) error {
	d, err := u.read(home)
	if err != nil {
		return err
	}

	a, err := u.file.arrayOf(d[key])
	if err != nil {
		return err
	}
	a = slices.Concat(a, more)
	if r, ok := d[key].(ref); ok {
		u.changed[r] = a
		return nil
	}

	if d, err = u.edit(home); err == nil {
		d[key] = a
	}

	return err
}

// child returns the dictionary that home has under key as an indirect object, converting it if necessary.
func (u *update) child(home ref, key name) (ref, error) {
	d, err := u.read(home)
	if err != nil {
		return ref{}, err
	}
	if r, ok := d[key].(ref); ok {
		return r, nil
	}

	inner, err := u.file.dictOf(d[key])
	if err != nil {
		return ref{}, err
	}
	if d, err = u.edit(home); err != nil {
		return ref{}, err
	}

	r := u.add(maps.Clone(inner))
	if inner == nil {
		u.changed[r] = dict{}
	}
	d[key] = r
	return r, nil
}

// increment writes what is appended to the old file. A signature, if there is one, is written with space for its value; its
// position is returned as a byte offset in the new file.
func (u *update) increment() (b []byte, room span, err error) {
	b = []byte("\n")
	refs := slices.SortedFunc(maps.Keys(u.changed), func(a, b ref) int { return cmp.Compare(a.num, b.num) })
	entries := make([]entry, 0, len(refs)+1)
	for _, r := range refs {
		entries = append(entries, entry{num: r.num, kind: plain, at: u.file.size + int64(len(b)), gen: r.gen})
		b = fmt.Appendf(b, "%d %d obj\n", r.num, r.gen)
		switch o := u.changed[r].(type) {
		case blob:
			b, err = u.appendBlob(b, r, o)
		case *value:
			var inner span
			b, inner, err = u.appendValue(b, r, o)
			room = span{u.file.size + inner.from, u.file.size + inner.to}
		default:
			if o, err = u.file.crypt.encrypted(r, o); err == nil {
				b = appendObject(b, o)
			}
		}

		if err != nil {
			return nil, room, fmt.Errorf("encrypting object %d: %w", r.num, err)
		}
		b = append(b, "\nendobj\n"...)
	}

	return u.appendSection(b, entries), room, nil
}

func (u *update) appendBlob(b []byte, r ref, o blob) ([]byte, error) {
	data := o.data
	d, err := u.file.crypt.encrypted(r, o.dict)
	if err == nil && u.file.crypt != nil {
		data, err = u.file.crypt.key.Seal(u.file.crypt.blocks, r.num, r.gen, data)
	}
	if err != nil {
		return nil, err
	}

	head := maps.Clone(d.(dict))
	head["Length"] = int64(len(data))
	b = append(appendObject(b, head), "\nstream\n"...)
	return append(append(b, data...), "\nendstream"...), nil
}

// appendValue writes a signature. All of its strings are encrypted but the string that is still to come.
func (u *update) appendValue(b []byte, r ref, v *value) ([]byte, span, error) {
	d, err := u.file.crypt.encrypted(r, v.dict)
	if err != nil {
		return nil, span{}, err
	}
	b, gap := (&value{d.(dict), v.reserve}).append(b)
	return b, gap, nil
}

// appendSection writes the cross-references in the form that the file has already (§7.5.8.4).
func (u *update) appendSection(b []byte, entries []entry) []byte {
	at := u.file.size + int64(len(b))
	trailer := maps.Clone(u.file.sections[0].trailer)
	for _, key := range []name{"Prev", "XRefStm", "Type", "W", "Index", "Length", "Filter", "DecodeParms"} {
		delete(trailer, key)
	}

	trailer["Prev"] = u.file.sections[0].extent.from
	if id, ok := trailer["ID"].(array); ok && len(id) == 2 { // the second half changes with the content (§14.4)
		sum := sha256.Sum256(b)
		trailer["ID"] = array{id[0], text(sum[:16])}
	}

	if u.file.sections[0].table {
		trailer["Size"] = int64(u.next)
		b = append(appendTable(b, entries), "trailer\n"...)
		b = appendObject(b, trailer)
	} else {
		self := ref{num: u.next}
		entries = append(entries, entry{num: self.num, kind: plain, at: at})
		trailer["Size"] = int64(self.num + 1)
		b = fmt.Appendf(b, "%d 0 obj\n", self.num)
		b = append(appendStream(b, trailer, entries), "\nendobj"...)
	}

	return fmt.Appendf(b, "\nstartxref\n%d\n%%%%EOF\n", at)
}

// runs calls do for each run of entries with consecutive numbers.
func runs(entries []entry, do func([]entry)) {
	for len(entries) > 0 {
		n := 1
		for n < len(entries) && entries[n].num == entries[n-1].num+1 {
			n++
		}
		do(entries[:n])
		entries = entries[n:]
	}
}

func appendTable(b []byte, entries []entry) []byte {
	b = append(b, "xref\n"...)
	runs(entries, func(run []entry) {
		b = fmt.Appendf(b, "%d %d\n", run[0].num, len(run))
		for _, e := range run {
			b = fmt.Appendf(b, "%010d %05d n \n", e.at, e.gen) // 20 bytes each
		}
	})
	return b
}

func appendStream(b []byte, trailer dict, entries []entry) []byte {
	var index array
	var data bytes.Buffer
	runs(entries, func(run []entry) {
		index = append(index, int64(run[0].num), int64(len(run)))
		for _, e := range run {
			data.WriteByte(byte(plain))
			_ = binary.Write(&data, binary.BigEndian, uint64(e.at)) // writing to a buffer cannot fail
			_ = binary.Write(&data, binary.BigEndian, uint16(e.gen))
		}
	})

	trailer["Type"], trailer["W"], trailer["Index"] = name("XRef"), array{int64(1), int64(8), int64(2)}, index
	trailer["Length"] = int64(data.Len())
	b = append(appendObject(b, trailer), "\nstream\n"...)
	return append(append(b, data.Bytes()...), "\nendstream"...)
}
