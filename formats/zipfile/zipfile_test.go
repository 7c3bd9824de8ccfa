package zipfile_test

import (
	"archive/zip"
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"chancery/formats/zipfile"
	"chancery/test/fake/packages"
	"chancery/test/kit/expect"
	"chancery/test/kit/tier"
)

var le = binary.LittleEndian

var hello = packages.File{Name: "hello.txt", Content: "hello"}

// rewrite copies an archive after a new first file, if there is one.
func rewrite(t testing.TB, a *zipfile.Archive, w io.Writer, first string) {
	t.Helper()

	z := a.NewWriter(w)
	if first != "" {
		content, err := zipfile.NewContent(zipfile.Bytes([]byte(first)), zipfile.PackerFor(zipfile.Store))
		expect.Outcome(t, "NewContent", err, "")
		expect.Outcome(t, "Add", z.Add("first", nil, content), "")
	}
	for _, e := range a.Entries {
		expect.Outcome(t, "Copy", z.Copy(e), "")
	}
	expect.Outcome(t, "Close", z.Close(), "")
}

func open(t testing.TB, content []byte) *zipfile.Archive {
	t.Helper()
	a, err := zipfile.Open(packages.Open(t, "a.zip", content))
	if err != nil {
		t.Fatalf("Open: %v", err)
	}
	return a
}

func TestCopyHasTheSameBytes(t *testing.T) {
	wide := packages.MSIX(t, "CN=Test", hello)
	le.PutUint32(wide[len(wide)-18:], 0) // disk numbers are always written as zero

	for name, content := range map[string][]byte{"plain": packages.ZIP(t, hello), "Zip64": wide} {
		var b bytes.Buffer
		rewrite(t, open(t, content), &b, "")
		expect.Equal(t, name, b.Bytes(), content)
	}
}

func TestEntriesMoveInZip64(t *testing.T) {
	content := packages.MSIX(t, "CN=Test", hello)
	var b bytes.Buffer
	rewrite(t, open(t, content), &b, "new")

	want := append([]packages.File{{Name: "first", Content: "new"}}, packages.Files(t, content)...)
	expect.Equal(t, "the files", packages.Files(t, b.Bytes()), want)
}

func TestZip64IsAddedForManyEntries(t *testing.T) {
	tier.Slow(t)

	var plain, more bytes.Buffer
	w := zip.NewWriter(&plain)
	for i := range 65534 {
		_, err := w.CreateRaw(&zip.FileHeader{Name: fmt.Sprint(i)})
		expect.Outcome(t, "CreateRaw", err, "")
	}
	expect.Outcome(t, "Close", w.Close(), "")

	a := open(t, plain.Bytes())
	expect.Equal(t, "Zip64 before", a.IsZip64(), false)
	rewrite(t, a, &more, "new")
	expect.Equal(t, "Zip64 after", open(t, more.Bytes()).IsZip64(), true)
	expect.Equal(t, "the number of files", len(packages.Files(t, more.Bytes())), 65535)
}

// sparse writes a file in which long runs of zeros take no space.
type sparse struct {
	f  *os.File
	at int64
}

var zeros = make([]byte, 1<<20)

func (s *sparse) Write(b []byte) (n int, err error) {
	if len(b) < 4096 || len(b) > len(zeros) || !bytes.Equal(b, zeros[:len(b)]) {
		_, err = s.f.WriteAt(b, s.at)
	}
	s.at += int64(len(b))
	return len(b), err
}

func TestZip64IsAddedBeyond4GiB(t *testing.T) {
	tier.Slow(t)

	create := func() *sparse {
		f, err := os.Create(filepath.Join(t.TempDir(), "large.zip"))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { f.Close() })
		return &sparse{f: f}
	}

	// The second file begins just below 4 GiB, and the new first one pushes it beyond.
	const size = 1<<32 - 1<<20
	before, after := create(), create()
	w := zip.NewWriter(before)
	large, err := w.CreateRaw(&zip.FileHeader{Name: "large", CompressedSize64: size, UncompressedSize64: size})
	expect.Outcome(t, "CreateRaw", err, "")
	for range size / len(zeros) {
		_, err = large.Write(zeros)
		expect.Outcome(t, "Write", err, "")
	}
	small, err := w.Create(hello.Name)
	expect.Outcome(t, "Create", err, "")
	_, err = io.WriteString(small, hello.Content)
	expect.Outcome(t, "Write", err, "")
	expect.Outcome(t, "Close", w.Close(), "")

	a, err := zipfile.Open(before.f)
	if err != nil {
		t.Fatal(err)
	}
	rewrite(t, a, after, string(zeros))

	_, err = zipfile.Open(after.f)
	expect.Outcome(t, "Open", err, "")
	z, err := zip.NewReader(after.f, after.at)
	if err != nil {
		t.Fatal(err)
	}
	content, err := fs.ReadFile(z, hello.Name)
	expect.Outcome(t, "ReadFile", err, "")
	expect.Equal(t, "the last file", string(content), hello.Content)
}

