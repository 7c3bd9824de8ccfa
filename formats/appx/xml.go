package appx

import (
	"bytes"
	"encoding/xml"
	"errors"
	"io"
	"strings"
)

// document is an XML file, read two levels deep. It is changed by replacing the bytes of an element, so that all else stays.
type document struct {
	text     []byte
	root     xml.StartElement
	children []element
	closing  int // where the root's end tag begins
}

// element is a child of the root.
type element struct {
	xml.StartElement
	from, to int
}

// readXML reads one of the files that describe the package.
func (p *Package) readXML(name string) (*document, error) {
	text, err := p.Read(p.Find(name), maxXML)
	if err != nil {
		return nil, err
	}

	d, err := parseXML(text)
	if err != nil {
		return nil, malformed("%s is not XML in UTF-8: %w", name, err)
	}
	return d, nil
}

// Bounds on what a document's structure costs in memory.
const (
	maxDepth      = 100
	maxChildren   = 200_000 // Windows allows 100,000 files
	maxAttributes = 5 * maxChildren
	maxTag        = 128 << 10 // bytes of a tag with the text after it
)

func parseXML(text []byte) (*document, error) {
	// The decoder holds all attributes of a tag at once, and a tag cannot contain "<".
	for tag := range bytes.SplitSeq(text, []byte("<")) {
		if len(tag) > maxTag {
			return nil, errors.New("one of its elements is too long")
		}
	}

	d := &document{text: text}
	attributes := 0
	decoder := xml.NewDecoder(bytes.NewReader(text))
	for depth := 0; ; {
		at := int(decoder.InputOffset())
		token, err := decoder.Token()
		if err == io.EOF {
			return nil, errors.New("it has no element")
		}
		if err != nil {
			return nil, err
		}

		switch token := token.(type) {
		case xml.StartElement:
			depth++
			if depth == 1 {
				d.root = token.Copy()
			} else if depth == 2 {
				d.children = append(d.children, element{StartElement: token.Copy(), from: at})
				attributes += len(token.Attr)
			}
			if depth > maxDepth || len(d.children) > maxChildren || attributes > maxAttributes {
				return nil, errors.New("it has too many elements or attributes")
			}

		case xml.EndElement:
			depth--
			if depth == 1 {
				d.children[len(d.children)-1].to = int(decoder.InputOffset())
			} else if depth == 0 {
				d.closing = at
				return d, nil
			}
		}
	}
}

// attribute returns the value of an element's attribute; "" if there is none.
func attribute(e xml.StartElement, name string) string {
	for _, a := range e.Attr {
		if a.Name == (xml.Name{Local: name}) {
			return a.Value
		}
	}
	return ""
}

// rewrite returns the text with those children replaced for which change returns true, and with more after the last child.
func (d *document) rewrite(change func(e element) (string, bool), more string) []byte {
	var b bytes.Buffer
	done := 0
	for _, e := range d.children {
		if text, ok := change(e); ok {
			b.Write(d.text[done:e.from])
			b.WriteString(text)
			done = e.to
		}
	}

	b.Write(d.text[done:d.closing])
	b.WriteString(more)
	b.Write(d.text[d.closing:])
	return b.Bytes()
}

func escape(text string) string {
	var b strings.Builder
	_ = xml.EscapeText(&b, []byte(text)) // a Builder does not fail
	return b.String()
}
