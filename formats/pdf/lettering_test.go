package pdf_test

import (
	"bytes"
	"encoding/binary"
	"slices"
	"testing"

	"codeberg.org/go-fonts/dejavu/dejavusanscondensed"
	"golang.org/x/image/font/sfnt"

	"chancery/formats/pdf"
	"chancery/test/kit/expect"
)

// fontOfOneGlyph returns a font that draws a run of characters as the built-in font draws one.
func fontOfOneGlyph(t *testing.T, run []rune, like rune) []byte {
	t.Helper()
	font, err := sfnt.Parse(dejavusanscondensed.TTF)
	if err != nil {
		t.Fatal(err)
	}
	glyph, err := font.GlyphIndex(nil, like)
	if err != nil {
		t.Fatal(err)
	}

	// A table cmap with one subtable, for Unicode on Windows, in format 6.
	count := uint16(len(run))
	words := slices.Concat([]uint16{0, 1, 3, 1, 0, 12, 6, 10 + 2*count, 0, uint16(run[0]), count},
		slices.Repeat([]uint16{uint16(glyph)}, len(run)))

	file := bytes.Clone(dejavusanscondensed.TTF)
	file = append(file, make([]byte, -len(file)&3)...)
	record := file[bytes.Index(file, []byte("cmap")):]
	binary.BigEndian.PutUint32(record[8:], uint32(len(file)))
	binary.BigEndian.PutUint32(record[12:], uint32(2*len(words)))
	for _, word := range words {
		file = binary.BigEndian.AppendUint16(file, word)
	}
	return file
}

func TestOutlinesOfATextAreBoundedTogether(t *testing.T) {
	var text []rune
	for r := '一'; len(text) < 2000; r++ {
		text = append(text, r)
	}

	o := attached(visible("text", string(text)), "font", fontOfOneGlyph(t, text, '❁'))
	_, err := pdf.Format{}.Prepare(open(t, document(base())), o)
	expect.Error(t, "Prepare", err, "more than 250000 lines and curves")
}
