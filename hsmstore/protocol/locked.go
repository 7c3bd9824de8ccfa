package protocol

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"chancery/admin/quorum"
)

// An ordinary backup of a key needs only the backup HSM and its user PIN, which is often on the CA's machine. That must not be enough for
// the key of an offline HSM. Its wrapped key is therefore locked: encrypted once more, with a backup key that is split among the officers
// like the offline HSM's PIN. The offline HSM's ceremony process locks it, so the server never has the wrapped key. Only a ceremony process
// combines the shares, under quorum.UnlockBackupAct, and it sends the key nowhere but to another offline HSM.

// lockedPrefix begins a [LockedBlob]. The chance that a wrapped key begins so is 2^-208.
const lockedPrefix = "chancery/locked-backup/v1\n"

// LockedBlob is what backups store in place of the wrapped key of an offline HSM.
type LockedBlob struct {
	Shares     ShareSet `json:"shares"`     // of the backup key
	Holders    [][]byte `json:"holders"`    // the SPKIs of the officers' keys, to which the shares are encrypted
	Ciphertext []byte   `json:"ciphertext"` // AES-256-GCM of the wrapped key, after its nonce
}

// IsLocked reports whether the blob of a backup is a [LockedBlob].
func IsLocked(blob []byte) bool { return bytes.HasPrefix(blob, []byte(lockedPrefix)) }

// Encode returns the blob that is stored.
func (l LockedBlob) Encode() ([]byte, error) {
	text, err := json.Marshal(l)
	return append([]byte(lockedPrefix), text...), err
}

// ParseLocked is the inverse of [LockedBlob.Encode].
func ParseLocked(blob []byte) (l LockedBlob, err error) {
	text, locked := bytes.CutPrefix(blob, []byte(lockedPrefix))
	if !locked {
		return l, errors.New("the backup is not that of an offline key")
	}
	if err := json.Unmarshal(text, &l); err != nil {
		return l, fmt.Errorf("the backup of an offline key is damaged: %w", err)
	}
	return l, nil
}

// CanUnlock reports whether enough of the officers hold a share.
func (l LockedBlob) CanUnlock(users quorum.UserList) bool {
	holders := 0
	for _, o := range users.ShareHolders() {
		if slices.ContainsFunc(l.Holders, func(spki []byte) bool { return bytes.Equal(spki, o.SPKI) }) && l.Shares.Boxes[o.Name] != nil {
			holders++
		}
	}
	return holders >= l.Shares.Threshold
}

// LockBackup is the server's claim about who can activate an offline HSM. The ceremony process checks it against its state logs.
type LockBackup struct {
	UserList quorum.UserList `json:"roster"` // in force
	PIN      ShareSet        `json:"pin"`    // of the HSM's user PIN
}

// Threshold returns how many shares must unlock a backup: as many as the PIN needs now, and as it will need after the next activation.
func (q LockBackup) Threshold() int { return max(q.PIN.Threshold, MinShares(q.UserList)) }

// LockedBackup is the stored backup of an offline HSM's key.
type LockedBackup struct {
	Way  int       `json:"way"`
	KEK  BackupKEK `json:"kek"`
	Blob []byte    `json:"blob"` // a [LockedBlob]
}

// CmdTryWrap takes the name of an algorithm, and returns a bool: whether the token wraps a throwaway key of that algorithm.
const CmdTryWrap byte = 78
