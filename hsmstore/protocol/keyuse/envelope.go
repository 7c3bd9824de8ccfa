package keyuse

import (
	"bytes"
	"crypto"
	"errors"
	"slices"

	"golang.org/x/crypto/cryptobyte"
	cbasn1 "golang.org/x/crypto/cryptobyte/asn1"

	"chancery/audit/logformat"
)

// A key of the purpose envelope belongs to a SCEP server (RFC 8894 §2.1.2). It decrypts content keys and signs replies.

const envelopeMagic = "chancery/envelope/v1\n"

// Envelope is an encrypted content key (RFC 5652 §6.2.1).
type Envelope struct {
	OAEP       crypto.Hash // the hash of OAEP and of its mask, or 0 for PKCS #1 v1.5
	KeySize    int         // in bytes
	Ciphertext []byte      // as long as the modulus
}

// paddings lists the values of [Envelope.OAEP]. A message encodes one as its index.
var paddings = []crypto.Hash{0, crypto.SHA1, crypto.SHA256}

// Message encodes an envelope as a message.
func (e Envelope) Message() []byte {
	return slices.Concat([]byte(envelopeMagic), []byte{byte(slices.Index(paddings, e.OAEP)), byte(e.KeySize)}, e.Ciphertext)
}

// EnvelopeIn returns the envelope in a message, if it is well-formed and the purpose is envelope.
func EnvelopeIn(purpose logformat.Purpose, message []byte) (e Envelope, ok bool) {
	rest, ok := bytes.CutPrefix(message, []byte(envelopeMagic))
	if !ok || purpose != logformat.PurposeEnvelope {
		return e, false
	}

	// One byte for the padding and one for the key size precede the ciphertext.
	if !isModulusSize(len(rest) - 2) {
		return e, false
	}
	if int(rest[0]) >= len(paddings) || !slices.Contains([]byte{8, 16, 24, 32}, rest[1]) {
		return e, false
	}

	return Envelope{OAEP: paddings[rest[0]], KeySize: int(rest[1]), Ciphertext: rest[2:]}, true
}

// certRep is the attribute messageType with the value 3 (RFC 8894 §3.2.1.2).
var certRep = mustHex("3011060a6086480186f8450109023103130133")

// parseEnvelope accepts an envelope, or signed attributes that say that they belong to a SCEP reply.
func parseEnvelope(b *Binding, message []byte) (Parsed, error) {
	if _, ok := EnvelopeIn(b.Purpose, message); ok {
		return Parsed{Kind: KindEnvelope}, nil
	}

	_, err := parseAttributes(b, message, oidData)
	isReply := err == nil && hasAttribute(message, certRep)
	if !isReply {
		return Parsed{}, errors.New("an encrypted content key is expected, or the signed attributes of a SCEP reply")
	}
	return Parsed{Kind: KindEnvelope}, nil
}

// hasAttribute reports whether signed attributes contain an attribute with exactly this DER encoding.
func hasAttribute(message, attribute []byte) bool {
	set, _ := outerElement(message, cbasn1.SET)
	for {
		var one cryptobyte.String
		if !set.ReadASN1Element(&one, cbasn1.SEQUENCE) {
			return false
		}
		if bytes.Equal(one, attribute) {
			return true
		}
	}
}
