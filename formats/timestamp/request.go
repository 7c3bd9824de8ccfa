package timestamp

import (
	"crypto/x509"
	"encoding/asn1"
	"errors"
	"fmt"
	"math/big"
	"slices"

	"golang.org/x/crypto/cryptobyte"
	tag "golang.org/x/crypto/cryptobyte/asn1"

	"chancery/formats/cms"
)

// maxRequest bounds a TimeStampReq in bytes: digest, policy and nonce are short.
const maxRequest = 4096

// ReadRequest reads a TimeStampReq (RFC 3161 §2.4.1) for an authority with the given policies, the default first.
// Errors: *Refusal.
func ReadRequest(der []byte, policies ...x509.OID) (Request, error) {
	bad := func(f Failure, format string, args ...any) (Request, error) {
		return Request{}, &Refusal{f, fmt.Sprintf(format, args...)}
	}
	if len(der) > maxRequest {
		return bad(BadDataFormat, "a request has at most %d bytes; send the digest of the data, not the data", maxRequest)
	}

	in, body := cryptobyte.String(der), cryptobyte.String(nil)
	var version int
	if !in.ReadASN1(&body, tag.SEQUENCE) || !in.Empty() || !body.ReadASN1Integer(&version) {
		return bad(BadDataFormat, "not a TimeStampReq; openssl ts -query creates one")
	}
	if version != 1 {
		return bad(BadRequest, "version is %d; 1 is allowed", version)
	}

	var imprint, algorithm, digest cryptobyte.String
	var hash asn1.ObjectIdentifier
	if !body.ReadASN1(&imprint, tag.SEQUENCE) || !imprint.ReadASN1(&algorithm, tag.SEQUENCE) ||
		!algorithm.ReadASN1ObjectIdentifier(&hash) ||
		!imprint.ReadASN1(&digest, tag.OCTET_STRING) || !imprint.Empty() {
		return bad(BadDataFormat, "messageImprint cannot be read")
	}

	r := Request{Imprint: Imprint{Digest: digest}}
	var err error
	if r.Imprint.Hash, err = cms.HashOf(hash); err != nil {
		return bad(BadAlgorithm, "hash function %v is not accepted; use SHA-256, SHA-384 or SHA-512", hash)
	}
	if len(digest) != r.Imprint.Hash.Size() {
		return bad(BadDataFormat, "the digest has %d bytes, that of %v has %d", len(digest), r.Imprint.Hash, r.Imprint.Hash.Size())
	}

	if body.PeekASN1Tag(tag.OBJECT_IDENTIFIER) {
		var asked cryptobyte.String
		r.Policy = new(x509.OID)
		if !body.ReadASN1(&asked, tag.OBJECT_IDENTIFIER) || r.Policy.UnmarshalBinary(asked) != nil ||
			!slices.ContainsFunc(policies, r.Policy.Equal) {
			return bad(OtherPolicy, "policy %s is the only one supported; omit reqPolicy", policies[0])
		}
	}

	if body.PeekASN1Tag(tag.INTEGER) {
		r.Nonce = new(big.Int)
		if !body.ReadASN1Integer(r.Nonce) {
			return bad(BadDataFormat, "nonce cannot be read")
		}
	}

	if body.PeekASN1Tag(tag.BOOLEAN) && !body.ReadASN1Boolean(&r.Certificates) {
		return bad(BadDataFormat, "certReq cannot be read")
	}
	if body.PeekASN1Tag(tag.Tag(0).Constructed().ContextSpecific()) {
		return bad(UnknownExtension, "extensions are not supported; omit them")
	}
	if !body.Empty() {
		return bad(BadDataFormat, "trailing data after the TimeStampReq")
	}

	return r, nil
}

// Encode writes the request.
func (r Request) Encode() ([]byte, error) {
	var b cryptobyte.Builder
	b.AddASN1(tag.SEQUENCE, func(b *cryptobyte.Builder) {
		b.AddASN1Int64(1)
		r.Imprint.add(b)
		if r.Nonce != nil {
			b.AddASN1BigInt(r.Nonce)
		}
		if r.Certificates {
			b.AddASN1Boolean(true)
		}
	})

	return b.Bytes()
}

func (i Imprint) add(b *cryptobyte.Builder) {
	hash := cms.HashOID(i.Hash)
	if hash == nil || len(i.Digest) != i.Hash.Size() {
		b.SetError(errors.New("the digest length matches no hash function"))
		return
	}
	b.AddASN1(tag.SEQUENCE, func(b *cryptobyte.Builder) {
		b.AddASN1(tag.SEQUENCE, func(b *cryptobyte.Builder) { b.AddASN1ObjectIdentifier(hash) })
		b.AddASN1OctetString(i.Digest)
	})
}
