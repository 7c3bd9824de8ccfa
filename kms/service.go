// Package kms encrypts and decrypts with keys of the cluster. It decides everything that its faces (the API, AWS KMS, Vault
// and XKS) have in common: permissions, policies, versions, and what the ledger says.
//
// One HMAC in the HSM derives a key for each message, and AES-GCM runs here, where the plaintext is anyway. So every use needs the
// HSM and an intent, nothing is cached, no vendor's handling of IVs matters, and a bad ciphertext is no error of the module. The
// derivation is the same for sealing and opening, which is why the ledger can name everybody who opened a ciphertext. It also
// means that the worker cannot tell the two apart: the recorded action is the server's word.
//
// Each version of a key is a key of the cluster: NAME, NAME.v2, NAME.v3. So copies, backups and restores need to know nothing of
// versions.
//
// Errors are *[Error] for the caller's mistakes, else those of the door. None contains a plaintext or a context.
package kms

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/singleflight"

	"chancery/admin"
	"chancery/admin/policy"
	"chancery/audit"
	"chancery/hsmstore"
	"chancery/hsmstore/gather"
)

// Cluster has the keys.
type Cluster interface {
	AllKeys() []*hsmstore.Key
	KeysVersion() uint64
}

// Config is what a [Service] works with.
type Config struct {
	Cluster  Cluster
	Ledger   *audit.Ledger
	Entries  audit.FindStorage
	Storage  Storage
	Policies func(context.Context) (*policy.Set, error)
	// Recipients lists the backup tokens. A development server without any seals without a backup.
	Recipients func(context.Context) ([]hsmstore.RecipientRecord, error)
	Dev        bool
	Now        func() time.Time
}

// Service seals and opens.
type Service struct {
	cfg     Config
	current atomic.Pointer[catalogue]
	batches gather.Gatherer
	backups sync.Map // *hsmstore.Key -> backupState

	peppers  sync.Map // *hsmstore.Key -> []byte
	deriving singleflight.Group
}

// New returns a service.
func New(cfg Config) *Service { return &Service{cfg: cfg} }

// Caller is who asks.
type Caller struct {
	admin.Principal
	Note    audit.Note // recorded with each use: the address, and what else the face knows
	DryRun  bool       // check everything that needs no key, then fail with [WouldSucceed]
	InStore bool       // it comes through a key store whose policy names the machine and the key
}

// Reason classifies an [Error]. Each face has its own names for them.
type Reason string

// The reasons.
const (
	Invalid       Reason = "invalid"
	NotFound      Reason = "not-found" // also for a key on which the caller has no permission at all
	Denied        Reason = "denied"
	WrongUsage    Reason = "wrong-usage" // the key has another purpose
	WrongKey      Reason = "wrong-key"   // the ciphertext is of another key than the one named
	BadCiphertext Reason = "bad-ciphertext"
	Disabled      Reason = "disabled"
	WrongState    Reason = "wrong-state" // retired, destroyed, or not backed up
	QuotaSpent    Reason = "quota"
	WouldSucceed  Reason = "dry-run"
)

// Error is a refusal that may be shown to the caller.
type Error struct {
	Reason Reason
	Detail string
}

func (e *Error) Error() string { return e.Detail }

// Refuse formats an *[Error].
func Refuse(r Reason, format string, args ...any) error {
	return &Error{r, fmt.Sprintf(format, args...)}
}

// ReasonOf returns the reason of an *[Error], or "".
func ReasonOf(err error) Reason {
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Reason
	}
	return ""
}

// ErrDryRun ends a dry run that found nothing wrong.
var ErrDryRun = Refuse(WouldSucceed, "the request is allowed, but it was a dry run")
