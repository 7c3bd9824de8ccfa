package hsmstore

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"chancery/admin"
	"chancery/admin/signlimit"
	"chancery/audit"
	"chancery/hsmstore/protocol"
)

// Config configures a [Store].
type Config struct {
	HSMs   []HSMConfig   // each with the node's signer
	Ledger *audit.Ledger // required
	Keys   []KeyRecord   // what the database holds
	// Enrolled lists the HSMs in the database, or is nil before genesis. A configured HSM that is not among them waits to be added.
	Enrolled []HSMRecord
	Shares   ShareStore // nil: no SO PIN is split
	// UserLists reads the current and past officers. If it is nil they never change, and nobody holds shares.
	UserLists   func(context.Context) (admin.History, error)
	Resolutions ResolutionReader // for the signer; nil: there are none
	// Request reads a request by its ID, and Start the point from which a signer of an earlier release follows the audit log. The server
	// needs both, and an operator's command needs neither.
	Request func(ctx context.Context, id string) (admin.Record, error)
	Start   func(context.Context) (protocol.Start, error)
	// SigningLimits reads the signing limits that entry 0 names. If it is nil, there are none.
	SigningLimits func(context.Context) (signlimit.Entries, error)

	Log         *slog.Logger  // nil: slog.Default
	SignTimeout time.Duration // of one attempt on one HSM; 0: 5 s
	// Settle is how long a token that seems to be a different token is rechecked before its HSM is fenced; 0: 30 s.
	Settle      time.Duration
	Concurrency int // signatures in flight per HSM; 0: twice its sessions
	Queue       int // operations begun and not yet signed; 0: 4,096
	// ExportCAKeys lets the officers export the keys of issuers, OCSP responders and timestamps.
	ExportCAKeys bool
	// MayStartDown lets [Open] succeed while no enrolled HSM answers. The store is then in the same state as if all had failed later.
	MayStartDown bool

	InUse        func(key string) (why string)        // what still needs a key, which then cannot be destroyed; nil or "": nothing
	Backups      func(key KeyID) []string             // recipients that hold a backup of a key; nil: none
	Backup       BackupStore                          // nil: there are no backup recipients
	BackupToken  func(name string) (HSMConfig, error) // where a recipient's token is now; with Backup
	Reread       func(name string) (HSMConfig, error) // an HSM as the configuration file has it now; nil: it never changes
	Nodes        *Nodes                               // nil: no other node uses the database
	CeremonyOnly func(key string) bool                // keys that sign in ceremonies only, such as a root's: no regular proof; nil: none
}

// CheckHSMs reports why a cluster cannot consist of these HSMs.
func CheckHSMs(hsms []HSMConfig) error {
	if len(hsms) == 0 {
		return errors.New("hsmstore: at least one HSM is required")
	}

	seen := map[string]bool{}
	someHoldsAllKeys := false
	for _, m := range hsms {
		if err := m.Validate(); err != nil {
			return err
		}
		if seen[m.Name] {
			return fmt.Errorf("HSM %s: the name appears twice", m.Name)
		}
		seen[m.Name] = true
		someHoldsAllKeys = someHoldsAllKeys || m.Role == RoleAll
	}

	if !someHoldsAllKeys {
		return errors.New("hsmstore: every HSM has a role; at least one must have none and hold the other keys")
	}
	return nil
}

// validate checks the configuration and fills in its defaults.
func (c *Config) validate() error {
	if c.Ledger == nil {
		return errors.New("hsmstore: an audit log is required: no key is used without one")
	}
	if err := CheckHSMs(c.HSMs); err != nil {
		return err
	}
	for _, m := range c.HSMs {
		if m.Signer == nil || m.Signer.Folder == "" {
			return fmt.Errorf("HSM %s: a signer is required: no key is used without one", m.Name)
		}
	}

	if c.Log == nil {
		c.Log = slog.Default()
	}
	if c.SignTimeout == 0 {
		c.SignTimeout = 5 * time.Second
	}
	if c.Settle == 0 {
		c.Settle = 30 * time.Second
	}
	if c.Queue == 0 {
		c.Queue = 4096
	}

	return nil
}
