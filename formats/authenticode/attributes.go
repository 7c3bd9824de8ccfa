package authenticode

import (
	"encoding/asn1"
	"fmt"
	"net/url"
	"strings"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"

	"golang.org/x/crypto/cryptobyte"
	tag "golang.org/x/crypto/cryptobyte/asn1"

	"chancery/formats"
)

var (
	oidStatementType     = spc(2, 1, 11)
	oidOpusInfo          = spc(2, 1, 12)
	oidIndividualPurpose = spc(2, 1, 21)
)

// maxText is the maximum length of a statement field, in bytes. Windows shows one line.
const maxText = 1024

// attributes are the attributes that Authenticode adds to the signed attributes: SpcSpOpusInfo with description and address, and
// SpcSpStatementType.
func attributes(description, address string) ([]formats.Attribute, error) {
	if len(description) > maxText || !utf8.ValidString(description) ||
		strings.ContainsFunc(description, func(r rune) bool { return !unicode.IsPrint(r) }) {
		return nil, fmt.Errorf("%w: description must be one line of printable text of at most %d bytes", formats.ErrStatement, maxText)
	}

	if address != "" {
		u, err := url.Parse(address)
		if err != nil || u.Scheme != "https" && u.Scheme != "http" || u.Host == "" || len(address) > maxText ||
			strings.ContainsFunc(address, func(r rune) bool { return r <= ' ' || r > '~' }) {
			return nil, fmt.Errorf("%w: url must be an http(s) URL in ASCII of at most %d bytes", formats.ErrStatement, maxText)
		}
	}

	opus := build(func(b *cryptobyte.Builder) {
		b.AddASN1(tag.SEQUENCE, func(b *cryptobyte.Builder) {
			if description != "" { // SpcString in Unicode
				b.AddASN1(context(0), func(b *cryptobyte.Builder) {
					b.AddASN1(tag.Tag(0).ContextSpecific(), func(b *cryptobyte.Builder) { b.AddBytes(bmp(description)) })
				})
			}

			if address != "" { // SpcLink with a URL
				b.AddASN1(context(1), func(b *cryptobyte.Builder) {
					b.AddASN1(tag.Tag(0).ContextSpecific(), func(b *cryptobyte.Builder) { b.AddBytes([]byte(address)) })
				})
			}
		})
	})

	statement := build(func(b *cryptobyte.Builder) {
		b.AddASN1(tag.SEQUENCE, func(b *cryptobyte.Builder) { b.AddASN1ObjectIdentifier(oidIndividualPurpose) })
	})
	return []formats.Attribute{
		{Type: oidOpusInfo, Value: asn1.RawValue{FullBytes: opus}},
		{Type: oidStatementType, Value: asn1.RawValue{FullBytes: statement}},
	}, nil
}

// context returns the tag of an explicit field.
func context(n tag.Tag) tag.Tag { return n.ContextSpecific().Constructed() }

// bmp encodes text in UTF-16BE.
func bmp(s string) []byte {
	var b []byte
	for _, u := range utf16.Encode([]rune(s)) {
		b = append(b, byte(u>>8), byte(u))
	}
	return b
}
