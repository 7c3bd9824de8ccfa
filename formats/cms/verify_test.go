package cms_test

import (
	"crypto"
	"crypto/rand"
	"encoding/asn1"
	"io"
	"os"
	"testing"

	"chancery/formats"
	"chancery/formats/cms"
	"chancery/test/fake/packages"
	"chancery/test/fake/softsigner"
	"chancery/test/kit/expect"
)

func TestVerifyRefusesOtherContent(t *testing.T) {
	der := softsigner.New(t, "P-256").CMS(t, frame(t, crypto.SHA256, true), crypto.SHA256, false)
	otherType := asn1.ObjectIdentifier{1, 2, 3}
	otherContent := []byte{asn1.TagOctetString, 1, 'x'}

	for reason, change := range map[string]func(*cms.SignedData, *formats.CMS){
		"":                       func(*cms.SignedData, *formats.CMS) {},
		"over content of type":   func(s *cms.SignedData, _ *formats.CMS) { s.ContentType = otherType },
		"content does not match": func(_ *cms.SignedData, f *formats.CMS) { f.Content = otherContent },
		"the signature's content differs": func(s *cms.SignedData, f *formats.CMS) {
			s.Content = otherContent
			f.Content = otherContent
		},
		"attributes are for another content type": func(s *cms.SignedData, f *formats.CMS) {
			s.ContentType = otherType
			f.ContentType = otherType
		},
	} {
		signed, err := cms.Parse(der)
		expect.ErrorIs(t, "Parse", err, nil)
		f := frame(t, crypto.SHA256, true)
		change(signed, f)

		_, err = signed.Verify(f)
		expect.Outcome(t, "Verify", err, reason)
	}
}

func TestPlainRefusesSignatureOfAnotherDigest(t *testing.T) {
	s := softsigner.New(t, "P-256")
	digest := frame(t, crypto.SHA256, false).Digest
	value, err := s.Key.Sign(rand.Reader, digest, crypto.SHA256)
	expect.ErrorIs(t, "Sign", err, nil)
	_, err = cms.Plain(s.Chain[0], crypto.SHA256, digest, value)
	expect.ErrorIs(t, "the signed digest", err, nil)
	expect.ErrorIs(t, "VerifyPlain of the signed digest", cms.VerifyPlain(s.Key.Public(), digest, value), nil)

	digest[0]++
	_, err = cms.Plain(s.Chain[0], crypto.SHA256, digest, value)
	expect.ErrorIs(t, "Plain", err, formats.ErrTampered)
	expect.ErrorIs(t, "an unknown type of key", cms.VerifyPlain(nil, digest, value), formats.ErrUnsupported)
	expect.ErrorIs(t, "VerifyPlain", cms.VerifyPlain(s.Key.Public(), digest, value), formats.ErrTampered)
}

func TestEmbedRefusesFileChangedMeanwhile(t *testing.T) {
	der := softsigner.New(t, "P-256").CMS(t, frame(t, crypto.SHA256, false), crypto.SHA256, false)
	file := packages.Open(t, "doc", content)
	prepared, err := cms.Attached{}.Prepare(file, formats.Options{})
	expect.ErrorIs(t, "Prepare", err, nil)
	expect.ErrorIs(t, "the unchanged file", prepared.Embed(io.Discard, der), nil)

	expect.ErrorIs(t, "WriteFile", os.WriteFile(file.Name(), []byte("changed"), 0o600), nil)
	expect.ErrorIs(t, "the changed file", prepared.Embed(io.Discard, der), formats.ErrTampered)
}
