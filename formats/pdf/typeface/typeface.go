// Package typeface reads the outlines of characters from TrueType and OpenType fonts, for the text of a visible signature.
//
// All measures are whole thousandths of the font size, with the origin on the baseline and y pointing up.
package typeface

import (
	"bytes"
	"errors"
	"fmt"
	"regexp"

	"codeberg.org/go-fonts/dejavu/dejavusanscondensed"
	"golang.org/x/image/font"
	"golang.org/x/image/font/sfnt"
)

// MaxFile bounds a font, in bytes. A collection of Chinese, Japanese and Korean fonts fits.
const MaxFile = 32 << 20

// Em is the font size in the units of this package.
const Em = 1000

// maxSegments bounds the outline of one character. The most intricate ideographs have a few hundred.
const maxSegments = 4096

// ErrNoGlyph means that a font lacks a character.
var ErrNoGlyph = errors.New("the font has no such character")

// Face is one font. It is not safe for concurrent use.
type Face struct {
	Name string // its PostScript name, reduced to letters, digits and hyphens

	font   *sfnt.Font
	source *meteredReader
	budget int // what one character may read
	buffer sfnt.Buffer
}

// Builtin returns DejaVu Sans Condensed, which has the Latin, Greek, Cyrillic, Armenian and Georgian scripts.
func Builtin() (*Face, error) { return Parse(dejavusanscondensed.TTF) }

var notInName = regexp.MustCompile(`[^A-Za-z0-9-]`)

// Parse reads a font, or the first of a collection. It refuses a font whose maker forbids embedding a part of it.
func Parse(file []byte) (f *Face, err error) {
	defer survive(&err)
	if len(file) > MaxFile {
		return nil, fmt.Errorf("it is larger than %d MiB", MaxFile>>20)
	}

	dir, err := readDirectory(file)
	if err != nil {
		return nil, err
	}
	if err := checkEmbedding(dir.tables["OS/2"]); err != nil {
		return nil, err
	}

	f = &Face{source: &meteredReader{Reader: bytes.NewReader(file), left: 2 * MaxFile}}
	if f.budget, err = dir.budget(); err != nil {
		return nil, err
	}

	collection, err := sfnt.ParseCollectionReaderAt(f.source)
	if err != nil {
		return nil, err
	}
	if f.font, err = collection.Font(0); err != nil {
		return nil, err
	}

	name, _ := f.font.Name(&f.buffer, sfnt.NameIDPostScript) // a font works without a name
	f.Name = fmt.Sprintf("%.63s", notInName.ReplaceAllString(name, ""))
	return f, nil
}

// Point is a position in a glyph.
type Point struct{ X, Y int }

// Step is a piece of an outline: a move that begins a contour, a line, or a cubic Bézier curve. The last point is where it ends.
type Step struct {
	Move   bool
	Points []Point // one point, or three for a curve
}

// Glyph is the shape of a character. It is filled by the nonzero winding rule.
type Glyph struct {
	Advance  int
	Min, Max Point // the corners of a box that holds the outline and the origin
	Outline  []Step
}

// Glyph returns the shape of a character. Errors: [ErrNoGlyph], or what is wrong with the font.
func (f *Face) Glyph(r rune) (g Glyph, err error) {
	defer survive(&err)
	f.source.left = f.budget

	index, err := f.font.GlyphIndex(&f.buffer, r)
	if err != nil {
		return Glyph{}, err
	}
	if index == 0 {
		return Glyph{}, ErrNoGlyph
	}

	// The size is given in 64ths of a pixel, so each 64th of the result is one of our units.
	advance, err := f.font.GlyphAdvance(&f.buffer, index, Em, font.HintingNone)
	if err != nil {
		return Glyph{}, err
	}
	segments, err := f.font.LoadGlyph(&f.buffer, index, Em, nil)
	if err != nil {
		return Glyph{}, err
	}
	if len(segments) > maxSegments {
		return Glyph{}, errIntricate
	}

	g = Glyph{Advance: int(advance), Outline: outline(segments)}
	for _, step := range g.Outline {
		for _, p := range step.Points {
			g.Min = Point{min(g.Min.X, p.X), min(g.Min.Y, p.Y)}
			g.Max = Point{max(g.Max.X, p.X), max(g.Max.Y, p.Y)}
		}
	}
	if max(g.Advance, g.Max.X, g.Max.Y, -g.Min.X, -g.Min.Y) > 16*Em {
		return Glyph{}, errors.New("the character is more than 16 times as large as the font's size")
	}

	return g, nil
}

// outline turns the y axis up, and raises quadratic curves to cubic ones, which are all that PDF has.
func outline(segments sfnt.Segments) (steps []Step) {
	var current Point
	for _, s := range segments {
		var p [3]Point
		for i, arg := range s.Args {
			p[i] = Point{int(arg.X), -int(arg.Y)}
		}

		step := Step{Move: s.Op == sfnt.SegmentOpMoveTo, Points: p[:1]}
		switch s.Op {
		case sfnt.SegmentOpQuadTo:
			step.Points = []Point{twoThirds(current, p[0]), twoThirds(p[1], p[0]), p[1]}
		case sfnt.SegmentOpCubeTo:
			step.Points = p[:]
		}

		current = step.Points[len(step.Points)-1]
		steps = append(steps, step)
	}
	return steps
}

// twoThirds returns the point at two thirds of the way between two others.
func twoThirds(from, to Point) Point { return Point{(from.X + 2*to.X) / 3, (from.Y + 2*to.Y) / 3} }
