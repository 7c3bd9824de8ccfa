package pdf

import (
	"bytes"
	"encoding/xml"
	"io"
	"strconv"
	"strings"
)

// pdfaPart is the part of ISO 19005 to which a document says that it conforms; 0: it is not PDF/A.
type pdfaPart int

const pdfaNamespace = "http://www.aiim.org/pdfa/ns/id/"

// pdfaPart reads the claim in the document's XMP metadata. Metadata that cannot be read claims nothing.
func (f *file) pdfaPart() pdfaPart {
	root, _ := f.dictOf(f.root)
	metadata, _ := f.resolve(root["Metadata"])
	s, isStream := metadata.(*stream)
	if !isStream {
		return 0
	}

	xmp, err := f.data(s)
	if err != nil {
		return 0
	}
	part, _ := strconv.Atoi(strings.TrimSpace(claimedPart(xmp)))
	return pdfaPart(part)
}

// claimedPart finds the property pdfaid:part, which XMP writes as an attribute or as an element.
func claimedPart(xmp []byte) string {
	// The property is ASCII, so it is found in UTF-16 and UTF-32 too once the zeros and the byte order mark are gone.
	xmp = bytes.ToValidUTF8(bytes.ReplaceAll(xmp, []byte{0}, nil), nil)
	property := xml.Name{Space: pdfaNamespace, Local: "part"}
	d := xml.NewDecoder(bytes.NewReader(xmp[:min(len(xmp), maxXMP)]))
	d.Strict = false
	d.CharsetReader = func(_ string, r io.Reader) (io.Reader, error) { return r, nil }

	inside := false
	for {
		token, err := d.Token()
		if err != nil {
			return ""
		}

		switch t := token.(type) {
		case xml.StartElement:
			inside = t.Name == property
			for _, a := range t.Attr {
				if a.Name == property {
					return a.Value
				}
			}
		case xml.CharData:
			if inside {
				return string(t)
			}
		}
	}
}

// maxXMP bounds the metadata that is searched, in bytes.
const maxXMP = 4 << 20

// longestString returns how many bytes a string may have, and a signature is a string. The first part has the limit of PDF 1.4, and the
// next two the limit of ISO 32000-1 Annex C.
func (p pdfaPart) longestString() int {
	switch p {
	case 1:
		return 65535
	case 2, 3:
		return 32767
	}
	return maxReserve
}

// keep adapts the options to a document that is PDF/A, and refuses options that would end its conformance.
func (p pdfaPart) keep(w *options) error {
	w.look.opaque = p != 0

	if w.needed > p.longestString() {
		return unsupported("the document is PDF/A-%d, which has room for a signature of %d bytes, and this one may need %d; "+
			"use a key with smaller certificates, or a detached signature (format cms)", p, p.longestString(), w.needed)
	}
	w.reserve = min(w.reserve, p.longestString())

	for _, key := range []name{"Reason", "Location", "ContactInfo", "Name"} {
		if value, _ := w.dict[key].(text); len(value) > p.longestString() {
			return unsupported("the document is PDF/A-%d, in which the signature's %s is limited to %d bytes", p, key, p.longestString())
		}
	}
	return nil
}
