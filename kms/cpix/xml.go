package cpix

import (
	"bytes"
	"encoding/xml"
	"errors"
	"io"
	"slices"
	"strings"

	"chancery/internal/textfile"
)

// MaxBytes bounds a request.
const MaxBytes = 256 << 10

// prefixes are the namespaces of a response. An element is named with these, whichever prefixes the request had.
var prefixes = map[string]string{
	"urn:dashif:org:cpix":                 "",
	"urn:ietf:params:xml:ns:keyprov:pskc": "pskc:",
	"http://www.w3.org/2000/09/xmldsig#":  "ds:",
	"http://www.w3.org/2001/04/xmlenc#":   "enc:",
}

const declarations = ` xmlns:cpix="urn:dashif:org:cpix" xmlns:pskc="urn:ietf:params:xml:ns:keyprov:pskc"` +
	` xmlns:ds="http://www.w3.org/2000/09/xmldsig#" xmlns:enc="http://www.w3.org/2001/04/xmlenc#"`

// shape lists what an element may have, as lists of words. A child that ends in * may be repeated. Any element may have an id.
type shape struct {
	attributes string
	children   string
	text       bool
}

// shapes is the part of the CPIX schema that a request may use. No element can contain itself, so this also bounds the depth, to 6.
var shapes = map[string]shape{
	"": {children: "CPIX"},
	"CPIX": {
		attributes: "contentId name version",
		children:   "DeliveryDataList ContentKeyList DRMSystemList ContentKeyPeriodList ContentKeyUsageRuleList",
	},
	"DeliveryDataList": {children: "DeliveryData"},
	"DeliveryData": {
		attributes: "name",
		children:   "DeliveryKey DocumentKey Description SendingEntity SenderPointOfContact ReceivingEntity",
	},
	"DocumentKey":          {attributes: "Algorithm"},
	"DeliveryKey":          {children: "ds:X509Data"},
	"ds:X509Data":          {children: "ds:X509Certificate"},
	"ds:X509Certificate":   {text: true},
	"Description":          {text: true},
	"SendingEntity":        {text: true},
	"SenderPointOfContact": {text: true},
	"ReceivingEntity":      {text: true},
	"ContentKeyList":       {children: "ContentKey*"},
	"ContentKey":           {attributes: "kid commonEncryptionScheme explicitIV Algorithm", children: "Data"},
	"Data":                 {children: "pskc:Secret"},
	"pskc:Secret":          {children: "pskc:PlainValue"},
	"DRMSystemList":        {children: "DRMSystem*"},
	"DRMSystem": {
		attributes: "kid systemId name",
		children:   "PSSH ContentProtectionData HLSSignalingData* SmoothStreamingProtectionHeaderData",
	},
	"HLSSignalingData":        {attributes: "playlist"},
	"ContentKeyPeriodList":    {children: "ContentKeyPeriod*"},
	"ContentKeyPeriod":        {attributes: "index start end"},
	"ContentKeyUsageRuleList": {children: "ContentKeyUsageRule*"},
	"ContentKeyUsageRule": {
		attributes: "kid intendedTrackType",
		children:   "KeyPeriodFilter* LabelFilter* VideoFilter* AudioFilter* BitrateFilter*",
	},
	"KeyPeriodFilter": {attributes: "periodId"},
	"LabelFilter":     {attributes: "label"},
	"VideoFilter":     {attributes: "minPixels maxPixels hdr wcg minFps maxFps"},
	"AudioFilter":     {attributes: "minChannels maxChannels"},
	"BitrateFilter":   {attributes: "minBitrate maxBitrate"},
}

func listed(words, word string) bool { return slices.Contains(strings.Fields(words), word) }

type attribute struct{ name, value string }

type element struct {
	name       string
	attributes []attribute
	children   []*element
	text       []byte
}

// get returns the value of an attribute, or "".
func (e *element) get(name string) string {
	for _, a := range e.attributes {
		if a.name == name {
			return a.value
		}
	}
	return ""
}

// find returns the elements at a path below e.
func (e *element) find(path ...string) (found []*element) {
	if len(path) == 0 {
		return []*element{e}
	}
	for _, child := range e.children {
		if child.name == path[0] {
			found = append(found, child.find(path[1:]...)...)
		}
	}
	return found
}

