package ceremony

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/sha256"
	"fmt"

	"github.com/miekg/pkcs11"

	"chancery/admin/quorum"
	"chancery/audit/logformat"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/hsmstore/worker/internal/keyops"
	"chancery/hsmstore/worker/internal/token"
)

// This file locks and unlocks the backups of offline keys; protocol/locked.go explains why.

// lockBackup encrypts a wrapped key with a new backup key, of which nothing is left but the officers' shares.
func lockBackup(q protocol.LockBackup) ([]byte, error) {
	set, secret, err := splitNewPIN(protocol.PINOfBackup, q.HSM, q.Key.Serial, q.Officers, q.Threshold)
	if err != nil {
		return nil, err
	}
	aead, err := backupCipher(secret)
	if err != nil {
		return nil, err
	}

	locked := protocol.LockedBlob{Shares: set, Ciphertext: aead.Seal(nil, nil, q.Key.Blob, identityOf(q.Key.Key))}
	for _, o := range q.Officers {
		locked.Holders = append(locked.Holders, o.SPKI)
	}
	return locked.Encode()
}

func backupCipher(secret string) (cipher.AEAD, error) {
	key := sha256.Sum256([]byte(secret))
	block, err := aes.NewCipher(key[:])
	if err != nil {
		return nil, fmt.Errorf("preparing the backup key: %w", err)
	}
	return cipher.NewGCMWithRandomNonce(block)
}

// identityOf is the associated data of a locked blob. It keeps the server from restoring the key under another name or issuer name.
func identityOf(o protocol.KeyObject) []byte {
	return logformat.EncodeList(o.ID[:], []byte(o.Label()), []byte(o.Algorithm), o.SPKI, o.Subject)
}

// unlock returns the wrapped key in a locked backup. The officers must have given their shares to this process.
func (c *ceremony) unlock(o protocol.KeyObject) ([]byte, error) {
	locked, err := protocol.ParseLocked(o.Backup.Blob)
	if err != nil {
		return nil, err
	}
	secret, combined := c.backupKeys[locked.Shares.ID]
	if !combined {
		return nil, fmt.Errorf("%w: the backup of offline key %s needs the officers' shares", quorum.ErrNotGranted, o.Name)
	}

	aead, err := backupCipher(secret)
	if err != nil {
		return nil, err
	}
	blob, err := aead.Open(nil, nil, locked.Ciphertext, identityOf(o))
	if err != nil {
		return nil, fmt.Errorf("%w: the backup is damaged, or is not that of key %s", quorum.ErrNotGranted, o.Name)
	}
	return blob, nil
}

// unwrapLocked unwraps a locked backup as a session object, which no other process can use and which ends with this process.
func (wr *wrapper) unwrapLocked(t *keyops.Token, o protocol.KeyObject) (pkcs11.ObjectHandle, error) {
	blob, err := wr.ceremony.unlock(o)
	if err != nil {
		return 0, err
	}
	pub, alg, err := keyalg.ParseSPKI(o.SPKI, o.Algorithm)
	if err != nil {
		return 0, err
	}

	by, err := wr.unwrappingKey(t, protocol.WrappedKey{Key: o, Way: o.Backup.Way, KEK: &o.Backup.KEK}, keyalg.KeyTypeOf(pub))
	if err != nil {
		return 0, err
	}

	template := withClassAndType(alg, pub, keyops.SessionObject(keyops.KeyTemplate(alg, o.ID, o.Label(), o.Subject, true)))
	h, err := t.UnwrapBy(by, protocol.Ways[o.Backup.Way], blob, template)
	if err != nil {
		return 0, token.Classify("unwrapping the backup", err)
	}
	return h, nil
}
