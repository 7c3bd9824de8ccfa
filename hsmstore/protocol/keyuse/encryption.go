package keyuse

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"slices"

	"chancery/audit/logformat"
)

// An encryption key computes one thing: the key of one message, as a single round of the counter mode of NIST SP 800-108r1 §4.1:
//
//	counter 1 u32 ‖ label ‖ 0x00 ‖ context ‖ length 256 u32          context = domain u8 ‖ nonce
const (
	sealHead = "\x00\x00\x00\x01chancery/seal/v1\x00"
	sealTail = "\x00\x00\x01\x00"
)

// DerivationNonce tells apart the keys that one encryption key derives.
type DerivationNonce [20]byte

// DerivationDomain separates the derived keys that stay in the server from the keys that are handed out.
type DerivationDomain byte

// The domains.
const (
	DomainMessage DerivationDomain = 1 // encrypts one message; never leaves the server
	DomainNamed   DerivationDomain = 2 // is given to the caller
)

// DerivationInput returns the input from which an encryption key derives a key.
func DerivationInput(d DerivationDomain, nonce DerivationNonce) []byte {
	b := make([]byte, 0, len(sealHead)+1+len(nonce)+len(sealTail))
	return append(append(append(append(b, sealHead...), byte(d)), nonce[:]...), sealTail...)
}

func parseDerivation(_ *Binding, message []byte) (Parsed, error) {
	rest, hasHead := bytes.CutPrefix(message, []byte(sealHead))
	rest, hasTail := bytes.CutSuffix(rest, []byte(sealTail))
	framed := hasHead && hasTail
	if !framed || !isDerivationContext(rest) {
		return Parsed{}, errors.New("the input of a key derivation is expected: counter, label, domain, nonce and length")
	}
	return Parsed{Kind: KindDerivation}, nil
}

// isDerivationContext reports whether b is a known domain followed by a nonce.
func isDerivationContext(b []byte) bool {
	if len(b) != 1+len(DerivationNonce{}) {
		return false
	}
	domain := DerivationDomain(b[0])
	return domain == DomainMessage || domain == DomainNamed
}

// Subject returns the identifier of a message within a batch, which is its SHA-256. For encryption it is shorter: the first 4 bytes of the
// nonce, which are a time and keep the index of uses in order, and 12 bytes of the hash, which tell apart the ciphertexts of that second.
func Subject(purpose logformat.Purpose, message []byte) []byte {
	sum := sha256.Sum256(message)
	if at := len(sealHead) + 1; purpose == logformat.PurposeEncryption && len(message) >= at+4 {
		return slices.Concat(message[at:at+4], sum[:12])
	}
	return sum[:]
}

const decryptMagic = "chancery/decrypt/v1\n"

// DecryptMessage encodes an RSA ciphertext as a message.
func DecryptMessage(ciphertext []byte) []byte { return append([]byte(decryptMagic), ciphertext...) }

// isModulusSize reports whether n bytes are the length of a ciphertext of RSA-2048, RSA-3072 or RSA-4096.
func isModulusSize(n int) bool { return slices.Contains([]int{256, 384, 512}, n) }

func parseDecrypt(_ *Binding, message []byte) (Parsed, error) {
	ciphertext, ok := bytes.CutPrefix(message, []byte(decryptMagic))
	if !ok || !isModulusSize(len(ciphertext)) {
		return Parsed{}, errors.New("an RSA ciphertext is expected")
	}
	return Parsed{Kind: KindDecrypt}, nil
}
