package sshca

import (
	"context"
	"crypto"
	"crypto/sha256"
	"crypto/x509"
	"math"
	"slices"

	"golang.org/x/crypto/ssh"

	"chancery/audit"
	"chancery/ca"
)

// A key that is stolen is stolen for SSH and X.509 alike. This file joins the revocations of SSH to package ca's list of blocked keys.

// SPKIHash returns the name that X.509 has for a key, or for the key of a certificate. ok is false if it has none.
func SPKIHash(key ssh.PublicKey) (hash [32]byte, ok bool) {
	if cert, isCertificate := key.(*ssh.Certificate); isCertificate {
		key = cert.Key
	}
	plain, ok := key.(ssh.CryptoPublicKey)
	if !ok {
		return hash, false
	}
	spki, err := x509.MarshalPKIXPublicKey(plain.CryptoPublicKey())
	return sha256.Sum256(spki), err == nil
}

// AsBlockedKey returns the revocation of a key as the list of blocked keys shows it.
func (r Revocation) AsBlockedKey() *ca.BlockedKey {
	reason := "revoked for SSH"
	if r.Reason != "" {
		reason += ": " + r.Reason
	}
	return &ca.BlockedKey{Reason: audit.Text(reason, ca.MaxKeyReason), At: r.At}
}

// BlockedKey implements [ca.Config.BlockedByOtherKinds].
func (v *Revocations) BlockedKey(ctx context.Context, key crypto.PublicKey) (*ca.BlockedKey, error) {
	asSSH, err := ssh.NewPublicKey(key)
	if err != nil { // SSH has no keys of this type
		return nil, audit.ErrNotFound
	}

	r, err := v.first(ctx, revoked{key: ssh.FingerprintSHA256(asSSH)})
	if err != nil {
		return nil, err
	}
	if r == nil {
		return nil, audit.ErrNotFound
	}
	return r.AsBlockedKey(), nil
}

// RevokeWithKeys implements [ca.Config.RevokeOtherKinds]. It revokes certificates and not their keys, since that could not be
// undone, while a key that was blocked by mistake can be unblocked.
func (s *Service) RevokeWithKeys(ctx context.Context, keys map[[32]byte]bool, requester, reason string) (revoked int, err error) {
	if !slices.ContainsFunc(s.cfg.Keys.Keys(), isOfSSH) {
		return 0, nil
	}

	err = s.eachValid(ctx, func(c Certificate) error {
		if hash, ok := SPKIHash(c.Key); !ok || !keys[hash] {
			return nil
		}
		if _, err := s.revokeCertificate(ctx, requester, c.Certificate, reason); err != nil {
			return err
		}
		revoked++
		return nil
	})
	return revoked, err
}

// eachValid calls fn for every certificate that has neither expired nor been revoked, newest first.
func (s *Service) eachValid(ctx context.Context, fn func(Certificate) error) error {
	q := Query{EndsAfter: s.cfg.Now(), Before: math.MaxInt64, Limit: 1024}
	for {
		page, err := s.cfg.Storage.Find(ctx, q)
		if err != nil {
			return err
		}
		if err := s.addStates(ctx, page); err != nil {
			return err
		}

		for _, c := range page {
			q.Before = c.Entry
			if c.Revoked != nil {
				continue
			}
			if err := fn(c); err != nil {
				return err
			}
		}
		if len(page) < q.Limit {
			return nil
		}
	}
}
