// Package picture reads the PNG or JPEG picture of a visible signature. Only its pixels are kept, so a photograph does not carry its
// place and camera into a document.
package picture

import (
	"bytes"
	"errors"
	"fmt"
	"image"
	"image/jpeg"
	"image/png"
	"io"
)

// The limits of a picture.
const (
	MaxFile   = 4 << 20 // bytes
	MaxPixels = 4_000_000
)

// maxSide is what a picture is reduced to, in pixels: 300 per inch for a signature that is ten centimetres wide.
const maxSide = 1200

// Read returns a picture upright, and reduced if it is large.
func Read(file []byte) (*image.RGBA, error) {
	if len(file) > MaxFile {
		return nil, fmt.Errorf("it is larger than %d MiB", MaxFile>>20)
	}

	var decodeConfig func(io.Reader) (image.Config, error)
	var decode func(io.Reader) (image.Image, error)
	switch {
	case bytes.HasPrefix(file, []byte("\x89PNG")):
		decodeConfig, decode = png.DecodeConfig, png.Decode
	case bytes.HasPrefix(file, []byte(jpegStart)):
		decodeConfig, decode = jpeg.DecodeConfig, jpeg.Decode
	default:
		return nil, errors.New("it is neither a PNG nor a JPEG file")
	}

	size, err := decodeConfig(bytes.NewReader(file))
	if err != nil {
		return nil, err
	}
	if pixels := int64(size.Width) * int64(size.Height); pixels < 1 || pixels > MaxPixels {
		return nil, fmt.Errorf("it has %d × %d pixels, and at most %d million are allowed; crop it or scale it down",
			size.Width, size.Height, MaxPixels/1_000_000)
	}

	decoded, err := decode(bytes.NewReader(file))
	if err != nil {
		return nil, err
	}
	return orientationOf(file).upright(reduce(decoded)), nil
}

// reduce shrinks a picture by a whole factor with a box filter. It uses no floating point, whose rounding differs between processors.
func reduce(from image.Image) *image.RGBA {
	bounds := from.Bounds()
	factor := (max(bounds.Dx(), bounds.Dy()) + maxSide - 1) / maxSide
	to := image.NewRGBA(image.Rect(0, 0, (bounds.Dx()+factor-1)/factor, (bounds.Dy()+factor-1)/factor))

	for y := range to.Rect.Dy() {
		for x := range to.Rect.Dx() {
			cell := image.Rect(x*factor, y*factor, (x+1)*factor, (y+1)*factor).Add(bounds.Min).Intersect(bounds)
			mean := average(from, cell)
			copy(to.Pix[to.PixOffset(x, y):], mean[:])
		}
	}
	return to
}

// average returns the mean red, green, blue and alpha of a part of a picture.
func average(from image.Image, cell image.Rectangle) (mean [4]byte) {
	var sums [4]uint64
	for y := cell.Min.Y; y < cell.Max.Y; y++ {
		for x := cell.Min.X; x < cell.Max.X; x++ {
			r, g, b, a := from.At(x, y).RGBA()
			for i, channel := range [4]uint32{r, g, b, a} {
				sums[i] += uint64(channel >> 8)
			}
		}
	}

	for i, sum := range sums {
		mean[i] = byte(sum / uint64(cell.Dx()*cell.Dy()))
	}
	return mean
}
