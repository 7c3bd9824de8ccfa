package c14n

import (
	"bufio"
	"cmp"
	"regexp"
	"slices"
	"strings"
)

type attribute struct{ prefix, local, space, value string }

// maxSpaces bounds the namespaces of one tag: each is compared with the others.
const maxSpaces = 256

const (
	xmlSpace   = "http://www.w3.org/XML/1998/namespace"
	xmlnsSpace = "http://www.w3.org/2000/xmlns/"
)

// startTag reads and writes a start tag, or the tag of an empty element.
func (p *parser) startTag() {
	p.text, p.comment, p.cdata = false, false, false
	switch {
	case p.last:
		p.misplaced()
	case len(p.open) == 0 && p.rooted:
		p.fail("there is a second document element")
	case len(p.open) == maxDepth:
		p.forbid("elements are nested more than %d deep", maxDepth)
	}

	// 1. Read the name and attributes.
	prefix, local := p.name()
	all, empty, at := p.attributes()
	if p.err != nil {
		return
	}

	// 2. Bind the prefixes. Redundant declarations are not written.
	e := element{name: qualified(prefix, local)}
	var fresh, others []attribute
	for _, a := range all {
		if a.prefix != "xmlns" && (a.prefix != "" || a.local != "xmlns") {
			others = append(others, a)
			continue
		}

		if a.prefix == "" {
			a.local = ""
		}
		if a.local == "xml" && a.value == xmlSpace {
			continue // this binding is predefined
		}

		p.checkSpace(a)
		if len(e.declared) == maxSpaces {
			p.forbid("a tag has more than %d namespaces", maxSpaces)
		}
		if slices.Contains(e.declared, a.local) {
			p.fail("xmlns:%s appears twice in a tag", a.local)
		}

		e.declared = append(e.declared, a.local)
		if p.namespaceOf(a.local) != a.value {
			fresh = append(fresh, a)
		}
	}

	if p.err != nil {
		return
	}

	for _, a := range all {
		if a.prefix == "xmlns" && a.local != "xml" {
			p.spaces[a.local] = append(p.spaces[a.local], a.value)
		} else if a.prefix == "" && a.local == "xmlns" {
			p.spaces[""] = append(p.spaces[""], a.value)
		}
	}

	// 3. Resolve the element's namespace.
	name := Name{p.resolve(prefix), local}
	if name == p.leave {
		e.apart = true
		if len(p.open) != 1 {
			p.forbid(
				"a signature appears deeper within the document, or is all of it; one for the whole document is expected, " +
					"as the last in its document element")
			return
		}
		p.out = bufio.NewWriter(&p.left)
		fresh = slices.DeleteFunc(slices.Clone(all), func(a attribute) bool { return a.prefix != "xmlns" })
	}

	// 4. Write its canonical form (Canonical XML 1.0 §2.3).
	p.writeTag(e.name, fresh, others)
	p.open = append(p.open, e)
	if !p.rooted {
		p.rooted, p.parts.Root = true, e.name
	}
	if empty {
		p.parts.Empty = len(p.open) == 1
		p.close(at)
	}
}

// attributes reads to the end of a tag; at is where "/>" appears in an empty one.
func (p *parser) attributes() (all []attribute, empty bool, at int64) {
	for begin := p.end; p.err == nil; {
		spaced := p.skipSpace()
		switch p.char() {
		case '>':
			return all, false, 0
		case '/':
			at = p.start
			p.expect(">")
			return all, true, at
		}

		if !spaced {
			p.fail("white space is missing in a tag")
		}

		p.unread()
		var a attribute
		a.prefix, a.local = p.name()
		p.skipSpace()
		p.expect("=")
		p.skipSpace()
		a.value = p.value(begin)
		all = append(all, a)
		p.checkTagSize(begin)
	}

	return nil, false, 0
}

// value reads the value of an attribute (XML 1.0 §3.3.3).
func (p *parser) value(begin int64) string {
	quote := p.char()
	if quote != '"' && quote != '\'' {
		p.fail("an attribute value must be in quotes")
	}

	var b strings.Builder
	for c := p.char(); c != quote && p.err == nil; c = p.char() {
		switch {
		case c == '<':
			p.fail("< appears in an attribute value")
		case c == '&':
			c = p.reference()
		case space(c):
			c = ' '
		}

		b.WriteRune(c)
		p.checkTagSize(begin)
	}

	return b.String()
}

