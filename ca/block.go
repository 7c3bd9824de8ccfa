package ca

import (
	"context"
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"time"

	"chancery/audit"
	"chancery/internal/certfile"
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
func (BlockKey) Projection()   {}
func (UnblockKey) Projection() {}

// KeyChange asks for a public key to be blocked or unblocked.
type KeyChange struct {
	Key       [32]byte // SHA-256 of its SPKI, see [KeyOf]
	Reason    string   // human-readable, recorded in the ledger
	Requester string
	Client    string
}

// KeyOf finds the key that a text identifies: the SHA-256 of its SPKI in hex, or a PEM block of the public key, of a
// certificate, or of a request.
func KeyOf(text string) (key [32]byte, err error) {
	const allowed = "give the SHA-256 of the SubjectPublicKeyInfo in hex, or the public key, a certificate or a request, in PEM"
	bad := func(what string) error { return refusal.New(refusal.BadPublicKey, "key", "%s; %s", what, allowed) }
	if b, err := hex.DecodeString(text); err == nil && len(b) == len(key) {
		return [32]byte(b), nil
	}
	all, err := certfile.Objects([]byte(text))
	if err != nil {
		return key, bad(err.Error())
	}
	for _, one := range all {
		if spki := spkiIn(one); spki != nil {
			return sha256.Sum256(spki), nil
		}
	}
	if all[0].Kind == "" {
		return key, bad("it is neither")
	}
	return key, bad("a PEM block " + refusal.Clip(all[0].Kind) + " is not one of these, or cannot be read")
}

// spkiIn returns the SubjectPublicKeyInfo of a public key, certificate or request; nil for anything else. Of several
// certificates in a file the first is that of the end entity (RFC 8446 §4.4.2).
func spkiIn(one certfile.DER) []byte {
	kind := func(names ...string) bool { return one.Kind == "" || slices.Contains(names, one.Kind) }
	if kind(certfile.Certificate) {
		if c, err := certfile.Parse(one.Bytes); err == nil {
			return c.RawSubjectPublicKeyInfo
		}
	}
	if kind("CERTIFICATE REQUEST", "NEW CERTIFICATE REQUEST") {
		if c, err := certfile.ParseRequest(one.Bytes); err == nil {
			return c.RawSubjectPublicKeyInfo
		}
	}
	if kind("PUBLIC KEY") {
		if _, err := x509.ParsePKIXPublicKey(one.Bytes); err == nil {
			return one.Bytes
		}
	}
	return nil
}

// checkBlocked refuses a key that is on the list of blocked keys.
func (a *Authority) checkBlocked(ctx context.Context, field string, spki [32]byte) error {
	b, err := a.cfg.Storage.Keys.BlockedKey(ctx, spki)
	if errors.Is(err, audit.ErrNotFound) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("checking the list of blocked keys: %w", err)
	}
	return refusal.New(refusal.BadPublicKey, field, "the key has been blocked since %s (%s); create a new one",
		b.At.Format(time.RFC3339), b.Reason)
}

// BlockKey puts a key on the list of blocked keys: it gets no certificates from now on. Its existing certificates are
// unaffected; see [Revoker.RevokeKey]. It is safe to repeat.
func (rev *Revoker) BlockKey(ctx context.Context, c KeyChange) error {
	if rev.registry.isIssuerKey(c.Key) || rev.cfg.Keys.PurposeOf(c.Key) != 0 {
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
		return refusal.New(refusal.NotFound, "key", "key %x is not blocked", c.Key)
	}
	return err
}

// reason returns the text for both the row and the entry, so that they are identical.
func (c KeyChange) reason() string { return audit.Text(c.Reason, MaxKeyReason) }

// MaxKeyReason is how long the reason for blocking a key may be, in bytes.
const MaxKeyReason = 200

func (rev *Revoker) changeKey(ctx context.Context, op audit.Op, c KeyChange, row func(time.Time) audit.Projection) error {
	at := rev.cfg.Now().UTC().Truncate(time.Second)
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

func hashOfSPKI(c *x509.Certificate) [32]byte { return sha256.Sum256(c.RawSubjectPublicKeyInfo) }

// CarryBlocked blocks the keys that were blocked in the predecessor ledger.
func CarryBlocked(ctx context.Context, ledger *audit.Ledger, from Predecessor, keys []BlockedKey) error {
	for _, k := range keys {
		var f audit.Fields
		f.Hash(audit.TagBlocked, k.SPKI)
		f.Text(audit.TagReason, k.Reason)
		f.Text(audit.TagSource, from.Origin)
		f.Uint64(audit.TagRevokedAt, uint64(k.At.Unix()))
		if _, err := ledger.Append(ctx, audit.Event(audit.OpKeyBlock, f), BlockKey{SPKI: k.SPKI, Reason: k.Reason, At: k.At}); err != nil {
			return fmt.Errorf("blocking key %x again: %w", k.SPKI, err)
		}
	}
	return nil
}