// parse returns the root of a document that keeps to shapes. Comments and processing instructions are dropped.
func parse(document []byte) (*element, error) {
	if len(document) > MaxBytes {
		return nil, refuse("the document is larger than %d bytes", MaxBytes)
	}

	d := xml.NewDecoder(textfile.Reader(bytes.NewReader(document)))
	d.CharsetReader = func(label string, converted io.Reader) (io.Reader, error) {
		if !listed("utf8 utf-16 utf-16le utf-16be us-ascii", strings.ToLower(label)) {
			return nil, refuse("the encoding %s is not supported; send UTF-8 or UTF-16", quote(label))
		}
		return converted, nil
	}

	open := []*element{{}}
	for {
		token, err := d.Token()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return nil, refuse("the document is not well-formed XML: %s", printable(err))
		}

		current := open[len(open)-1]
		switch t := token.(type) {
		case xml.Directive:
			return nil, refuse("a DOCTYPE and entities are not accepted")
		case xml.StartElement:
			child, err := current.add(t)
			if err != nil {
				return nil, err
			}
			open = append(open, child)
		case xml.EndElement:
			open = open[:len(open)-1]
		case xml.CharData:
			if err := current.addText(t); err != nil {
				return nil, err
			}
		}
	}

	if len(open[0].children) == 0 {
		return nil, refuse("the body is empty; send a CPIX document")
	}

	return open[0].children[0], nil
}

func (e *element) addText(text []byte) error {
	switch {
	case shapes[e.name].text:
		e.text = append(e.text, text...)
	case len(bytes.TrimSpace(text)) == 0:
	case e.name == "":
		return refuse("the body has text outside the element CPIX; send only a CPIX document, in XML")
	case e.name == "pskc:PlainValue":
		return refuse("explicit key values are not supported, because Chancery derives every key; leave PlainValue empty")
	default:
		return refuse("the element %s must have no text in a request", e.name)
	}

	return nil
}

// add appends a child that the shape of e allows.
func (e *element) add(start xml.StartElement) (*element, error) {
	prefix, known := prefixes[start.Name.Space]
	child := &element{name: prefix + start.Name.Local}
	allowed := shapes[e.name].children
	switch {
	case start.Name.Space == "urn:aws:amazon:com:speke", child.name == "URIExtXKey":
		return nil, refuse("the element %s belongs to SPEKE 1, which is not supported; set the packager to SPEKE 2.0",
			quote(start.Name.Local))
	case !known:
		return nil, refuse("the element %s has the namespace %s, which is not supported; that of CPIX is urn:dashif:org:cpix",
			quote(start.Name.Local), quote(start.Name.Space))
	case child.name == "ds:Signature":
		return nil, refuse("XML signatures are not supported; send the document without Signature")
	case listed(allowed, child.name+"*"):
	case !listed(allowed, child.name):
		return nil, refuse("the element %s is not supported at this place in a request", quote(child.name))
	case len(e.find(child.name)) > 0:
		return nil, refuse("only one element %s is supported at this place", child.name)
	}

	for _, a := range start.Attr {
		name := a.Name.Local
		switch {
		case a.Name.Space == "xmlns", a.Name == xml.Name{Local: "xmlns"}:
			continue
		case a.Name == xml.Name{Space: "http://www.w3.org/2001/XMLSchema-instance", Local: "schemaLocation"}: // a hint for editors
			continue
		case a.Name.Space != "", !listed("id "+shapes[child.name].attributes, name):
			return nil, refuse("the attribute %s of %s is not supported", quote(name), child.name)
		case slices.ContainsFunc(child.attributes, func(b attribute) bool { return b.name == name }):
			return nil, refuse("%s has the attribute %s twice", child.name, name)
		}

		child.attributes = append(child.attributes, attribute{name, a.Value})
	}

	e.children = append(e.children, child)
	return child, nil
}

func escape(text string) string {
	var b strings.Builder
	_ = xml.EscapeText(&b, []byte(text)) // a Builder does not fail
	return b.String()
}

// write puts each element on a line of its own.
func (e *element) write(b *bytes.Buffer, indent string) {
	name := e.name
	if !strings.Contains(name, ":") {
		name = "cpix:" + name
	}
	b.WriteString(indent + "<" + name)

	for _, a := range e.attributes {
		b.WriteString(" " + a.name + `="` + escape(a.value) + `"`)
	}
	if indent == "" {
		b.WriteString(declarations)
	}

	b.WriteString(">" + escape(string(e.text)))
	if len(e.children) > 0 {
		b.WriteString("\n")
		for _, child := range e.children {
			child.write(b, indent+"  ")
		}
		b.WriteString(indent)
	}

	b.WriteString("</" + name + ">\n")
}
