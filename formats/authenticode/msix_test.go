package authenticode_test

import (
	"bytes"
	"crypto"
	"encoding/base64"
	"slices"
	"testing"

	"chancery/formats"
	"chancery/formats/authenticode"
	"chancery/test/fake/packages"
	"chancery/test/fake/softsigner"
	"chancery/test/kit/expect"
)

const publisher = "CN=Test Signer, O=Test"

func app(t testing.TB, more ...packages.File) sample {
	files := append([]packages.File{{Name: "hello.exe", Content: "MZ hello"}}, more...)
	return sample{"hello.msix", authenticode.MSIX, packages.MSIX(t, publisher, files...)}
}

var catalog = packages.File{Name: "AppxMetadata/CodeIntegrity.cat", Content: "catalog"}

func TestOsslsigncodeVerifiesMSIX(t *testing.T) {
	for _, algorithm := range softsigner.Algorithms {
		s := softsigner.New(t, algorithm)
		for _, f := range []sample{
			app(t),
			app(t, catalog),
			signedBy(t, s, app(t)),
			{"plain.appx", authenticode.MSIX, packages.ZIP(t, packages.Files(t, app(t).data)...)},
			{"hello.msixbundle", authenticode.MSIXBundle, packages.Bundle(t, publisher, signedBy(t, s, app(t)).data)},
		} {
			f.data = read(t, signed(t, s, f, formats.Options{Fields: map[string]string{"description": "Hello"}}, true))
			expectSigners(t, f, s)
			_, err := signatures(t, f.format, write(t, f.name, f.data))
			expect.Outcome(t, "the signatures of "+f.name, err, "")

			f.data[10] ^= 1 // the time of the first file
			path := write(t, f.name, f.data)
			if out, err := osslsigncode(t, s, path); err == nil {
				t.Errorf("osslsigncode accepts a changed %s:\n%s", f.name, out)
			}
			_, err = signatures(t, f.format, path)
			expect.ErrorIs(t, "the changed "+f.name, err, formats.ErrTampered)
		}
	}
}

func TestMSIXHasRoomForOneSignature(t *testing.T) {
	vendor, own := softsigner.New(t, "RSA-2048"), softsigner.New(t, "P-256")
	f := byOsslsigncode(t, vendor, app(t, catalog))
	_, err := signatures(t, f.format, write(t, f.name, f.data))
	expect.Outcome(t, "the signature of osslsigncode", err, "")
	expect.ErrorIs(t, "Prepare", prepare(t, f.format, f.name, f.data), formats.ErrSignedByOther)

	f.data = read(t, signed(t, own, f, formats.Options{Replace: true}, false))
	expectSigners(t, f, own)
	expect.Equal(t, "whether the vendor's catalog stays", slices.Contains(packages.Files(t, f.data), catalog), false)
}

func TestMSIXThatWindowsWouldRejectIsRefused(t *testing.T) {
	signer := softsigner.New(t, "P-256").Chain[0]
	for _, c := range []struct {
		format formats.Format
		data   []byte
		hash   crypto.Hash
		reason string
	}{
		{authenticode.MSIX, packages.MSIX(t, "CN=Other"), 0, `write Publisher="` + publisher + `" into the Identity of AppxManifest.xml`},
		{authenticode.MSIX, app(t).data, crypto.SHA384, "MakeAppx /h SHA384"},
		{authenticode.MSIX, packages.ZIP(t, catalog), 0, "AppxManifest.xml is missing"},
		{authenticode.MSIX, app(t, packages.File{Name: "HELLO.exe"}).data, 0, "differ only in letter case"},
		{authenticode.MSIXBundle, app(t).data, 0, "this file is the other one"},
		{authenticode.MSIXBundle, packages.Bundle(t, publisher, app(t).data), 0, "sign each package, then bundle them"},
	} {
		_, err := c.format.Prepare(packages.Open(t, "a.msix", c.data), formats.Options{Signer: signer, Hash: c.hash})
		expect.Error(t, "Prepare", err, c.reason)
	}
}

func TestMSIXFrameChecksItsDigests(t *testing.T) {
	p, err := authenticode.MSIX.Prepare(packages.Open(t, "a.msix", app(t).data), formats.Options{})
	if err != nil {
		t.Fatal(err)
	}
	digests, err := base64.StdEncoding.DecodeString(p.Statement().Fields["digests"])
	expect.Outcome(t, "decoding the digests", err, "")

	other := bytes.Clone(digests)
	other[10] ^= 1
	for reason, lists := range map[string][][]byte{
		"must be the list": {nil, digests[:len(digests)-1], digests[:len(digests)-36], append(bytes.Clone(digests), 0), digests[4:]},
		"must be the hash": {other},
	} {
		for _, list := range lists {
			s := p.Statement()
			s.Fields = map[string]string{"digests": base64.StdEncoding.EncodeToString(list)}
			_, err := authenticode.MSIX.Frame(s)
			expect.Error(t, "Frame", err, reason)
		}
	}
}
