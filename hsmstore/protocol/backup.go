package protocol

import "time"

// Commands of a ceremony with a backup recipient, the token for which backups are wrapped. Each comment gives the request and
// the reply.
const (
	CmdBackupFind  byte = 70 // []BackupKEK -> nothing: checks that they exist
	CmdBackupOpen  byte = 71 // OpenBackup -> []NewBackupKEK
	CmdBackupTest  byte = 72 // TestKey -> BackupVerdict
	CmdProve       byte = 73 // ProveBackup -> []BackupProof
	CmdRestore     byte = 74 // RestoreKeys -> []CreatedKey
	CmdRestoreMark byte = 76 // RestoreMark -> nothing: at the end of a restore
	CmdBackupDrop  byte = 75 // nothing -> nothing: destroys the KEKs that this process has generated
)

// BackupKEK identifies a key-encryption key (KEK) that stays on a recipient, and unwraps the backed-up keys of one type.
type BackupKEK struct {
	KeyType uint   `json:"key_type"`      // CKK_ number of the keys that it unwraps
	CKAID   []byte `json:"cka_id"`        // 16 bytes
	KCV     []byte `json:"kcv,omitempty"` // CKA_CHECK_VALUE, 3 bytes; none if the module shows none
}

// BackupLabel begins the CKA_LABEL of a backup KEK.
const BackupLabel = "chancery:backup-kek:"

// OpenBackup asks a recipient for new KEKs.
type OpenBackup struct {
	Recipient string    `json:"recipient"`
	Transport Transport `json:"transport"` // of the source
	Types     []uint    `json:"types"`     // CKK_ numbers of the keys that will come
}

// NewBackupKEK is a new KEK, wrapped to the source.
type NewBackupKEK struct {
	BackupKEK
	Wrapped WrappedKEK `json:"wrapped"`
}

// BackupVerdict is the result of testing a throwaway key at the recipient.
type BackupVerdict struct {
	Way  int      `json:"way"`  // index in Ways of the first method that works, or -1 if none does
	Why  string   `json:"why"`  // why no method works
	Weak []string `json:"weak"` // attributes that the unwrap template does not enforce
}

// ProveBackup asks a recipient to sign a challenge with each wrapped key.
type ProveBackup struct {
	Ledger string       `json:"ledger"` // hex; appears in the challenge
	Keys   []WrappedKey `json:"keys"`
	Nonces [][]byte     `json:"nonces"` // one nonce of 32 bytes for each key's challenge
}

// BackupProof is the result of proving one wrapped key.
type BackupProof struct {
	Signature []byte        `json:"signature,omitempty"`
	Why       string        `json:"why,omitempty"`  // why there is no signature
	Weak      []string      `json:"weak,omitempty"` // attributes that the KEK's unwrap template does not enforce
	Took      time.Duration `json:"took"`
}

// RestoreKeys asks a recipient to store the keys of a backup on its token.
type RestoreKeys struct {
	Manifest string       `json:"manifest"` // hex of its SHA-256
	Keys     []WrappedKey `json:"keys"`
}

// RestoreMark is a token's record of a completed restore.
type RestoreMark struct {
	Manifest string `json:"manifest"` // hex of its SHA-256
	Ledger   string `json:"ledger"`   // hex of the id of the new audit log
}
