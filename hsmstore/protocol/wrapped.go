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
var ErrNotWrapped = errors.New("this is not a wrapped key, and may be the key itself; give the file that wrapping it has made")

// CheckWrapped returns [ErrNotWrapped] for what looks like a key in clear. A request is kept for good and shown to many, so such a
// file must not get into one.
func CheckWrapped(blob []byte) error {
	if len(blob) < shortestWrapped || bytes.Contains(blob, []byte("-----BEGIN")) {
		return ErrNotWrapped
	}

	var first asn1.RawValue
	if _, err := asn1.Unmarshal(blob, &first); err != nil {
		return nil
	}

	var info struct { // PKCS #8 (RFC 5958 §2) by its shape: crypto/x509 refuses most forms of ML-DSA keys
		Version   int
		Algorithm pkix.AlgorithmIdentifier
		Key       []byte
	}
	_, pkcs8 := asn1.Unmarshal(first.FullBytes, &info)
	_, pkcs1 := x509.ParsePKCS1PrivateKey(first.FullBytes)
	if pkcs8 == nil || pkcs1 == nil { // EC keys are shorter than any wrapped key
		return ErrNotWrapped
	}

	return nil
}
