package hsmstore

import (
	"context"
	"errors"
	"fmt"

	"chancery/audit"
	"chancery/hsmstore/internal/nonce"
	"chancery/hsmstore/record"
)

// nonceOf returns the record of a signature's ECDSA nonce, or false if there is none to keep.
func (k *Key) nonceOf(sig []byte, message [32]byte) (record.SeenNonce, bool) {
	return nonce.Of(k.alg, k.purpose, k.spkiHash, sig, message)
}

// quarantine stops the use of a key that repeated a nonce, and records that in the audit log.
func (dr *signingPath) quarantine(ctx context.Context, k *Key) {
	if k.State() == KeyQuarantined {
		return
	}

	// The key stops in memory first, so that the quarantine holds even if it cannot be recorded.
	k.setState(KeyQuarantined)
	dr.log.Error(
		"ECDSA nonce repeated: the private key may be known to anyone with both signatures; the key is quarantined, revoke what it signed",
		"key", k.name)

	var f audit.Fields
	f.Hash(audit.TagKey, k.spkiHash)
	f.Text(audit.TagKeyName, k.name)
	f.Text(audit.TagState, string(KeyQuarantined))
	f.Text(audit.TagReason, "an ECDSA nonce served two messages")

	// A conflict means that the key is already quarantined or destroyed in the database.
	_, err := dr.ledger.Append(context.WithoutCancel(ctx), audit.Event(audit.OpKeyState, f),
		record.SetKeyState{ID: k.id, From: []KeyState{KeyUnproved, KeyUsable, KeyDisabled}, To: KeyQuarantined})
	if err != nil && !errors.Is(err, audit.ErrConflict) {
		dr.log.Error("quarantine could not be recorded; it still applies in this process", "key", k.name, "err", err)
	}
}

func nonceError(k *Key, intent uint64) error {
	return fmt.Errorf("%w: key %s is quarantined, the signature under intent %d is not released: %w",
		ErrUnavailable, k.name, intent, ErrNonceReused)
}
