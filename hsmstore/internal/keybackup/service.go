// Package keybackup wraps keys to recipients, which are tokens outside the cluster, proves them there, and unwraps them for a
// restore. It sees the store through [Cluster] only, which cannot sign.
//
// A backup counts only after its key has signed a challenge on the recipient, under an intent. A database row alone designates no
// recipient: the audit log entry is checked each time. A rehearsal at another site ([Rehearse]) has no log for an intent. There the
// ceremony process signs only key proofs, which it composes itself apart from the nonce, and the report records them.
//
// Package hsmstore hands out the [Service]. [Hooks] and [Restore] take Approvals and ceremony processes, and stay inside hsmstore. Read
// recipients.go, backup.go, verify.go, restore.go and offline.go, in that order.
package keybackup

import (
	"context"
	"log/slog"
	"sync"

	"chancery/admin"
	"chancery/audit"
	"chancery/hsmstore/device"
	"chancery/hsmstore/hsmconfig"
	"chancery/hsmstore/internal/approvalcheck"
	"chancery/hsmstore/internal/pincheck"
	"chancery/hsmstore/internal/process"
	"chancery/hsmstore/internal/shares"
	"chancery/hsmstore/internal/transfer"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/record"
)

// Cluster is what backups need of the store.
type Cluster interface {
	// Lock waits until no other operation on keys or HSMs runs, on any node.
	Lock(ctx context.Context, grant *admin.Grant) (unlock func(), err error)
	Retired() bool
	Keys() []record.KeyRecord
	HSMs() []HSM
	// WrappingSource returns an HSM that is up and can wrap the key. Otherwise it returns false, with the key's offline HSM if it has one.
	WrappingSource(key string) (HSM, bool)
	// WhyNotWrapped reports why none of its HSMs can wrap a key, or "".
	WhyNotWrapped(key record.KeyRecord) string
	// Identify looks at a token without its PIN.
	Identify(ctx context.Context, cfg hsmconfig.HSM) (Token, error)
	// KeepIntent keeps the store from closing an open intent as abandoned, until ReleaseIntent.
	KeepIntent(index uint64)
	ReleaseIntent(index uint64)
}

// Token is what a token shows without its PIN.
type Token struct {
	Serial, Label string
	Profile       device.Profile
}

// HSM is an HSM of the cluster at one moment.
type HSM struct {
	process.Launcher
	Serial  string
	Running bool // the HSM has a worker
	Wraps   bool // keys can leave it wrapped
}

func (m HSM) openSource(ctx context.Context, auth protocol.Approval) (*transfer.Source, error) {
	return transfer.OpenSource(ctx, m.Launcher, m.Serial, auth)
}

// Store reads what these row changes have committed.
type Store interface {
	// Recipients returns all recipients by name, including recipients that were removed.
	Recipients(ctx context.Context) ([]record.RecipientRecord, error)
	// Backups returns the keys that a recipient has, in no order.
	Backups(ctx context.Context, recipient string) ([]record.BackupRecord, error)
}

// Config configures a [Service].
type Config struct {
	Ledger    *audit.Ledger
	Log       *slog.Logger
	Cluster   Cluster
	Approvals *approvalcheck.Source
	Logins    *pincheck.Checker
	Shares    shares.Store                             // nil: no PIN is split
	Stored    Store                                    // nil: there are no recipients
	Token     func(name string) (hsmconfig.HSM, error) // where a recipient's token is now
	AtDevice  func(hsm, token string) (done func())    // see [process.Launcher]
}

// Service designates recipients, wraps keys to them, and verifies that the keys can be restored there.
type Service struct {
	cfg       Config
	verifying sync.Mutex // one verification of a whole backup at a time
	profiles  sync.Map   // the device.Profile of recipients, by serial number; see [Service.ReadyToHold]
	asked     sync.Map   // the serial numbers of the recipients that [Service.learnProfile] has asked
}

// New returns the service, and the hooks into it for the store's own operations.
func New(cfg Config) (*Service, Hooks) {
	s := &Service{cfg: cfg}
	return s, Hooks{s}
}
