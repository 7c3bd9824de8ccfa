package cms

import (
	"crypto"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"

	"chancery/formats"
)

// ErrNoSigner means that the certificate of the signer is not in the signature. [Parse] returns the rest of it with this
// error.
var ErrNoSigner = errors.New("the signer's certificate is not in it")

// Plain returns a detached signature over the content itself, without signed attributes and without certificates, as `openssl
// cms -sign -noattr -nocerts` writes it. value is the signature over the content's digest. Errors: formats.ErrTampered,
// formats.ErrUnsupported.
func Plain(signer *x509.Certificate, hash crypto.Hash, digest, value []byte) (*Signature, error) {
	scheme, err := schemeFor(signer.PublicKey)
	if err != nil {
		return nil, err
	}
	if err := scheme.verify(signer.PublicKey, hash, digest, value); err != nil {
		return nil, tampered("%w", err)
	}

	return &Signature{
		silent:      true,
		ContentType: OIDData,
		Hash:        hash,
		Chain:       []*x509.Certificate{signer},
		Value:       slices.Clone(value),
		scheme:      scheme,
	}, nil
}

// PlainValue returns the value of such a signature. Errors: formats.ErrUnsupported if it covers anything else.
func (s *SignedData) PlainValue() ([]byte, error) {
	if s.set != nil || s.Content != nil || !s.ContentType.Equal(OIDData) || s.scheme == pss || s.scheme.isMLDSA() {
		return nil, fmt.Errorf(
			"%w: the signature must be over the digest itself: detached, over data, without signed attributes, "+
				"by RSA with PKCS #1 v1.5 or ECDSA", formats.ErrUnsupported)
	}
	return s.Value, nil
}

// VerifyPlain checks a signature over a digest of [formats.Hashes], whose length identifies the hash function. Errors:
// formats.ErrTampered.
func VerifyPlain(key crypto.PublicKey, digest, value []byte) error {
	for _, h := range formats.Hashes {
		if h.Size() != len(digest) {
			continue
		}
		if s, err := schemeFor(key); err != nil || s.verify(key, h, digest, value) == nil {
			return err
		}
	}
	return fmt.Errorf("%w, or signed with another key", formats.ErrTampered)
}
