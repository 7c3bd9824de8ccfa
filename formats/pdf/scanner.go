package pdf

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"strconv"

	"chancery/formats"
)

const (
	eof = -1
	// maxDepth limits the nesting of arrays and dictionaries.
	maxDepth = 100
	// maxObject bounds the memory of one object without its stream, in bytes.
	maxObject = 64 << 20
	// valueCost is what one value takes at least, in bytes of memory.
	valueCost = 32
	// maxWord is the length of a name (ISO 32000-1 Annex C) with all characters escaped.
	maxWord = 3 * 127
)

// scanner reads tokens (ISO 32000-1 §7.2) and objects (§7.3) from a place in a file or in the data of an object stream.
// Anything that readers could interpret differently is refused.
type scanner struct {
	src  io.ReaderAt
	end  int64  // nothing is read from here on
	base int64  // where buf appears in src
	buf  []byte // a window on src
	i    int    // the next byte in buf
	left int    // memory that the object may still take, in bytes
	err  error  // of reading src
	// spans, if not nil, receives the positions of the outermost dictionary's values.
	spans map[name]span
}

// span is a part of a file: from the first byte to the byte after the last.
type span struct{ from, to int64 }

func scan(src io.ReaderAt, at, end int64) *scanner {
	return &scanner{src: src, base: at, end: end, left: maxObject}
}

// scanBytes returns a scanner whose window is all of the data.
func scanBytes(b []byte, at int64) *scanner {
	return &scanner{buf: b, i: int(at), end: int64(len(b)), left: maxObject}
}

func (s *scanner) pos() int64 { return s.base + int64(s.i) }

func (s *scanner) seek(at int64) {
	if i := at - s.base; i >= 0 && i <= int64(len(s.buf)) {
		s.i = int(i)
		return
	}
	s.base, s.buf, s.i = at, s.buf[:0], 0
}

func (s *scanner) fail(format string, a ...any) error {
	if s.err != nil {
		return s.err
	}
	return fmt.Errorf("%w: PDF, byte %d: %s", formats.ErrMalformed, s.pos(), fmt.Sprintf(format, a...))
}

func (s *scanner) peek() int {
	if s.i == len(s.buf) && !s.fill() {
		return eof
	}
	return int(s.buf[s.i])
}

func (s *scanner) next() int {
	c := s.peek()
	if c != eof {
		s.i++
	}
	return c
}

// fill advances the window. It grows while reading continues, since most objects are small.
func (s *scanner) fill() bool {
	at := s.base + int64(len(s.buf))
	if at >= s.end || s.err != nil {
		return false
	}

	size := min(max(512, 2*int64(cap(s.buf))), 32<<10)
	if int64(cap(s.buf)) < size {
		s.buf = make([]byte, size)
	}
	s.base, s.buf, s.i = at, s.buf[:min(s.end-at, size)], 0

	n, err := s.src.ReadAt(s.buf, at)
	if err != nil && !errors.Is(err, io.EOF) {
		s.err = err
	}
	s.buf = s.buf[:n]
	return n > 0
}

// classes distinguishes white space and delimiters from regular characters (§7.2.2).
var classes = func() (all [256]byte) {
	for _, c := range []byte("\x00\t\n\f\r ") {
		all[c] = ' '
	}
	for _, c := range []byte("()<>[]{}/%") {
		all[c] = '/'
	}
	return all
}()

func isSpace(c int) bool { return c != eof && classes[c] == ' ' }

func isDelimiter(c byte) bool { return classes[c] == '/' }

func isRegular(c int) bool { return c != eof && classes[c] == 0 }

func isDigit(c int) bool { return c >= '0' && c <= '9' }

// space skips white space and comments.
func (s *scanner) space() {
	for {
		c := s.peek()
		if c == '%' {
			for c != eof && c != '\n' && c != '\r' {
				c = s.next()
			}
		} else if !isSpace(c) {
			return
		} else {
			s.i++
		}
	}
}

// word reads regular characters. It is empty where there are none or too many of them.
func (s *scanner) word() string {
	if s.peek() == eof {
		return ""
	}

	from := s.i
	for s.i < len(s.buf) && classes[s.buf[s.i]] == 0 && s.i-from <= maxWord {
		s.i++
	}
	if s.i-from > maxWord {
		return ""
	}

	w := string(s.buf[from:s.i])
	if s.i == len(s.buf) && isRegular(s.peek()) { // it continues in the next window, which is longer than any word
		rest := s.word()
		if rest == "" || len(w)+len(rest) > maxWord {
			return ""
		}
		w += rest
	}

	return w
}

