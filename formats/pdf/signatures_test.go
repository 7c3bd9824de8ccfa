package pdf_test

import (
	"bytes"
	"crypto"
	"crypto/sha256"
	"encoding/asn1"
	"regexp"
	"testing"

	"chancery/formats"
	"chancery/formats/cms"
	"chancery/formats/pdf"
	"chancery/formats/timestamp"
	"chancery/test/fake/softsigner"
	"chancery/test/kit/expect"
)

func expectVerdict(t *testing.T, what string, file []byte, reason string) {
	t.Helper()
	all, err := pdf.Format{}.Signatures(open(t, file), nil)
	if err != nil {
		t.Fatalf("%s: Signatures: %v", what, err)
	}
	expect.Outcome(t, what, all[0].Err, reason)
}

func TestSignaturesRefusesPartialCoverage(t *testing.T) {
	signed := sign(t, softsigner.New(t, "P-256"), document(base()))
	expectVerdict(t, "unchanged", signed, "")

	late := bytes.Replace(signed, []byte("/ByteRange [0"), []byte("/ByteRange [1"), 1)
	expectVerdict(t, "a range that starts late", late, "to cover all but the signature")

	spaced := bytes.Replace(signed, []byte("00000000>"), []byte("000000  >"), 1)
	expectVerdict(t, "spaces in the unsigned gap", spaced, "hexadecimal digits alone")

	short := bytes.Clone(signed)
	length := regexp.MustCompile(`/ByteRange \[0 +\d+ +\d+ +(\d+)`).FindSubmatch(short)[1]
	copy(length, bytes.Repeat([]byte("0"), len(length)))
	expectVerdict(t, "a range that ends early", short, "where no revision of the file ends")
}

func TestSignaturesRefusesUnfitDocumentTimestamp(t *testing.T) {
	s := softsigner.NewUnder(t, "P-256", "ML-DSA-44") // for which the fake's timestamps need no OpenSSL
	prepared, err := pdf.PrepareDocumentStamp(open(t, document(base())), formats.Options{Reserve: 20_000})
	expect.ErrorIs(t, "PrepareDocumentStamp", err, nil)

	empty := sha256.Sum256(nil)
	withContent := func(content []byte) []byte {
		return s.CMS(t, &formats.CMS{ContentType: timestamp.ContentType, Content: content, Digest: empty[:]}, crypto.SHA256, false)
	}

	for reason, token := range map[string][]byte{
		"":                         s.Token(t, prepared.Statement().Digest),
		"covers different content": s.Token(t, empty[:]),
		"has no content":           withContent(nil),
		"cannot be read":           withContent([]byte{asn1.TagOctetString, 0}),
	} {
		var stamped bytes.Buffer
		expect.ErrorIs(t, "Embed", prepared.Embed(&stamped, token), nil)
		expectVerdict(t, "the timestamp", stamped.Bytes(), reason)
	}
}

func TestSignaturesRefusesMalformedDocumentTimestamp(t *testing.T) {
	s := softsigner.New(t, "P-256")
	prepared, err := pdf.PrepareDocumentStamp(open(t, document(base())), formats.Options{Reserve: 20_000})
	expect.ErrorIs(t, "PrepareDocumentStamp", err, nil)

	// The first fields of TSTInfo (RFC 3161 §2.4.2). Each case changes the tag at one offset.
	imprint := []any{[]any{cms.HashOID(crypto.SHA256)}, prepared.Statement().Digest}
	good, err := asn1.Marshal([]any{1, asn1.ObjectIdentifier{1, 2, 3}, imprint})
	expect.ErrorIs(t, "encoding TSTInfo", err, nil)

	stamp := func(info []byte) []byte {
		content, err := asn1.Marshal(info)
		expect.ErrorIs(t, "encoding the content", err, nil)
		sum := sha256.Sum256(info)
		token := s.CMS(t, &formats.CMS{ContentType: timestamp.ContentType, Content: content, Digest: sum[:]}, crypto.SHA256, false)

		var stamped bytes.Buffer
		expect.ErrorIs(t, "Embed", prepared.Embed(&stamped, token), nil)
		return stamped.Bytes()
	}
	expectVerdict(t, "unchanged", stamp(good), "")

	for field, offset := range map[string]int{
		"TSTInfo": 0, "version": 2, "policy": 5, "messageImprint": 9, "hashAlgorithm": 11, "algorithm": 13, "hashedMessage": 24,
	} {
		info := bytes.Clone(good)
		info[offset]++
		expectVerdict(t, "another tag for "+field, stamp(info), "cannot be read")
	}
}
