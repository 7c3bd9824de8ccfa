package jar_test

import (
	"archive/zip"
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"chancery/formats"
	"chancery/formats/jar"
	"chancery/test/fake/softsigner"
	"chancery/test/kit/expect"
	"chancery/test/kit/tier"
)

func init() { os.Setenv("LC_ALL", "C.UTF-8") } // Java reads names of files by it; a bare system has none

// within packs files as they are: Spring Boot's loader reads libraries in place, application servers those of a WAR in an EAR.
func within(t testing.TB, comment string, files ...string) string {
	t.Helper()

	var b bytes.Buffer
	w := zip.NewWriter(&b)
	for i := 0; i < len(files); i += 2 {
		content := []byte(files[i+1])

		// As the programs that build such archives do, without a data descriptor: Java 21 reads none after a file that is not
		// compressed.
		part, err := w.CreateRaw(&zip.FileHeader{
			Name: files[i], Method: zip.Store, CRC32: crc32.ChecksumIEEE(content), CompressedSize64: uint64(len(content)),
			UncompressedSize64: uint64(len(content)),
		})
		if err == nil {
			_, err = part.Write(content)
		}
		if err != nil {
			t.Fatal(err)
		}
	}

	if err := errors.Join(w.SetComment(comment), w.Close()); err != nil {
		t.Fatal(err)
	}

	return b.String()
}

// Archives in an archive are files like others: jarsigner signs and verifies them, and so do we, each what the other made.
func TestArchivesWithin(t *testing.T) {
	s := softsigner.New(t, "P-256")
	store, keys := trust(t, s), filepath.Join(t.TempDir(), "key.p12")
	softsigner.Must(t, "", "openssl", "pkcs12", "-export", "-in", s.CertificateFile(t), "-inkey", s.KeyFile(t),
		"-name", "key", "-passout", "pass:changeit", "-out", keys)

	const manifest = "Manifest-Version: 1.0\r\n\r\n"
	lib := within(t, "a library", "META-INF/MANIFEST.MF", manifest, "a.txt", "a")
	war := within(t, "", "META-INF/MANIFEST.MF", manifest, "WEB-INF/lib/a.jar", lib, "WEB-INF/lib/b.jar", lib)
	for name, b := range map[string]string{
		"spring.jar":   within(t, "", "META-INF/MANIFEST.MF", manifest, "BOOT-INF/lib/a.jar", lib, "BOOT-INF/lib/b.jar", lib),
		"shop.war":     war,
		"shop.ear":     within(t, "with a comment", "META-INF/MANIFEST.MF", manifest, "shop.war", war),
		"letters.jar":  within(t, "", "letter.docx", lib, "data.zip", lib),
		"only-one.jar": within(t, "", "lib.jar", lib),
	} {
		plain := filepath.Join(t.TempDir(), name)
		if err := os.WriteFile(plain, []byte(b), 0o600); err != nil {
			t.Fatal(err)
		}

		ours, theirs := plain+".ours", plain+".theirs"
		s.Sign(t, jar.JAR, plain, ours, formats.Options{}, true)
		if out, err := jarsigner(t, store, ours); err != nil || !strings.Contains(out, "jar verified.") {
			t.Errorf("jarsigner on %s = %v, want the archive verified:\n%s", name, err, out)
		}

		softsigner.Must(t, "", "jarsigner", quick, "-keystore", keys, "-storepass", "changeit", "-signedjar", theirs, plain, "key")
		for _, signed := range []string{ours, theirs} {
			if signers, err := signatures(t, signed); err != nil || len(signers) != 1 {
				t.Errorf("the signatures of %s = %+v, %v; want one", signed, signers, err)
			}
		}

		changed := bytes.Replace(must(os.ReadFile(ours)), []byte("a.txta"), []byte("a.txtb"), 1)
		if _, err := signatures(t, write(t, changed)); err == nil {
			t.Errorf("%s: a change in an archive within is not noticed", name)
		}
	}
}

