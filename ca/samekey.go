package ca

import (
	"context"
	"crypto"
	"crypto/sha256"
	"crypto/x509"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"chancery/internal/certfile"
	"chancery/internal/refusal"
)

// MaxSameKey bounds the certificates that are listed for a compromised key. All are revoked, if that is asked for with
// [Revoker.RevokeKey].
const MaxSameKey = 1000

// SameKey finds the other certificates that have the key of c and are valid or on hold: of all issuers, and those that were
// imported from other CAs. Anyone who has stolen the key can use them all.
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
		return false, nil // no certificate can have it either
	}
	found, err := inv.cfg.Storage.Keys.CertificatesWithKey(ctx, sha256.Sum256(spki), inv.cfg.Now(), math.MinInt64, 1)
	if err != nil {
		return false, fmt.Errorf("looking for certificates of the key: %w", err)
	}
	return len(found) > 0, nil
}

// checkNoAccount refuses the keys of ACME accounts. A certificate that already has such a key is still renewed with it,
// because renewal is unattended.
func (a *Authority) checkNoAccount(ctx context.Context, key crypto.PublicKey, r Request) error {
	if a.cfg.HasAccount == nil || r.AccountKeysChecked {
		return nil
	}
	if same, ok := key.(interface{ Equal(crypto.PublicKey) bool }); ok && r.Renews != nil && same.Equal(r.Renews.PublicKey) {
		return nil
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

// compromised records the key of a certificate that was revoked, now or before, for key compromise.
func (b *bulk) compromised(r BulkRequest, c *candidate, failed error) {
	if r.Reason != KeyCompromise || c.cert == nil || failed != nil && !refusal.Is(failed, refusal.AlreadyRevoked, refusal.Unpublished) {
		return
	}
	var key [32]byte
	if c.stored != nil {
		key = c.stored.SPKI
	} else if cert, err := certfile.Parse(c.cert.DER); err == nil {
		key = KeyOf(cert)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.keys[key] = true
}

// othersOf finds the certificates that are valid or on hold with any of the given keys. With an error it returns those found
// so far.
func (rev *Revoker) othersOf(ctx context.Context, keys map[[32]byte]bool) (out []*Certificate, err error) {
	now := rev.cfg.Now()
	for some := range slices.Chunk(slices.Collect(maps.Keys(keys)), bulkPage) {
		used, err := rev.cfg.Storage.Keys.KeysInUse(ctx, some, now)
		if err != nil {
			return out, fmt.Errorf("looking for certificates with compromised keys: %w", err)
		}
		for _, key := range used {
			found, err := rev.cfg.Storage.Keys.CertificatesWithKey(ctx, key, now, math.MinInt64, MaxSameKey-len(out))
			if err != nil {
				return out, fmt.Errorf("looking for certificates with compromised keys: %w", err)
			}
			for i := range found {
				out = append(out, rev.registry.Describe(&found[i]))
			}
			if len(out) >= MaxSameKey {
				return out, nil
			}
		}
	}
	return out, nil
}

// lastLookTime is how long the search for what stays valid may take once the operation's context has ended.
const lastLookTime = 5 * time.Second

// leftValid is othersOf for the end of a bulk revocation. The warning matters most if that was cut short, so the search outlasts
// ctx.
func (rev *Revoker) leftValid(ctx context.Context, keys map[[32]byte]bool) ([]*Certificate, error) {
	others, err := rev.othersOf(ctx, keys)
	if err == nil || ctx.Err() == nil {
		return others, err
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), lastLookTime)
	defer cancel()
	again, err := rev.othersOf(ctx, keys)
	if err != nil && len(again) < len(others) {
		return others, err
	}
	return again, err
}

// revokeOthers revokes the other certificates with the compromised keys.
func (rev *Revoker) revokeOthers(ctx context.Context, b *bulk, r BulkRequest) error {
	others, err := rev.othersOf(ctx, b.keys)
	if err != nil {
		return err
	}
	r.SameKey = false
	more, err := rev.revokeAll(ctx, r, func(yield func(candidate, error) bool) {
		for _, o := range others {
			if !yield(candidate{serial: o.Serial, cert: o}, nil) {
				return
			}
		}
	})
	b.res.Revoked, b.res.Failed = b.res.Revoked+more.Revoked, append(b.res.Failed, more.Failed...)
	b.res.OtherKinds += more.OtherKinds
	b.res.noteUnpublished(more.Unpublished...)
	return err
}
