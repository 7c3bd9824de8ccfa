package c14n

import (
	"bufio"
	"bytes"
	"io"
	"regexp"
	"strconv"
	"strings"
)

// Name is the name of an element.
type Name struct{ Space, Local string }

// Parts describes a document apart from its canonical form.
type Parts struct {
	// Place is where an element at the end of the document element goes, in bytes: before its end tag, or,
	// if Empty, in the place of the two bytes "/>" of an element that has none.
	Place int64
	Empty bool
	Root  string // qualified name of the document element
	// Left is the canonical form of the element that was left out; nil: there is none.
	Left []byte
	// Comments indicates that the document has comments. They are not in the canonical form, so anyone can change them.
	Comments bool
}

// The bounds match the bounds of common parsers, or wider than any use.
const (
	maxDepth = 256
	maxTag   = 1 << 20 // bytes
	maxLeft  = 1 << 20
)

// Write writes the canonical form of a document without the one element of a name, which must be the last in the document element. Errors:
// formats.ErrMalformed, formats.ErrUnsupported, the errors of r and w.
func Write(w io.Writer, r io.Reader, leave Name) (*Parts, error) {
	p := &parser{
		in: bufio.NewReaderSize(r, 64<<10), line: 1,
		out:    bufio.NewWriterSize(w, 64<<10),
		leave:  leave,
		spaces: map[string][]string{},
	}
	p.main = p.out
	p.document()

	if p.err != nil {
		return nil, p.err
	}

	return &p.parts, p.out.Flush()
}

type parser struct {
	source
	out, main *bufio.Writer // out is main, or the buffer for the omitted element
	left      leftover
	leave     Name
	open      []element
	spaces    map[string][]string // what a prefix means, the innermost last
	rooted    bool                // the document element has begun
	last      bool                // after the omitted element
	brackets  int                 // ] that precede this place in a text
	text      bool                // since the last tag there was text …
	comment   bool                // … or a comment
	cdata     bool                // … or CDATA, which has ended
	parts     Parts
}

// leftover accepts no more than a signature can need.
type leftover struct{ bytes.Buffer }

func (l *leftover) Write(b []byte) (int, error) {
	if l.Len()+len(b) > maxLeft {
		return 0, io.ErrShortWrite
	}
	return l.Buffer.Write(b)
}

type element struct {
	name     string
	declared []string // prefixes
	apart    bool     // it is left out
}

func (p *parser) document() {
	p.declaration()
	for p.err == nil {
		switch c := p.next(); {
		case c == eof:
			if len(p.open) > 0 || !p.rooted {
				p.fail("it ends too early")
			}
			return
		case c == '<':
			p.brackets = 0
			p.markup()
		case c == '&' && len(p.open) > 0:
			p.brackets = 0
			p.character(p.reference())
		case c == '>' && p.brackets > 1:
			p.fail("]]> may not appear in a text")
		default:
			if c == ']' {
				p.brackets++
			} else {
				p.brackets = 0
			}
			p.character(c)
		}
	}
}

var declaration = regexp.MustCompile(
	`^[ \n\t]+version *= *["']1\.0["']([ \n\t]+encoding *= *["'](?i:utf-8)["'])?([ \n\t]+standalone *= *["'](yes|no)["'])?[ \n\t]*$`)

// declaration reads the XML declaration, if there is one (XML 1.0 §2.8).
func (p *parser) declaration() {
	if b, _ := p.in.Peek(3); string(b) == "\xef\xbb\xbf" {
		p.next()
	}
	if b, _ := p.in.Peek(6); len(b) < 6 || string(b[:5]) != "<?xml" || !space(rune(b[5])) {
		return
	}

	p.expect("<?xml")
	var b strings.Builder
	c := p.char()
	for ; c != '?' && b.Len() < 200 && p.err == nil; c = p.char() {
		b.WriteRune(c)
	}
	if c != '?' || p.expect(">") && !declaration.MatchString(b.String()) {
		p.forbid("<?xml%.100s?>; only XML 1.0 in UTF-8 can be signed; convert it: xmllint --encode UTF-8 FILE", b.String())
	}
}

// markup reads what begins with <.
func (p *parser) markup() {
	at := p.start
	switch p.char() {
	case '/':
		p.endTag(at)
	case '?':
		p.instruction()
	case '!':
		switch p.char() {
		case '-':
			if p.expect("-") {
				p.skipComment()
			}
		case '[':
			if p.expect("CDATA[") {
				p.section()
			}
		case 'D':
			p.forbid("a DOCTYPE can define text that appears nowhere, or on another machine; remove it: xmllint --dropdtd --noent FILE")
		default:
			p.fail("<! must begin a comment or CDATA")
		}
	default:
		p.unread()
		p.startTag()
	}
}

