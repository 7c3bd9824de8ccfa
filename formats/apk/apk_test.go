package apk_test

import (
	"archive/zip"
	"bytes"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"chancery/formats"
	"chancery/formats/apk"
	"chancery/test/fake/packages"
	"chancery/test/fake/softsigner"
	"chancery/test/kit/expect"
)

// library fills more than one chunk of the digest.
var library = packages.File{Name: "lib/arm64-v8a/libhello.so", Content: strings.Repeat("hello", 300_000)}

func read(t testing.TB, path string) []byte {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func sign(t testing.TB, s *softsigner.Signer, content []byte, o formats.Options) []byte {
	t.Helper()
	out := filepath.Join(t.TempDir(), "signed.apk")
	s.Sign(t, apk.Format{}, packages.Open(t, "a.apk", content).Name(), out, o, false)
	return read(t, out)
}

func prepare(t testing.TB, s *softsigner.Signer, content []byte, fields map[string]string) (formats.Prepared, error) {
	t.Helper()
	return apk.Format{}.Prepare(packages.Open(t, "a.apk", content), formats.Options{Signer: s.Chain[0], Fields: fields})
}

// check returns the signatures of a package, and why they are not valid.
func check(t testing.TB, content []byte) ([]formats.Signature, error) {
	t.Helper()
	all, err := apk.Format{}.Signatures(packages.Open(t, "a.apk", content), nil)
	for _, s := range all {
		err = errors.Join(err, s.Err)
	}
	return all, err
}

func apksigner(t testing.TB, content []byte) (string, error) {
	t.Helper()
	return softsigner.Run(t, "", "apksigner", "-JXX:TieredStopAtLevel=1", "verify", "-v", packages.Open(t, "a.apk", content).Name())
}

func expectVerified(t *testing.T, content []byte) {
	t.Helper()

	out, err := apksigner(t, content)
	expect.Outcome(t, "apksigner: "+out, err, "")
	expect.Contains(t, "apksigner", out, "(APK Signature Scheme v2): true")
	expect.Contains(t, "apksigner", out, "(APK Signature Scheme v3): true")
	expect.Lacks(t, "apksigner", out, "WARNING")

	all, err := check(t, content)
	expect.Outcome(t, "Signatures", err, "")
	expect.Equal(t, "the number of signatures", len(all), 1)

	z, err := zip.NewReader(bytes.NewReader(content), int64(len(content)))
	if err != nil {
		t.Fatal(err)
	}
	at, err := z.File[1].DataOffset()
	expect.Outcome(t, "DataOffset", err, "")
	expect.Equal(t, "the place of the library in its page", at%packages.PageSize, 0)
}

func TestApksignerVerifies(t *testing.T) {
	for _, algorithm := range softsigner.Algorithms {
		s := softsigner.New(t, algorithm)
		signed := sign(t, s, sign(t, s, packages.APK(t, 24, library), formats.Options{}), formats.Options{})
		expectVerified(t, signed)

		signed[bytes.Index(signed, []byte("hellohello"))] ^= 1
		out, err := apksigner(t, signed)
		if err == nil || !strings.Contains(out, "digest mismatch") {
			t.Errorf("%s: apksigner on a changed package = %v, want a digest mismatch:\n%s", algorithm, err, out)
		}
		_, err = check(t, signed)
		expect.ErrorIs(t, "Signatures of a changed package", err, formats.ErrTampered)
	}
}

func TestSignatureOfAnotherKeyGoesOnlyOnRequest(t *testing.T) {
	vendor, own := softsigner.New(t, "RSA-2048"), softsigner.New(t, "P-256")
	key, _ := pem.Decode(read(t, vendor.KeyFile(t)))
	path := packages.Open(t, "a.apk", packages.APK(t, 24, library)).Name()
	softsigner.Must(t, "", "apksigner", "-JXX:TieredStopAtLevel=1", "sign", "--v1-signing-enabled", "true",
		"--key", packages.Open(t, "key.pk8", key.Bytes).Name(), "--cert", vendor.CertificateFile(t), path)
	theirs := read(t, path)

	all, err := check(t, theirs)
	expect.Outcome(t, "Signatures of apksigner", err, "")
	expect.Equal(t, "the number of its signatures", len(all), 1)

	stripped := bytes.Replace(theirs, []byte{0xc0, 0x68, 0x53, 0xf0}, []byte{0, 0, 0, 0}, 1)
	_, err = check(t, stripped)
	expect.Error(t, "Signatures without v3", err, "scheme v3 was removed")

	_, err = prepare(t, own, theirs, nil)
	expect.ErrorIs(t, "Prepare", err, formats.ErrSignedByOther)
	ours := sign(t, own, theirs, formats.Options{Replace: true})
	expectVerified(t, ours)
	expect.Equal(t, "the files without the JAR signature", packages.Files(t, ours), packages.Files(t, packages.APK(t, 24, library)))
}

func TestJARSignaturesAreBounded(t *testing.T) {
	var blocks []packages.File
	for i := range 11 {
		blocks = append(blocks, packages.File{Name: fmt.Sprintf("META-INF/S%d.RSA", i)})
	}

	_, err := prepare(t, softsigner.New(t, "P-256"), packages.APK(t, 24, blocks...), nil)
	expect.Error(t, "Prepare", err, "more than 10 signatures")
}

func TestFilesStayAlignedWhenAJARSignatureGoes(t *testing.T) {
	plain := packages.APK(t, 24, packages.File{Name: "META-INF/CERT.RSA", Content: "theirs"}, library)
	expectVerified(t, sign(t, softsigner.New(t, "P-256"), plain, formats.Options{Replace: true}))
}

func TestMisalignedPackageIsAligned(t *testing.T) {
	var plain bytes.Buffer
	w := zip.NewWriter(&plain)
	for _, f := range packages.Files(t, packages.APK(t, 24, library, packages.File{Name: "resources.arsc", Content: "table"})) {
		part, err := w.CreateHeader(&zip.FileHeader{Name: f.Name, Method: zip.Store})
		expect.Outcome(t, "CreateHeader", err, "")
		_, err = part.Write([]byte(f.Content))
		expect.Outcome(t, "Write", err, "")
	}
	expect.Outcome(t, "Close", w.Close(), "")

	signed := sign(t, softsigner.New(t, "P-256"), plain.Bytes(), formats.Options{})
	expectVerified(t, signed)
	expect.Equal(t, "the files", packages.Files(t, signed), packages.Files(t, plain.Bytes()))

	z, err := zip.NewReader(bytes.NewReader(signed), int64(len(signed)))
	expect.Outcome(t, "NewReader", err, "")
	for _, f := range z.File {
		at, err := f.DataOffset()
		expect.Outcome(t, "DataOffset", err, "")
		expect.Equal(t, "the offset of "+f.Name+" modulo 4", at%4, 0)
	}
}

func TestCertificateCanBePinned(t *testing.T) {
	first := softsigner.New(t, "P-256")
	plain := packages.APK(t, 24)
	pinned := map[string]string{"certificate": string(read(t, first.ChainFile(t)))}

	all, err := check(t, sign(t, first.Renewed(t), plain, formats.Options{Fields: pinned}))
	if err != nil {
		t.Fatal(err)
	}
	expect.Equal(t, "the certificate after a renewal", all[0].Chain[0], first.Chain[0])

	p, err := prepare(t, first, plain, nil)
	expect.Outcome(t, "Prepare without the field", err, "")
	expect.Contains(t, "the advice", strings.Join(formats.Advice(p), "\n"), "updates only with the same certificate")

	_, err = prepare(t, softsigner.New(t, "P-256"), plain, pinned)
	expect.Error(t, "Prepare by another key", err, "is not one of the key that signs")
	_, err = prepare(t, first, plain, map[string]string{"certificate": "android.pem"})
	expect.Error(t, "Prepare with a file's name", err, "the text of a certificate file")
}

func TestOldAndroidIsRefused(t *testing.T) {
	s := softsigner.New(t, "P-256")
	old := packages.APK(t, 23)

	_, err := prepare(t, s, old, nil)
	expect.Error(t, "Prepare", err, "minSdkVersion 23")
	_, err = prepare(t, s, old, map[string]string{"min-sdk": "21"})
	expect.Error(t, "Prepare for level 21", err, "24 or more")
	_, err = prepare(t, s, old, map[string]string{"min-sdk": "24"})
	expect.Outcome(t, "Prepare for level 24", err, "")
}

func TestFrameRefuses(t *testing.T) {
	p, err := prepare(t, softsigner.New(t, "P-256"), packages.APK(t, 24), nil)
	if err != nil {
		t.Fatal(err)
	}

	for name, change := range map[string]func(*formats.Statement){
		"no certificate":    func(s *formats.Statement) { s.Fields = nil },
		"other bytes there": func(s *formats.Statement) { s.Fields = map[string]string{"certificates": "MAA="} },
		"an unknown field": func(s *formats.Statement) {
			s.Fields = map[string]string{"certificates": s.Fields["certificates"], "other": ""}
		},
		"SHA-512": func(s *formats.Statement) { s.Hash, s.Digest = "sha512", make([]byte, 64) },
	} {
		s := p.Statement()
		change(&s)
		_, err := apk.Format{}.Frame(s)
		expect.ErrorIs(t, "Frame with "+name, err, formats.ErrStatement)
	}
}

// FuzzPackage changes a whole package, and a manifest whose checksum is right. What is signed is found signed.
func FuzzPackage(f *testing.F) {
	s := softsigner.New(f, "P-256")
	manifest := packages.Files(f, packages.APK(f, 24))[0]
	f.Add(sign(f, s, packages.ZIP(f, manifest), formats.Options{}))
	f.Add([]byte(manifest.Content))

	f.Fuzz(func(t *testing.T, b []byte) {
		for _, content := range [][]byte{b, packages.ZIP(t, packages.File{Name: manifest.Name, Content: string(b)})} {
			_, _ = check(t, content)
			if _, err := prepare(t, s, content, nil); err == nil {
				_, err = check(t, sign(t, s, content, formats.Options{}))
				expect.Outcome(t, "Signatures", err, "")
			}
		}
	})
}

func TestPrepareRefusesUnsupportedKey(t *testing.T) {
	_, err := prepare(t, softsigner.New(t, "ML-DSA-44"), packages.APK(t, 24), nil)
	expect.ErrorIs(t, "Prepare", err, formats.ErrUnsupported)
}

func TestEmbedRefusesWrongSignature(t *testing.T) {
	p, err := prepare(t, softsigner.New(t, "P-256"), packages.APK(t, 24), nil)
	expect.ErrorIs(t, "Prepare", err, nil)

	var out bytes.Buffer
	expect.Error(t, "Embed", p.Embed(&out, formats.Pair([]byte{1}, []byte{2})), "does not match the certificate")
	expect.Equal(t, "the number of bytes written", out.Len(), 0)
}