// checkTagSize keeps a tag that began at the given offset from filling the memory, with long values or with many.
func (p *parser) checkTagSize(begin int64) {
	if p.end-begin > maxTag {
		p.forbid("a tag is longer than %d bytes", maxTag)
	}
}

// absolute matches valid namespaces. Canonical forms of others differ between programs: libxml2 leaves & in them as it is.
var absolute = regexp.MustCompile("^[A-Za-z][A-Za-z0-9+.-]*:[^\\x00- &<>\"{}|\\\\^`\\x7f-\U0010ffff]+$")

func (p *parser) checkSpace(a attribute) {
	switch {
	case a.value == "" && a.local == "":
	case a.local == "xml", a.local == "xmlns", a.value == xmlSpace, a.value == xmlnsSpace, a.value == "":
		p.fail("xmlns:%s=%.60q is not allowed", a.local, a.value)
	case !absolute.MatchString(a.value):
		p.forbid("namespace %.60q is not an absolute URI", a.value)
	}
}

// namespaceOf returns the namespace of a prefix at this place; "": none.
func (p *parser) namespaceOf(prefix string) string {
	if all := p.spaces[prefix]; len(all) > 0 {
		return all[len(all)-1]
	}
	return ""
}

func (p *parser) resolve(prefix string) string {
	if prefix == "xml" {
		return xmlSpace
	}
	space := p.namespaceOf(prefix)
	if space == "" && prefix != "" {
		p.fail("prefix %s is not declared", prefix)
	}
	return space
}

func (p *parser) writeTag(name string, spaces, others []attribute) {
	for i, a := range others {
		if a.prefix != "" {
			others[i].space = p.resolve(a.prefix)
		}
	}

	slices.SortFunc(spaces, func(a, b attribute) int { return cmp.Compare(a.local, b.local) })
	slices.SortFunc(others, func(a, b attribute) int { return cmp.Or(cmp.Compare(a.space, b.space), cmp.Compare(a.local, b.local)) })
	p.out.WriteString("<" + name)

	for _, a := range spaces {
		key := "xmlns"
		if a.local != "" {
			key += ":" + a.local
		}
		p.writeAttribute(key, a.value)
	}

	for i, a := range others {
		if i > 0 && others[i-1].space == a.space && others[i-1].local == a.local {
			p.fail("attribute %s appears twice in a tag", a.local)
		}
		p.writeAttribute(qualified(a.prefix, a.local), a.value)
	}

	p.out.WriteByte('>')
}

func (p *parser) writeAttribute(key, value string) {
	p.out.WriteString(" " + key + `="`)
	for _, c := range value {
		escape(p.out, c, true)
	}
	p.out.WriteByte('"')
}

// endTag reads an end tag that begins at the given offset.
func (p *parser) endTag(at int64) {
	name := qualified(p.name())
	p.skipSpace()
	p.expect(">")
	if p.err == nil && (len(p.open) == 0 || p.open[len(p.open)-1].name != name) {
		p.fail("</%s> has no start tag, or other elements are open", name)
	}
	if p.err == nil {
		p.close(at)
	}
}

// close ends the innermost element. at is where its end tag appears, or what is in its place.
func (p *parser) close(at int64) {
	p.text, p.comment, p.cdata = false, false, false
	e := p.open[len(p.open)-1]
	p.open = p.open[:len(p.open)-1]
	p.out.WriteString("</" + e.name + ">")

	for _, prefix := range e.declared {
		if outer := p.spaces[prefix]; len(outer) > 1 {
			p.spaces[prefix] = outer[:len(outer)-1]
		} else {
			delete(p.spaces, prefix) // a document can have any number of them
		}
	}

	if len(p.open) == 0 {
		p.parts.Place, p.last = at, false
	}

	if e.apart {
		if p.out.Flush() != nil {
			p.forbid("the signature is longer than %d bytes", maxLeft)
		}
		p.out, p.last, p.parts.Left = p.main, true, p.left.Bytes()
	}
}
