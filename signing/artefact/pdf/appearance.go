package pdf

import (
	"fmt"
	"strings"
)

const (
	margin  = 2.0  // between the border and the text, in points
	leading = 1.2  // line height, relative to the font size
	maxSize = 12.0 // of the font, in points
)

// widths are those of Helvetica from the space to the tilde, in thousandths of the size (Adobe's
// metrics for the 14 standard fonts).
var widths = [...]int{
	278, 278, 355, 556, 556, 889, 667, 191, 333, 333, 389, 584, 278, 333, 278, 278,
	556, 556, 556, 556, 556, 556, 556, 556, 556, 556, 278, 278, 584, 584, 584, 556,
	1015, 667, 667, 722, 722, 667, 611, 778, 722, 278, 500, 667, 556, 833, 722, 778,
	667, 778, 722, 667, 611, 722, 667, 944, 667, 667, 611, 278, 278, 278, 469, 556,
	333, 556, 556, 500, 556, 556, 278, 556, 556, 222, 222, 500, 222, 833, 556, 556,
	556, 556, 333, 500, 278, 556, 500, 722, 500, 500, 500, 334, 260, 334, 584,
}

// winAnsi are the characters of WinAnsiEncoding that differ from Unicode (ISO 32000-1 Annex D.2).
var winAnsi = map[rune]byte{
	'€': 0x80, '‚': 0x82, 'ƒ': 0x83, '„': 0x84, '…': 0x85, '†': 0x86, '‡': 0x87, 'ˆ': 0x88, '‰': 0x89,
	'Š': 0x8a, '‹': 0x8b, 'Œ': 0x8c, 'Ž': 0x8e, '‘': 0x91, '’': 0x92, '“': 0x93, '”': 0x94, '•': 0x95,
	'–': 0x96, '—': 0x97, '˜': 0x98, '™': 0x99, 'š': 0x9a, '›': 0x9b, 'œ': 0x9c, 'ž': 0x9e, 'Ÿ': 0x9f,
}

// encodeLine writes text for Helvetica and returns its width at size 1.
func encodeLine(s string) (string, float64, error) {
	var b []byte
	width := 0
	for _, r := range s {
		c, ok := winAnsi[r]
		switch {
		case r >= ' ' && r <= '~':
			c = byte(r)
			width += widths[r-' ']
		case r >= 0xa0 && r <= 0xff:
			c = byte(r)
			width += 1000 // no character there is wider
		case ok:
			width += 1000
		default:
			return "", 0, unsupported("text of a visible signature is in Helvetica, which has no %q; leave it out, or give another text", r)
		}

		b = append(b, c)
	}

	return string(b), float64(width) / 1000, nil
}

// appearance draws lines of text in a box, as large as they fit (ISO 32000-1 §12.5.5). rotate is the page's /Rotate: the text
// appears upright to the reader.
func appearance(b box, lines []string, rotate int64) (blob, error) {
	w, h := b.width(), b.height()
	matrix := array{int64(1), int64(0), int64(0), int64(1), int64(0), int64(0)}
	switch rotate {
	case 90:
		matrix = array{int64(0), int64(1), int64(-1), int64(0), int64(0), int64(0)}
	case 180:
		matrix = array{int64(-1), int64(0), int64(0), int64(-1), int64(0), int64(0)}
	case 270:
		matrix = array{int64(0), int64(-1), int64(1), int64(0), int64(0), int64(0)}
	}

	if rotate%180 != 0 {
		w, h = h, w
	}

	size := min(maxSize, (h-2*margin)/(leading*float64(len(lines))))
	encoded := make([]string, len(lines))
	for i, line := range lines {
		text, width, err := encodeLine(line)
		if err != nil {
			return blob{}, err
		}
		encoded[i] = text
		if width > 0 {
			size = min(size, (w-2*margin)/width)
		}
	}

	if size < 1 {
		return blob{}, unsupported("the text of the signature does not fit into %g × %g points", w, h)
	}

	var s strings.Builder
	fmt.Fprintf(&s, "q BT /F %.2f Tf %.2f TL %.2f %.2f Td", size, leading*size, margin, h-margin+0.2*size)

	for _, line := range encoded {
		fmt.Fprintf(&s, " T* (%s) Tj", appendEscaped(nil, line))
	}

	s.WriteString(" ET Q")
	font := dict{"Type": name("Font"), "Subtype": name("Type1"), "BaseFont": name("Helvetica"), "Encoding": name("WinAnsiEncoding")}
	return blob{dict: dict{
		"Type": name("XObject"), "Subtype": name("Form"), "Matrix": matrix, "BBox": box{0, 0, w, h}.array(),
		"Resources": dict{"Font": dict{"F": font}},
	}, data: []byte(s.String())}, nil
}
