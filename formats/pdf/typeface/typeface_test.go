package typeface_test

import (
	"bytes"
	"encoding/binary"
	"slices"
	"testing"

	"codeberg.org/go-fonts/dejavu/dejavusanscondensed"
	"golang.org/x/image/font/gofont/goregular"

	"chancery/formats/pdf/typeface"
	"chancery/test/kit/expect"
)

func TestBuiltinCoversEuropeanAlphabets(t *testing.T) {
	face, err := typeface.Builtin()
	if err != nil {
		t.Fatal(err)
	}

	for alphabet, span := range map[string][2]rune{
		"ASCII": {0x20, 0x7e}, "Latin-1 and Latin Extended": {0xa0, 0x24f}, "Vietnamese": {0x1ea0, 0x1ef9}, "Greek": {0x3a3, 0x3ce},
		"Cyrillic": {0x400, 0x4ff}, "Armenian": {0x561, 0x587}, "Georgian": {0x10d0, 0x10f0},
	} {
		for r := span[0]; r <= span[1]; r++ {
			if _, err := face.Glyph(r); err != nil {
				t.Errorf("%s: Glyph(%q): %v", alphabet, r, err)
			}
		}
	}

	_, err = face.Glyph('愛')
	expect.ErrorIs(t, "Glyph of an ideograph", err, typeface.ErrNoGlyph)
}

// withFSType returns a font with other embedding flags.
func withFSType(flags uint16) []byte {
	font := bytes.Clone(dejavusanscondensed.TTF)
	record := bytes.Index(font, []byte("OS/2"))
	binary.BigEndian.PutUint16(font[binary.BigEndian.Uint32(font[record+8:])+8:], flags)
	return font
}

func TestEmbeddingThatIsAllowed(t *testing.T) {
	for _, flags := range []uint16{0, 4, 8, 2 | 4} {
		if _, err := typeface.Parse(withFSType(flags)); err != nil {
			t.Errorf("Parse with fsType %#x: %v", flags, err)
		}
	}
}

func TestRefusedFonts(t *testing.T) {
	for want, file := range map[string][]byte{
		"forbids embedding it":           withFSType(0x002),
		"only the characters":            withFSType(0x100),
		"forbids embedding its outlines": withFSType(0x200),
		"WOFF":                           []byte("wOF2...."),
		"cut off":                        dejavusanscondensed.TTF[:100_000],
		"neither TrueType nor CFF":       bytes.Replace(dejavusanscondensed.TTF, []byte("glyf"), []byte("CFF2"), 1),
		"larger than 32 MiB":             make([]byte, typeface.MaxFile+1),
	} {
		_, err := typeface.Parse(file)
		expect.Error(t, "Parse", err, want)
	}
}

// Nested TrueType glyphs would fill gigabytes under the budget of CFF.
func TestOutlinesMustMatchTheHeader(t *testing.T) {
	posingAsCFF := bytes.Replace(dejavusanscondensed.TTF, []byte("glyf"), []byte("CFF "), 1)

	// The collection's header takes the place of the font's directory, which moves to the end.
	collection := slices.Concat(posingAsCFF, posingAsCFF[:1024])
	copy(collection, binary.BigEndian.AppendUint32([]byte("ttcf\x00\x01\x00\x00\x00\x00\x00\x01"), uint32(len(posingAsCFF))))

	for what, file := range map[string][]byte{
		"TrueType with a table CFF":   posingAsCFF,
		"the same in a collection":    collection,
		"OTTO with only a table glyf": slices.Concat([]byte("OTTO"), dejavusanscondensed.TTF[4:]),
	} {
		_, err := typeface.Parse(file)
		expect.Error(t, what, err, "outlines that match its header")
	}
}

// Any file is refused, or gives glyphs that lie in their boxes.
func FuzzParse(f *testing.F) {
	f.Add(goregular.TTF, "Aéß")
	f.Add([]byte("ttcf\x00\x01\x00\x00\x00\x00\x00\x01\x00\x00\x00\x10OTTO\x00\x00\x00\x00\x00\x00\x00\x00"), "a")
	f.Fuzz(func(t *testing.T, file []byte, text string) {
		face, err := typeface.Parse(file)
		if err != nil {
			return
		}

		for _, r := range text {
			g, _ := face.Glyph(r)
			for _, step := range g.Outline {
				if end := step.Points[len(step.Points)-1]; end.X < g.Min.X || end.X > g.Max.X || end.Y < g.Min.Y || end.Y > g.Max.Y {
					t.Fatalf("%q has the point %v outside %v to %v", r, end, g.Min, g.Max)
				}
			}
		}
	})
}
