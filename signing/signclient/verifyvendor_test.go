package signclient_test

import (
	"archive/zip"
	"bytes"
	"crypto/rand"
	"crypto/x509"
	"math/big"
	"os"
	"path/filepath"
	"testing"

	"chancery/formats"
	"chancery/formats/registry"
	"chancery/test/fake/softsigner"
	"chancery/test/kit/expect"
)

// nest has osslsigncode sign an installer, beside the signatures that it has.
func nest(t *testing.T, by *softsigner.Signer, in string, more ...string) string {
	t.Helper()
	out := filepath.Join(t.TempDir(), "setup.msi")
	args := []string{"sign", "-h", "sha256", "-certs", by.ChainFile(t), "-key", by.KeyFile(t), "-in", in, "-out", out}
	softsigner.Must(t, "", "osslsigncode", append(args, more...)...)
	return out
}

func TestVerifyBesideAVendorsSignature(t *testing.T) {
	r, vendor := newReleaseFolder(t), softsigner.New(t, "P-256")
	plain, err := filepath.Abs("../../formats/authenticode/testdata/hello.msi")
	if err != nil {
		t.Fatal(err)
	}
	theirs := nest(t, vendor, plain)
	both := nest(t, r.signer, theirs, "-nest")

	code, said := r.verify(both, "--offline")
	expect.Equal(t, "the exit code with both signatures", code, 0)
	expect.Contains(t, "the output", said, "is also signed by CN=Test Signer,O=Test, not trusted by these roots\nOK: ")

	code, _ = r.verify(theirs, "--offline")
	expect.Equal(t, "the exit code with the vendor's alone", code, 7)

	// The vendor's signature is damaged, and ours is not.
	f, err := os.Open(theirs)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	found, err := registry.ByName("msi").Signatures(f, nil)
	if err != nil {
		t.Fatal(err)
	}

	value := found[0].Value[len(found[0].Value)-16:]
	file, err := os.ReadFile(both)
	if err != nil || bytes.Count(file, value) != 1 {
		t.Fatalf("the vendor's signature is %d times in the file, %v; want once", bytes.Count(file, value), err)
	}
	file[bytes.Index(file, value)] ^= 1
	code, _ = r.verify(r.write("damaged.msi", string(file)), "--offline")
	expect.Equal(t, "the exit code with a broken signature beside ours", code, 7)
}

// vendorsScript has osslsigncode sign a script, and adds the signature of the folder's signer.
func (r releaseFolder) vendorsScript(vendor *softsigner.Signer, args ...string) string {
	r.t.Helper()
	theirs := filepath.Join(r.t.TempDir(), "theirs.ps1")
	plain := releaseFolder{t: r.t, dir: r.t.TempDir()}.write("plain.ps1", "Write-Output 1\r\n")
	sign := []string{"sign", "-certs", vendor.ChainFile(r.t), "-key", vendor.KeyFile(r.t), "-in", plain, "-out", theirs}
	softsigner.Must(r.t, "", "osslsigncode", append(sign, args...)...)

	both := filepath.Join(r.dir, "both.ps1")
	r.signer.Sign(r.t, registry.ByName("powershell"), theirs, both, formats.Options{Signer: r.signer.Chain[0]}, false)
	return both
}

func TestVerifyBesideAVendorsSHA1(t *testing.T) {
	r, vendor := newReleaseFolder(t), softsigner.New(t, "P-256")

	code, said := r.verify(r.vendorsScript(vendor, "-h", "sha1"), "--offline")
	expect.Equal(t, "the exit code beside a signature with SHA-1", code, 0)
	expect.Contains(t, "the output", said, "also signed by CN=Test Signer,O=Test, not checked: ")

	// A key under our own root is no vendor.
	insider := *vendor
	insider.Chain = []*x509.Certificate{reissued(t, vendor, r.signer, x509.ECDSAWithSHA256), r.signer.Issuer()}
	code, _ = r.verify(r.vendorsScript(&insider, "-h", "sha1"), "--offline")
	expect.Equal(t, "the exit code beside SHA-1 under our root", code, 7)

	vendor.Chain[0] = reissued(t, vendor, vendor, x509.ECDSAWithSHA1)
	code, said = r.verify(r.vendorsScript(vendor, "-h", "sha256"), "--offline")
	expect.Equal(t, "the exit code beside a certificate with SHA-1", code, 0)
	expect.Contains(t, "the output", said, "not checked: ")
}

// reissued returns the certificate of a signer as the issuer of another would have signed it.
func reissued(t *testing.T, of, under *softsigner.Signer, algorithm x509.SignatureAlgorithm) *x509.Certificate {
	t.Helper()
	template := *of.Chain[0]
	template.SignatureAlgorithm = algorithm
	template.SerialNumber = big.NewInt(4711)
	der, err := x509.CreateCertificate(rand.Reader, &template, under.Issuer(), template.PublicKey, under.IssuerKey)
	if err != nil {
		t.Fatal(err)
	}

	c, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestVerifyNamesDataInAForeignSignature(t *testing.T) {
	r, stranger := newReleaseFolder(t), softsigner.New(t, "P-256")
	for _, hash := range []string{"sha1", "sha256"} {
		both := r.vendorsScript(stranger, "-h", hash, "-addUnauthenticatedBlob")
		for _, path := range []string{both, r.dir} {
			code, _ := r.verify(path, "--offline")
			expect.Equal(t, "the exit code with "+hash, code, 7)

			code, said := r.verify(path, "--offline", "--allow-changes")
			expect.Equal(t, "the exit code with --allow-changes and "+hash, code, 0)
			expect.Contains(t, "the output with "+hash, said, "bytes in an unsigned attribute of the unknown type")
		}
	}
}

// Another signer of a JAR can have added files to it.
func TestVerifyRefusesAStrangerInAJAR(t *testing.T) {
	r, stranger := newReleaseFolder(t), softsigner.New(t, "P-256")

	var archive bytes.Buffer
	w := zip.NewWriter(&archive)
	if _, err := w.Create("Main.class"); err != nil {
		t.Fatal(err)
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}

	jar, ours, both := registry.ByName("jar"), filepath.Join(r.dir, "ours.jar"), filepath.Join(r.dir, "both.jar")
	r.signer.Sign(t, jar, r.write("app.jar", archive.String()), ours, formats.Options{}, false)
	stranger.Sign(t, jar, ours, both, formats.Options{Fields: map[string]string{"name": "OTHER"}}, false)

	code, said := r.verify(ours, both, "--offline")
	expect.Equal(t, "the exit code", code, 7)
	expect.Contains(t, "the output", said, "OK: ours.jar")
	expect.Contains(t, "the output", said, "FAILED: both.jar: the signer's certificate")
}
