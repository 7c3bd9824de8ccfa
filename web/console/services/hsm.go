package services

import (
	"context"
	"time"

	"chancery/admin"
	"chancery/hsmstore"
	"chancery/hsmstore/doctor"
	"chancery/hsmstore/hsmapi"
	"chancery/ops/keys"
)

// Cluster is the state of the HSMs and their keys.
type Cluster interface {
	HSMs() []hsmstore.HSMStatus
	Keys() []hsmstore.KeyInfo
	Stats() hsmstore.Stats
}

// Membership takes HSMs out of service and back into it.
type Membership interface {
	Drain(ctx context.Context, name, reason string, force bool) error
	Fence(ctx context.Context, name, reason string) error
	Admit(ctx context.Context, name, reason string) error
}

// Custody activates offline HSMs.
type Custody interface {
	Activate(ctx context.Context, name, reason string, lasts time.Duration) (hsmstore.Collection, error)
	Deactivate(ctx context.Context, name, reason string) error
	Collecting() []hsmstore.Collection
}

// DriftChecker compares the keys on the HSMs with the records.
type DriftChecker interface {
	// LastDrift is the newest check of all keys, Verify makes one.
	LastDrift() (hsmstore.Drift, bool)
	Verify(ctx context.Context) (hsmstore.Drift, error)
}

// Tokens examines the tokens that the configuration file names.
type Tokens interface {
	// Candidates are the HSMs that the configuration names and the cluster does not have.
	Candidates(ctx context.Context) ([]string, error)
	// Candidate inspects a candidate's token and returns the parameters of admin.AddHSM.
	Candidate(ctx context.Context, name string) (admin.HSMParameters, error)
	// Doctor looks for what is wrong with an HSM, call by call.
	Doctor(ctx context.Context, name string) (doctor.Diagnosis, error)
	// BackupNames lists the tokens of hsm.backups, and BackupCandidate examines one.
	BackupNames() ([]string, error)
	BackupCandidate(ctx context.Context, name string) (admin.RecipientParameters, error)
}

// Lifecycle inspects, disables and enables keys.
type Lifecycle interface {
	// InspectKey examines a key that was generated elsewhere, before it is adopted.
	InspectKey(ctx context.Context, hsm string, ckaID []byte, label string) (hsmstore.AdoptReport, error)
	Attributes(ctx context.Context, key string) ([]hsmstore.HSMAttributes, error)
	keys.Switch
}

// Imports prepares an HSM to receive a wrapped key.
type Imports interface {
	BeginImportByID(ctx context.Context, hsm string) (hsmstore.ImportTerms, error)
	CloseImport() error
}

// OpenPGP exports the public keys of signing keys for OpenPGP.
type OpenPGP interface {
	OpenPGPKey(ctx context.Context, name, requester string) ([]byte, error)
}

// Usage says what keys are used for.
type Usage interface {
	// KeyInUse says why a key of the cluster cannot be destroyed, or returns "".
	KeyInUse(name string) string
	// HasSigned and HasEncrypted report whether any key has ever signed a file or encrypted data.
	HasSigned(ctx context.Context) (bool, error)
	HasEncrypted(ctx context.Context) (bool, error)
}

// Backups has the backup HSMs.
type Backups interface {
	RecipientStatuses(ctx context.Context) ([]hsmstore.RecipientStatus, error)
}

// KeyBackups finds the backups of a key.
type KeyBackups interface {
	// BackupHolders names the backup HSMs that have a key, also after it is destroyed here.
	BackupHolders(ctx context.Context, key hsmstore.KeyID) ([]string, error)
}

// Manifests creates the manifests of backup HSMs, and the other evidence that keys can be restored.
type Manifests interface {
	// Manifest records a manifest in the audit log and returns it with its proof.
	Manifest(ctx context.Context, name string) (hsmapi.BackupManifest, error)
	// Verify verifies every key on the recipient's token.
	Verify(ctx context.Context, name string) ([]hsmstore.BackupCheck, error)
	// ConfirmVendorBackup records that the vendor's backup has a key.
	ConfirmVendorBackup(ctx context.Context, key, reason string) error
}
