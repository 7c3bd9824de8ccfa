package revocation

import (
	"context"
	"errors"
	"fmt"
	"time"

	"chancery/audit"
	"chancery/ca"
	"chancery/internal/refusal"
)

// KeyChange asks for a public key to be blocked or unblocked.
type KeyChange struct {
	Key       [32]byte // SHA-256 of its SPKI, see [ca.KeyOf]
	Reason    string   // human-readable, recorded in the audit log
	Requester string
	Client    string
}

// reason returns the text for both the row and the entry, so that they are identical.
func (c KeyChange) reason() string { return audit.Text(c.Reason, ca.MaxKeyReason) }

// BlockKey puts a key on the list of blocked keys: from now on it gets no certificates and proves nothing here. Its existing
// certificates are not revoked; see [Revoker.RevokeKey]. It is safe to repeat.
func (rev *Revoker) BlockKey(ctx context.Context, c KeyChange) error {
	// One person may block a key. That must not be a way to stop the CA's own keys without a vote.
	if rev.registry.IsIssuerKey(c.Key) || rev.cfg.Keys.PurposeOf(c.Key) != 0 {
		return refusal.New(refusal.BadPublicKey, "key", "it is a key of this CA; officers must approve changes to CA keys")
	}
	return rev.changeKey(ctx, audit.OpKeyBlock, c, func(at time.Time) audit.RowChange {
		return ca.BlockKey{SPKI: c.Key, Reason: c.reason(), At: at}
	})
}

// UnblockKey takes a key off the list of blocked keys.
func (rev *Revoker) UnblockKey(ctx context.Context, c KeyChange) error {
	err := rev.changeKey(ctx, audit.OpKeyUnblock, c, func(at time.Time) audit.RowChange {
		return ca.UnblockKey{SPKI: c.Key, Reason: c.reason(), At: at}
	})
	if errors.Is(err, audit.ErrNotFound) {
		return refusal.New(refusal.NotFound, "key", "key %x is not blocked, unless by a revocation for SSH, which is permanent", c.Key)
	}
	return err
}

func (rev *Revoker) changeKey(ctx context.Context, op audit.Op, c KeyChange, row func(time.Time) audit.RowChange) error {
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
func (rev *Revoker) BlockedKeys(ctx context.Context, before uint64, limit int) ([]ca.BlockedKey, error) {
	return rev.cfg.Storage.Keys.BlockedKeys(ctx, before, limit)
}

// revokeOtherKinds revokes the certificates other than X.509, such as SSH's, that compromised keys have, and returns how many.
// Blocking the key is not enough: the hosts that accept these certificates never ask whether a key is blocked, and know only
// their own revocation lists.
func (rev *Revoker) revokeOtherKinds(ctx context.Context, keys map[[32]byte]bool, requester string, reason ca.Reason) (int, error) {
	if rev.cfg.RevokeOtherKinds == nil {
		return 0, nil
	}
	revoked, err := rev.cfg.RevokeOtherKinds(ctx, keys, requester, reason.String())
	if err != nil {
		return revoked, fmt.Errorf("revoking the SSH certificates of the same key: %w", err)
	}
	return revoked, nil
}
