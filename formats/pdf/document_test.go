package pdf_test

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"chancery/formats"
	"chancery/formats/pdf"
	"chancery/test/fake/softsigner"
)

// now is the time that signatures claim; they are made in the certificates' time.
var now = time.Now()

// base returns the objects of a document with two pages. The second page is rotated, and its annotations are an indirect
// object.
func base() map[int]string {
	return map[int]string{
		1: "<</Type /Catalog /Pages 2 0 R>>",
		2: "<</Type /Pages /Kids [3 0 R 6 0 R] /Count 2 /MediaBox [0 0 595 842]>>",
		3: "<</Type /Page /Parent 2 0 R /Contents 4 0 R /Resources <</Font <</F 5 0 R>>>>>>",
		4: stream("", "BT /F 24 Tf 72 700 Td (The price is 100) Tj ET"),
		5: "<</Type /Font /Subtype /Type1 /BaseFont /Helvetica>>",
		6: "<</Type /Page /Parent 2 0 R /Contents 4 0 R /Rotate 90 /Resources <</Font <</F 5 0 R>>>> /Annots 7 0 R>>",
		7: "[]",
		8: "<</Title (A \\(small\\) document)>>",
	}
}

func stream(entries, data string) string {
	return fmt.Sprintf("<<%s /Length %d>>\nstream\n%s\nendstream", entries, len(data), data)
}

// document writes a file with a classic cross-reference table.
func document(objects map[int]string) []byte {
	return save([]byte("%PDF-1.7\n%\xe2\xe3\xcf\xd3\n"), objects, "/Root 1 0 R /Info 8 0 R /ID [<00> <00>]")
}

// save appends objects to a file. An empty one is deleted.
func save(file []byte, objects map[int]string, trailer string) []byte {
	b := bytes.NewBuffer(bytes.Clone(file))
	table := "0 1\n0000000000 65535 f \n"
	top := 0
	for num := range 200 {
		o, ok := objects[num]
		if !ok {
			continue
		}

		top = num
		if o == "" {
			table += fmt.Sprintf("%d 1\n0000000000 00001 f \n", num)
			continue
		}

		table += fmt.Sprintf("%d 1\n%010d 00000 n \n", num, b.Len())
		fmt.Fprintf(b, "%d 0 obj\n%s\nendobj\n", num, o)
	}

	at := b.Len()
	fmt.Fprintf(b, "xref\n%strailer\n<<%s /Size %d>>\nstartxref\n%d\n%%%%EOF\n", table, trailer, max(number(file, "/Size"), top+1), at)
	return b.Bytes()
}

// resave changes objects of a file in an update of its own.
func resave(file []byte, objects map[int]string) []byte {
	return save(file, objects, fmt.Sprintf("/Root 1 0 R /Info 8 0 R /ID [<00> <00>] /Prev %d", number(file, "startxref")))
}

// number returns the number after the last occurrence of a word; 0 if there is none.
func number(file []byte, word string) (n int) {
	if i := bytes.LastIndex(file, []byte(word)); i >= 0 {
		_, _ = fmt.Sscan(string(file[i+len(word):min(len(file), i+30)]), &n)
	}
	return n
}

func write(t testing.TB, b []byte) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "a.pdf")
	if err := os.WriteFile(path, b, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func read(t testing.TB, path string) []byte {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func open(t testing.TB, b []byte) *os.File {
	t.Helper()
	f, err := os.Open(write(t, b))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { f.Close() })
	return f
}

// sign signs a file with fields given as "key", "value", …
func sign(t testing.TB, s *softsigner.Signer, b []byte, fields ...string) []byte {
	t.Helper()
	out := filepath.Join(t.TempDir(), "signed.pdf")
	s.Sign(t, pdf.Format{}, write(t, b), out, formats.Options{Now: now, Fields: pairs(fields)}, false)
	return read(t, out)
}

func pairs(all []string) map[string]string {
	m := map[string]string{}
	for i := 0; i < len(all); i += 2 {
		m[all[i]] = all[i+1]
	}
	return m
}

func prepare(t testing.TB, b []byte, fields ...string) error {
	t.Helper()
	_, err := pdf.Format{}.Prepare(open(t, b), formats.Options{Fields: pairs(fields)})
	return err
}

func signatures(t testing.TB, b []byte) ([]formats.Signature, error) {
	t.Helper()
	return pdf.Format{}.Signatures(open(t, b), nil)
}

// valid fails unless a file has n valid signatures; it gives all notes.
func valid(t testing.TB, b []byte, n int) string {
	t.Helper()

	all, err := signatures(t, b)
	if err != nil {
		t.Fatal(err)
	}
	if len(all) != n {
		t.Errorf("%d signatures are found, not %d", len(all), n)
	}

	var notes []string
	for i, s := range all {
		if s.Err != nil {
			t.Errorf("signature %d: %v", i, s.Err)
		}
		notes = append(notes, s.Notes...)
	}

	return strings.Join(notes, "\n")
}

// qpdf turns a file into another form.
func qpdf(t testing.TB, b []byte, args ...string) []byte {
	t.Helper()
	out := filepath.Join(t.TempDir(), "out.pdf")
	softsigner.Must(t, "", "qpdf", append(args, write(t, b), out)...)
	return read(t, out)
}
