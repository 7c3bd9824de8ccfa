package interop

import (
	"bytes"
	"fmt"
	"image"
	"image/png"
	"os"
	"path/filepath"
	"testing"

	cdpinput "github.com/chromedp/cdproto/input"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"chancery/test/kit/browse"
	"chancery/test/kit/expect"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
)

// scannedContract returns a document whose second page is cropped and turned, as a scanner leaves it. Displayed, that page is 500
// points wide and 400 high. It has a black square of 50 points in its upper left corner, which is a picture in the format of a fax.
func scannedContract(t *testing.T) (path string) {
	path = filepath.Join(t.TempDir(), "contract.pdf")
	program.Must(t, nil, "gs", "-q", "-dBATCH", "-dNOPAUSE", "-sDEVICE=pdfwrite", "-dAutoRotatePages=/None", "-dMaxInlineImageSize=0",
		"-o", path, "-c", `/Helvetica findfont 30 scalefont setfont 72 700 moveto (Contract) show showpage
		[/CropBox [100 150 500 650] /Rotate 90 /PAGE pdfmark
		100 150 translate 50 50 scale 200 200 1 [200 0 0 200 0 0] {<00>} image showpage`)
	expect.Contains(t, "the test's document", string(must1(os.ReadFile(path))), "CCITTFaxDecode")
	return path
}

// blackSquare returns a PNG file.
func blackSquare() []byte {
	var b bytes.Buffer
	_ = png.Encode(&b, image.NewGray(image.Rect(0, 0, 10, 10))) // writing to a buffer cannot fail
	return b.Bytes()
}

// inkBeside returns where Poppler draws something on the second page, in points from its upper left, apart from that corner.
func inkBeside(t *testing.T, path string) (ink image.Rectangle) {
	out := filepath.Join(t.TempDir(), "page")
	program.Must(t, nil, "pdftoppm", "-png", "-cropbox", "-r", "72", "-f", "2", "-singlefile", path, out)
	page := must1(png.Decode(bytes.NewReader(must1(os.ReadFile(out + ".png")))))

	for y := range page.Bounds().Dy() {
		for x := range page.Bounds().Dx() {
			if r, _, _, _ := page.At(x, y).RGBA(); r < 0x8000 && max(x, y) > 55 {
				ink = ink.Union(image.Rect(x, y, x+1, y+1))
			}
		}
	}
	return ink
}

// dragOnPage drags the mouse between two places on that page, in points from its upper left.
func dragOnPage(d *site.Desk, from, to image.Point) {
	var left, top, width float64
	must1(fmt.Sscan(d.Script(`(() => {
		const sheet = document.querySelector('#sheet');
		sheet.scrollIntoView({block: 'center', behavior: 'instant'});
		const shown = sheet.getBoundingClientRect();
		return [shown.left, shown.top, shown.width].join(' ');
	})()`), &left, &top, &width))

	mouse := func(kind cdpinput.DispatchMouseEventType, at image.Point) {
		must1(chromedp.Call(d.Ctx, cdpinput.DispatchMouseEvent, cdpinput.DispatchMouseEventParams{
			Type: kind, Button: cdpinput.MouseButtonLeft, ClickCount: 1,
			X: left + float64(at.X)*width/500, Y: top + float64(at.Y)*width/500,
		}))
	}
	mouse(chromedp.MousePressed, from)
	mouse(chromedp.MouseMoved, to)
	mouse(chromedp.MouseReleased, to)
}

func TestPlaceASignatureInTheConsole(t *testing.T) {
	t.Parallel()
	d := newDevDesk(t)
	position := func() string { return d.Script(`document.querySelector('#rect').value`) }

	d.Open("sign")
	d.Do(chromedp.SetUploadFiles("#file", []string{scannedContract(t)}), browse.Click("#visible"), browse.Shown(`#sheet[data-page="1"]`))
	d.Do(site.Enter("#page", "2"), browse.Shown(`#sheet[data-page="2"]`))

	// The picture of the page is cropped and turned as a viewer shows it.
	const corners = `(() => {
		const canvas = document.querySelector('#sheet canvas'), red = x => canvas.getContext('2d').getImageData(x, 20, 1, 1).data[0];
		return [canvas.width / canvas.height, red(20), red(canvas.width - 20)].join(' ');
	})()`
	expect.Equal(t, "proportions, and the upper corners", d.Script(corners), "1.25 0 255")

	dragOnPage(d, image.Pt(100, 100), image.Pt(300, 160))
	expect.Equal(t, "a box that was drawn", position(), "100,240,300,300")
	dragOnPage(d, image.Pt(150, 130), image.Pt(250, 180))
	expect.Equal(t, "a box that was moved", position(), "200,190,400,250")
	d.Do(chromedp.KeyEvent(kb.ArrowLeft), chromedp.KeyEvent(kb.ArrowDown, chromedp.KeyModifiers(chromedp.ModifierShift)))
	expect.Equal(t, "a box that was moved and resized by keys", position(), "195,185,395,250")

	d.Do(browse.Reveal("#picture"))
	d.Do(site.Enter("#name", "山田 太郎"), chromedp.SetUploadFiles("#picture", []string{d.S.TempFile("seal.png", string(blackSquare()))}))
	d.Clean()

	// No font is uploaded: the server finds the font of fonts-noto-cjk.
	d.Do(browse.Click("#do-sign"), browse.Shown("#signed"))

	signed := downloaded(d, "contract.pdf")
	d.S.Command(0, "verify", signed, "--offline")
	d.Contains(program.Must(t, nil, "pdftotext", "-f", "2", signed, "-"), "山田 太郎", "Requested by admin")

	// The seal is as high as the box, within its margin.
	if box, ink := image.Rect(195, 150, 395, 215), inkBeside(t, signed); !ink.In(box) || ink.Dy() < 55 || ink.Dx() < 150 {
		t.Errorf("the signature is drawn in %v, want most of %v", ink, box)
	}
}
