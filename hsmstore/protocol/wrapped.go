package protocol

import (
	"bytes"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
)

// shortestWrapped is the length of RSA-OAEP under a 2048-bit key, with which every wrapped key begins.
const shortestWrapped = 256

// ErrNotWrapped means that a file was given in place of the wrapped key that it was made from.
var ErrNotWrapped = errors.New("this is not a wrapped key, and may be the key itself; give the file that contains the wrapped key")

// CheckWrapped returns [ErrNotWrapped] for what looks like a private key in the clear. It guards against a mistake: a request is stored
// permanently and shown to many users, so such a file must not get into a request.
func CheckWrapped(blob []byte) error {
	if len(blob) < shortestWrapped || bytes.Contains(blob, []byte("-----BEGIN")) {
		return ErrNotWrapped
	}

	// A wrapped key looks random, so what is not DER passes.
	var first asn1.RawValue
	if _, err := asn1.Unmarshal(blob, &first); err != nil {
		return nil
	}

	// PKCS #8 (RFC 5958 §2) is recognized by its shape, because crypto/x509 refuses most forms of ML-DSA keys. A bare EC key needs
	// no test, because it is shorter than any wrapped key.
	var info struct {
		Version   int
		Algorithm pkix.AlgorithmIdentifier
		Key       []byte
	}
	_, errPKCS8 := asn1.Unmarshal(first.FullBytes, &info)
	_, errPKCS1 := x509.ParsePKCS1PrivateKey(first.FullBytes)
	if errPKCS8 == nil || errPKCS1 == nil {
		return ErrNotWrapped
	}

	return nil
}
