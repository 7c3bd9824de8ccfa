// Package certfile reads certificate files as other programs write them: text with a byte order mark or in UTF-16, PEM blocks
// that were concatenated, DER, PKCS #7, and certificates whose names Go refuses.
package certfile

import (
	"crypto/x509"
	"encoding/asn1"
	"errors"
	"fmt"
	"strings"

	"golang.org/x/crypto/cryptobyte"
	cbasn1 "golang.org/x/crypto/cryptobyte/asn1"

	"chancery/internal/plaintext"
)

// The kinds of PEM blocks that hold certificates (RFC 7468 §5; openssl writes the other two).
func isCertificate(kind string) bool {
	return kind == "CERTIFICATE" || kind == "X509 CERTIFICATE" || kind == "TRUSTED CERTIFICATE"
}

// DER is a certificate, CRL or other object of a file.
type DER struct {
	Kind  string // of its PEM block; "": the file does not say
	Where string // "line 7" or "certificate 3"; "": it is the whole file
	Bytes []byte
}

// Objects returns what a file holds: PEM blocks of any kind, the certificates and CRLs of a PKCS #7 file, or the one object in a DER or
// base64 file. A block of a kind that holds neither is returned unchanged. There is always at least one object.
func Objects(b []byte) (out []DER, err error) {
	text := textOf(b)
	if !isPEM(text) {
		der := b
		if one := decodeBareBase64(text); one != nil {
			der = one
		}
		if in, ok := pkcs7(der); ok && len(in) > 0 {
			return in, nil
		}
		return []DER{{Bytes: der}}, nil
	}

	blocks, err := Blocks(text)
	if err != nil {
		return nil, err
	}

	for _, block := range blocks {
		where := fmt.Sprintf("line %d", block.Line)
		if in, ok := pkcs7(block.Bytes); ok && len(in) > 0 && (block.Type == "PKCS7" || block.Type == "CMS" || isCertificate(block.Type)) {
			for _, one := range in {
				one.Where = where + ", " + one.Where
				out = append(out, one)
			}
			continue
		}

		kind, der := block.Type, block.Bytes
		if isCertificate(kind) {
			kind, der = Certificate, firstElement(der)
		}
		out = append(out, DER{Kind: kind, Where: where, Bytes: der})
	}

	return out, nil
}

// firstElement cuts off what openssl writes after a TRUSTED CERTIFICATE.
func firstElement(der []byte) []byte {
	var one asn1.RawValue
	if _, err := asn1.Unmarshal(der, &one); err != nil {
		return der
	}
	return one.FullBytes
}

// The kinds that [Objects] assigns to recognized objects.
const (
	Certificate = "CERTIFICATE"
	CRL         = "X509 CRL"
)

// Certificates returns the DER of all certificates in a file, in order, ignoring anything else. It is an error if there is
// none.
func Certificates(b []byte) (out [][]byte, err error) {
	all, err := Objects(b)
	if err != nil {
		return nil, err
	}

	var kinds strings.Builder
	for _, one := range all {
		switch {
		case one.Kind == Certificate:
			out = append(out, one.Bytes)
		case one.Kind == "":
			if _, err := Parse(one.Bytes); err != nil {
				return nil, errors.New("it is neither PEM nor a certificate in DER or base64")
			}
			out = append(out, one.Bytes)
		default:
			kinds.WriteString(", " + plaintext.Clip(one.Kind, 60))
		}
	}

	if len(out) == 0 && kinds.String() == "" {
		return nil, errors.New("it contains no certificate")
	}
	if len(out) == 0 {
		return nil, fmt.Errorf("it contains no certificate, but %s", kinds.String()[2:])
	}

	return out, nil
}

// Pool returns the certificates of a file as roots, or nil if there is none.
func Pool(b []byte) *x509.CertPool {
	all, err := Certificates(b)
	if err != nil {
		return nil
	}
	pool := PoolOf(all)
	if pool.Equal(x509.NewCertPool()) {
		return nil
	}
	return pool
}

var signedData = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 7, 2}

// pkcs7 returns the certificates and CRLs of a SignedData (RFC 5652 §5.1), as in .p7b and .p7c files.
func pkcs7(der []byte) (out []DER, ok bool) {
	if in := cryptobyte.String(der); !in.ReadASN1(&in, cbasn1.SEQUENCE) || !in.PeekASN1Tag(cbasn1.OBJECT_IDENTIFIER) {
		return nil, false // encoding/asn1 takes long to word its error
	}

	var info struct {
		Type    asn1.ObjectIdentifier
		Content asn1.RawValue `asn1:"explicit,tag:0"`
	}
	if _, err := asn1.Unmarshal(der, &info); err != nil || !info.Type.Equal(signedData) {
		return nil, false
	}

	var data asn1.RawValue
	if _, err := asn1.Unmarshal(info.Content.Bytes, &data); err != nil {
		return nil, false
	}

	for rest := data.Bytes; len(rest) > 0; {
		var part asn1.RawValue
		var err error
		if rest, err = asn1.Unmarshal(rest, &part); err != nil {
			return nil, false
		}
		if part.Class != asn1.ClassContextSpecific || part.Tag > 1 {
			continue
		}

		kind, word := Certificate, "certificate"
		if part.Tag == 1 {
			kind, word = CRL, "CRL"
		}

		for n, in := 1, part.Bytes; len(in) > 0; n++ {
			var one asn1.RawValue
			if in, err = asn1.Unmarshal(in, &one); err != nil {
				return nil, false
			}
			out = append(out, DER{Kind: kind, Where: fmt.Sprintf("%s %d", word, n), Bytes: one.FullBytes})
		}
	}

	return out, true
}
