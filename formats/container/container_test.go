package container_test

import (
	"archive/zip"
	"bytes"
	"compress/flate"
	"encoding/xml"
	"io"
	"io/fs"
	"regexp"
	"strings"
	"testing"

	"chancery/formats/container"
	"chancery/test/fake/packages"
	"chancery/test/kit/expect"
)

var (
	program = packages.File{Name: "bin/my%20program.exe", Content: "MZ old"}
	readme  = packages.File{Name: "readme.txt", Content: "hello"}
	// newProgram has several blocks of an MSIX block map.
	newProgram = packages.File{Name: program.Name, Content: strings.Repeat("MZ new ", 20_000)}
)

func open(t testing.TB, name string, content []byte) *container.Package {
	t.Helper()

	f := packages.Open(t, name, content)
	expect.Equal(t, "Is("+name+")", container.Is(f), true)
	p, err := container.Open(f)
	if err != nil {
		t.Fatalf("Open(%s): %v", name, err)
	}
	return p
}

func replacement(t testing.TB) map[string]string {
	return map[string]string{program.Name: packages.Open(t, "new", []byte(newProgram.Content)).Name()}
}

func TestRewriteReplacesThePayload(t *testing.T) {
	for name, build := range map[string]func(files ...packages.File) []byte{
		"a.ZIP":   func(files ...packages.File) []byte { return packages.ZIP(t, files...) },
		"a.nupkg": func(files ...packages.File) []byte { return packages.NuGet(t, files...) },
		"a.msix":  func(files ...packages.File) []byte { return packages.MSIX(t, "CN=Test", files...) },
	} {
		p := open(t, name, build(program, readme))
		expect.Equal(t, "Names of "+name, p.Names(), []string{program.Name, readme.Name})

		var first, second, extracted bytes.Buffer
		expect.Outcome(t, "Rewrite", p.Rewrite(&first, replacement(t), false), "")
		expect.Outcome(t, "Rewrite", p.Rewrite(&second, replacement(t), false), "")
		expect.Equal(t, "a second "+name, second.Bytes(), first.Bytes())

		expect.Outcome(t, "Extract", open(t, name, first.Bytes()).Extract(program.Name, &extracted), "")
		expect.Equal(t, "the program in "+name, extracted.String(), newProgram.Content)
		expect.Equal(t, "the files of "+name, withoutPackedSizes(t, first.Bytes()), withoutPackedSizes(t, build(newProgram, readme)))
	}
}

// withoutPackedSizes returns the files of a package without what its block map says about compression.
func withoutPackedSizes(t testing.TB, archive []byte) []packages.File {
	files := packages.Files(t, archive)
	for i := range files {
		files[i].Content = regexp.MustCompile(` Size="\d+"/>`).ReplaceAllString(files[i].Content, "/>")
	}
	return files
}

func TestEachBlockOfAnMSIXUnpacksAlone(t *testing.T) {
	var b bytes.Buffer
	expect.Outcome(t, "Rewrite", open(t, "a.appx", packages.MSIX(t, "CN=Test", program)).Rewrite(&b, replacement(t), false), "")

	z, err := zip.NewReader(bytes.NewReader(b.Bytes()), int64(b.Len()))
	if err != nil {
		t.Fatal(err)
	}
	text, err := fs.ReadFile(z, "AppxBlockMap.xml")
	expect.Outcome(t, "reading the block map", err, "")
	var blockMap struct {
		File []struct {
			LfhSize int `xml:",attr"`
			Block   []struct {
				Size int `xml:",attr"`
			}
		}
	}
	if err := xml.Unmarshal(text, &blockMap); err != nil {
		t.Fatal(err)
	}

	var unpacked []byte
	at := blockMap.File[0].LfhSize
	for _, block := range blockMap.File[0].Block {
		content, _ := io.ReadAll(flate.NewReader(bytes.NewReader(b.Bytes()[at:][:block.Size]))) // the stream has no end
		unpacked = append(unpacked, content...)
		at += block.Size
	}
	expect.Equal(t, "the blocks", string(unpacked), newProgram.Content)
	expect.Equal(t, "the packed size", int(z.File[0].CompressedSize64), at-blockMap.File[0].LfhSize+2)
}

func TestSignatureGoesOnlyOnRequest(t *testing.T) {
	for name, signed := range map[string][]byte{
		"a.nupkg": packages.NuGet(t, program, packages.File{Name: ".signature.p7s", Content: "theirs"}),
		"a.msix":  packages.MSIX(t, "CN=Test", program, packages.File{Name: "AppxSignature.p7x", Content: "theirs"}),
	} {
		p := open(t, name, signed)
		expect.Equal(t, "Names of "+name, p.Names(), []string{program.Name})

		var b bytes.Buffer
		expect.ErrorIs(t, "Rewrite", p.Rewrite(&b, replacement(t), false), container.ErrSigned)
		expect.Outcome(t, "Rewrite", p.Rewrite(&b, replacement(t), true), "")
		expect.Equal(t, "the files of "+name, len(packages.Files(t, b.Bytes())), len(packages.Files(t, signed))-1)
	}
}

func TestOnlyThePayloadIsOffered(t *testing.T) {
	var b bytes.Buffer
	w := zip.NewWriter(&b)
	link := &zip.FileHeader{Name: "link.exe"}
	link.SetMode(fs.ModeSymlink | 0o777)
	for _, h := range []*zip.FileHeader{link, {Name: "folder/"}, {Name: "file"}} {
		_, err := w.CreateHeader(h)
		expect.Outcome(t, "CreateHeader", err, "")
	}
	expect.Outcome(t, "Close", w.Close(), "")

	p := open(t, "a.zip", b.Bytes())
	expect.Equal(t, "Names", p.Names(), []string{"file"})
	expect.Error(t, "Extract", p.Extract("link.exe", io.Discard), "no file")
	expect.Error(t, "Rewrite", p.Rewrite(io.Discard, map[string]string{"other": "path"}, false), "no file")
	expect.Equal(t, "Is(a.jar)", container.Is(packages.Open(t, "a.jar", b.Bytes())), false)
	expect.Equal(t, "Is(text)", container.Is(packages.Open(t, "a.zip", []byte("text"))), false)
}
