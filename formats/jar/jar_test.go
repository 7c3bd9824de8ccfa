package jar_test

import (
	"archive/zip"
	"bytes"
	"crypto"
	"crypto/sha1"
	"crypto/x509"
	"encoding/binary"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"chancery/formats"
	"chancery/formats/cms"
	"chancery/formats/jar"
	"chancery/test/fake/softsigner"
	"chancery/test/kit/expect"
)

const longName = "com/example/grüße/a-name-that-is-so-long-that-the-manifest-has-to-go-on-in-the-next-line.txt"

// archive makes a JAR with the JDK's own program.
func archive(t testing.TB) string {
	t.Helper()
	dir := t.TempDir()
	for name, content := range map[string]string{"hello.txt": "hello\n", "empty": "", longName: strings.Repeat("a long text\n", 1000)} {
		path := filepath.Join(dir, "in", name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(content), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	softsigner.Must(t, dir, "jar", quick, "--create", "--file", "hello.jar", "-C", "in", ".")
	return filepath.Join(dir, "hello.jar")
}

// trust makes a key store of Java (JKS, version 2) that trusts the signer and its root; keytool would
// take longer than all the rest.
func trust(t testing.TB, s *softsigner.Signer) string {
	t.Helper()

	b := []byte("\xfe\xed\xfe\xed\x00\x00\x00\x02\x00\x00\x00\x02")
	for i, c := range []*x509.Certificate{s.Root, s.Chain[0]} {
		b = append(b, 0, 0, 0, 2, 0, 1, 'a'+byte(i)) // trusted certificate, its alias
		b = append(binary.BigEndian.AppendUint64(b, 0), "\x00\x05X.509"...)
		b = append(binary.BigEndian.AppendUint32(b, uint32(len(c.Raw))), c.Raw...)
	}

	h := sha1.New()
	for _, c := range "changeit" {
		h.Write([]byte{0, byte(c)})
	}

	h.Write([]byte("Mighty Aphrodite"))
	h.Write(b)
	store := filepath.Join(t.TempDir(), "trust.jks")
	if err := os.WriteFile(store, h.Sum(b), 0o600); err != nil {
		t.Fatal(err)
	}

	return store
}

// quick lets Java start in less time.
const quick = "-J-XX:TieredStopAtLevel=1"

func jarsigner(t testing.TB, store, path string) (string, error) {
	t.Helper()
	return softsigner.Run(t, "", "jarsigner", quick, "-verify", "-strict", "-verbose", "-keystore", store, "-storepass", "changeit", path)
}

func signatures(t testing.TB, path string) ([]*cms.Signer, error) {
	t.Helper()

	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()

	found, err := jar.JAR.Signatures(f, nil)
	var signers []*cms.Signer
	for _, s := range found {
		err = errors.Join(err, s.Err)
		parsed, bad := cms.Parse(s.Value)
		if bad != nil {
			return nil, bad
		}
		signer, bad := parsed.Verify(s.Frame.(*formats.CMS))
		err = errors.Join(err, bad)
		signers = append(signers, signer)
	}

	return signers, err
}

func TestJarsignerVerifies(t *testing.T) {
	plain := archive(t)
	for _, algorithm := range softsigner.Algorithms {
		s := softsigner.New(t, algorithm)
		path := filepath.Join(t.TempDir(), "signed.jar")
		s.Sign(t, jar.JAR, plain, path, formats.Options{}, true)
		store := trust(t, s)
		if out, err := jarsigner(t, store, path); err != nil || !strings.Contains(out, "jar verified.") ||
			strings.Contains(out, "no timestamp") {
			t.Errorf("%s: jarsigner = %v, want the archive verified, with a time-stamp:\n%s", algorithm, err, out)
		}
		if signers, err := signatures(t, path); err != nil || len(signers) != 1 || !signers[0].Certificate.Equal(s.Chain[0]) ||
			len(signers[0].Stamps) != 1 {
			t.Errorf("%s: Signatures = %+v, %v; want ours alone, with one time-stamp", algorithm, signers, err)
		}
		keepsFiles(t, plain, path)

		changed := files(t, path)
		changed[slices.Index(changed, "hello\n")] = "jello\n"
		bad := write(t, pack(t, changed...))
		if out, err := jarsigner(t, store, bad); err == nil {
			t.Errorf("%s: jarsigner accepts a changed archive: %s", algorithm, out)
		}
		if _, err := signatures(t, bad); !errors.Is(err, formats.ErrTampered) {
			t.Errorf("%s: tampered, own reader: %v", algorithm, err)
		}
	}
}

// keepsFiles ensures that entries are the same bytes, packed data included.
func keepsFiles(t *testing.T, before, after string) {
	t.Helper()

	read := func(path string) map[string]string {
		z, err := zip.OpenReader(path)
		if err != nil {
			t.Fatal(err)
		}
		defer z.Close()

		all := map[string]string{}
		for _, f := range z.File {
			r, err := f.OpenRaw()
			if err != nil {
				t.Fatal(err)
			}
			b, err := io.ReadAll(r)
			if err != nil {
				t.Fatal(err)
			}
			all[f.Name] = f.Modified.String() + string(b)
		}

		return all
	}

	old, now := read(before), read(after)
	for name, content := range old {
		if now[name] != content && name != "META-INF/MANIFEST.MF" {
			t.Errorf("signing changed the file %s", name)
		}
	}

	if len(now) != len(old)+2 {
		t.Errorf("%d files, before %d", len(now), len(old))
	}
}

// files returns names and contents of an archive, for [pack].
func files(t testing.TB, path string) []string {
	t.Helper()

	z, err := zip.OpenReader(path)
	if err != nil {
		t.Fatal(err)
	}
	defer z.Close()

	var all []string
	for _, f := range z.File {
		r, err := f.Open()
		if err != nil {
			t.Fatal(err)
		}
		content, err := io.ReadAll(r)
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, f.Name, string(content))
	}

	return all
}

// Signers coexist as long as the manifest serves both.
func TestSeveralSigners(t *testing.T) {
	first, second := softsigner.New(t, "RSA-2048"), softsigner.New(t, "P-256")
	dir := t.TempDir()
	one, two, three := filepath.Join(dir, "1.jar"), filepath.Join(dir, "2.jar"), filepath.Join(dir, "3.jar")
	first.Sign(t, jar.JAR, write(t, pack(t, "a.txt", "a")), one, formats.Options{Fields: map[string]string{"name": "FIRST"}}, false)
	second.Sign(t, jar.JAR, one, two, formats.Options{Fields: map[string]string{"name": "SECOND"}}, false)
	if signers, err := signatures(t, two); err != nil || len(signers) != 2 {
		t.Errorf("two signers: %+v, %v", signers, err)
	}

	taken := formats.Options{Signer: first.Chain[0], Fields: map[string]string{"name": "second"}}
	if err := prepare(t, two, taken); !errors.Is(err, formats.ErrSignedByOther) {
		t.Errorf("Prepare with the name of another signer = %v, want ErrSignedByOther", err)
	}

	first.Sign(t, jar.JAR, two, three, formats.Options{Replace: true}, false)
	if signers, err := signatures(t, three); err != nil || len(signers) != 1 || !signers[0].Certificate.Equal(first.Chain[0]) {
		t.Errorf("both replaced: %+v, %v", signers, err)
	}
	if err := prepare(t, two, formats.Options{Hash: crypto.SHA512}); !errors.Is(err, formats.ErrUnsupported) {
		t.Errorf("another hash would break two signatures: %v", err)
	}
}

// Two keys that both leave the name to the default keep each other's signatures, and replace their own.
func TestDefaultNameOfAnotherSigner(t *testing.T) {
	vendor, own := softsigner.New(t, "P-256"), softsigner.New(t, "P-256")
	path := write(t, pack(t, "a.txt", "a"))
	for _, s := range []*softsigner.Signer{vendor, own, own.Renewed(t)} {
		s.Sign(t, jar.JAR, path, path+".jar", formats.Options{}, false)
		path += ".jar"
	}

	if signers, err := signatures(t, path); err != nil || len(signers) != 2 || !signers[1].Certificate.Equal(vendor.Chain[0]) {
		t.Errorf("Signatures = %+v, %v; want ours and the vendor's", signers, err)
	}
	if out, err := jarsigner(t, trust(t, vendor), path); strings.Count(out, "- Signed by") != 2 {
		t.Errorf("jarsigner = %v, want two signers:\n%s", err, out)
	}
}

// The signature file of another signer is copied, so what a verifier would refuse in it must stop the signing.
func TestDataHiddenInTheSignatureFileOfAnotherSigner(t *testing.T) {
	vendor := softsigner.New(t, "P-256")
	signed := filepath.Join(t.TempDir(), "signed.jar")
	vendor.Sign(t, jar.JAR, write(t, pack(t, "a.txt", "a")), signed, formats.Options{}, false)

	r := must(zip.OpenReader(signed))
	defer r.Close()

	var changed bytes.Buffer
	w := zip.NewWriter(&changed)
	for _, f := range r.File {
		header := f.FileHeader
		packed := must(io.ReadAll(must(f.OpenRaw())))
		if strings.HasSuffix(f.Name, ".SF") {
			packed = append(packed, "PK"...)
			header.CompressedSize64 = uint64(len(packed))
		}
		must(must(w.CreateRaw(&header)).Write(packed))
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}

	expect.Error(t, "Prepare", prepare(t, write(t, changed.Bytes()), formats.Options{}), "data are hidden")
}

func TestDamagedSignatureFileOfAnotherSigner(t *testing.T) {
	vendor := softsigner.New(t, "P-256")
	signed := filepath.Join(t.TempDir(), "signed.jar")
	vendor.Sign(t, jar.JAR, write(t, pack(t, "a.txt", "a")), signed, formats.Options{}, false)

	r := must(zip.OpenReader(signed))
	defer r.Close()

	var files []string
	for _, f := range r.File {
		content := string(must(io.ReadAll(must(f.Open()))))
		if strings.HasSuffix(f.Name, ".SF") {
			content += "\x00"
		}
		files = append(files, f.Name, content)
	}

	damaged := write(t, pack(t, files...))
	expect.Error(t, "Prepare", prepare(t, damaged, formats.Options{}), "SIGNER.SF")
	expect.Outcome(t, "Prepare, replacing it", prepare(t, damaged, formats.Options{Replace: true}), "")
}

func prepare(t testing.TB, path string, o formats.Options) error {
	t.Helper()
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	_, err = jar.JAR.Prepare(f, o)
	return err
}

// Manifests from sloppy programs are normalized.
func TestManifest(t *testing.T) {
	s := softsigner.New(t, "P-256")
	out := filepath.Join(t.TempDir(), "signed.jar")
	for _, text := range []string{
		"Manifest-Version: 1.0\n", "Manifest-Version: 1.0\r\n\r\n\r\nName: a.txt\r\nX: y\r\n", "Manifest-Version: 1.0\n\n\n\n",
	} {
		s.Sign(t, jar.JAR, write(t, pack(t, "META-INF/MANIFEST.MF", text, "a.txt", "a", "b.txt", "b")), out, formats.Options{}, false)
		if signers, err := signatures(t, out); err != nil || len(signers) != 1 {
			t.Errorf("with the manifest %q: Signatures = %+v, %v; want one", text, signers, err)
		}
		if manifest := files(t, out)[1]; strings.Contains(manifest, "\n\r\n\r\n") || !strings.HasSuffix(manifest, "\r\n\r\n") {
			t.Errorf("the manifest %q became %q, want one empty line at its end and never two", text, manifest)
		}
	}
}

// Signatures of jarsigner are read here; files that came later are noticed.
func TestReadsJarsigner(t *testing.T) {
	plain := write(t, pack(t, "a.txt", "a"))
	for _, algorithm := range softsigner.Algorithms {
		s := softsigner.New(t, algorithm)
		store := filepath.Join(t.TempDir(), "key.p12")
		softsigner.Must(t, "", "openssl", "pkcs12", "-export", "-in", s.CertificateFile(t), "-inkey", s.KeyFile(t),
			"-name", "key", "-passout", "pass:changeit", "-out", store)
		path := filepath.Join(t.TempDir(), "signed.jar")
		softsigner.Must(t, "", "jarsigner", quick, "-keystore", store, "-storepass", "changeit", "-signedjar", path, plain, "key")
		if signers, err := signatures(t, path); err != nil || len(signers) != 1 {
			t.Errorf("signed by jarsigner with %s: Signatures = %+v, %v; want one", algorithm, signers, err)
		}

		later := write(t, pack(t, append(files(t, path), "later", "")...))
		_, err := signatures(t, later)
		expect.ErrorIs(t, algorithm+" with a file more", err, formats.ErrTampered)
	}
}

func TestFrameRefusesUnknownField(t *testing.T) {
	s := formats.Statement{Format: "jar", Hash: "sha256", Digest: make([]byte, 32), Artefact: make([]byte, 32)}
	_, err := jar.JAR.Frame(s)
	expect.ErrorIs(t, "a valid statement", err, nil)

	s.Fields = map[string]string{"other": ""}
	_, err = jar.JAR.Frame(s)
	expect.Error(t, "an unknown field", err, "has no field")
}

func TestStaleDigestsAreReplacedOnRequest(t *testing.T) {
	const stale = "Manifest-Version: 1.0\r\n\r\nName: a.txt\r\nSHA-256-Digest: AA\r\n AA\r\nSealed: true\r\nSHA1-Digest: AAAA\r\n\r\n"
	repacked := write(t, pack(t, "META-INF/MANIFEST.MF", stale, "a.txt", "changed"))
	expect.Error(t, "Prepare", prepare(t, repacked, formats.Options{}), "--replace")

	s := softsigner.New(t, "P-256")
	out := filepath.Join(t.TempDir(), "signed.jar")
	s.Sign(t, jar.JAR, repacked, out, formats.Options{Replace: true}, false)

	report, err := jarsigner(t, trust(t, s), out)
	expect.Outcome(t, "jarsigner: "+report, err, "")
	expect.Contains(t, "the manifest", files(t, out)[1], "Name: a.txt\r\nSealed: true\r\nSHA-256-Digest: ")
}

func TestArchiveThatJavaCouldNotOpenIsRefused(t *testing.T) {
	var namesAndContents []string
	for i := range 270 {
		namesAndContents = append(namesAndContents, strconv.Itoa(i)+strings.Repeat("x", 60_000), "")
	}
	path := write(t, pack(t, namesAndContents...))

	expect.Error(t, "Prepare", prepare(t, path, formats.Options{}), "jdk.jar.maxSignatureFileSize")
	expect.Outcome(t, "Prepare with large=allow", prepare(t, path, formats.Options{Fields: map[string]string{"large": "allow"}}), "")
}
