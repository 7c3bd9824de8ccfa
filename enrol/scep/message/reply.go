package message

import (
	"bytes"
	"crypto"
	"crypto/cipher"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/asn1"
	"fmt"
	"math/bits"
	"slices"

	"golang.org/x/crypto/cryptobyte"
	tag "golang.org/x/crypto/cryptobyte/asn1"
)

// FailInfo is why a request failed (RFC 8894 §3.2.1.4).
type FailInfo string

// The values that are used.
const (
	BadAlgorithm FailInfo = "0"
	BadRequest   FailInfo = "2"
)

// Reply is a CertRep (RFC 8894 §3.3.2) that is still to be signed.
type Reply struct {
	ToSign  []byte // with RSA, PKCS #1 v1.5 and SHA-256
	content []byte
}

// element encodes DER. It cannot fail: nothing here comes near a length that has no encoding.
func element(t tag.Tag, parts ...[]byte) []byte {
	var b cryptobyte.Builder
	b.AddASN1(t, func(b *cryptobyte.Builder) { b.AddBytes(slices.Concat(parts...)) })
	return b.BytesOrPanic()
}

func identifier(id asn1.ObjectIdentifier) []byte {
	var b cryptobyte.Builder
	b.AddASN1ObjectIdentifier(id)
	return b.BytesOrPanic()
}

func algorithm(id asn1.ObjectIdentifier) []byte {
	return element(tag.SEQUENCE, identifier(id), element(tag.NULL))
}

func version(v byte) []byte { return element(tag.INTEGER, []byte{v}) }

func attribute(id asn1.ObjectIdentifier, t tag.Tag, value []byte) []byte {
	return element(tag.SEQUENCE, identifier(id), element(tag.SET, element(t, value)))
}

func random(n int) []byte {
	b := make([]byte, n)
	rand.Read(b)
	return b
}

// Failure returns the reply that refuses a request. Anyone on the way can read its text.
func (r *Request) Failure(info FailInfo, text string) Reply {
	return r.reply(nil, attribute(oidStatus, tag.PrintableString, []byte("2")),
		attribute(oidFailInfo, tag.PrintableString, []byte(info)), attribute(oidFailInfoText, tag.UTF8String, []byte(text)))
}

// Success returns the reply with a certificate, which comes in a certs-only SignedData. It is encrypted as the request was.
func (r *Request) Success(c Cipher, certsOnly []byte) (Reply, error) {
	key := random(c.KeySize)
	if c.blockSize == 8 { // keys of DES have odd parity (RFC 3370 §4.2.1)
		for i, b := range key {
			key[i] ^= byte(^bits.OnesCount8(b) & 1)
		}
	}

	block, err := c.newBlock(key)
	if err != nil {
		return Reply{}, err
	}

	pad := c.blockSize - len(certsOnly)%c.blockSize
	content := slices.Concat(certsOnly, bytes.Repeat([]byte{byte(pad)}, pad))
	iv := random(c.blockSize)
	cipher.NewCBCEncrypter(block, iv).CryptBlocks(content, content)
	encryptedKey, err := rsa.EncryptPKCS1v15(rand.Reader, r.Signer.key, key) //nolint:staticcheck // every client decrypts this one
	if err != nil {
		return Reply{}, fmt.Errorf("encrypting to the device: %w", err)
	}

	recipient := element(tag.SEQUENCE, version(0), element(tag.SEQUENCE, r.Signer.issuer, r.Signer.serial),
		algorithm(oidRSA), element(tag.OCTET_STRING, encryptedKey))
	encrypted := element(tag.SEQUENCE, identifier(oidData), element(tag.SEQUENCE, identifier(c.id), element(tag.OCTET_STRING, iv)),
		element(tag.Tag(0).ContextSpecific(), content))
	enveloped := contentInfo(oidEnvelopedData, version(0), element(tag.SET, recipient), encrypted)
	return r.reply(enveloped, attribute(oidStatus, tag.PrintableString, []byte("0"))), nil
}

func contentInfo(id asn1.ObjectIdentifier, fields ...[]byte) []byte {
	return element(tag.SEQUENCE, identifier(id), element(context0, element(tag.SEQUENCE, fields...)))
}

func (r *Request) reply(content []byte, attributes ...[]byte) Reply {
	attributes = append(attributes,
		element(tag.SEQUENCE, identifier(oidContentType), element(tag.SET, identifier(oidData))),
		attribute(oidMessageDigest, tag.OCTET_STRING, sum(crypto.SHA256, content)),
		attribute(oidMessageType, tag.PrintableString, []byte("3")),
		attribute(oidTransactionID, tag.PrintableString, []byte(r.Transaction)),
		attribute(oidSenderNonce, tag.OCTET_STRING, random(16)),
		attribute(oidRecipientNonce, tag.OCTET_STRING, r.nonce))
	slices.SortFunc(attributes, bytes.Compare)
	return Reply{ToSign: element(tag.SET, attributes...), content: content}
}

// Signed returns the reply as it is sent. It names the signature rsaEncryption, as strongSwan knows no other name there.
func (r Reply) Signed(ra *x509.Certificate, signature []byte) ([]byte, error) {
	serial, err := asn1.Marshal(ra.SerialNumber)
	if err != nil {
		return nil, err
	}

	attributes := slices.Concat([]byte{byte(context0)}, r.ToSign[1:])
	signer := element(tag.SEQUENCE, version(1), element(tag.SEQUENCE, ra.RawIssuer, serial), algorithm(oidSHA256), attributes,
		algorithm(oidRSA), element(tag.OCTET_STRING, signature))

	// A failure has empty content instead of none, which OpenSSL would take for a detached signature.
	content := element(tag.SEQUENCE, identifier(oidData), element(context0, element(tag.OCTET_STRING, r.content)))
	return contentInfo(oidSignedData, version(1), element(tag.SET, algorithm(oidSHA256)), content,
		element(context0, ra.Raw), element(tag.SET, signer)), nil
}
