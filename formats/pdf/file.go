package pdf

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"

	"chancery/formats"
)

const (
	// maxEntries bounds the memory for cross-references of all sections together.
	maxEntries = 2 * maxNumber
	// maxNesting is how many objects may be needed to read one, such as its length.
	maxNesting = 8
	// maxWork bounds the time spent rereading objects, in bytes.
	maxWork = 1 << 30
	// tail is how many trailing bytes are searched for the end of a file.
	tail = 1024
)

// file is a PDF, or an earlier revision of one: a prefix with its own end marker.
type file struct {
	src      io.ReaderAt
	size     int64
	end      int64      // of the last revision: other data may follow
	sections []*section // the newest first
	root     ref
	crypt    *crypt // nil: the document is not encrypted
	referred int    // the highest number that something refers to, as [file.inspect] found it

	*shared
	nesting int
}

// shared is what the revisions of a file have in common: what was read, and the remaining read budget.
type shared struct {
	known    map[int64]*section
	packs    map[int64]*pack
	packed   int // bytes in packs
	entries  int64
	inflated int64
	work     int64
}

// open reads the cross-references of a file. Other data may follow its end, as proxies and mailers add them: readers look
// for the end in the last kilobyte (PDF Reference 1.7, Appendix H, note 18).
func open(src io.ReaderAt, size int64) (*file, error) {
	s := &shared{known: map[int64]*section{}, packs: map[int64]*pack{}}
	f := &file{src: src, size: size, shared: s}
	var err error
	if f.end, err = f.lastEnd(); err != nil {
		return nil, err
	}
	return f, f.read(f.end)
}

// revision reads the file as it was at the given size.
func (f *file) revision(size int64) (*file, error) {
	r := &file{src: f.src, size: size, shared: f.shared}
	if err := r.read(size); err != nil {
		return nil, err
	}
	return r, nil
}

// read reads the cross-references of the revision that ends at the given offset.
func (f *file) read(end int64) error {
	at, err := f.start(end)
	if err != nil {
		return err
	}
	if err := f.readSections(at); err != nil {
		return err
	}
	if f.crypt, err = f.unlock(); err != nil {
		return err
	}

	var ok bool
	if f.root, ok = f.sections[0].trailer["Root"].(ref); !ok {
		return fmt.Errorf("%w: PDF: the newest trailer has no /Root", formats.ErrMalformed)
	}

	return nil
}

// lastEnd finds the byte after the last %%EOF. What follows must not point anywhere, or readers would differ in where they
// begin.
func (f *file) lastEnd() (int64, error) {
	size, err := f.paddingStart()
	if err != nil {
		return 0, err
	}

	from := max(0, size-tail)
	b := make([]byte, size-from)
	if _, err := f.src.ReadAt(b, from); err != nil && !errors.Is(err, io.EOF) {
		return 0, err
	}

	i := bytes.LastIndex(b, []byte(endOfFile))
	if i < 0 || misleads(b[i+len(endOfFile):]) {
		return 0, fmt.Errorf("%w: PDF, byte %d: the file must end with startxref, a number and %%%%EOF", formats.ErrMalformed, f.size)
	}

	return from + int64(i+len(endOfFile)), nil
}

// misleads reports whether trailing data is dangerous: programs that repair PDFs, or that read archives from their end, would
// find another file there.
func misleads(rest []byte) bool {
	return bytes.HasPrefix(bytes.TrimLeft(rest, blank), []byte("PK")) ||
		slices.ContainsFunc([]string{"startxref", "endobj", "PK\x05\x06"},
			func(word string) bool { return bytes.Contains(rest, []byte(word)) })
}

// paddingStart is where the white space begins that fills up the file's last block.
func (f *file) paddingStart() (int64, error) {
	b := make([]byte, 64<<10)
	for end := f.size; end > 0; end -= int64(len(b)) {
		b = b[:min(end, int64(len(b)))]
		if _, err := f.src.ReadAt(b, end-int64(len(b))); err != nil && !errors.Is(err, io.EOF) {
			return 0, err
		}
		if rest := bytes.TrimRight(b, blank); len(rest) > 0 {
			return end - int64(len(b)-len(rest)), nil
		}
	}

	return 0, nil
}

