package record

import (
	"strings"

	"chancery/hsmstore/protocol"
)

// RecipientRecord is what the database knows about a backup recipient: a token outside the cluster that keys are wrapped to.
type RecipientRecord struct {
	Name    string
	Serial  string // token serial number (PKCS#11 CK_TOKEN_INFO)
	Label   string // token label
	Leaf    uint64 // index of the entry of its designation; as a row change: 0, meaning the entry it commits with
	Removed bool   // new keys are not wrapped to it any more; what it has stays
}

// LedgersOwn is why no backup holds a probe or checkpoint key. Manifests contain this text.
const LedgersOwn = "it belongs to this audit log; a new one gets its own"

// IsLedgersOwn reports whether a manifest of any release gives [LedgersOwn] as a reason. They share only its ending.
func IsLedgersOwn(reason string) bool { return strings.HasSuffix(reason, "a new one gets its own") }

// BackupRecord is one key, wrapped to one recipient.
type BackupRecord struct {
	Key       protocol.KeyID
	Recipient string
	Way       int                // index into the ways of wrapping; kept in manifests, so never renumbered
	KEK       protocol.BackupKEK // the KEK that unwraps the key, on the recipient's token
	Blob      []byte             // opens only inside the recipient's token

	Leaf uint64 `json:"-"` // index of its entry; as a row change: 0, meaning the entry it commits with
}

// PutRecipient stores a recipient with the OpBackup entry of its designation. What it had before, if it was designated and removed, stays.
// audit.ErrExists if the name belongs to another token.
type PutRecipient struct{ RecipientRecord }

// RecipientRemoved ends a designation, with its entry. audit.ErrConflict if there is no designation.
type RecipientRemoved struct{ Name string }

// PutBackup stores a wrapped key with its OpBackup entry. audit.ErrExists if the
// recipient has the key, unless Replaces is set.
type PutBackup struct {
	BackupRecord
	Replaces bool `json:",omitzero"` // the recipient has a backup of the key that no longer counts
}

// RowChange marks the types as audit.RowChange; dbstore applies them.
func (PutRecipient) RowChange()     {}
func (RecipientRemoved) RowChange() {}
func (PutBackup) RowChange()        {}
