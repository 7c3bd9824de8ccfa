package authenticode_test

import (
	"bytes"
	"crypto"
	"crypto/x509"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"chancery/formats"
	"chancery/formats/authenticode"
	"chancery/formats/cms"
	"chancery/test/fake/packages"
	"chancery/test/fake/softsigner"
	"chancery/test/kit/expect"
)

// byOsslsigncode returns a sample as a vendor has signed it.
func byOsslsigncode(t testing.TB, s *softsigner.Signer, f sample, args ...string) sample {
	t.Helper()

	out := filepath.Join(t.TempDir(), f.name)
	softsigner.Must(t, "", "osslsigncode", slices.Concat(
		[]string{"sign", "-certs", s.ChainFile(t), "-key", s.KeyFile(t), "-in", write(t, f.name, f.data), "-out", out}, args)...)
	f.data = read(t, out)
	return f
}

func signedBy(t testing.TB, s *softsigner.Signer, f sample) sample {
	t.Helper()
	f.data = read(t, signed(t, s, f, formats.Options{}, false))
	return f
}

func found(t testing.TB, f sample) []formats.Signature {
	t.Helper()
	all, err := f.format.Signatures(packages.Open(t, f.name, f.data), nil)
	if err != nil {
		t.Fatalf("the signatures of %s: %v", f.name, err)
	}
	return all
}

// expectSigners checks whose signatures a file has, in order, here and by osslsigncode.
func expectSigners(t *testing.T, f sample, want ...*softsigner.Signer) {
	t.Helper()

	var got, wanted []*x509.Certificate
	for _, s := range found(t, f) {
		got = append(got, cms.SignerOf(s.Value))
	}
	for _, s := range want {
		wanted = append(wanted, s.Chain[0])
		if out, err := osslsigncode(t, s, write(t, f.name, f.data)); err != nil {
			t.Errorf("%s: osslsigncode finds no valid signature under a signer's root: %v\n%s", f.name, err, out)
		}
	}
	expect.Equal(t, "the signers of "+f.name, got, wanted)
}

func TestSignaturesOfOthersStay(t *testing.T) {
	vendor, own := softsigner.New(t, "RSA-2048"), softsigner.New(t, "P-256")
	renewed := own.Renewed(t)
	for _, f := range samples(t) {
		f = byOsslsigncode(t, vendor, f)
		theirs := found(t, f)[0].Value

		f = signedBy(t, own, f)
		expectSigners(t, f, vendor, own)
		f = signedBy(t, renewed, f)
		expectSigners(t, f, vendor, renewed)

		expect.Equal(t, "the vendor's signature in "+f.name, found(t, f)[0].Value, theirs)
		_, err := signatures(t, f.format, write(t, f.name, f.data))
		expect.Outcome(t, "the signatures of "+f.name, err, "")
	}
}

// The audit log knows a signature by its bytes, so they must not change when somebody nests another in it.
func TestOwnSignatureKeepsItsPlaceAndBytes(t *testing.T) {
	vendor, own := softsigner.New(t, "RSA-2048"), softsigner.New(t, "P-256")
	f := signedBy(t, own, sample{"a.exe", authenticode.PE, program{}.build()})
	made := found(t, f)[0].Value

	f = byOsslsigncode(t, vendor, f, "-nest")
	expect.Equal(t, "our signature", found(t, f)[0].Value, made)
	expectSigners(t, signedBy(t, own, f), own, vendor)
}

func TestVendorsSHA1Stays(t *testing.T) {
	vendor, own := softsigner.New(t, "RSA-2048"), softsigner.New(t, "P-256")
	f := byOsslsigncode(t, vendor, sample{"a.dll", authenticode.PE, program{}.build()}, "-h", "sha1")
	f = signedBy(t, own, byOsslsigncode(t, vendor, f, "-nest", "-h", "sha256"))

	expectSigners(t, f, vendor, vendor, own)
	all := found(t, f)
	expect.ErrorIs(t, "the signature with SHA-1", all[0].Err, formats.ErrUnsupported)
	expect.Outcome(t, "our signature", all[2].Err, "")
}