const (
	endOfFile = "%%EOF"
	blank     = "\r\n\t\f \x00"
)

// start reads the first line and the last lines (§7.5.2, §7.5.5) before an offset, to locate the newest section. bytes before or between
// them would be seen by some readers only.
func (f *file) start(end int64) (int64, error) {
	head := make([]byte, 5)
	if _, err := f.src.ReadAt(head, 0); err != nil && !errors.Is(err, io.EOF) {
		return 0, err
	}
	if string(head) != "%PDF-" {
		return 0, fmt.Errorf("%w: a PDF must begin with %%PDF- at its first byte", formats.ErrMalformed)
	}

	from := max(0, end-tail)
	b := make([]byte, end-from)
	if _, err := f.src.ReadAt(b, from); err != nil && !errors.Is(err, io.EOF) {
		return 0, err
	}
	b = bytes.TrimRight(b, blank)
	i := bytes.LastIndex(b, []byte("startxref"))
	if i < 0 || !bytes.HasSuffix(b, []byte(endOfFile)) {
		return 0, fmt.Errorf("%w: PDF, byte %d: the file must end with startxref, a number and %%%%EOF", formats.ErrMalformed, end)
	}

	s := scanBytes(b[:len(b)-len(endOfFile)], int64(i+len("startxref")))
	at, err := s.number(f.size)
	if err != nil {
		return 0, err
	}

	s.space()
	if s.peek() != eof {
		return 0, fmt.Errorf("%w: PDF, byte %d: only a number may appear between startxref and %%%%EOF",
			formats.ErrMalformed, from+s.pos())
	}

	return at, nil
}

func (f *file) count(entries int64) error {
	if f.entries += entries; f.entries > maxEntries {
		return fmt.Errorf("%w: PDF: more than %d cross-references", formats.ErrMalformed, maxEntries)
	}
	return nil
}

// spend counts the bytes of an object that was read, plus a fixed cost.
func (f *file) spend(octets int64) error {
	if f.work += octets + valueCost; f.work > maxWork {
		return fmt.Errorf("%w: PDF: its objects are too many or too large to process", formats.ErrUnsupported)
	}
	return nil
}

func (f *file) entry(num int) entry {
	for _, x := range f.sections {
		if e, ok := x.find(num); ok {
			return e
		}
	}
	return entry{num: num}
}

// place is where an object appears: what has the same place in two revisions is the same.
type place struct {
	at    int64
	index int
}

// place is zero for an object that does not exist.
func (f *file) place(num int) place {
	switch e := f.entry(num); e.kind {
	case plain:
		return place{at: e.at}
	case packed:
		return place{at: f.entry(int(e.at)).at, index: e.gen + 1}
	}
	return place{}
}

// numbers returns the first number above the numbers of all objects.
func (f *file) numbers() int {
	n := 1
	for _, x := range f.sections {
		if last := len(x.entries) - 1; last >= 0 {
			n = max(n, x.entries[last].num+1)
		}
	}
	return n
}

// used lists all objects in file order, so that object streams are read once.
func (f *file) used() []int {
	type placed struct {
		num int
		place
	}
	var all []placed

	seen := make([]bool, f.numbers())
	for _, x := range f.sections {
		for _, e := range x.entries {
			if !seen[e.num] && e.kind != free {
				all = append(all, placed{e.num, f.place(e.num)})
			}
			seen[e.num] = true
		}
	}

	slices.SortFunc(all, func(a, b placed) int {
		return cmp.Or(cmp.Compare(a.at, b.at), cmp.Compare(a.index, b.index))
	})

	nums := make([]int, len(all))
	for i, p := range all {
		nums[i] = p.num
	}

	return nums
}

