package cms

import (
	"encoding/asn1"

	"golang.org/x/crypto/cryptobyte"
	tag "golang.org/x/crypto/cryptobyte/asn1"
)

var (
	explicit0 = tag.Tag(0).Constructed().ContextSpecific()
	explicit1 = tag.Tag(1).Constructed().ContextSpecific()
)

// DER encodes the signature as ContentInfo (RFC 5652 §3).
func (s *Signature) DER() ([]byte, error) {
	unsigned, err := encodeAttributes(explicit1, s.unsigned)
	if err != nil {
		return nil, err
	}

	// Attributes that were signed appear in SignerInfo with another tag (§5.4).
	var signed []byte
	if s.set != nil {
		signed = append([]byte{byte(explicit0)}, s.set[1:]...)
	}

	var certificates [][]byte
	for _, c := range s.Chain {
		if !s.silent {
			certificates = append(certificates, c.Raw)
		}
	}

	var b cryptobyte.Builder
	b.AddASN1(tag.SEQUENCE, func(b *cryptobyte.Builder) {
		b.AddASN1ObjectIdentifier(oidSignedData)
		b.AddASN1(explicit0, func(b *cryptobyte.Builder) {
			b.AddASN1(tag.SEQUENCE, func(b *cryptobyte.Builder) { // SignedData, §5.1
				b.AddASN1Int64(s.version())
				b.AddASN1(tag.SET, s.addHash)

				b.AddASN1(tag.SEQUENCE, func(b *cryptobyte.Builder) { // EncapsulatedContentInfo, §5.2
					b.AddASN1ObjectIdentifier(s.ContentType)
					if s.Content != nil {
						b.AddASN1(explicit0, func(b *cryptobyte.Builder) { b.AddBytes(s.Content) })
					}
				})

				if len(certificates) > 0 {
					addSet(b, explicit0, certificates)
				}

				b.AddASN1(tag.SET, func(b *cryptobyte.Builder) {
					b.AddASN1(tag.SEQUENCE, func(b *cryptobyte.Builder) { // SignerInfo, §5.3
						b.AddASN1Int64(1)
						b.AddASN1(tag.SEQUENCE, func(b *cryptobyte.Builder) { // IssuerAndSerialNumber
							b.AddBytes(s.Chain[0].RawIssuer)
							b.AddASN1BigInt(s.Chain[0].SerialNumber)
						})

						s.addHash(b)
						b.AddBytes(signed)
						addAlgorithm(b, s.scheme.oid(s.Hash), s.scheme == pkcs1)
						b.AddASN1OctetString(s.Value)
						if len(s.unsigned) > 0 {
							b.AddBytes(unsigned)
						}
					})
				})
			})
		})
	})

	return b.Bytes()
}

// structured indicates that the content is a structure of PKCS #7, not an OCTET STRING.
func (s *SignedData) structured() bool {
	return len(s.Content) > 0 && tag.Tag(s.Content[0]) != tag.OCTET_STRING
}

// version is 3 for content that is not plain data (§5.1), which PKCS #7 did not know yet.
func (s *SignedData) version() int64 {
	if s.ContentType.Equal(OIDData) || s.structured() {
		return 1
	}
	return 3
}

// addHash names the hash function: without parameters in CMS (RFC 5754 §2), with NULL for PKCS #7 content, as the tools of
// that time do.
func (s *SignedData) addHash(b *cryptobyte.Builder) { addAlgorithm(b, HashOID(s.Hash), s.structured()) }

func addAlgorithm(b *cryptobyte.Builder, oid asn1.ObjectIdentifier, null bool) {
	b.AddASN1(tag.SEQUENCE, func(b *cryptobyte.Builder) {
		b.AddASN1ObjectIdentifier(oid)
		if null {
			b.AddASN1NULL()
		}
	})
}
