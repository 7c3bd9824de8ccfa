package compound_test

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"testing"

	"chancery/formats/authenticode/compound"
)

func open(t testing.TB, b []byte) *compound.File {
	t.Helper()
	f, err := compound.Open(bytes.NewReader(b), int64(len(b)))
	if err != nil {
		t.Fatal(err)
	}
	return f
}

// list describes a storage's content.
func list(t testing.TB, e *compound.Entry, path string, all map[string]string) map[string]string {
	t.Helper()

	all[path] = fmt.Sprintf("%x %x %x", e.Class(), e.State(), e.Times())
	for _, c := range e.Children {
		name := path + "/" + c.Name()
		if !c.IsStream() {
			list(t, c, name, all)
			continue
		}

		b, err := io.ReadAll(c.Open())
		if err != nil || int64(len(b)) != c.Size() {
			t.Fatalf("the stream %s has %d bytes, %v; want %d", name, len(b), err, c.Size())
		}
		all[name] = string(b)
	}

	return all
}

// What is written is read again, in all sizes where the layout changes: small sectors, whole ones,
// and a table of tables from 7 MB on.
func TestWrite(t *testing.T) {
	b, err := os.ReadFile("../testdata/hello.msi")
	if err != nil {
		t.Fatal(err)
	}

	f := open(t, b)
	for i, size := range []int{0, 1, 63, 64, 65, 4095, 4096, 4097, 8 << 20} {
		e, err := compound.NewStream(fmt.Sprintf("Stream %d", i), bytes.Repeat([]byte{byte(i), 1, 2}, size)[:size])
		if err != nil {
			t.Fatal(err)
		}

		f.Root.Children = append(f.Root.Children, e)
		var out bytes.Buffer
		if err := f.Write(&out); err != nil {
			t.Fatal(err)
		}

		want, got := list(t, f.Root, "", map[string]string{}), list(t, open(t, out.Bytes()).Root, "", map[string]string{})
		if len(want) != len(got) {
			t.Errorf("%d bytes: %d entries, want %d", size, len(got), len(want))
		}

		for name := range want {
			if want[name] != got[name] {
				t.Errorf("%d bytes: %q differs", size, name)
			}
		}
	}
}

func FuzzOpen(f *testing.F) {
	b, err := os.ReadFile("../testdata/hello.msi")
	if err != nil {
		f.Fatal(err)
	}

	f.Add(b)
	f.Fuzz(func(t *testing.T, b []byte) {
		file, err := compound.Open(bytes.NewReader(b), int64(len(b)))
		if err != nil {
			return
		}
		var out bytes.Buffer
		if err := file.Write(&out); err != nil {
			t.Fatal(err)
		}
		open(t, out.Bytes())
	})
}
