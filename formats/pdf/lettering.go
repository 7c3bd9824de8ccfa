package pdf

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"

	"chancery/formats/pdf/typeface"
)

// maxText bounds the text of a visible signature, in characters.
const maxText = 2000

// maxSteps bounds the outlines of all different characters of a text together, which are then about 20 MB in memory.
const maxSteps = 250_000

// The sizes of the font.
const (
	largestFont   = 12 * point
	unwrappedFont = 8 * point // down to this size, the text shrinks before its lines are wrapped
	smallestFont  = 1 * point
	fontStep      = point / 4
)

// unshapedScripts are written from left to right, one glyph after the other. Any other script would be drawn wrongly.
var unshapedScripts = []*unicode.RangeTable{
	unicode.Common, unicode.Inherited, unicode.Latin, unicode.Greek, unicode.Cyrillic, unicode.Armenian, unicode.Georgian,
	unicode.Han, unicode.Hiragana, unicode.Katakana, unicode.Bopomofo, unicode.Hangul, unicode.Ethiopic, unicode.Co,
}

// letter is a character as one of the fonts draws it.
type letter struct {
	typeface.Glyph
	face *typeface.Face
}

// lettering is a text with the shapes of its characters. Its measures are in the units of package typeface.
type lettering struct {
	lines   [][]rune
	letters map[rune]letter
	steps   int // in the outlines of all letters

	ascent, descendants int // how far any letter reaches above and below the baseline
	overhang            int // how far any letter reaches beyond its own width, on either side
}

// newLettering takes each character from the signer's font, if there is such a font and it has the character, and otherwise from the
// built-in font.
func newLettering(lines []string, ownFont []byte) (*lettering, error) {
	faces, err := readFaces(ownFont)
	if err != nil {
		return nil, err
	}

	t := &lettering{letters: map[rune]letter{}, ascent: typeface.Em * 9 / 10, descendants: typeface.Em * 3 / 10}
	text := strings.TrimRight(strings.Join(lines, "\n"), " \t\r\n")
	switch {
	case !utf8.ValidString(text):
		return nil, unsupported("the text of a visible signature is not in UTF-8")
	case utf8.RuneCountInString(text) > maxText:
		return nil, unsupported("the text of a visible signature is limited to %d characters", maxText)
	}

	for line := range strings.SplitSeq(plainSpacing.Replace(compose(text)), "\n") {
		t.lines = append(t.lines, []rune(line))
		for _, r := range line {
			if err := t.learn(r, faces); err != nil {
				return nil, err
			}
		}
	}

	return t, nil
}

// plainSpacing removes what editors and other systems put into a text.
var plainSpacing = strings.NewReplacer("\r\n", "\n", "\r", "\n", "\t", " ", "\ufeff", "")

// compose joins letters with the accents that follow them, as macOS stores names apart. A character that stands alone is left as it is:
// normalization would replace some of the ideographs that Japanese names are written with.
func compose(text string) string {
	var composed strings.Builder
	for text != "" {
		end := norm.NFC.NextBoundaryInString(text, true)
		cluster := text[:end]
		if utf8.RuneCountInString(cluster) > 1 {
			cluster = norm.NFC.String(cluster)
		}

		composed.WriteString(cluster)
		text = text[end:]
	}
	return composed.String()
}

func readFaces(ownFont []byte) ([]*typeface.Face, error) {
	builtin, err := typeface.Builtin()
	if err != nil {
		return nil, fmt.Errorf("reading the built-in font: %w", err)
	}
	if ownFont == nil {
		return []*typeface.Face{builtin}, nil
	}

	own, err := typeface.Parse(ownFont)
	if err != nil {
		return nil, unsupported("the font cannot be used: %v", err)
	}
	return []*typeface.Face{own, builtin}, nil
}

