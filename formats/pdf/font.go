package pdf

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"unicode/utf16"

	"chancery/formats/pdf/typeface"
)

// The characters that a signature shows are embedded as Type 3 fonts (ISO 32000-1 §9.6.5), in which each glyph is a small drawing.
// That serves TrueType, CFF and collections alike, and no program of an uploaded font reaches the reader's viewer.

// glyphsPerFont is what one section of a /ToUnicode map may list (Adobe Technical Note 5014).
const glyphsPerFont = 100

// subsets are the fonts of one appearance.
type subsets struct {
	resources dict
	codes     map[rune]glyphCode
}

// glyphCode is where a character is found.
type glyphCode struct {
	font name
	code byte
}

// addFonts embeds the letters of a text.
func (u *update) addFonts(t *lettering) subsets {
	var faces []*typeface.Face // in a fixed order
	characters := map[*typeface.Face][]rune{}
	for _, r := range slices.Sorted(maps.Keys(t.letters)) {
		face := t.letters[r].face
		if characters[face] == nil {
			faces = append(faces, face)
		}
		characters[face] = append(characters[face], r)
	}

	s := subsets{resources: dict{}, codes: map[rune]glyphCode{}}
	for _, face := range faces {
		for some := range slices.Chunk(characters[face], glyphsPerFont) {
			font := name(fmt.Sprintf("F%d", len(s.resources)))
			s.resources[font] = u.addFont(face.Name, some, t.letters)
			for i, r := range some {
				s.codes[r] = glyphCode{font, byte(i + 1)}
			}
		}
	}
	return s
}

// addFont embeds some characters, with the codes from 1.
func (u *update) addFont(family string, characters []rune, letters map[rune]letter) ref {
	// Poppler takes the first glyph of such a font to be half as wide as the font's size, and would otherwise mix up the rows of the text.
	blank := typeface.Glyph{Advance: typeface.Em / 2}
	procedures := dict{".notdef": u.add(blob{dict: dict{}, data: glyphProcedure(blank)})}
	differences := array{int64(0), name(".notdef")}
	widths := integers(blank.Advance)

	var low, high typeface.Point
	for _, r := range characters {
		g := letters[r].Glyph
		glyphName := name(fmt.Sprintf("u%04X", r))
		procedures[glyphName] = u.add(blob{dict: dict{}, data: glyphProcedure(g)})
		differences = append(differences, glyphName)
		widths = append(widths, int64(g.Advance))

		low = typeface.Point{X: min(low.X, g.Min.X), Y: min(low.Y, g.Min.Y)}
		high = typeface.Point{X: max(high.X, g.Max.X), Y: max(high.Y, g.Max.Y)}
	}

	const symbolic = 4 // the font has characters outside Adobe's Latin set (Table 123)
	fontName := name(subsetTag(characters) + "+" + family)
	descriptor := dict{"Type": name("FontDescriptor"), "FontName": fontName, "Flags": int64(symbolic), "ItalicAngle": int64(0)}
	return u.add(dict{
		"Type": name("Font"), "Subtype": name("Type3"), "Name": fontName, "FontDescriptor": u.add(descriptor),
		"FontBBox":   integers(low.X, low.Y, high.X, high.Y),
		"FontMatrix": array{real("0.001"), int64(0), int64(0), real("0.001"), int64(0), int64(0)},
		"CharProcs":  procedures, "Resources": dict{},
		"Encoding":  dict{"Type": name("Encoding"), "Differences": differences},
		"FirstChar": int64(0), "LastChar": int64(len(characters)), "Widths": widths,
		"ToUnicode": u.add(blob{dict: dict{}, data: toUnicode(characters)}),
	})
}

// subsetTag returns six capital letters that differ between subsets (§9.6.4).
func subsetTag(characters []rune) string {
	sum := sha256.Sum256([]byte(string(characters)))
	tag := sum[:6]
	for i := range tag {
		tag[i] = 'A' + tag[i]%26
	}
	return string(tag)
}

// glyphProcedure draws a glyph in the colour of the text (Table 113, §8.5.2).
func glyphProcedure(g typeface.Glyph) []byte {
	b := fmt.Appendf(nil, "%d 0 %d %d %d %d d1\n", g.Advance, g.Min.X, g.Min.Y, g.Max.X, g.Max.Y)
	for _, step := range g.Outline {
		for _, p := range step.Points {
			b = fmt.Appendf(b, "%d %d ", p.X, p.Y)
		}

		switch {
		case step.Move:
			b = append(b, "m\n"...)
		case len(step.Points) == 1:
			b = append(b, "l\n"...)
		default:
			b = append(b, "c\n"...)
		}
	}

	if len(g.Outline) > 0 {
		b = append(b, 'f')
	}
	return b
}

// toUnicode returns the map by which the text is searched, copied and read aloud (§9.10.3).
func toUnicode(characters []rune) []byte {
	var b bytes.Buffer
	b.WriteString("/CIDInit /ProcSet findresource begin 12 dict begin begincmap\n" +
		"/CIDSystemInfo << /Registry (Adobe) /Ordering (UCS) /Supplement 0 >> def\n" +
		"/CMapName /Adobe-Identity-UCS def /CMapType 2 def\n" +
		"1 begincodespacerange <00> <ff> endcodespacerange\n")

	fmt.Fprintf(&b, "%d beginbfchar\n", len(characters))
	for i, r := range characters {
		fmt.Fprintf(&b, "<%02x> <", i+1)
		for _, unit := range utf16.AppendRune(nil, r) {
			fmt.Fprintf(&b, "%04x", unit)
		}
		b.WriteString(">\n")
	}

	b.WriteString("endbfchar\nendcmap CMapName currentdict /CMap defineresource pop end end")
	return b.Bytes()
}
