package enrol

import (
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"fmt"
	"maps"
	"slices"

	"chancery/hsmstore"
)

func ecdsaOn(curve elliptic.Curve) func() (crypto.Signer, error) {
	return func() (crypto.Signer, error) { return ecdsa.GenerateKey(curve, rand.Reader) }
}

func rsaOf(bits int) func() (crypto.Signer, error) {
	return func() (crypto.Signer, error) { return rsa.GenerateKey(rand.Reader, bits) }
}

// generators make the keys of requesters that bring none, by the names that profiles use.
var generators = map[string]func() (crypto.Signer, error){
	"P-256": ecdsaOn(elliptic.P256()), "P-384": ecdsaOn(elliptic.P384()), "P-521": ecdsaOn(elliptic.P521()),
	"RSA-2048": rsaOf(2048), "RSA-3072": rsaOf(3072), "RSA-4096": rsaOf(4096),
	"Ed25519": func() (crypto.Signer, error) {
		_, key, err := ed25519.GenerateKey(rand.Reader)
		return key, err
	},
}

// GeneratedKeys lists the values of [Role.GenerateKey].
func GeneratedKeys() []string { return slices.Sorted(maps.Keys(generators)) }

// generate makes a key and its CSR, which has no names. An RSA key can take seconds, so only some are made at once.
func (s *Service) generate(ctx context.Context, kind string) (crypto.Signer, []byte, error) {
	if err := s.generating.Acquire(ctx, 1); err != nil {
		return nil, nil, fmt.Errorf("%w: too many keys are being generated", hsmstore.ErrBusy)
	}
	defer s.generating.Release(1)
	key, err := generators[kind]()
	if err != nil {
		return nil, nil, fmt.Errorf("generating a key: %w", err)
	}
	csr, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{}, key)
	if err != nil {
		return nil, nil, fmt.Errorf("signing the request for a generated key: %w", err)
	}
	return key, csr, nil
}
