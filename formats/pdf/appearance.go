package pdf

import (
	"bytes"
	"fmt"
	"image"
	"math"
)

// length is a distance in hundredths of a point. An appearance is laid out in whole numbers, because an approver's machine must arrive
// at the same bytes as the requester's, and processors round floating-point expressions differently.
type length int64

const point length = 100

func (l length) String() string {
	if l < 0 {
		return "-" + (-l).String()
	}
	return fmt.Sprintf("%d.%02d", int64(l/point), int64(l%point))
}

// area is a part of an appearance.
type area struct{ left, bottom, width, height length }

const (
	margin  = 2 * point // around what is drawn
	gutter  = 4 * point // between the picture and the text
	maxSide = 14400     // of the largest page, in points (ISO 32000-1 Annex C)
)

// look is what a visible signature shows.
type look struct {
	lines   []string
	font    []byte      // the signer's own; nil: the built-in one alone
	picture *image.RGBA // nil: none
	// opaque keeps transparency out of the document. PDF/A-1 forbids it, and the later parts allow it only on some pages.
	opaque bool
}

// appearance draws a picture and text in a box, as large as they fit (§12.5.5). rotate is the page's /Rotate: both appear upright to
// the reader.
func (u *update) appearance(b box, l look, rotate int64) (blob, error) {
	w, h := b.width(), b.height()
	if rotate%180 != 0 {
		w, h = h, w
	}
	if max(w, h) > 2*maxSide {
		return blob{}, unsupported("the signature field is larger than any page")
	}

	hundredths := func(points float64) length { return length(math.Round(points * float64(point))) }
	free := area{margin, margin, hundredths(w) - 2*margin, hundredths(h) - 2*margin}
	tooSmall := unsupported("the signature does not fit into %g × %g points", w, h)
	if free.width <= 0 || free.height <= 0 {
		return blob{}, tooSmall
	}

	text, err := newLettering(l.lines, l.font)
	if err != nil {
		return blob{}, err
	}

	var content bytes.Buffer
	resources := dict{}
	if l.picture != nil {
		var at area
		at, free = placePicture(l.picture.Rect.Size(), free, text.isEmpty())
		resources["XObject"] = dict{"P": u.addPicture(l.picture, l.opaque)}
		fmt.Fprintf(&content, "q %v 0 0 %v %v %v cm /P Do Q\n", at.width, at.height, at.left, at.bottom)
	}

	if !text.isEmpty() {
		rows, size, fits := text.fit(free)
		if !fits {
			return blob{}, tooSmall
		}

		fonts := u.addFonts(text)
		resources["Font"] = fonts.resources
		resources["ColorSpace"] = dict{"C": calibratedGray}
		text.draw(&content, rows, size, free, fonts)
	}

	if u.next > maxNumber-spareNumbers {
		return blob{}, errNoNumbers
	}

	form := dict{
		"Type": name("XObject"), "Subtype": name("Form"), "Matrix": uprightMatrix(rotate), "Resources": resources,
		"BBox": array{int64(0), int64(0), real(hundredths(w).String()), real(hundredths(h).String())},
	}
	return blob{dict: form, data: content.Bytes()}, nil
}

// uprightMatrix undoes the rotation of a page.
func uprightMatrix(rotate int64) array {
	switch rotate {
	case 90:
		return integers(0, 1, -1, 0, 0, 0)
	case 180:
		return integers(-1, 0, 0, -1, 0, 0)
	case 270:
		return integers(0, -1, 1, 0, 0, 0)
	}
	return integers(1, 0, 0, 1, 0, 0)
}

// placePicture returns where a picture goes, in its own proportions, and what is left for the text. Alone it is centred. Beside text it
// takes up to two fifths on the left, or in a box that is higher than wide the upper half.
func placePicture(pixels image.Point, free area, alone bool) (at, rest area) {
	above := !alone && free.height > free.width
	room := free
	switch {
	case above:
		room.height = free.height / 2
	case !alone:
		room.width = free.width * 2 / 5
	}

	at.width = max(1, min(room.width, room.height*length(pixels.X)/length(pixels.Y)))
	at.height = max(1, min(room.height, room.width*length(pixels.Y)/length(pixels.X)))
	at.left = free.left
	at.bottom = free.bottom + free.height - at.height

	rest = free
	switch {
	case alone:
		at.left += (free.width - at.width) / 2
		at.bottom -= (free.height - at.height) / 2
	case above:
		rest.height -= at.height + gutter
	default:
		rest.left += at.width + gutter
		rest.width -= at.width + gutter
	}
	return at, rest
}

func integers(values ...int) array {
	a := make(array, len(values))
	for i, v := range values {
		a[i] = int64(v)
	}
	return a
}
