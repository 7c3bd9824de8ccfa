// Package kms encrypts and decrypts with keys of the cluster. It decides everything that its handlers (the API, AWS KMS, Vault and XKS)
// have in common: permissions, policies, versions, and what the audit log says.
//
// One HMAC in the HSM derives a key for each message, and AES-GCM runs here, where the plaintext is anyway. So every use needs the HSM and
// an intent, nothing is cached, no vendor's handling of IVs matters, and a bad ciphertext is no error of the module. The derivation is the
// same for encryption and decryption, which is why the audit log can name everybody who decrypted a ciphertext. It also means that the
// worker cannot tell the two apart: only the server vouches for the action that the audit log records.
//
// Each version of a key is a key of the cluster: NAME, NAME.v2, NAME.v3; see package versions. So copies, backups and restores need
// to know nothing of versions.
//
// Below a key whose policy has a [Family], programs create tenant keys, which are records and not keys of the cluster; see package tenant.
//
// Errors are *[refusal.Error] for the caller's mistakes, else errors from the signing path. None contains a plaintext or a context.
package kms

import (
	"cmp"
	"context"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/singleflight"

	"chancery/admin"
	"chancery/admin/policy"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/hsmstore"
	"chancery/hsmstore/batching"
	"chancery/internal/refusal"
	"chancery/kms/tenant"
)

// Cluster has the keys.
type Cluster interface {
	AllKeys() []*hsmstore.Key
	KeysVersion() uint64
}

// Config holds the dependencies of a [Service].
type Config struct {
	Cluster  Cluster
	Ledger   *audit.Ledger
	Entries  audit.FindStorage
	Events   tenant.Events // unlike the reads of Entries, it does not wait its turn among searches
	Storage  Storage
	Policies policy.Source
	// Decisions shows whether Entries has withheld a change of a key.
	Decisions audit.DecisionReader
	// Recipients lists the backup HSMs. A development server without any backup HSM encrypts without a backup.
	Recipients func(context.Context) ([]hsmstore.RecipientRecord, error)
	// Recoveries lists the entries at which the audit log went on from an older database, oldest first.
	Recoveries func(context.Context) ([]uint64, error)
	Dev        bool
	Now        func() time.Time
}

// Service encrypts and decrypts.
type Service struct {
	Tenants Tenants
	MACs    MACs
	Objects Objects

	cfg     Config
	current atomic.Pointer[catalogue]
	index   *tenant.Index
	batches batching.Batcher
	backups sync.Map // *hsmstore.Key -> backupState

	peppers  sync.Map // *hsmstore.Key -> []byte
	deriving singleflight.Group
}

// New returns a service.
func New(cfg Config) *Service {
	s := &Service{cfg: cfg, index: tenant.NewIndex(cfg.Storage, cfg.Events)}
	s.Tenants = Tenants{s}
	s.MACs = MACs{s}
	s.Objects = Objects{s}
	return s
}

// Caller is who asks.
type Caller struct {
	admin.Principal
	Note    audit.Note // recorded with each use: the address, and what else the handler knows
	DryRun  bool       // check everything that needs no key, then fail with [ErrDryRun]
	InStore bool       // the request comes through a key store whose policy names the service account and the key
	// CheckVersion, if set, may refuse the version that would encrypt, before any key is used or anything is recorded.
	CheckVersion func(number int) error
}

// Refuse formats a refusal that names no field, because each handler has its own names for them.
func Refuse(code refusal.Code, format string, args ...any) error {
	return refusal.New(code, "", format, args...)
}

// PreferForbidden chooses the error for a failed use of a key. A caller without the permission on the named key is told so, whatever
// else is wrong with the request. The service's own refusals about the key say more, so they are kept.
func PreferForbidden(by admin.Principal, needs rbac.Permission, key string, err error) error {
	saysMore := refusal.Is(err, refusal.NoSuchItem, refusal.Denied, refusal.KeyDisabled, refusal.WrongState, refusal.WrongUsage)
	if key == "" || saysMore {
		return err
	}
	return cmp.Or(by.Require(needs, rbac.Resource{Key: key}), err)
}

// ErrDryRun ends a dry run that found nothing wrong.
var ErrDryRun = Refuse(refusal.DryRun, "the request is allowed, but it was a dry run")

// KeyAt returns the name of the encryption key that a path of Vault's API leads to, or "".
func (s *Service) KeyAt(ctx context.Context, path string) string {
	key, _ := s.Inventory().Key(ctx, path)
	if key == nil {
		return ""
	}
	return key.Name
}
