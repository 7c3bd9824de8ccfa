package ca

import (
	"context"
	"crypto"
	"crypto/sha256"
	"crypto/x509"
	"fmt"
	"math"

	"chancery/internal/certfile"
	"chancery/internal/refusal"
)

// MaxSameKey bounds the certificates that are listed for a compromised key. Revoking the key itself reaches all of them.
const MaxSameKey = 1000

// SameKey finds the other certificates that have the key of c and are valid or on hold: of all issuers, and certificates that were imported
// from other CAs. Anyone who has stolen the key can use them all.
func (inv *Inventory) SameKey(ctx context.Context, c *Certificate) (out []*Certificate, err error) {
	cert, err := certfile.Parse(c.DER)
	if err != nil {
		return nil, fmt.Errorf("reading certificate %s: %w", c.Serial, err)
	}
	found, err := inv.cfg.Storage.Keys.CertificatesWithKey(ctx, KeyOf(cert), inv.cfg.Now(), math.MinInt64, MaxSameKey)
	if err != nil {
		return nil, fmt.Errorf("looking for certificates with the key of %s: %w", c.Serial, err)
	}

	for i := range found {
		if other := inv.registry.Describe(&found[i]); other.Issuer != c.Issuer || other.Serial != c.Serial {
			out = append(out, other)
		}
	}

	return out, nil
}

// Certified reports whether a key has a certificate that is valid or on hold.
func (inv *Inventory) Certified(ctx context.Context, key crypto.PublicKey) (bool, error) {
	spki, err := x509.MarshalPKIXPublicKey(key)
	if err != nil {
		return false, nil // a key that cannot be encoded is in no certificate
	}
	found, err := inv.cfg.Storage.Keys.CertificatesWithKey(ctx, sha256.Sum256(spki), inv.cfg.Now(), math.MinInt64, 1)
	if err != nil {
		return false, fmt.Errorf("looking for certificates of the key: %w", err)
	}
	return len(found) > 0, nil
}

// checkNoAccount refuses to certify the key of an ACME account (RFC 8555 §11.1).
func (a *Authority) checkNoAccount(ctx context.Context, key crypto.PublicKey, r Request) error {
	if a.cfg.HasAccount == nil || r.AccountKeysChecked {
		return nil
	}

	// A certificate that already has such a key may keep it, because its renewal is unattended and nobody would see a refusal.
	if r.Renews != nil {
		newKey, ok := key.(interface{ Equal(crypto.PublicKey) bool })
		if ok && newKey.Equal(r.Renews.PublicKey) {
			return nil
		}
	}

	used, err := a.cfg.HasAccount(ctx, key)
	if err != nil {
		return err
	}
	if used {
		return refusal.New(refusal.BadPublicKey, "csr.subjectPublicKeyInfo",
			"the key belongs to an ACME account (RFC 8555 §11.1); generate another key for the certificate")
	}

	return nil
}