// character writes one character of text.
func (p *parser) character(c rune) {
	if c == eof {
		return
	}

	if !space(c) {
		p.text = true
		p.checkTextUnsplit()
		if p.last {
			p.misplaced()
		}
	}

	switch {
	case len(p.open) > 0:
		escape(p.out, c, false)
	case !space(c):
		p.fail("text appears outside of the document element")
	}
}

// checkTextUnsplit refuses comments and CDATA within a text: some programs read past their boundaries and some do not, and inserting
// one does not change the signature.
func (p *parser) checkTextUnsplit() {
	switch {
	case !p.text || len(p.open) == 0:
	case p.comment:
		p.forbid("a comment appears inside text, which programs read in different ways; remove it")
	case p.cdata:
		p.forbid("CDATA is only part of a text node, which programs read in different ways; convert it: xmllint --nocdata FILE")
	}
}

func (p *parser) misplaced() {
	p.forbid("something follows the signature, which must be the last in its document element")
}

// reference reads what follows & (XML 1.0 §4.1).
func (p *parser) reference() rune {
	var b strings.Builder
	end := p.char()
	for ; end != ';' && b.Len() < 10 && p.err == nil; end = p.char() {
		b.WriteRune(end)
	}

	name := b.String()
	if c, ok := map[string]rune{"amp": '&', "lt": '<', "gt": '>', "quot": '"', "apos": '\''}[name]; ok {
		return c
	}

	digits, isNumber := strings.CutPrefix(name, "#")
	hex, isHex := strings.CutPrefix(digits, "x")
	base := 10
	if isHex {
		base = 16
	}

	n, err := strconv.ParseUint(hex, base, 32)
	if end != ';' || !isNumber || err != nil || n > 0x10ffff || !legal(rune(n)) {
		p.fail("&%s; is not a character", strconv.QuoteToASCII(name))
		return eof
	}

	return rune(n)
}

// section reads CDATA, which is a text like any other.
func (p *parser) section() {
	if len(p.open) == 0 {
		p.fail("text appears outside of the document element")
	}
	if p.text || p.cdata {
		p.text, p.cdata = true, true
		p.checkTextUnsplit()
	}

	for end := 0; p.err == nil; {
		c := p.char()
		switch {
		case c == ']' && end < 2:
			end++
			continue
		case c == ']':
			p.character(c) // the first of three
			continue
		case c == '>' && end == 2:
			p.cdata = true
			return
		}

		for ; end > 0; end-- {
			p.character(']')
		}
		p.character(c)
	}
}

func (p *parser) skipComment() {
	p.parts.Comments, p.comment = true, true
	p.checkTextUnsplit()

	for dashes := 0; p.err == nil; {
		switch c := p.char(); {
		case c == '-' && dashes < 2:
			dashes++
			continue
		case dashes == 2 && c == '>':
			return
		case dashes == 2:
			p.fail("-- appears in a comment")
		}

		dashes = 0
	}
}

// instruction copies a processing instruction (XML 1.0 §2.6).
func (p *parser) instruction() {
	prefix, target := p.name()
	if p.last {
		p.misplaced()
	}
	if prefix != "" || strings.EqualFold(target, "xml") {
		p.fail("<?%s is not a processing instruction", qualified(prefix, target))
	}
	if len(p.open) == 0 && p.rooted {
		p.out.WriteByte('\n')
	}

	p.out.WriteString("<?" + target)
	spaced := p.skipSpace()
	for begun := false; p.err == nil; begun = true {
		c := p.char()
		if c == '?' {
			if p.char() == '>' {
				break
			}
			p.unread()
		}

		if !begun {
			if !spaced {
				p.fail("white space is missing after <?%s", target)
			}
			p.out.WriteByte(' ')
		}

		p.out.WriteRune(c)
	}

	p.out.WriteString("?>")
	if len(p.open) == 0 && !p.rooted {
		p.out.WriteByte('\n')
	}
}

// escape writes a character of a text or of an attribute (Canonical XML 1.0 §2.3).
func escape(w *bufio.Writer, c rune, attribute bool) {
	switch {
	case c == '&':
		w.WriteString("&amp;")
	case c == '<':
		w.WriteString("&lt;")
	case c == '>' && !attribute:
		w.WriteString("&gt;")
	case c == '"' && attribute:
		w.WriteString("&quot;")
	case c == '\r' || attribute && (c == '\t' || c == '\n'):
		w.WriteString("&#x" + strings.ToUpper(strconv.FormatInt(int64(c), 16)) + ";")
	default:
		w.WriteRune(c)
	}
}
