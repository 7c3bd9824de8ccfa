package pdf_test

import (
	"bytes"
	"fmt"
	"image"
	"image/color"
	"image/draw"
	"image/jpeg"
	"image/png"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"chancery/formats"
	"chancery/formats/pdf"
	"chancery/test/fake/softsigner"
	"chancery/test/kit/expect"
)

// japaneseFont is a collection with CFF outlines, of Debian's package fonts-noto-cjk.
const japaneseFont = "/usr/share/fonts/opentype/noto/NotoSansCJK-Regular.ttc"

// visible returns options with fields given as "key", "value", …, by default for a box from 50,50 to 350,150.
func visible(fields ...string) formats.Options {
	return formats.Options{Now: now, Fields: pairs(append([]string{"rect", "50,50,350,150"}, fields...))}
}

func attached(o formats.Options, role string, file []byte) formats.Options {
	o.Attachments = map[string][]byte{role: file}
	return o
}

func signWith(t testing.TB, b []byte, o formats.Options) []byte {
	t.Helper()
	out := filepath.Join(t.TempDir(), "signed.pdf")
	softsigner.New(t, "P-256").Sign(t, pdf.Format{}, write(t, b), out, o, false)
	return read(t, out)
}

// shownText returns the text that Poppler finds on the first page.
func shownText(t testing.TB, b []byte) string {
	t.Helper()
	return softsigner.Must(t, "", "pdftotext", "-l", "1", write(t, b), "-")
}

// drawn returns the first page as Poppler draws it, with a pixel for each point.
func drawn(t testing.TB, b []byte) image.Image {
	t.Helper()
	page := filepath.Join(t.TempDir(), "page")
	if complaints := softsigner.Must(t, "", "pdftoppm", "-png", "-r", "72", "-l", "1", "-singlefile", write(t, b), page); complaints != "" {
		t.Errorf("pdftoppm complains: %s", complaints)
	}

	picture, err := png.Decode(bytes.NewReader(read(t, page+".png")))
	if err != nil {
		t.Fatal(err)
	}
	return picture
}

// colourAt names the colour at a place, counted from the lower left of the page, by the channels that are bright: "" is black.
func colourAt(page image.Image, x, y int) (bright string) {
	r, g, b, _ := page.At(x, page.Bounds().Dy()-y).RGBA()
	for i, channel := range []uint32{r, g, b} {
		if channel > 0x8000 {
			bright += "rgb"[i : i+1]
		}
	}
	return bright
}

// logo returns a picture of 300 × 100 pixels: a red third, a clear one and a blue one.
func logo() *image.NRGBA {
	p := image.NewNRGBA(image.Rect(0, 0, 300, 100))
	draw.Draw(p, image.Rect(0, 0, 100, 100), image.NewUniform(color.NRGBA{R: 255, A: 255}), image.Point{}, draw.Src)
	draw.Draw(p, image.Rect(200, 0, 300, 100), image.NewUniform(color.NRGBA{B: 255, A: 240}), image.Point{}, draw.Src)
	return p
}

