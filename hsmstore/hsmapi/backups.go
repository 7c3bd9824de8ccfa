package hsmapi

import (
	"time"

	"chancery/admin"
	"chancery/api"
	"chancery/api/rbac"
	"chancery/hsmstore"
)

// The operations on backups.
var (
	// CreateBackup backs up the database, the journals and the wrapped keys to each configured destination.
	CreateBackup = api.Post[WriteBackup, BackupSets]("/api/v1/backups", rbac.ManageBackups, api.Slow)
	// ListBackupHSMs lists the backup recipients, and the keys that they have.
	ListBackupHSMs = api.Get[BackupRecipients]("/api/v1/hsm/backups", rbac.ReadBackups)
	// ShowBackupCandidate describes a configured backup HSM, as the parameters of a backup-recipient request.
	ShowBackupCandidate = api.Get[admin.RecipientParameters]("/api/v1/hsm/backup-candidates/{name}", rbac.ManageBackups)
	// CreateManifest records a manifest of a recipient's backup, and returns it with its proof.
	CreateManifest = api.Post[api.Empty, BackupManifest]("/api/v1/hsm/backups/{name}/manifest", rbac.ManageBackups, api.Slow)
	// VerifyBackup verifies every key of a backup on its recipient.
	VerifyBackup = api.Post[api.Empty, BackupChecks]("/api/v1/hsm/backups/{name}/verify", rbac.ManageBackups, api.Slow)
	// ConfirmVendorBackup records that the HSM vendor's backup has a key which no backup HSM can hold.
	ConfirmVendorBackup = api.Post[api.ReasonRequest, api.Empty]("/api/v1/keys/{name}/confirm-backup", rbac.ManageBackups)
)

// BackupRecipient is a recipient in responses.
type BackupRecipient struct {
	Name    string            `json:"name"`
	Serial  string            `json:"serial"`
	Label   string            `json:"label"`
	Removed bool              `json:"removed"`  // the recipient gets no more keys
	Keys    int               `json:"keys"`     // the number of keys that the recipient has
	Missing []string          `json:"missing"`  // keys that the recipient should have but lacks
	LeftOut map[string]string `json:"left_out"` // keys that no backup holds, and why

	Failure string `json:"failure,omitempty"` // why its last verification failed
}

// BackupRecipients is the response to GET /api/v1/hsm/backups.
type BackupRecipients struct {
	Recipients []BackupRecipient `json:"recipients"`
}

// BackupManifest is a manifest with its proof.
type BackupManifest struct {
	Name     string `json:"name"`     // of the file, without extension
	Manifest []byte `json:"manifest"` // JSON
	Proof    []byte `json:"proof"`    // C2SP tlog-proof of the entry that holds its SHA-256
}

// BackupChecks reports for each key whether it could be restored.
type BackupChecks struct {
	Keys []hsmstore.BackupCheck `json:"keys"`
}

// WriteBackup is the body of POST /api/v1/backups.
type WriteBackup struct {
	// StartOver also writes to a destination that has lost all its backups, or knows a later history than the server.
	StartOver bool `json:"start_over,omitzero"`
}

// BackupSet is a backup of the database at one destination, or why there is none.
type BackupSet struct {
	To    string    `json:"to"` // the name in backup.to
	Name  string    `json:"name,omitempty"`
	Made  time.Time `json:"made,omitzero"`
	Bytes int64     `json:"bytes,omitzero"`
	Error string    `json:"error,omitempty"`
}

// BackupSets is the response to POST /api/v1/backups.
type BackupSets struct {
	Sets []BackupSet `json:"sets"`
}
