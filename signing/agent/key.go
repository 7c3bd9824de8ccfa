package agent

import (
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/rsa"
	"crypto/x509"
	"errors"
)

// Key is a key of the cluster that signs bare digests.
type Key struct {
	Name         string
	Public       crypto.PublicKey    // *rsa.PublicKey or *ecdsa.PublicKey
	SPKI         string              // the server's name for Public, so that no later version signs in its place
	Hash         crypto.Hash         // of the digests that it signs
	PSS          bool                // of an RSA key: it signs by RSASSA-PSS only, else by PKCS #1 v1.5 only
	Decrypts     bool                // of an RSA key: it decrypts, and signs nothing
	Certificates []*x509.Certificate // its own first, then its chain; may be empty
}

// Server signs with a key of the cluster.
type Server interface {
	// Sign returns PKCS #1 v1.5 or PSS of an RSA key, ASN.1 of an ECDSA key. The error wraps ErrRefused if retrying would not
	// help.
	Sign(ctx context.Context, key string, hash crypto.Hash, digest []byte) ([]byte, error)
}

// ErrRefused is the error that a [Server] wraps when it will not sign.
var ErrRefused = errors.New("refused")

// SameKey reports whether a certificate is for a public key.
func SameKey(c *x509.Certificate, public crypto.PublicKey) bool {
	switch k := c.PublicKey.(type) {
	case *rsa.PublicKey:
		return k.Equal(public)
	case *ecdsa.PublicKey:
		return k.Equal(public)
	}
	return false
}