func asPNG(t testing.TB, p image.Image) []byte {
	t.Helper()
	var b bytes.Buffer
	if err := png.Encode(&b, p); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

func TestEuropeanNamesAreShownAndFound(t *testing.T) {
	names := []string{
		"Łukasz Żółć", "Přemysl Dvořák", "İpek Şağlı", "Nguyễn Thị Hường", "Ștefan Țiriac", "Þórður Győző", "Ελένη Παπαδοπούλου",
		"Ґалина Їжак", "Ђорђе Љубић", "Արամ Խաչատրյան", "ნინო ბერიძე",
	}
	signed := signWith(t, document(base()), visible("rect", "50,50,350,300", "text", strings.Join(names, "\r\n")))
	valid(t, signed, 1)

	shown := shownText(t, signed)
	for _, name := range names {
		expect.Contains(t, "pdftotext", shown, name)
	}
	expect.Lacks(t, "qpdf --check", softsigner.Must(t, "", "qpdf", "--check", write(t, signed)), "WARNING")
}

func TestAccentsThatFollowTheirLettersAreJoined(t *testing.T) {
	signed := signWith(t, document(base()), visible("name", "Dvor\u030ca\u0301k"))
	expect.Contains(t, "pdftotext", shownText(t, signed), "Dvořák")
}

func TestRequesterIsShown(t *testing.T) {
	o := visible()
	o.Requester = "Małgorzata"
	expect.Contains(t, "without a name", shownText(t, signWith(t, document(base()), o)), "Digitally signed by Małgorzata\nCertificate: ")

	o.Fields["name"] = "The Board"
	expect.Contains(t, "with a name", shownText(t, signWith(t, document(base()), o)), "by The Board\nRequested by Małgorzata")
}

// The text has more characters than one embedded font holds, and one that only the built-in font has.
func TestOwnFontSpellsJapanese(t *testing.T) {
	var many []rune
	for r := '一'; len(many) < 150; r++ {
		many = append(many, r)
	}

	plain := document(base())
	shownText(t, plain) // skips the test in a tier without programs of others
	signed := signWith(t, plain, attached(visible("name", "山﨑 \ufa19子 Łukasz", "reason", string(many)), "font", read(t, japaneseFont)))

	shown := strings.ReplaceAll(shownText(t, signed), "\n", "")
	expect.Contains(t, "pdftotext", shown, "山﨑 \ufa19子 Łukasz")
	expect.Contains(t, "pdftotext", shown, string(many))
	if added := len(signed) - len(plain); added > 300<<10 {
		t.Errorf("the signature added %d bytes, want only the characters that are used", added)
	}
}

// A viewer clips at the box, so text that does not fit would touch its edge.
func TestTextFitsItsBox(t *testing.T) {
	text := "Ẫ " + strings.Repeat("Wide words WWW jump ", 12) + "end"
	for _, box := range []image.Rectangle{image.Rect(50, 50, 250, 100), image.Rect(50, 50, 110, 250), image.Rect(50, 50, 500, 70)} {
		rect := fmt.Sprintf("%d,%d,%d,%d", box.Min.X, box.Min.Y, box.Max.X, box.Max.Y)
		signed := signWith(t, document(base()), visible("rect", rect, "text", text))
		expect.Equal(t, rect+": words", strings.Count(shownText(t, signed), "jump"), 12)

		page := drawn(t, signed)
		var ink image.Rectangle
		for y := 1; y < 400; y++ {
			for x := range 595 {
				if colourAt(page, x, y) != "rgb" {
					ink = ink.Union(image.Rect(x, y-1, x+1, y))
				}
			}
		}
		if !ink.In(box.Inset(1)) || ink.Dx() < box.Dx()/2 || ink.Dy() < box.Dy()/2 {
			t.Errorf("the text covers %v, want most of %v and not its edge", ink, box)
		}
	}
}

// greenPage returns a document whose first page is green, with more entries in its catalog.
func greenPage(catalog string) []byte {
	xmp := `<x xmlns:id="http://www.aiim.org/pdfa/ns/id/"><id:part>1</id:part></x>`
	return document(with(map[int]string{
		1: "<</Type /Catalog /Pages 2 0 R " + catalog + ">>",
		4: stream("", "0 1 0 rg 0 0 595 842 re f"),
		9: stream("/Type /Metadata /Subtype /XML", xmp),
	}))
}

func TestPageShowsThroughAPicture(t *testing.T) {
	for kind, catalog := range map[string]string{"PDF": "", "PDF/A": "/Metadata 9 0 R"} {
		signed := signWith(t, greenPage(catalog), attached(visible("text", ""), "picture", asPNG(t, logo())))
		page := drawn(t, signed)
		got := []string{colourAt(page, 100, 100), colourAt(page, 200, 100), colourAt(page, 300, 100)}
		expect.Equal(t, kind+": colours", strings.Join(got, " "), "r g b")
		expect.Equal(t, kind+": has a soft mask", bytes.Contains(signed, []byte("/SMask")), catalog == "")
	}
}

func TestPhotographIsUprightAndWithoutItsMetadata(t *testing.T) {
	var plain bytes.Buffer
	if err := jpeg.Encode(&plain, logo(), nil); err != nil {
		t.Fatal(err)
	}

	// Orientation 6: the first column is the top.
	exif := "Exif\x00\x00MM\x00\x2a\x00\x00\x00\x08\x00\x01\x01\x12\x00\x03\x00\x00\x00\x01\x00\x06\x00\x00\x00\x00\x00\x00taken at home"
	photograph := append([]byte("\xff\xd8\xff\xe1\x00"), byte(len(exif)+2))
	photograph = append(append(photograph, exif...), plain.Bytes()[2:]...)

	signed := signWith(t, document(base()), attached(visible("text", ""), "picture", photograph))
	page := drawn(t, signed)
	expect.Equal(t, "the top", colourAt(page, 200, 135), "r")
	expect.Equal(t, "the bottom", colourAt(page, 200, 65), "b")
	expect.Lacks(t, "the signed document", string(signed), "taken at home")
}

// Approvers derive the statement again, also of an encrypted document.
func TestPrepareIsRepeatable(t *testing.T) {
	o := attached(visible("name", "Łukasz", "reason", "Approved"), "picture", asPNG(t, logo()))
	o.Now = time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	plain := document(base())
	for kind, b := range map[string][]byte{"plain": plain, "AES": qpdf(t, plain, "--encrypt", "", "owner", "256", "--")} {
		digests := map[string]bool{}
		for range 3 {
			p, err := pdf.Format{}.Prepare(open(t, b), o)
			if err != nil {
				t.Fatal(err)
			}
			digests[string(p.Statement().Digest)] = true
		}
		expect.Equal(t, kind+": different digests", len(digests), 1)
		expect.Contains(t, kind+": pdftotext", shownText(t, signWith(t, b, o)), "Łukasz")
	}
}

func TestRefusedLooks(t *testing.T) {
	picture := asPNG(t, logo())
	for want, o := range map[string]formats.Options{
		"needs shaping":                   visible("name", "محمد"),
		"invisible character U+202E":      visible("name", "a\u202eb"),
		"not in UTF-8":                    visible("name", "M\xfcller"),
		"limited to 2000 characters":      visible("text", strings.Repeat("a ", 1001)),
		"but no \"sound\"":                attached(visible(), "sound", picture),
		"the file is empty":               attached(visible(), "font", nil),
		"not a TrueType or OpenType":      attached(visible(), "font", picture),
		"neither a PNG nor a JPEG":        attached(visible(), "picture", []byte("GIF89a")),
		"the picture cannot be used: png": attached(visible(), "picture", picture[:len(picture)/2]),
		"2001 × 2000 pixels":              attached(visible(), "picture", asPNG(t, image.NewGray(image.Rect(0, 0, 2001, 2000)))),
		"larger than 4 MiB":               attached(visible(), "picture", make([]byte, pdf.MaxPicture+1)),
		"give its position with rect":     attached(formats.Options{}, "picture", picture),
		"PDF/A-1, which has room":         {Reserve: 70_000},
	} {
		_, err := pdf.Format{}.Prepare(open(t, greenPage("/Metadata 9 0 R")), o)
		expect.ErrorIs(t, "Prepare", err, formats.ErrUnsupported)
		expect.Error(t, "Prepare", err, want)
	}
}

func TestHelpNamesEveryField(t *testing.T) {
	_, allowed, _ := strings.Cut(prepare(t, document(base()), "colour", "red").Error(), "allowed: ")
	for key := range strings.SplitSeq(allowed, ", ") {
		expect.Contains(t, "OptionsHelp", pdf.OptionsHelp(), "  "+key+"=")
	}
}
