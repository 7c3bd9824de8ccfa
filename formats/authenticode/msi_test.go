package authenticode_test

import (
	"bytes"
	"testing"

	"chancery/formats"
	"chancery/formats/authenticode"
	"chancery/test/fake/softsigner"
	"chancery/test/kit/expect"
)

func TestMSIRefusesWrongDirectoryDigest(t *testing.T) {
	installer := sample{"hello.msi", authenticode.MSI, read(t, "testdata/hello.msi")}
	path := signed(t, softsigner.New(t, "P-256"), installer, formats.Options{}, false)
	_, err := signatures(t, authenticode.MSI, path)
	expect.ErrorIs(t, "the signed installer", err, nil)

	data := read(t, path)

	// The entry of a stream has its size at offset 120 ([MS-CFB] §2.6.1). The signature does not cover this stream.
	data[bytes.Index(data, utf16le("\x05MsiDigitalSignatureEx"))+120]--
	_, err = signatures(t, authenticode.MSI, write(t, "altered.msi", data))
	expect.Error(t, "a truncated digest", err, "names or times in its directory differ")
}
