package mounts

import (
	"context"
	"crypto"
	"crypto/rand"
	"crypto/x509"
	"fmt"
	"slices"

	"chancery/ca/clienterror"
	"chancery/ca/csr"
)

// GeneratedKeys lists the values of [Role.GenerateKey].
func GeneratedKeys() []string { return slices.Sorted(slices.Values(csr.EveryKeyType)) }

var errGenerating = clienterror.New("too many keys are being generated", clienterror.Busy,
	"too many keys are being generated; try again, or send a CSR")

// generate makes a key and its CSR, which has no names. An RSA key can take seconds, so only some are made at once.
func (s *Service) generate(ctx context.Context, kind string) (crypto.Signer, []byte, error) {
	if err := s.generating.Acquire(ctx, 1); err != nil {
		return nil, nil, errGenerating
	}
	defer s.generating.Release(1)

	key, err := csr.GenerateKey(kind)
	if err != nil {
		return nil, nil, fmt.Errorf("generating a key: %w", err)
	}
	request, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{}, key)
	if err != nil {
		return nil, nil, fmt.Errorf("signing the request for a generated key: %w", err)
	}

	return key, request, nil
}
