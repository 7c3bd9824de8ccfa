package certfile

import (
	"bytes"
	"crypto/x509"
	"encoding/asn1"
	"errors"
	"fmt"

	"golang.org/x/crypto/cryptobyte"
	cbasn1 "golang.org/x/crypto/cryptobyte/asn1"

	"chancery/internal/plaintext"
)

var (
	// ExtensionRequest is the attribute in which a request asks for extensions (RFC 2985 §5.4.2).
	ExtensionRequest = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 9, 14}
	// OldExtensionRequest is its equivalent in Windows clients that predate that RFC ([MS-WCCE] §2.2.2.7.7.1,
	// szOID_CERT_EXTENSIONS).
	OldExtensionRequest = asn1.ObjectIdentifier{1, 3, 6, 1, 4, 1, 311, 2, 1, 14}
)

// ParseRequest reads a certification request as [x509.ParseCertificateRequest] does, and also a request whose subject has characters that
// their type does not allow, a request without attributes, and a request that asks for its names in the attribute of old Windows clients.
// Its bytes are preserved, so that its signature verifies.
func ParseRequest(der []byte) (*x509.CertificateRequest, error) {
	var in, request, info, version, subject, key, attributes cryptobyte.String
	in = der
	var there bool
	if !in.ReadASN1(&request, cbasn1.SEQUENCE) || !in.Empty() {
		return nil, errors.New("it is not a PKCS #10 request (RFC 2986)")
	}

	var whole cryptobyte.String
	if !request.ReadASN1Element(&whole, cbasn1.SEQUENCE) {
		return nil, errors.New("it is not a PKCS #10 request (RFC 2986)")
	}

	body := whole
	if !body.ReadASN1(&info, cbasn1.SEQUENCE) || !info.ReadASN1Element(&version, cbasn1.INTEGER) ||
		!info.ReadASN1Element(&subject, cbasn1.SEQUENCE) ||
		!info.ReadASN1Element(&key, cbasn1.SEQUENCE) ||
		!info.ReadOptionalASN1(&attributes, &there, cbasn1.Tag(0).ContextSpecific().Constructed()) {
		return nil, errors.New("its fields are not those of a PKCS #10 request (RFC 2986 §4.1)")
	}

	loose := append([]byte(nil), subject...)
	changed := loosenStrings(loose, 0)
	if renamed, some := withStandardExtensionRequest(attributes); some {
		attributes, changed = renamed, true
	}
	if !changed && there {
		return x509.ParseCertificateRequest(der)
	}

	var b cryptobyte.Builder
	b.AddASN1(cbasn1.SEQUENCE, func(b *cryptobyte.Builder) {
		b.AddASN1(cbasn1.SEQUENCE, func(b *cryptobyte.Builder) {
			b.AddBytes(version)
			b.AddBytes(loose)
			b.AddBytes(key)
			b.AddASN1(cbasn1.Tag(0).ContextSpecific().Constructed(), func(b *cryptobyte.Builder) { b.AddBytes(attributes) })
			b.AddBytes(info)
		})
		b.AddBytes(request)
	})

	copied, err := b.Bytes()
	if err != nil {
		return nil, err
	}

	r, err := x509.ParseCertificateRequest(copied)
	if err != nil {
		return nil, err
	}
	r.Raw, r.RawTBSCertificateRequest, r.RawSubject = der, whole, subject
	return r, nil
}

// withStandardExtensionRequest returns attributes with the old name of the extension request replaced; false: there is none.
func withStandardExtensionRequest(attributes cryptobyte.String) (out []byte, changed bool) {
	var b cryptobyte.Builder
	for !attributes.Empty() {
		var one, whole cryptobyte.String
		var id asn1.ObjectIdentifier
		if !attributes.ReadASN1Element(&whole, cbasn1.SEQUENCE) {
			return nil, false
		}

		one = whole
		if !one.ReadASN1(&one, cbasn1.SEQUENCE) || !one.ReadASN1ObjectIdentifier(&id) || !id.Equal(OldExtensionRequest) {
			b.AddBytes(whole)
			continue
		}

		changed = true
		b.AddASN1(cbasn1.SEQUENCE, func(b *cryptobyte.Builder) {
			b.AddASN1ObjectIdentifier(ExtensionRequest)
			b.AddBytes(one)
		})
	}

	return b.BytesOrPanic(), changed
}

// ErrPrivateKey means that a file holds a private key where a request is expected, which exposes the key.
var ErrPrivateKey = errors.New(
	"it contains a private key; treat it as compromised, generate a new one, and send only the request that openssl req " +
		"-new -key makes from it")

// Request returns the DER of the one certification request that a file holds, in PEM, DER or base64, whatever text surrounds
// it.
func Request(b []byte) (der []byte, err error) {
	if bytes.Contains(textOf(b), []byte("PRIVATE KEY-----")) {
		return nil, ErrPrivateKey
	}

	all, err := Objects(b)
	if err != nil {
		return nil, err
	}

	other := ""
	for _, one := range all {
		switch {
		case one.Kind == "" && len(one.Bytes) > 0 && one.Bytes[0] == 0x30:
			return one.Bytes, nil
		case one.Kind == "":
			return nil, errors.New("it is neither PEM nor DER or base64 of a request")
		case one.Kind != "CERTIFICATE REQUEST" && one.Kind != "NEW CERTIFICATE REQUEST":
			other = one.Kind
		case der != nil:
			return nil, errors.New("it contains more than one request")
		default:
			der = one.Bytes
		}
	}

	if der == nil {
		return nil, fmt.Errorf("it contains no request, but a PEM block %q", plaintext.Clip(other, 60))
	}

	return der, nil
}

// RequestAttribute returns the values of a request's first attribute of a type (RFC 2986 §4.1).
func RequestAttribute(r *x509.CertificateRequest, want asn1.ObjectIdentifier) (values cryptobyte.String, found bool) {
	in := cryptobyte.String(r.RawTBSCertificateRequest)
	var info, attributes cryptobyte.String
	if !in.ReadASN1(&info, cbasn1.SEQUENCE) || !info.SkipASN1(cbasn1.INTEGER) || !info.SkipASN1(cbasn1.SEQUENCE) ||
		!info.SkipASN1(cbasn1.SEQUENCE) || !info.ReadASN1(&attributes, cbasn1.Tag(0).ContextSpecific().Constructed()) {
		return nil, false
	}

	for {
		var attribute cryptobyte.String
		var id asn1.ObjectIdentifier
		if !attributes.ReadASN1(&attribute, cbasn1.SEQUENCE) || !attribute.ReadASN1ObjectIdentifier(&id) {
			return nil, false
		}
		if id.Equal(want) {
			attribute.ReadASN1(&values, cbasn1.SET)
			return values, true
		}
	}
}
