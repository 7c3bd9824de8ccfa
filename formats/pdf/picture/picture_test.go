package picture_test

import (
	"bytes"
	"image"
	"image/jpeg"
	"image/png"
	"slices"
	"testing"

	"chancery/formats/pdf/picture"
	"chancery/test/kit/expect"
)

// photograph returns a JPEG file of 32 × 16 pixels that is white where its first row and column meet, with Exif in Intel's byte order.
func photograph(t testing.TB, orientation byte) []byte {
	t.Helper()
	p := image.NewGray(image.Rect(0, 0, 32, 16))
	for i := range 64 {
		p.Pix[p.PixOffset(i%8, i/8)] = 0xff
	}

	var b bytes.Buffer
	if err := jpeg.Encode(&b, p, nil); err != nil {
		t.Fatal(err)
	}
	exif := []byte("\xff\xd8\xff\xe1\x00\x1eExif\x00\x00II\x2a\x00\x08\x00\x00\x00\x01\x00\x12\x01\x03\x00\x01\x00\x00\x00")
	return slices.Concat(exif, []byte{orientation, 0, 0, 0}, b.Bytes()[2:])
}

func TestOrientation(t *testing.T) {
	for orientation, corner := range map[byte]image.Point{
		1: {0, 0}, 2: {31, 0}, 3: {31, 15}, 4: {0, 15}, 5: {0, 0}, 6: {15, 0}, 7: {15, 31}, 8: {0, 31}, 9: {0, 0},
	} {
		p, err := picture.Read(photograph(t, orientation))
		if err != nil {
			t.Fatal(err)
		}
		if c := p.RGBAAt(corner.X, corner.Y); c.R < 0xf0 {
			t.Errorf("orientation %d: the corner %v is %v, want white", orientation, corner, c)
		}
	}
}

func blank(t testing.TB, width, height int) []byte {
	t.Helper()
	var b bytes.Buffer
	if err := png.Encode(&b, image.NewGray(image.Rect(0, 0, width, height))); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

func TestLargePictureIsReduced(t *testing.T) {
	p, err := picture.Read(blank(t, 2501, 100))
	if err != nil {
		t.Fatal(err)
	}
	expect.Equal(t, "size", p.Rect.Size(), image.Pt(834, 34))
	expect.Equal(t, "opaque to its last column", p.Opaque(), true)
}

func FuzzRead(f *testing.F) {
	f.Add(photograph(f, 6))
	f.Add(blank(f, 3, 2))
	f.Fuzz(func(t *testing.T, file []byte) {
		p, err := picture.Read(file)
		if err == nil && (p.Rect.Empty() || max(p.Rect.Dx(), p.Rect.Dy()) > 1200) {
			t.Errorf("the picture has the size %v", p.Rect.Size())
		}
	})
}