// A program before the archive, as Spring Boot's "executable" puts there, would run without being signed.
func TestProgramBefore(t *testing.T) {
	const script = "#!/bin/sh\nexec java -jar \"$0\"\n"
	archive := within(t, "", "META-INF/MANIFEST.MF", "Manifest-Version: 1.0\r\n\r\n")
	end := len(archive) - 22
	shifted := []byte(script + archive) // with offsets from the file's beginning, as zip -A writes them
	at := len(script) + int(le.Uint32([]byte(archive[end+16:])))
	le.PutUint32(shifted[len(script)+end+16:], uint32(at))
	le.PutUint32(shifted[at+42:], uint32(len(script)))

	for _, b := range [][]byte{[]byte(script + archive), shifted} {
		err := prepare(t, write(t, b), formats.Options{})
		expect.ErrorIs(t, "Prepare", err, formats.ErrMalformed)
		expect.Error(t, "Prepare", err, fmt.Sprintf("%d bytes precede the archive", len(script)))
	}
}

// A file that was signed and is missing is reported, as by jarsigner: the signature stays valid, and Java runs what is left.
func TestRemovedFile(t *testing.T) {
	tier.Real(t)

	s := softsigner.New(t, "P-256")
	path := filepath.Join(t.TempDir(), "signed.jar")
	s.Sign(t, jar.JAR, write(t, pack(t, "META-INF/MANIFEST.MF", "Manifest-Version: 1.0\r\n\r\nName: org/example/\r\nSealed: true\r\n\r\n",
		"a.txt", "a", "b.txt", "b")), path, formats.Options{}, false)

	notes := func(b []byte) []string {
		f, err := os.Open(write(t, b))
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()

		found, err := jar.JAR.Signatures(f, nil)
		if err != nil {
			t.Fatalf("Signatures: %v", err)
		}
		if len(found) != 1 {
			t.Fatalf("Signatures: got %d signatures, want 1: %+v", len(found), found)
		}
		if found[0].Err != nil {
			t.Errorf("Signatures: Err is %+v, want none", found[0].Err)
		}
		if hasNotes := len(found[0].Notes) > 0; hasNotes != (found[0].Change != "") {
			t.Errorf("Signatures: Change is %q beside the notes %q", found[0].Change, found[0].Notes)
		}

		return found[0].Notes
	}

	if n := notes(must(os.ReadFile(path))); len(n) > 0 {
		t.Errorf("a whole archive has the notes %q, want none", n)
	}

	rest := files(t, path)
	for i := 0; i < len(rest); i += 2 {
		if rest[i] == "b.txt" {
			rest = append(rest[:i:i], rest[i+2:]...)
			break
		}
	}

	less := write(t, pack(t, rest...))
	if n := notes(must(os.ReadFile(less))); len(n) != 1 || !strings.Contains(n[0], `"b.txt"`) {
		t.Errorf("without b.txt the notes are %q, want one that names it", n)
	}
	if out, _ := exec.Command("jarsigner", quick, "-verify", "-verbose", less).
		CombinedOutput(); !strings.Contains(string(out), "jar verified") {
		t.Errorf("jarsigner must say jar verified: %s", out)
	}

	signedAgain := filepath.Join(t.TempDir(), "again.jar")
	s.Sign(t, jar.JAR, less, signedAgain, formats.Options{}, false)
	if n := notes(must(os.ReadFile(signedAgain))); len(n) > 0 {
		t.Errorf("signed again without b.txt, the archive has the notes %q, want none", n)
	}

	manifest := slices.Index(rest, "META-INF/MANIFEST.MF") + 1
	rest[manifest], _, _ = strings.Cut(rest[manifest], "Name: b.txt")
	if n := notes(pack(t, rest...)); len(n) != 1 || !strings.Contains(n[0], `"b.txt"`) {
		t.Errorf("without b.txt and its section the notes are %q, want one that names it", n)
	}
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}