// expect reads a keyword after white space.
func (s *scanner) expect(keyword string) error {
	s.space()
	at := s.pos()
	if s.word() != keyword {
		s.seek(at)
		return s.fail("%q is expected here", keyword)
	}
	return nil
}

// number reads an unsigned integer after white space, at most limit.
func (s *scanner) number(limit int64) (int64, error) {
	s.space()
	at := s.pos()
	n, ok := decimal(s.word())
	if !ok || n > limit {
		s.seek(at)
		return 0, s.fail("a number from 0 to %d is expected here", limit)
	}
	return n, nil
}

// decimal reads only digits.
func decimal(w string) (int64, bool) {
	if w == "" || !isDigit(int(w[0])) {
		return 0, false
	}
	n, err := strconv.ParseInt(w, 10, 64)
	return n, err == nil
}

// object reads one value.
func (s *scanner) object() (object, error) { return s.value(0) }

func (s *scanner) value(depth int) (object, error) {
	if s.left -= valueCost; s.left < 0 || depth > maxDepth {
		return nil, s.fail("an object is limited to %d MiB and a depth of %d", maxObject>>20, maxDepth)
	}

	s.space()
	switch c := s.peek(); {
	case c == '/':
		return s.name()
	case c == '(':
		return s.literal()
	case c == '[':
		s.i++
		return s.array(depth)
	case c == '<':
		s.i++
		if s.peek() != '<' {
			return s.hex()
		}
		s.i++
		return s.dict(depth)
	case isDigit(c) || c == '+' || c == '-' || c == '.':
		return s.numeric()
	}

	at := s.pos()
	switch s.word() {
	case "true":
		return true, nil
	case "false":
		return false, nil
	case "null":
		return nil, nil
	}

	s.seek(at)
	return nil, s.fail("a value is expected here")
}

func (s *scanner) array(depth int) (object, error) {
	a := array{}
	for {
		s.space()
		if s.peek() == ']' {
			s.i++
			return a, nil
		}

		v, err := s.value(depth + 1)
		if err != nil {
			return nil, err
		}
		a = append(a, v)
	}
}

func (s *scanner) dict(depth int) (object, error) {
	d := dict{}
	for {
		s.space()
		if s.peek() == '>' {
			s.i++
			if s.next() != '>' {
				return nil, s.fail("a dictionary must end with >>")
			}
			maps.DeleteFunc(d, func(_ name, v object) bool { return v == nil }) // the same as no entry (§7.3.7)
			return d, nil
		}

		key, err := s.name()
		if err != nil {
			return nil, err
		}

		s.space()
		from := s.pos()
		v, err := s.value(depth + 1)
		if err != nil {
			return nil, err
		}

		if depth == 0 && s.spans != nil {
			s.spans[key] = span{from, s.pos()}
		}
		if first, twice := d[key]; twice && !equal(first, v) {
			return nil, s.fail("key /%s appears twice in a dictionary, and readers disagree on which to use", key)
		}
		d[key] = v
	}
}

// numeric reads an integer, a real or, as it begins like them, a reference.
func (s *scanner) numeric() (object, error) {
	at := s.pos()
	w := s.word()
	if n, ok := decimal(w); ok {
		behind := s.pos()
		if r, ok := s.reference(n); ok {
			return r, nil
		}
		s.seek(behind)
		return n, nil
	}

	if n, err := strconv.ParseInt(w, 10, 64); err == nil {
		return n, nil
	}

	digits, points := 0, 0
	for i, c := range []byte(w) {
		switch {
		case isDigit(int(c)):
			digits++
		case c == '.':
			points++
		case i > 0 || c != '+' && c != '-':
			points = math.MinInt
		}
	}

	if digits == 0 || points != 1 {
		s.seek(at)
		return nil, s.fail("%.20q is not a number", w)
	}

	return real(w), nil
}

// reference reads the rest of "12 0 R".
func (s *scanner) reference(num int64) (ref, bool) {
	s.space()
	if !isDigit(s.peek()) || num > maxNumber {
		return ref{}, false
	}

	gen, ok := decimal(s.word())
	if !ok || gen > math.MaxUint16 {
		return ref{}, false
	}

	s.space()
	if s.peek() != 'R' {
		return ref{}, false
	}

	s.i++
	return ref{int(num), int(gen)}, !isRegular(s.peek())
}