// get reads an object; nil if there is none (§7.3.10).
func (f *file) get(r ref) (object, error) {
	if f.nesting++; f.nesting > maxNesting {
		return nil, fmt.Errorf("%w: PDF: object %d depends on itself", formats.ErrMalformed, r.num)
	}
	defer func() { f.nesting-- }()

	switch e := f.entry(r.num); {
	case e.kind == plain && e.gen == r.gen:
		return f.readAt(r, e.at)
	case e.kind == packed && r.gen == 0:
		return f.unpack(e)
	}

	return nil, nil
}

func (f *file) readAt(r ref, at int64) (object, error) {
	got, o, err := f.readObject(scan(f.src, at, f.size))
	if err == nil && got != r {
		err = fmt.Errorf("%w: PDF, byte %d: object %d is here, not %d", formats.ErrMalformed, at, got.num, r.num)
	}
	if err != nil {
		return nil, err
	}
	return f.crypt.decrypted(r, o)
}

// resolve returns what an object refers to, or the object itself.
func (f *file) resolve(o object) (object, error) {
	r, ok := o.(ref)
	if !ok {
		return o, nil
	}
	o, err := f.get(r)
	if _, again := o.(ref); again && err == nil {
		err = fmt.Errorf("%w: PDF: object %d is nothing but a reference", formats.ErrMalformed, r.num)
	}
	return o, err
}

// dictOf resolves a dictionary; it is empty if there is none.
func (f *file) dictOf(o object) (dict, error) {
	o, err := f.resolve(o)
	if err != nil || o == nil {
		return nil, err
	}
	if s, ok := o.(*stream); ok {
		return s.dict, nil
	}

	d, ok := o.(dict)
	if !ok {
		return nil, fmt.Errorf("%w: PDF: %.80s must be a dictionary", formats.ErrMalformed, appendObject(nil, o))
	}

	return d, nil
}

// arrayOf resolves an array; it is empty if there is none.
func (f *file) arrayOf(o object) (array, error) {
	o, err := f.resolve(o)
	if err != nil || o == nil {
		return nil, err
	}
	a, ok := o.(array)
	if !ok {
		return nil, fmt.Errorf("%w: PDF: expected an array, found a %T", formats.ErrMalformed, o)
	}
	return a, nil
}

// numberOf resolves a number.
func (f *file) numberOf(o object) (float64, error) {
	o, err := f.resolve(o)
	if err != nil {
		return 0, err
	}

	switch n := o.(type) {
	case int64:
		return float64(n), nil
	case real:
		return strconv.ParseFloat(string(n), 64)
	}

	return 0, fmt.Errorf("%w: PDF: expected a number, found a %T", formats.ErrMalformed, o)
}

// readObject reads "1 0 obj … endobj" (§7.3.10).
func (f *file) readObject(s *scanner) (ref, object, error) {
	num, err := s.number(maxNumber)
	if err != nil {
		return ref{}, nil, err
	}

	gen, err := s.number(65535)
	if err != nil {
		return ref{}, nil, err
	}

	r := ref{int(num), int(gen)}
	if err := s.expect("obj"); err != nil {
		return r, nil, err
	}

	from := s.pos()
	o, err := s.object()
	if err != nil {
		return r, nil, err
	}
	if err := f.spend(s.pos() - from); err != nil {
		return r, nil, err
	}

	if d, ok := o.(dict); ok {
		s.space()
		if s.peek() == 's' {
			str, err := f.readData(s, d)
			if err != nil {
				return r, nil, err
			}
			str.ref, o = r, str
		}
	}

	return r, o, s.expect("endobj")
}

// readData finds the data between "stream" and "endstream" (§7.3.8).
func (f *file) readData(s *scanner, d dict) (*stream, error) {
	if err := s.expect("stream"); err != nil {
		return nil, err
	}

	if s.peek() == '\r' {
		s.i++
	}
	if s.next() != '\n' {
		return nil, s.fail("a line break must follow the keyword stream")
	}

	length, err := f.resolve(d["Length"])
	if err != nil {
		return nil, err
	}

	n, ok := length.(int64)
	if !ok || n < 0 || n > f.size-s.pos() {
		return nil, s.fail("the stream has no valid /Length")
	}

	str := &stream{dict: d, at: s.pos(), length: n}
	s.seek(str.at + n)
	return str, s.expect("endstream")
}