func TestOutdatedSignatureIsRemovedWithAdvice(t *testing.T) {
	vendor, own := softsigner.New(t, "RSA-2048"), softsigner.New(t, "P-256")
	f := byOsslsigncode(t, vendor, sample{"a.ps1", authenticode.PowerShell, []byte("Write-Output 1\r\n")}, "-h", "sha1")
	f.data = bytes.Replace(f.data, []byte("Output 1"), []byte("Output 2"), 1)

	p, err := f.format.Prepare(packages.Open(t, f.name, f.data), formats.Options{Signer: own.Chain[0]})
	expect.Outcome(t, "Prepare", err, "")
	expect.Contains(t, "the advice", strings.Join(formats.Advice(p), "\n"), "is removed, because the file was changed")
	expectSigners(t, signedBy(t, own, f), own)
}

func TestInstallerSharesItsDirectoryDigest(t *testing.T) {
	vendor, own := softsigner.New(t, "RSA-2048"), softsigner.New(t, "P-256")
	f := byOsslsigncode(t, vendor, sample{"hello.msi", authenticode.MSI, read(t, "testdata/hello.msi")}, "-add-msi-dse")
	expectSigners(t, signedBy(t, own, f), vendor, own)

	_, err := f.format.Prepare(packages.Open(t, f.name, f.data), formats.Options{Hash: crypto.SHA384})
	expect.ErrorIs(t, "Prepare with another hash", err, formats.ErrSignedByOther)
}

func TestUEFIImageGetsAFurtherEntry(t *testing.T) {
	vendor, own := softsigner.New(t, "RSA-2048"), softsigner.New(t, "RSA-2048")
	path := filepath.Join(t.TempDir(), "boot.efi")
	softsigner.Must(t, "", "sbsign", "--cert", vendor.CertificateFile(t), "--key", vendor.KeyFile(t), "--output", path,
		write(t, "plain.efi", program{subsystem: 10}.build()))

	f := signedBy(t, own, signedBy(t, own, sample{"boot.efi", authenticode.PE, read(t, path)}))
	expect.Equal(t, "the number of signatures", len(found(t, f)), 2)
	for _, s := range []*softsigner.Signer{vendor, own} { // sbverify reads no nested signature
		softsigner.Must(t, "", "sbverify", "--cert", s.CertificateFile(t), write(t, f.name, f.data))
	}
}

func TestSignatureThatCannotBeKeptIsRefused(t *testing.T) {
	f := sample{"a.exe", authenticode.PE, program{}.build()}
	for range 8 {
		f = signedBy(t, softsigner.New(t, "P-256"), f)
	}
	expect.Error(t, "a ninth signature", prepare(t, f.format, f.name, f.data), "at most 8 signatures are allowed; --replace")

	f.data[le.Uint32(f.data[entry:])+8] = 0
	expect.ErrorIs(t, "a damaged signature", prepare(t, f.format, f.name, f.data), formats.ErrSignedByOther)
}

func TestSignatureWithConvertedLineEndingsGoesOnlyOnRequest(t *testing.T) {
	s := softsigner.New(t, "P-256")
	for _, f := range []sample{{"a.ps1", authenticode.PowerShell, []byte("Write-Output 1\r\n")}, hostScripts[0], hostScripts[3]} {
		toLF := func(text []byte) []byte { return bytes.ReplaceAll(text, []byte("\r\n"), []byte("\n")) }
		converted := sample{f.name, f.format, toLF(signedBy(t, s, f).data)}

		_, err := signatures(t, f.format, write(t, f.name, converted.data))
		expect.ErrorIs(t, "Signatures of "+f.name, err, formats.ErrMalformed)
		expect.ErrorIs(t, "Prepare of "+f.name, prepare(t, f.format, f.name, converted.data), formats.ErrSignedByOther)

		signers, err := signatures(t, f.format, signed(t, s, converted, formats.Options{Replace: true}, false))
		expect.Outcome(t, "Signatures of "+f.name+" after --replace", err, "")
		expect.Equal(t, "the number of signatures of "+f.name, len(signers), 1)
	}
}
