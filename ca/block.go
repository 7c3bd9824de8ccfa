package ca

import (
	"context"
	"crypto"
	"crypto/sha256"
	"crypto/x509"
	"errors"
	"fmt"
	"time"

	"chancery/audit"
	"chancery/internal/refusal"
)

// ErrKeyBlocked means that the key was blocked before its certificate was recorded.
var ErrKeyBlocked = errors.New("the key is blocked")

// BlockedKey is a public key that can no longer be certified.
type BlockedKey struct {
	SPKI   [32]byte // SHA-256
	Reason string
	At     time.Time
	Leaf   uint64 // entry that blocked it
}

// BlockKey commits with an entry that blocks a key; one that is already blocked is unchanged.
type BlockKey struct {
	SPKI   [32]byte
	Reason string
	At     time.Time
}

// UnblockKey commits with the entry that unblocks a key; audit.ErrNotFound if it is not blocked.
type UnblockKey struct {
	SPKI   [32]byte
	Reason string
	At     time.Time
}

// Projection marks the types as audit.Projection; dbstore applies them.
func (BlockKey) Projection() {}

func (UnblockKey) Projection() {}

// KeyChange asks for a public key to be blocked or unblocked.
type KeyChange struct {
	Key       [32]byte // SHA-256 of its SPKI, see [KeyOf]
	Reason    string   // human-readable, recorded in the ledger
	Requester string
	Client    string
}

// BlockedKey looks a key up in the one list of stolen keys, and returns audit.ErrNotFound if it is not there. The list has two parts,
// because a key is often blocked by a hash alone and neither hash gives the other: X.509 names a key by the SHA-256 of its SPKI, and
// other kinds of certificates by fingerprints of their own. Without the key itself, only the first part is searched.
func (inv *Inventory) BlockedKey(ctx context.Context, spki [32]byte, key crypto.PublicKey) (*BlockedKey, error) {
	blocked, err := inv.cfg.Storage.Keys.BlockedKey(ctx, spki)
	if errors.Is(err, audit.ErrNotFound) && key != nil && inv.cfg.BlockedByOtherKinds != nil {
		blocked, err = inv.cfg.BlockedByOtherKinds(ctx, key)
	}
	if err != nil && !errors.Is(err, audit.ErrNotFound) {
		return nil, fmt.Errorf("checking the list of blocked keys: %w", err)
	}
	return blocked, err
}

// checkBlocked refuses to certify a key that is blocked.
func (a *Authority) checkBlocked(ctx context.Context, field string, spki [32]byte, key crypto.PublicKey) error {
	b, err := a.Inventory.BlockedKey(ctx, spki, key)
	if errors.Is(err, audit.ErrNotFound) {
		return nil
	}
	if err != nil {
		return err
	}
	return refusal.New(refusal.BadPublicKey, field, "the key has been blocked since %s (%s); create a new one",
		b.At.Format(time.RFC3339), b.Reason)
}

// revokeOtherKinds revokes the other kinds of certificates of keys that are compromised, and returns how many. Those who
// accept them ask nobody whether a key is blocked, so only their own lists of revocations stop them.
func (rev *Revoker) revokeOtherKinds(ctx context.Context, keys map[[32]byte]bool, requester string, reason Reason) (int, error) {
	if rev.cfg.RevokeOtherKinds == nil {
		return 0, nil
	}
	revoked, err := rev.cfg.RevokeOtherKinds(ctx, keys, requester, reason.String())
	if err != nil {
		return revoked, fmt.Errorf("revoking the SSH certificates of the same key: %w", err)
	}
	return revoked, nil
}

// BlockKey puts a key on the list of blocked keys: from now on it gets no certificates and proves nothing here. Its existing
// certificates are not revoked; see [Revoker.RevokeKey]. It is safe to repeat.
func (rev *Revoker) BlockKey(ctx context.Context, c KeyChange) error {
	if rev.registry.IsIssuerKey(c.Key) || rev.cfg.Keys.PurposeOf(c.Key) != 0 {
		return refusal.New(refusal.BadPublicKey, "key", "it is a key of this CA; officers decide on those")
	}
	return rev.changeKey(ctx, audit.OpKeyBlock, c, func(at time.Time) audit.Projection {
		return BlockKey{SPKI: c.Key, Reason: c.reason(), At: at}
	})
}

// UnblockKey takes a key off the list of blocked keys.
func (rev *Revoker) UnblockKey(ctx context.Context, c KeyChange) error {
	err := rev.changeKey(ctx, audit.OpKeyUnblock, c, func(at time.Time) audit.Projection {
		return UnblockKey{SPKI: c.Key, Reason: c.reason(), At: at}
	})
	if errors.Is(err, audit.ErrNotFound) {
		return refusal.New(refusal.NotFound, "key", "key %x is not blocked, unless by a revocation for SSH, which is for good", c.Key)
	}
	return err
}

// reason returns the text for both the row and the entry, so that they are identical.
func (c KeyChange) reason() string { return audit.Text(c.Reason, MaxKeyReason) }

// MaxKeyReason is how long the reason for blocking a key may be, in bytes.
const MaxKeyReason = 200

func (rev *Revoker) changeKey(ctx context.Context, op audit.Op, c KeyChange, row func(time.Time) audit.Projection) error {
	at := wholeSecond(rev.cfg.Now())
	var f audit.Fields
	f.Hash(audit.TagBlocked, c.Key)
	f.Text(audit.TagReason, c.reason())
	f.Text(audit.TagRequester, c.Requester)
	f.Uint64(audit.TagRevokedAt, uint64(at.Unix()))
	e := audit.Event(op, f)
	e.Private = []audit.Private{{Tag: audit.TagAddress, Value: c.Client}}
	_, err := rev.cfg.Ledger.Append(ctx, e, row(at))
	return err
}

// BlockedKeys lists the blocked keys, newest first; before is the entry of the last key on the previous page, 0 for the first
// page.
func (rev *Revoker) BlockedKeys(ctx context.Context, before uint64, limit int) ([]BlockedKey, error) {
	return rev.cfg.Storage.Keys.BlockedKeys(ctx, before, limit)
}

// KeyOf returns the name of a certificate's key: the SHA-256 of its SPKI.
func KeyOf(c *x509.Certificate) [32]byte { return sha256.Sum256(c.RawSubjectPublicKeyInfo) }