// learn finds the shape of a character.
func (t *lettering) learn(r rune, faces []*typeface.Face) error {
	if _, known := t.letters[r]; known {
		return nil
	}

	switch {
	case unicode.In(r, unicode.Cc, unicode.Cf):
		return unsupported("the text of a visible signature has the invisible character %U; leave it out", r)
	case !unicode.In(r, unshapedScripts...):
		return unsupported("a visible signature cannot show %q, because its script needs shaping or runs from right to left; "+
			"give the name as a picture, with another text", r)
	}

	for _, face := range faces {
		glyph, err := face.Glyph(r)
		if errors.Is(err, typeface.ErrNoGlyph) {
			continue
		}
		if err != nil {
			return unsupported("the font cannot be used for %q: %v", r, err)
		}

		t.steps += len(glyph.Outline)
		if t.steps > maxSteps {
			return unsupported("the outlines of the text have more than %d lines and curves; use a plainer font or less text", maxSteps)
		}

		t.letters[r] = letter{glyph, face}
		t.ascent = max(t.ascent, glyph.Max.Y)
		t.descendants = max(t.descendants, -glyph.Min.Y)
		if glyph.Advance > 0 { // an accent lies over the letter before it
			t.overhang = max(t.overhang, -glyph.Min.X, glyph.Max.X-glyph.Advance)
		}
		return nil
	}

	return unsupported("the font of the visible signature has no %q (%U); give a font that has it, or another text", r, r)
}

func (t *lettering) isEmpty() bool { return len(t.letters) == 0 }

// scaled returns how long some units of the font are at a size.
func scaled(units int, size length) length { return length(units) * size / typeface.Em }

// fit returns the largest size at which the text fits into an area, and its rows at that size.
func (t *lettering) fit(in area) (rows [][]rune, size length, fits bool) {
	for size = largestFont; size >= smallestFont; size -= fontStep {
		rows, fits = t.wrap(int(in.width*typeface.Em/size) - 2*t.overhang)
		wrapped := len(rows) > len(t.lines)
		tooHigh := scaled(len(rows)*(t.ascent+t.descendants), size) > in.height
		if fits && !tooHigh && (!wrapped || size <= unwrappedFont) {
			return rows, size, true
		}
	}
	return nil, 0, false
}

// wrap breaks the lines into rows of a width. It fails if a word is wider than that.
func (t *lettering) wrap(width int) (rows [][]rune, fits bool) {
	for _, line := range t.lines {
		for {
			end := t.rowEnd(line, width)
			if end == 0 && len(line) > 0 {
				return nil, false
			}

			rows = append(rows, line[:end])
			line = []rune(strings.TrimLeft(string(line[end:]), " "))
			if len(line) == 0 {
				break
			}
		}
	}
	return rows, true
}

// rowEnd returns how many characters of a line go into its first row. A row may end before a space, and before an ideograph or kana.
func (t *lettering) rowEnd(line []rune, width int) (end int) {
	for i, r := range line {
		if r == ' ' || unicode.In(r, unicode.Han, unicode.Hiragana, unicode.Katakana) {
			end = i
		}

		width -= t.letters[r].Advance
		if width < 0 {
			return end
		}
	}
	return len(line)
}

// draw writes the rows from the upper left corner of an area, in black (ISO 32000-1 §9.4).
func (t *lettering) draw(content *bytes.Buffer, rows [][]rune, size length, in area, fonts subsets) {
	leading := scaled(t.ascent+t.descendants, size)
	firstBaseline := in.bottom + in.height - scaled(t.ascent, size)
	fmt.Fprintf(content, "q /C cs 0 sc BT %v TL %v %v Td\n", leading, in.left+scaled(t.overhang, size), firstBaseline)

	for _, row := range rows {
		for len(row) > 0 {
			font := fonts.codes[row[0]].font
			end := slices.IndexFunc(row, func(r rune) bool { return fonts.codes[r].font != font })
			if end < 0 {
				end = len(row)
			}

			fmt.Fprintf(content, "/%s %v Tf <", font, size)
			for _, r := range row[:end] {
				fmt.Fprintf(content, "%02x", fonts.codes[r].code)
			}
			content.WriteString("> Tj ")
			row = row[end:]
		}
		content.WriteString("T*\n")
	}

	content.WriteString("ET Q")
}
