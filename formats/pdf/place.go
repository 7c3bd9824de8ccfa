package pdf

import (
	"fmt"

	"chancery/formats"
)

// inherited returns the value of a key in a page or its nearest ancestor (ISO 32000-1 §7.7.3.4).
func (f *file) inherited(page ref, key name) (object, error) {
	for range maxTreeDepth {
		d, err := f.dictOf(page)
		if err != nil {
			return nil, err
		}
		if o, err := f.resolve(d[key]); o != nil || err != nil {
			return o, err
		}

		parent, ok := d["Parent"].(ref)
		if !ok {
			break
		}
		page = parent
	}

	return nil, nil
}

// rotation is how a page is rotated when it is shown, clockwise: 0, 90, 180 or 270 degrees (Table 30).
func (f *file) rotation(page ref) (int64, error) {
	o, err := f.inherited(page, "Rotate")
	r, _ := o.(int64)
	return (r%360 + 360) % 360, err
}

// visible returns the part of a page that is shown: its crop box within its media box (§14.11.2).
func (f *file) visible(page ref) (box, error) {
	o, err := f.inherited(page, "MediaBox")
	if err != nil {
		return box{}, err
	}

	media, err := f.box(o)
	if err != nil {
		return box{}, err
	}
	if !media.visible() {
		return box{}, fmt.Errorf("%w: PDF, object %d: the page has no size (/MediaBox)", formats.ErrMalformed, page.num)
	}
	if o, err = f.inherited(page, "CropBox"); err != nil || o == nil {
		return media, err
	}

	crop, err := f.box(o)
	if err != nil {
		return box{}, err
	}
	crop = box{max(crop[0], media[0]), max(crop[1], media[1]), min(crop[2], media[2]), min(crop[3], media[3])}
	if !crop.visible() {
		crop = media
	}

	return crop, nil
}

// toPageSpace turns a rectangle on the page as readers see it, from its lower left corner, into the page's own coordinates. Scanners and
// phones rotate pages with /Rotate, and cropped pages begin anywhere.
func (f *file) toPageSpace(page ref, seen box) (box, error) {
	p, err := f.visible(page)
	if err != nil {
		return seen, err
	}

	turned, err := f.rotation(page)
	if err != nil {
		return seen, err
	}

	width, height := p.width(), p.height()
	if turned%180 != 0 {
		width, height = height, width
	}

	// A box may reach a little over the edge. Any further, and its text would be cut off.
	slackX, slackY := seen.width()/4, seen.height()/4
	if seen[0] < -slackX || seen[1] < -slackY || seen[2] > width+slackX || seen[3] > height+slackY {
		return seen, unsupported("rect is outside the page, which is %g points wide and %g high", width, height)
	}

	switch turned {
	case 90:
		return box{p[2] - seen[3], p[1] + seen[0], p[2] - seen[1], p[1] + seen[2]}, nil
	case 180:
		return box{p[2] - seen[2], p[3] - seen[3], p[2] - seen[0], p[3] - seen[1]}, nil
	case 270:
		return box{p[0] + seen[1], p[3] - seen[2], p[0] + seen[3], p[3] - seen[0]}, nil
	}

	return box{p[0] + seen[0], p[1] + seen[1], p[0] + seen[2], p[1] + seen[3]}, nil
}
