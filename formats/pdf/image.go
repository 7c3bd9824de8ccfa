package pdf

import (
	"bytes"
	"compress/zlib"
	"image"
	"image/color"
	"maps"
)

// Colours are calibrated (ISO 32000-1 §8.6.5), with the white, the primaries and nearly the gamma of sRGB. PDF/A allows such colours in
// every document, and device colours only if they fit its output intent.
var (
	whiteD65       = array{real("0.9505"), int64(1), real("1.089")}
	calibratedGray = array{name("CalGray"), dict{"WhitePoint": whiteD65}}
	calibratedRGB  = array{name("CalRGB"), dict{
		"WhitePoint": whiteD65,
		"Gamma":      array{real("2.2"), real("2.2"), real("2.2")},
		"Matrix": array{
			real("0.4124"), real("0.2126"), real("0.0193"),
			real("0.3576"), real("0.7152"), real("0.1192"),
			real("0.1805"), real("0.0722"), real("0.9505"),
		},
	}}
)

// addPicture embeds a picture (§8.9.5). Where transparency is not allowed, what is translucent gets the colour that it would have on
// white paper, and a stencil leaves out what is clear.
func (u *update) addPicture(p *image.RGBA, opaque bool) ref {
	d := dict{"ColorSpace": calibratedRGB, "BitsPerComponent": int64(8)}
	if opaque || p.Opaque() {
		if !p.Opaque() {
			d["Mask"] = u.addImage(p, dict{"ImageMask": true}, stencil(p))
		}
		return u.addImage(p, d, onWhite(p))
	}

	var colours, alphas []byte
	for y := range p.Rect.Dy() {
		for x := range p.Rect.Dx() {
			c := color.NRGBAModel.Convert(p.RGBAAt(x, y)).(color.NRGBA)
			if c.A == 0 { // a viewer that scales the picture mixes this colour into the edges
				c = color.NRGBA{R: 0xff, G: 0xff, B: 0xff}
			}
			colours = append(colours, c.R, c.G, c.B)
			alphas = append(alphas, c.A)
		}
	}

	d["SMask"] = u.addImage(p, dict{"ColorSpace": name("DeviceGray"), "BitsPerComponent": int64(8)}, alphas)
	return u.addImage(p, d, colours)
}

// onWhite returns the samples of a picture that lies on white. The samples of p are multiplied by their alpha already.
func onWhite(p *image.RGBA) (samples []byte) {
	for y := range p.Rect.Dy() {
		for x := range p.Rect.Dx() {
			c := p.RGBAAt(x, y)
			paper := 0xff - c.A
			samples = append(samples, c.R+paper, c.G+paper, c.B+paper)
		}
	}
	return samples
}

// stencil returns a bit for each pixel, which is set where the page shows through (§8.9.6.3). Each row begins with a new byte.
func stencil(p *image.RGBA) []byte {
	const faintest = 16 // alpha that is still painted
	stride := (p.Rect.Dx() + 7) / 8
	bits := make([]byte, stride*p.Rect.Dy())
	for y := range p.Rect.Dy() {
		for x := range p.Rect.Dx() {
			if p.RGBAAt(x, y).A < faintest {
				bits[y*stride+x/8] |= 0x80 >> (x % 8)
			}
		}
	}
	return bits
}

// addImage embeds samples for the pixels of a picture; kind says what they mean.
func (u *update) addImage(p *image.RGBA, kind dict, samples []byte) ref {
	var deflated bytes.Buffer
	w := zlib.NewWriter(&deflated)
	_, _ = w.Write(samples) // writing to a buffer cannot fail
	w.Close()

	d := dict{
		"Type": name("XObject"), "Subtype": name("Image"), "Filter": name("FlateDecode"),
		"Width": int64(p.Rect.Dx()), "Height": int64(p.Rect.Dy()),
	}
	maps.Copy(d, kind)
	return u.add(blob{dict: d, data: deflated.Bytes()})
}
