package jar_test

import (
	"archive/zip"
	"bytes"
	"encoding/binary"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"chancery/formats"
	"chancery/formats/jar"
	"chancery/test/fake/softsigner"
)

var le = binary.LittleEndian

// pack makes an archive of files by their names, in order; contents follow names.
func pack(t testing.TB, files ...string) []byte {
	t.Helper()

	var b bytes.Buffer
	w := zip.NewWriter(&b)
	for i := 0; i < len(files); i += 2 {
		part, err := w.Create(files[i])
		if err != nil {
			t.Fatal(err)
		}
		if _, err := part.Write([]byte(files[i+1])); err != nil {
			t.Fatal(err)
		}
	}

	if err := w.Close(); err != nil {
		t.Fatal(err)
	}

	return b.Bytes()
}

func write(t testing.TB, b []byte) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "a.jar")
	if err := os.WriteFile(path, b, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// Archives in which two readers find different files, or too much, are neither signed nor valid.
//
// Threat SIG-09 (signing): ZIP bombs, ambiguous archives. Defence: strict, bounded parsing.
func TestAttack_SIG_09_AmbiguousArchive(t *testing.T) {
	good := pack(t, "META-INF/MANIFEST.MF", "Manifest-Version: 1.0\r\n\r\n", "a.txt", "a", "b.txt", "b")
	directory := bytes.Index(good, []byte("PK\x01\x02"))
	second := directory + 46 + len("META-INF/MANIFEST.MF") // the record of a.txt
	change := func(f func(b []byte) []byte) []byte { return f(bytes.Clone(good)) }
	manifest := func(text string) []byte { return pack(t, "META-INF/MANIFEST.MF", text, "a.txt", "a") }
	for name, b := range map[string][]byte{
		"good":                   good,
		"bomb":                   pack(t, "a", strings.Repeat("\x00", 20<<20)),
		"10⁶ files":              change(func(b []byte) []byte { copy(b[len(b)-14:], "\xff\xff\xff\xff"); return b }),
		"name with ..":           pack(t, "a/../../b", ""),
		"absolute name":          pack(t, "/etc/passwd", ""),
		"name with backslash":    pack(t, `a\b`, ""),
		"name with NUL":          pack(t, "a\x00b", ""),
		"name twice":             pack(t, "a", "1", "a", "2"),
		"manifest in two cases":  pack(t, "META-INF/MANIFEST.MF", "Manifest-Version: 1.0\r\n\r\n", "META-INF/manifest.mf", ""),
		"lower-case folder":      pack(t, "meta-inf/MANIFEST.MF", "Manifest-Version: 1.0\r\n\r\n"),
		"data before":            append([]byte("#!/bin/sh\n"), good...),
		"data behind":            append(bytes.Clone(good), "data"...),
		"two ends":               change(func(b []byte) []byte { le.PutUint16(b[len(b)-2:], 22); return append(b, b[len(b)-22:]...) }),
		"other name before it":   change(func(b []byte) []byte { b[second+46] = 'c'; return b }),
		"other size before it":   change(func(b []byte) []byte { b[second+24] = 2; return b }),
		"two entries, one place": change(func(b []byte) []byte { copy(b[second+46+5+42:], b[second+42:second+46]); return b }),
		"entry that nobody names": change(func(b []byte) []byte {
			end := len(b) - 22
			length := 46 + len("b.txt")
			b = append(b[:end-length], b[end:]...)
			end -= length
			le.PutUint16(b[end+8:], 2)
			le.PutUint16(b[end+10:], 2)
			le.PutUint32(b[end+12:], le.Uint32(b[end+12:])-uint32(length))
			return b
		}),
		"manifest with a name twice":       manifest("Manifest-Version: 1.0\r\n\r\nName: a.txt\r\n\r\nName: a.txt\r\n\r\n"),
		"manifest with an attribute twice": manifest("Manifest-Version: 1.0\r\nmanifest-version: 2.0\r\n\r\n"),
		"manifest with CR":                 manifest("Manifest-Version: 1.0\rName: a.txt\r\n\r\n"),
		"manifest with a false digest":     manifest("Manifest-Version: 1.0\r\n\r\nName: a.txt\r\nSHA-256-Digest: AAAA\r\n\r\n"),
	} {
		t.Run(name, func(t *testing.T) {
			err := prepare(t, write(t, b), formats.Options{})
			refused := errors.Is(err, formats.ErrMalformed) || errors.Is(err, formats.ErrUnsupported) ||
				errors.Is(err, formats.ErrTampered)
			if refused == (name == "good") || !refused && err != nil {
				t.Errorf("Prepare = %v, want the archive refused as malformed, unsupported or changed: %t", err, name != "good")
			}
		})
	}
}

func FuzzArchive(f *testing.F) {
	plain := pack(f, "META-INF/MANIFEST.MF", "Manifest-Version: 1.0\r\n\r\n", "a.txt", "a", "b/", "")
	path := write(f, plain)
	s := softsigner.New(f, "P-256")
	s.Sign(f, jar.JAR, path, path+".signed", formats.Options{}, false)
	signed, err := os.ReadFile(path + ".signed")
	if err != nil {
		f.Fatal(err)
	}

	f.Add(plain)
	f.Add(signed)

	f.Fuzz(func(t *testing.T, b []byte) {
		if err := os.WriteFile(path, b, 0o600); err != nil {
			t.Fatal(err)
		}

		_, _ = signatures(t, path)
		if prepare(t, path, formats.Options{}) != nil {
			return
		}

		s.Sign(t, jar.JAR, path, path+".signed", formats.Options{}, false)
		if _, err := signatures(t, path+".signed"); err != nil {
			t.Errorf("signed archive: %v", err)
		}
	})
}
