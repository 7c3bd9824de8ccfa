package openpgp_test

import (
	"bytes"
	"crypto/md5"
	"crypto/sha1"
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"chancery/formats"
	"chancery/formats/openpgp"
	"chancery/test/kit/expect"
)

// upload is a folder with a source package and the files that describe it.
type upload string

func (u upload) path(name string) string { return filepath.Join(string(u), name) }

func (u upload) put(t *testing.T, name string, content []byte) {
	t.Helper()
	if err := os.WriteFile(u.path(name), content, 0o600); err != nil {
		t.Fatal(err)
	}
}

func (u upload) get(t *testing.T, name string) []byte {
	t.Helper()
	content, err := os.ReadFile(u.path(name))
	if err != nil {
		t.Fatal(err)
	}
	return content
}

// describe writes a control file that lists files. md5Field and columns are what differs between the kinds.
func (u upload) describe(t *testing.T, name, format, md5Field, columns string, files ...string) {
	t.Helper()

	var byMD5, bySHA1, bySHA256 string
	for _, file := range files {
		content := u.get(t, file)
		byMD5 += fmt.Sprintf(" %x %d %s%s\n", md5.Sum(content), len(content), columns, file)
		bySHA1 += fmt.Sprintf(" %x %d %s\n", sha1.Sum(content), len(content), file)
		bySHA256 += fmt.Sprintf(" %x %d %s\n", sha256.Sum256(content), len(content), file)
	}
	u.put(t, name, fmt.Appendf(nil, "Format: %s\nSource: hello\nVersion: 1\nChecksums-Sha1:\n%sChecksums-Sha256:\n%s%s:\n%s",
		format, bySHA1, bySHA256, md5Field, byMD5))
}

func newUpload(t *testing.T) upload {
	u := upload(t.TempDir())
	u.put(t, "hello_1.tar.gz", []byte("sources"))
	u.describe(t, "hello_1.dsc", "1.0", "Files", "", "hello_1.tar.gz")
	u.describe(t, "hello_1.buildinfo", "1.0", "Checksums-Md5", "", "hello_1.dsc")
	u.describe(t, "hello_1.changes", "1.8", "Files", "misc optional ", "hello_1.dsc", "hello_1.tar.gz", "hello_1.buildinfo")
	return u
}

func TestDscverifyAcceptsAnUpload(t *testing.T) {
	each(t, func(t *testing.T, s *signer) {
		u := newUpload(t)
		all := []openpgp.Control{openpgp.DSC, openpgp.BuildInfo, openpgp.Changes}
		for _, format := range all {
			name := "hello_1." + format.Name()
			refreshed, err := openpgp.RefreshChanges(u.path(name))
			expect.Outcome(t, "RefreshChanges", err, "")
			u.put(t, name, refreshed)
			u.put(t, name, signFile(t, s, format, u.path(name), formats.Options{}))
			verified(t, s, format, u.path(name), nil)
		}

		again, err := openpgp.RefreshChanges(u.path("hello_1.changes"))
		expect.Outcome(t, "RefreshChanges", err, "")
		expect.Equal(t, "a .changes that is up to date", again, u.get(t, "hello_1.changes"))

		t.Setenv("GNUPGHOME", t.TempDir())
		out, err := foreign(t, "gnupg", "gpg", "--batch", "-o", u.path("key.gpg"), "--dearmor", write(t, "key.asc", s.certificate))
		must(t, out, err)
		dscverify := func(name string) (string, error) {
			return foreign(t, "devscripts", "dscverify", "--no-conf", "--no-default-keyrings", "--keyring", u.path("key.gpg"), u.path(name))
		}

		for _, format := range all {
			name := "hello_1." + format.Name()
			out, err := dscverify(name)
			expect.Contains(t, "dscverify "+name, must(t, out, err), "All files validated successfully")
		}
		for _, format := range all {
			name := "hello_1." + format.Name()
			u.put(t, name, bytes.Replace(u.get(t, name), []byte("Version: 1"), []byte("Version: 2"), 1))
			out, _ := dscverify(name)
			expect.Contains(t, "dscverify on a changed "+name, out, "failed signature check")
			tampered(t, format, u.path(name), nil)
		}
	})
}

func TestChangesMustMatchTheFilesBesideIt(t *testing.T) {
	u := newUpload(t)
	prepare := func(f *os.File) error {
		_, err := openpgp.Changes.Prepare(f, formats.Options{})
		return err
	}

	u.put(t, "hello_1.dsc", []byte("signed"))
	expect.Error(t, "with another .dsc", prepare(open(t, u.path("hello_1.changes"))), `"hello_1.dsc" beside it does not have`)

	u.put(t, "hello_1.tar.gz", []byte("SOURCES"))
	refreshed, err := openpgp.RefreshChanges(u.path("hello_1.changes"))
	expect.Outcome(t, "RefreshChanges", err, "")
	u.put(t, "hello_1.changes", refreshed)
	expect.Error(t, "with other sources", prepare(open(t, u.path("hello_1.changes"))), "build the package again")

	expect.Outcome(t, "without the files", prepare(open(t, write(t, "hello_1.changes", refreshed))), "")
	expect.Error(t, "with a path", prepare(open(t, write(t, "a.changes", []byte("Files:\n 00 1 ../other\n")))), "a file's name")

	// A file that is not where its name says, as an upload is, has no files beside it.
	moved := open(t, u.path("hello_1.changes"))
	expect.Outcome(t, "Rename", os.Rename(moved.Name(), u.path("spooled")), "")
	expect.Outcome(t, "as an upload", prepare(moved), "")
}

func FuzzChanges(f *testing.F) {
	f.Add([]byte("Format: 1.8\nSource: hello\nFiles:\n 00 1 misc optional hello_1.dsc\n"))
	fuzzFile(f, openpgp.Changes)
}
