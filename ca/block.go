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
	Leaf   uint64 // the index of the entry that blocked it
}

// BlockKey commits with an entry that blocks a key; a key that is already blocked is unchanged.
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

// RowChange marks the types as audit.RowChange; dbstore applies them.
func (BlockKey) RowChange() {}

func (UnblockKey) RowChange() {}

// BlockedKey looks a key up in the list of stolen keys, and returns audit.ErrNotFound if it is not there.
//
// The list has two parts, because a key is often blocked by its hash alone, and one hash cannot be derived from the other: X.509
// names a key by the SHA-256 of its SPKI, and other kinds of certificates have fingerprints of their own. If key is nil, only the
// first part is searched.
func (inv *Inventory) BlockedKey(ctx context.Context, spki [32]byte, key crypto.PublicKey) (*BlockedKey, error) {
	blocked, err := inv.cfg.Storage.Keys.BlockedKey(ctx, spki)
	canAskOtherKinds := key != nil && inv.cfg.BlockedByOtherKinds != nil
	if errors.Is(err, audit.ErrNotFound) && canAskOtherKinds {
		blocked, err = inv.cfg.BlockedByOtherKinds(ctx, key)
	}
	if err != nil && !errors.Is(err, audit.ErrNotFound) {
		return nil, fmt.Errorf("checking the list of blocked keys: %w", err)
	}
	return blocked, err
}

// checkBlocked refuses to certify a key that is blocked. It fails closed: if the list cannot be read, it returns that error.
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

// MaxKeyReason is how long the reason for blocking a key may be, in bytes.
const MaxKeyReason = 200

// KeyOf returns the name of a certificate's key: the SHA-256 of its SPKI.
func KeyOf(c *x509.Certificate) [32]byte { return sha256.Sum256(c.RawSubjectPublicKeyInfo) }
