package admin

import (
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"fmt"
	"strconv"
	"time"

	"chancery/admin/quorum"
)

// RequestTime is how far the time of a signed request may be from the server's.
const RequestTime = 5 * time.Minute

// RequestText returns what an officer's CLI key signs in order to call the API without a token. It binds the signature to the whole
// request, to one host (host[:port], as in the URL), to a time and to a nonce. Its first line differs from the first line of a vote, so
// neither signature can pass for the other.
func RequestText(host, method, uri string, at time.Time, nonce [16]byte, bodySHA256 [32]byte) []byte {
	b := []byte("chancery/request/v1\n")
	for _, line := range []string{
		host, method, uri, strconv.FormatInt(at.Unix(), 10), hex.EncodeToString(nonce[:]), hex.EncodeToString(bodySHA256[:]),
	} {
		b = strconv.AppendQuote(b, line)
		b = append(b, '\n')
	}
	return b
}

// SignRequest signs a [RequestText]: ECDSA P-256 with SHA-256, DER.
func (k *OfficerKey) SignRequest(text []byte) ([]byte, error) {
	sum := sha256.Sum256(text)
	sig, err := ecdsa.SignASN1(rand.Reader, k.key, sum[:])
	if err != nil {
		return nil, fmt.Errorf("signing with the key of officer %s: %w", k.Name, err)
	}
	return sig, nil
}

// VerifyRequest reports whether the officer's CLI key signed a [RequestText].
func VerifyRequest(o quorum.Officer, text, signature []byte) bool {
	if o.SPKI == nil {
		return false
	}
	pub, err := x509.ParsePKIXPublicKey(o.SPKI)
	if err != nil {
		return false
	}

	key, ok := pub.(*ecdsa.PublicKey)
	sum := sha256.Sum256(text)
	return ok && ecdsa.VerifyASN1(key, sum[:], signature)
}
