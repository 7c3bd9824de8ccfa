package c14n

import (
	"bufio"
	"fmt"
	"io"
	"strings"
	"unicode"
	"unicode/utf8"

	"chancery/formats"
)

// source gives the characters of a document, with line ends as XML has them (XML 1.0 §2.11). After an error, or at the end,
// it returns eof forever.
type source struct {
	in         *bufio.Reader
	last       rune
	again      bool
	start, end int64 // where last appears, in bytes
	line       int
	err        error
}

const eof = -1

func (s *source) next() rune {
	if s.again {
		s.again = false
		return s.last
	}
	if s.err != nil {
		return eof
	}

	c, n, err := s.in.ReadRune()
	s.start = s.end
	s.end += int64(n)

	switch {
	case err == io.EOF:
		c = eof
	case err != nil:
		s.err, c = err, eof
	case c == utf8.RuneError && n == 1:
		s.fail("a byte is not UTF-8; convert the file: xmllint --encode UTF-8 FILE")
		c = eof
	case !legal(c):
		s.fail("character %U is not allowed", c)
		c = eof
	case c == '\r':
		if b, _ := s.in.Peek(1); len(b) == 1 && b[0] == '\n' {
			_, _ = s.in.Discard(1) // cannot fail: it is buffered
			s.end++
		}
		c = '\n'
	}

	if c == '\n' {
		s.line++
	}
	s.last = c
	return c
}

// char is like next, but end of input is an error.
func (s *source) char() rune {
	c := s.next()
	if c == eof {
		s.fail("it ends too early")
	}
	return c
}

// unread unreads the last character.
func (s *source) unread() { s.again = true }

// fail notes the first error: the document is malformed.
func (s *source) fail(format string, args ...any) { s.refuse(formats.ErrMalformed, format, args...) }

// forbid notes that the document may be well-formed, but is not supported.
func (s *source) forbid(format string, args ...any) {
	s.refuse(formats.ErrUnsupported, format, args...)
}

func (s *source) refuse(kind error, format string, args ...any) {
	if s.err == nil {
		s.err = fmt.Errorf("%w: XML, line %d: "+format, append([]any{kind, s.line}, args...)...)
	}
}

// expect reads exactly a text.
func (s *source) expect(text string) bool {
	for _, want := range text {
		if s.char() != want {
			s.fail("%q is expected", text)
			return false
		}
	}
	return true
}

func (s *source) skipSpace() (any bool) {
	for c := s.next(); ; c = s.next() {
		if !space(c) {
			s.unread()
			return any
		}
		any = true
	}
}

// name reads a qualified name (Namespaces in XML 1.0 §4).
func (s *source) name() (prefix, local string) {
	var b strings.Builder
	for c := s.char(); c == ':' || nameStart(c) || b.Len() > 0 && namePart(c); c = s.char() {
		b.WriteRune(c)
		if b.Len() > maxName {
			s.fail("a name is longer than %d bytes", maxName)
			return "", ""
		}
	}

	s.unread()
	prefix, local, both := strings.Cut(b.String(), ":")
	if !both {
		prefix, local = "", prefix
	}

	first, _ := utf8.DecodeRuneInString(local)
	if s.err == nil && (both && prefix == "" || !nameStart(first) || strings.Contains(local, ":")) {
		s.fail("%.40q is not a name", b.String())
	}

	return prefix, local
}

// qualified returns a name as it was written.
func qualified(prefix, local string) string {
	if prefix == "" {
		return local
	}
	return prefix + ":" + local
}

// maxName bounds a name, in bytes.
const maxName = 1000

func space(c rune) bool { return c == ' ' || c == '\t' || c == '\n' || c == '\r' }

// legal is Char of XML 1.0 §2.2.
func legal(c rune) bool {
	return c == '\t' || c == '\n' || c == '\r' || 0x20 <= c && c <= 0xd7ff || 0xe000 <= c && c <= 0xfffd || 0x10000 <= c && c <= 0x10ffff
}

// starts are NameStartChar, and parts what else may appear in a name, without the colon (XML 1.0 §2.3).
var (
	starts = &unicode.RangeTable{
		R16: []unicode.Range16{{'A', 'Z', 1}, {'_', '_', 1}, {'a', 'z', 1}, {0xc0, 0xd6, 1}, {0xd8, 0xf6, 1}, {0xf8, 0x2ff, 1},
			{0x370, 0x37d, 1}, {0x37f, 0x1fff, 1}, {0x200c, 0x200d, 1}, {0x2070, 0x218f, 1}, {0x2c00, 0x2fef, 1}, {0x3001, 0xd7ff, 1},
			{0xf900, 0xfdcf, 1}, {0xfdf0, 0xfffd, 1}},
		R32:         []unicode.Range32{{0x10000, 0xeffff, 1}},
		LatinOffset: 5,
	}
	parts = &unicode.RangeTable{
		R16:         []unicode.Range16{{'-', '.', 1}, {'0', '9', 1}, {0xb7, 0xb7, 1}, {0x300, 0x36f, 1}, {0x203f, 0x2040, 1}},
		LatinOffset: 3,
	}
)

func nameStart(c rune) bool { return c > 0 && unicode.Is(starts, c) }
func namePart(c rune) bool  { return c > 0 && (unicode.Is(starts, c) || unicode.Is(parts, c)) }
