package hsmstore

import (
	"context"
	"crypto/sha256"
	"fmt"

	"chancery/audit"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/hsmstore/protocol/keyuse"
)

// Secret derives 32 bytes from a key of purpose secret. The same label (1 to 100 of a-z, 0-9, '.', '/', '_', '-') always gives the same
// bytes, so the server's own encryption keys need not be stored in any file or database. It takes two MACs, each of which is recorded in
// the audit log.
//
// It returns the errors of [Key.Begin] and [Operation.SignMessage].
func (k *Key) Secret(ctx context.Context, label, requester string) (secret [32]byte, err error) {
	if k.purpose != audit.PurposeSecret || !keyuse.SecretLabel.MatchString(label) {
		return secret, fmt.Errorf(
			"%w: key %q of purpose %s cannot derive a secret for label %q; a key of purpose secret and a label of a-z, 0-9, '.', "+
				"'/', '_', '-' are needed", ErrRefused, k.name, k.purpose, label)
	}

	for half := range 2 {
		text := keyuse.SecretText(label, half+1)
		op, err := k.Begin(ctx, SignRequest{Op: audit.OpSecret, Message: text, Requester: requester})
		if err != nil {
			return secret, err
		}

		mac, err := op.SignMessage(nil, text, k.alg.Hash)
		if err == nil {
			// The artefact is the hash of the text that was signed, and not of the secret.
			_, err = op.Commit(ctx, audit.Done{Artefact: sha256.Sum256(text)})
		}

		cerr := op.Close()
		if err == nil {
			err = cerr
		}
		if err != nil {
			return [32]byte{}, err
		}
		copy(secret[half*keyalg.MACSize:], mac[:keyalg.MACSize])
	}

	return secret, nil
}