func TestAmbiguousZip64IsRefused(t *testing.T) {
	good := packages.MSIX(t, "CN=Test", hello)
	end, locator, zip64 := len(good)-22, len(good)-42, len(good)-98
	block := bytes.Index(good, []byte(hello.Name+"\x01\x00\x18\x00")) + len(hello.Name)

	for _, c := range []struct {
		name   string
		at     int
		value  uint16
		reason string
	}{
		{"another count in the end record", end + 10, 1, "do not agree"},
		{"locator that points elsewhere", locator + 8, 0, "not where the locator says"},
		{"second disk", locator + 16, 2, "several parts"},
		{"extended end record", zip64 + 4, 50, "has extensions"},
		{"no Zip64 field", block, 2, "missing from its Zip64 field"},
		{"another size than in the descriptor", block + 4, 4, "do not agree on its size"},
		{"data beyond the next file", block + 14, 1, "overlaps"},
	} {
		changed := bytes.Clone(good)
		le.PutUint16(changed[c.at:], c.value)
		_, err := zipfile.Open(packages.Open(t, "a.zip", changed))
		expect.Error(t, c.name, err, c.reason)
	}
}

func TestUnpackStopsAtTheDeclaredSize(t *testing.T) {
	content := packages.ZIP(t, hello)
	directory := bytes.Index(content, []byte("PK\x01\x02"))
	le.PutUint32(content[directory-4:], 2) // in the descriptor
	le.PutUint32(content[directory+24:], 2)

	a := open(t, content)
	var b bytes.Buffer
	expect.Error(t, "Unpack", a.Unpack(a.Entries[0], &b), "does not match the 2 bytes")
	expect.Equal(t, "what was written", b.String(), "he")
}

// raw returns an archive with one entry, whose data are taken as they are.
func raw(t *testing.T, h zip.FileHeader, data string) []byte {
	var b bytes.Buffer
	w := zip.NewWriter(&b)
	h.CompressedSize64 = uint64(len(data))
	part, err := w.CreateRaw(&h)
	expect.Outcome(t, "CreateRaw", err, "")
	_, err = io.WriteString(part, data)
	expect.Outcome(t, "Write", err, "")
	expect.Outcome(t, "Close", w.Close(), "")
	return b.Bytes()
}

func TestNothingHidesAfterADeflateStream(t *testing.T) {
	const empty = "\x03\x00"
	for data, reason := range map[string]string{empty: "", empty + "PK\x03\x04": "data are hidden"} {
		file := raw(t, zip.FileHeader{Name: "name_", Method: zip.Deflate}, data)
		a := open(t, file)
		expect.Outcome(t, "Unpack of a file", a.Unpack(a.Entries[0], io.Discard), reason)

		folder := bytes.ReplaceAll(file, []byte("name_"), []byte("name/"))
		_, err := zipfile.Open(packages.Open(t, "a.zip", folder))
		expect.Outcome(t, "Open with a folder", err, reason)
	}
}

func TestAnEntryHasOneName(t *testing.T) {
	for second, reason := range map[string]string{"a.txt": "", "b.txt": "a second name"} {
		unicodePath := []byte("\x75\x70\x0a\x00\x01CRC." + second)
		_, err := zipfile.Open(packages.Open(t, "a.zip", raw(t, zip.FileHeader{Name: "a.txt", Extra: unicodePath}, "")))
		expect.Outcome(t, "Open", err, reason)
	}
}

func FuzzOpen(f *testing.F) {
	f.Add(packages.ZIP(f, hello, packages.File{Name: "folder/"}))
	f.Add(packages.MSIX(f, "CN=Test", hello))

	f.Fuzz(func(t *testing.T, content []byte) {
		a, err := zipfile.Open(packages.Open(t, "a.zip", content))
		if err != nil {
			return
		}
		for _, e := range a.Entries {
			_, _ = a.Read(e, 1<<20)
		}

		var b bytes.Buffer
		rewrite(t, a, &b, "")
		expect.Equal(t, "the entries of a copy", len(open(t, b.Bytes()).Entries), len(a.Entries))
	})
}
