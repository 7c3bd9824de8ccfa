package acme

import (
	"context"
	"crypto"
	"crypto/sha256"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"

	"chancery/audit"
	"chancery/ca/credential"
)

// HasAccount reports whether a key belongs to an account with any provisioner.
func HasAccount(ctx context.Context, s AccountRows, key crypto.PublicKey) (bool, error) {
	k, err := newKey(key)
	if err != nil {
		return false, nil // no account can have a key of this type
	}

	_, err = s.ACMEAccountByKey(ctx, "", k.thumbprint)
	if errors.Is(err, audit.ErrNotFound) {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("comparing with account keys: %w", err)
	}

	return true, nil
}

// refuseCertifiedKey refuses a certificate's key as an account key: the administrator of the host that has the certificate would
// control the account too (RFC 8555 §11.1).
func (s *Server) refuseCertifiedKey(ctx context.Context, k *accountKey) error {
	used, err := s.cfg.Authority.Certified(ctx, k.public)
	if err != nil {
		return err
	}
	if used {
		return problem(http.StatusBadRequest, BadPublicKey,
			"the key already has a certificate (RFC 8555 §11.1); generate another key for the account")
	}
	return nil
}

// refuseBlockedKey refuses an account key that has been blocked as compromised.
func (s *Server) refuseBlockedKey(ctx context.Context, k *accountKey) error {
	spki, err := x509.MarshalPKIXPublicKey(k.public)
	if err != nil {
		return fmt.Errorf("encoding an account key: %w", err)
	}

	err = s.cfg.CheckKey(ctx, sha256.Sum256(spki), k.public)
	if denied, ok := errors.AsType[*credential.Denial](err); ok {
		return problem(http.StatusUnauthorized, Unauthorized, "the account cannot be used, as %s; register another key", denied.Why)
	}
	return err
}
