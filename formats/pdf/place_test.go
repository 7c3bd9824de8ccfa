package pdf_test

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"chancery/test/fake/softsigner"
	"chancery/test/kit/expect"
)

// A visible signature is where people see the place that was asked for, upright and as large as it, however the page is
// turned and cropped. Poppler draws it.
func TestPlaceOnPage(t *testing.T) {
	s := softsigner.New(t, "P-256")
	for _, turned := range []int{0, 90, 180, 270, -90, 450} {
		for _, crop := range []string{"", "/CropBox [100 150 500 650]"} {
			b := document(with(map[int]string{3: fmt.Sprintf("<</Type /Page /Parent 2 0 R /Rotate %d %s>>", turned, crop)}))
			signed := sign(t, s, b, "rect", "50,40,300,100", "text", "First line of the text\nand a second")
			dir := t.TempDir()
			softsigner.Must(t, "", "pdftoppm", "-cropbox", "-r", "72", "-f", "1", "-l", "1", "-singlefile", write(t, signed),
				filepath.Join(dir, "page"))
			picture, err := os.ReadFile(filepath.Join(dir, "page.ppm"))
			if err != nil {
				t.Fatal(err)
			}

			var width, height, depth int
			if _, err := fmt.Fscanf(bytes.NewReader(picture), "P6\n%d %d\n%d\n", &width, &height, &depth); err != nil {
				t.Fatal(err)
			}

			left, bottom, right, top := width, height, 0, 0 // of what is drawn, from the lower left corner
			for i, ink := range picture[len(picture)-3*width*height:] {
				if ink > 128 {
					continue
				}
				x, y := i/3%width, height-1-i/3/width
				left, bottom, right, top = min(left, x), min(bottom, y), max(right, x), max(top, y)
			}

			// The text begins at the upper left, and has some 100 points of 250 in a size of 12.
			if left < 50 || left > 55 || top > 100 || top < 90 || right > 300 || right-left < 90 || bottom < 40 || top-bottom < 18 {
				t.Errorf("turned by %d %s: the text is drawn from %d,%d to %d,%d", turned, crop, left, bottom, right, top)
			}
		}
	}

	expect.Error(t, "a signature that is mostly beside the page", prepare(t, document(base()), "rect", "500,700,800,900"),
		"rect is outside the page")
	expect.Error(t, "a signature beside the page", prepare(t, document(base()), "rect", "600,10,700,50"),
		"rect is outside the page")
}
