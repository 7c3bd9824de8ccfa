package pdf

import (
	"fmt"
	"strings"

	"golang.org/x/text/encoding/unicode"

	"chancery/formats"
)

const (
	// maxFields bounds the form and the tree of pages that is walked through, in nodes.
	maxFields = 1 << 20
	// maxPageDepth is how deep these trees may be.
	maxTreeDepth = 64
)

// field is a field of the form that can have a value (ISO 32000-1 §12.7.3).
type field struct {
	ref    ref
	dict   dict
	name   string // with the names of its ancestors, separated by dots
	kind   name   // /FT, perhaps inherited
	widget ref    // where the field is shown: the field itself or its only child; zero if in many places
}

// tree walks from node to node and detects cycles.
type tree struct {
	*file
	seen map[ref]bool
}

func (t *tree) node(o object, depth int) (ref, dict, error) {
	r, ok := o.(ref)
	if !ok {
		return r, nil, fmt.Errorf("%w: PDF: fields and pages must be indirect objects", formats.ErrMalformed)
	}
	if t.seen[r] || len(t.seen) == maxFields || depth > maxTreeDepth {
		return r, nil, fmt.Errorf("%w: PDF, object %d: the tree of fields or pages has a cycle, %d nodes or a depth of %d",
			formats.ErrMalformed, r.num, maxFields, maxTreeDepth)
	}

	t.seen[r] = true
	v, err := t.get(r)
	d, ok := v.(dict)
	if err == nil && !ok && v != nil {
		err = fmt.Errorf("%w: PDF, object %d: fields and pages must be dictionaries", formats.ErrMalformed, r.num)
	}

	return r, d, err
}

// form returns the interactive form; it is empty if there is none.
func (f *file) form() (dict, error) {
	root, err := f.dictOf(f.root)
	if err != nil {
		return nil, err
	}
	return f.dictOf(root["AcroForm"])
}

// fields lists the fields of the form.
func (f *file) fields() ([]field, error) {
	form, err := f.form()
	if err != nil {
		return nil, err
	}
	top, err := f.arrayOf(form["Fields"])
	if err != nil {
		return nil, err
	}

	var all []field
	t := &tree{f, map[ref]bool{}}
	for _, o := range top {
		if all, err = t.fields(all, o, field{}, 0); err != nil {
			return nil, err
		}
	}

	return all, nil
}

func (t *tree) fields(all []field, o object, above field, depth int) ([]field, error) {
	r, d, err := t.node(o, depth)
	if err != nil || d == nil {
		return all, err
	}

	one := field{ref: r, dict: d, name: above.name, kind: above.kind, widget: r}
	if part, ok := d["T"].(text); ok {
		one.name = strings.TrimPrefix(above.name+"."+decodeText(part), ".")
	}
	if kind, ok := d["FT"].(name); ok {
		one.kind = kind
	}

	kids, err := t.arrayOf(d["Kids"])
	if err != nil {
		return all, err
	}

	terminal := true
	for _, kid := range kids {
		k, err := t.dictOf(kid)
		if err != nil {
			return all, err
		}

		if _, ok := k["T"]; ok { // children without a name are widgets (§12.7.3.1)
			terminal = false
			if all, err = t.fields(all, kid, one, depth+1); err != nil {
				return all, err
			}
		}
	}

	if !terminal {
		return all, nil
	}

	if len(kids) > 0 {
		one.widget = ref{}
		if only, ok := kids[0].(ref); ok && len(kids) == 1 {
			one.widget = only
		}
	}

	return append(all, one), nil
}

// page finds a page by its number, from 1.
func (f *file) page(number int) (ref, error) {
	root, err := f.dictOf(f.root)
	if err != nil {
		return ref{}, err
	}
	left := number
	r, err := (&tree{f, map[ref]bool{}}).page(root["Pages"], &left, 0)
	if err == nil && left > 0 {
		err = fmt.Errorf("%w: the PDF has no page %d; it has %d pages", formats.ErrUnsupported, number, number-left)
	}
	return r, err
}

func (t *tree) page(o object, left *int, depth int) (ref, error) {
	r, d, err := t.node(o, depth)
	if err != nil {
		return r, err
	}
	if d == nil {
		return r, fmt.Errorf("%w: PDF, object %d: a page is missing", formats.ErrMalformed, r.num)
	}
	if _, ok := d["Kids"]; !ok {
		*left--
		return r, nil
	}

	kids, err := t.arrayOf(d["Kids"])
	if err != nil {
		return r, err
	}

	for _, kid := range kids {
		if r, err := t.page(kid, left, depth+1); err != nil || *left == 0 {
			return r, err
		}
	}

	return r, nil
}

// PDFDocEncoding is Latin-1, except for these characters from the codes 0x18 and 0x80 on (ISO 32000-1, Annex D.2).
var (
	docAccents = []rune("˘ˇˆ˙˝˛˚˜")
	docSigns   = []rune("•†‡…—–ƒ⁄‹›−‰„“”‘’‚™ﬁﬂŁŒŠŸŽıłœšž\uFFFD€")
)

func fromPDFDocEncoding(c byte) rune {
	switch {
	case c >= 0x18 && c <= 0x1f:
		return docAccents[c-0x18]
	case c >= 0x80 && c <= 0xa0:
		return docSigns[c-0x80]
	}
	return rune(c)
}

var utf16BE = unicode.UTF16(unicode.BigEndian, unicode.ExpectBOM)

// decodeText reads a text string (§7.9.2.2; ISO 32000-2 adds UTF-8).
func decodeText(t text) string {
	if rest, ok := strings.CutPrefix(string(t), "\xef\xbb\xbf"); ok {
		return strings.ToValidUTF8(rest, "\uFFFD")
	}

	if strings.HasPrefix(string(t), "\xfe\xff") {
		decoded, _ := utf16BE.NewDecoder().String(string(t)) // what it cannot decode becomes U+FFFD
		return decoded
	}

	runes := make([]rune, len(t))
	for i, c := range []byte(t) {
		runes[i] = fromPDFDocEncoding(c)
	}

	return string(runes)
}

// encodeText writes ASCII as it is and everything else as UTF-16.
func encodeText(s string) text {
	ascii := true
	for _, c := range s {
		ascii = ascii && c < 0x7f
	}
	if ascii {
		return text(s)
	}

	encoded, _ := utf16BE.NewEncoder().String(s) // every text can be encoded
	return text(encoded)
}
