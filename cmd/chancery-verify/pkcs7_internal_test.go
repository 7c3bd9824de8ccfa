package main

import (
	"bytes"
	"slices"
	"testing"

	"chancery/ca/pkcs7"
)

func twoInABundle(t testing.TB) []byte {
	der, err := pkcs7.CertsOnly([]byte("\x30\x01a"), []byte("\x30\x01b"))
	if err != nil {
		t.Fatal(err)
	}
	return der
}

func TestABundleHasNothingButCertificates(t *testing.T) {
	bundle := twoInABundle(t)
	if got := len(bundledCertificates(bundle)); got != 2 {
		t.Errorf("a bundle has %d certificates, want 2", got)
	}

	for name, der := range map[string][]byte{
		"something after it": slices.Concat(bundle, []byte("\x30\x01c")),
		"no version":         bytes.Replace(bundle, []byte(derVersion), []byte("\x30\x01c"), 1),
		"another type":       bytes.Replace(bundle, []byte("\x01\x07\x02"), []byte("\x01\x07\x03"), 1),
		"another content":    bytes.Replace(bundle, []byte("\x01\x07\x01"), []byte("\x01\x07\x05"), 1),
	} {
		if got := bundledCertificates(der); got != nil {
			t.Errorf("with %s it has %q, want none", name, got)
		}
	}
}

func TestABundleMayHaveAnEmptyContent(t *testing.T) {
	element := func(tag byte, content string) string { return string([]byte{tag, byte(len(content))}) + content }
	data := element(tagSequence, derVersion+derEmptySet+derEmptyContent+element(tagFirst, "\x30\x01a")+derEmptySet)
	bundle := element(tagSequence, derSignedData+element(tagFirst, data))

	if got := len(bundledCertificates([]byte(bundle))); got != 1 {
		t.Errorf("a bundle with an empty content has %d certificates, want 1", got)
	}
}

func FuzzBundledCertificates(f *testing.F) {
	f.Add(twoInABundle(f))
	f.Fuzz(func(t *testing.T, der []byte) {
		for _, one := range bundledCertificates(der) {
			if !bytes.Contains(der, one) {
				t.Errorf("%x is not in the file", one)
			}
		}
	})
}
