package ceremony

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"github.com/miekg/pkcs11"

	"chancery/admin/quorum"
	"chancery/audit/logformat"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/hsmstore/protocol/statelog"
	"chancery/hsmstore/worker/internal/keyops"
	"chancery/hsmstore/worker/internal/token"
)

// This file locks and unlocks the backups of offline keys; protocol/locked.go explains why.

// hideOfflineKey returns a key that was just wrapped, in the form in which the server may have it. An offline key is locked for a backup,
// and is encrypted for the signer's processes on its way back.
func (c *ceremony) hideOfflineKey(w protocol.WrappedKey) (_ protocol.WrappedKey, err error) {
	if w.Key.Backup != nil {
		w.Blob, err = encrypt(c.relayKey(wrappedCopy), w.Blob, w.Key)
		return w, err
	}

	role, err := c.role()
	if err != nil {
		return w, err
	}
	if isOffline := role == protocol.RoleOffline; isOffline != (w.Lock != nil) {
		return w, fmt.Errorf("%w: the backups of an offline HSM are locked, and no others", quorum.ErrNotGranted)
	}
	if w.Lock == nil {
		return w, nil
	}
	return c.lock(w)
}

// lock encrypts a wrapped key with a new backup key, which is split among the officers.
func (c *ceremony) lock(w protocol.WrappedKey) (protocol.WrappedKey, error) {
	q, err := c.checkLock(*w.Lock)
	if err != nil {
		return w, err
	}

	officers := q.UserList.ShareHolders()
	set, secret, err := splitNewPIN(protocol.PINOfBackup, c.setup.HSM, w.Serial, officers, q.Threshold())
	if err != nil {
		return w, err
	}

	locked := protocol.LockedBlob{Shares: set}
	for _, o := range officers {
		locked.Holders = append(locked.Holders, o.SPKI)
	}
	if locked.Ciphertext, err = encrypt(secret, w.Blob, w.Key); err != nil {
		return w, err
	}
	if w.ProofKey, err = encrypt(c.relayKey(proofKey), []byte(secret), w.Key); err != nil {
		return w, err
	}

	w.Blob, err = locked.Encode()
	return w, err
}

// checkLock returns the officers and the PIN's shares that the state logs confirm. Only a genesis has no signed approval.
func (c *ceremony) checkLock(q protocol.LockBackup) (protocol.LockBackup, error) {
	hash, err := q.PIN.Hash()
	if err != nil {
		return q, err
	}
	a, err := statelog.Read(c.setup.Account())
	if err != nil {
		return q, err
	}
	if hash != a.Split[protocol.PINOfUser].Current {
		return q, fmt.Errorf("%w: these are not the shares of the offline HSM's PIN", quorum.ErrNotGranted)
	}

	if approval := c.open.SignedApproval; approval != nil {
		q.UserList, err = c.userListInForce(approval.UserList, q.UserList)
	}
	return q, err
}

// proofKey is the kind of protocol.WrappedKey.ProofKey.
const proofKey = "backup key for a proof"

// relayKey returns the secret that encrypts one kind of message between the processes of this run of the signer. Without a guard it hides
// nothing, because the peer has the PINs.
func (c *ceremony) relayKey(kind string) string {
	if !c.setup.Guarded() {
		return kind
	}
	return kind + "\n" + string(c.setup.Guard.Secret)
}

func cipherOf(secret string) (cipher.AEAD, error) {
	key := sha256.Sum256([]byte(secret))
	block, err := aes.NewCipher(key[:])
	if err != nil {
		return nil, fmt.Errorf("preparing the backup key: %w", err)
	}
	return cipher.NewGCMWithRandomNonce(block)
}

func encrypt(secret string, plaintext []byte, of protocol.KeyObject) ([]byte, error) {
	aead, err := cipherOf(secret)
	if err != nil {
		return nil, err
	}
	return aead.Seal(nil, nil, plaintext, identityOf(of)), nil
}

func decrypt(secret string, ciphertext []byte, of protocol.KeyObject) ([]byte, error) {
	aead, err := cipherOf(secret)
	if err != nil {
		return nil, err
	}
	plaintext, err := aead.Open(nil, nil, ciphertext, identityOf(of))
	if err != nil {
		return nil, fmt.Errorf("%w: the backup is damaged, or is not that of key %s", quorum.ErrNotGranted, of.Name)
	}
	return plaintext, nil
}

// identityOf is the associated data of a locked blob. It keeps the server from restoring the key under another name or issuer name.
func identityOf(o protocol.KeyObject) []byte {
	return logformat.EncodeList(o.ID[:], []byte(o.Label()), []byte(o.Algorithm), o.SPKI, o.Subject)
}

// unlockForProof returns the wrapped key in a blob that this run of the signer has locked.
func (c *ceremony) unlockForProof(w protocol.WrappedKey) ([]byte, error) {
	locked, err := protocol.ParseLocked(w.Blob)
	if err != nil {
		return nil, err
	}
	secret, err := decrypt(c.relayKey(proofKey), w.ProofKey, w.Key)
	if err != nil {
		return nil, err
	}
	return decrypt(string(secret), locked.Ciphertext, w.Key)
}

// namesBackup reports whether the officers have approved unlocking the backup whose set of shares has this hash.
func (c *ceremony) namesBackup(hash string) bool {
	return slices.ContainsFunc(c.open.Acts, func(act string) bool {
		return firstWord(act) == firstWord(quorum.UnlockBackupAct("", "", "")) && strings.HasSuffix(act, " "+hash)
	})
}

// unlock returns the wrapped key in a locked backup. The officers must have approved that, and given their shares to this process.
//
// Anybody can lock an ordinary backup under shares of their own. So the act names the set of shares: its commitments determine the backup
// key, which authenticates the rest.
func (c *ceremony) unlock(o protocol.KeyObject) ([]byte, error) {
	locked, err := protocol.ParseLocked(o.Backup.Blob)
	if err != nil {
		return nil, err
	}
	hash, err := locked.Shares.Hash()
	if err != nil {
		return nil, err
	}
	if err := c.checkGranted(quorum.UnlockBackupAct(o.Name, quorum.HexHash(sha256.Sum256(o.SPKI)), hash)); err != nil {
		return nil, err
	}

	secret, combined := c.backupKeys[locked.Shares.ID]
	if !combined {
		return nil, fmt.Errorf("%w: the backup of offline key %s needs the officers' shares", quorum.ErrNotGranted, o.Name)
	}
	return decrypt(secret, locked.Ciphertext, o)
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
