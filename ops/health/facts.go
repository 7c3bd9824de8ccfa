package health

import (
	"crypto/x509"
	"time"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit/integrity"
	"chancery/audit/witness"
	"chancery/ca"
	"chancery/ca/endpoint"
	"chancery/ca/lostissuer"
	"chancery/feature/healthcheck"
	"chancery/hsmstore"
	"chancery/hsmstore/drift"
	"chancery/ops/admintoken"
	"chancery/ops/archiver"
	"chancery/ops/backup"
	"chancery/ops/backup/sets"
	"chancery/ops/jobs"
	"chancery/ops/successors"
)

// Facts are the only input of the evaluation.
type Facts struct {
	Now  time.Time
	Node string
	Live
	Probed
	Stored
	// Unread is why Stored could not be read, and so is from an earlier time or empty; nil: it is current.
	Unread error
}

// Live are the facts that the process has in memory.
type Live struct {
	OwnCertificate
	Uptime          time.Duration
	Alarms          []integrity.Alarm
	CRLsReplaced    []string            // CRLs that were dated ahead of the clock
	CRLAhead        error               // a CRL that is dated ahead of the clock, and cannot be replaced
	CRLsFailing     map[ca.CRLKey]error // CRLs that are due, and why they cannot be issued
	Unsynchronized  error               // no time service sets the clock
	MissingStandby  error               // for which this node's commit waits
	HSMsReady       bool
	HSMsBusy        bool     // requests are being refused because the HSMs are at their limit
	SpentRates      []string // see [hsmstore.Store.SpentRates]
	HSMs            []hsmstore.HSMStatus
	Keys            []hsmstore.KeyInfo
	Drift           []drift.Finding
	Copies          []backup.CopyState
	Sets            []sets.State
	WantsSets       bool // nothing else backs the database up
	Dev             bool
	Losses          Losses
	Uploads         map[string]error // why this node's uploads of CRLs fail, by the keys of their jobs
	Archive         archiver.State
	Protection      Protection
	Witnesses       []witness.State
	UnwrittenBackup error            // why the daily manifest was not written
	Unusable        map[string]error // issuers that sign no certificates on this node
	BrokenEndpoints []endpoint.Finding
	Needs           []successors.Need // what is near its end, with the request for it
	ClockJump       string            // how the clock jumped within the last hour; "": it did not
	ClockMismatch   string            // how the clock differs from the database server's clock; "": it does not
	Off             Off
	Signer          Signer
	Exposure        Exposure
}

// OwnCertificate is the certificate with which the server answers.
type OwnCertificate struct {
	HTTPS      *x509.Certificate
	Stopgap    bool  // the certificate is self-signed
	NotRenewed error // why the last renewal failed
}

// Probed are the facts that take a write to find out.
type Probed struct {
	Disks     []Disk
	Unwritten error // why a commit did not reach the database
}

// Disk is the file system of a folder that the server writes to.
type Disk struct {
	Use        string // journal, database, signer, backups or spool
	Dir        string
	Essential  bool // nothing is signed without it
	Free, Size uint64
	Err        error // why an essential one takes no more data
}

// Stored are the facts that come from the database or depend on it.
type Stored struct {
	Issuers         []Issuer
	Unfinished      map[string]string // by issuer: the successor that a failed rotation has left, or ""
	Routes          []healthcheck.Route
	KeyCertificates map[ca.KeyCertificate]time.Time // when the last valid certificate of a key of the cluster expires
	Rotated         []Rotated
	Quotas          []Quota
	QuotasFree      time.Time              // the end of the hour for which they were read
	Recipients      []Recipient            // recipients that are not removed
	LeftOut         map[string]string      // keys that no backup can hold, and why
	AwaitOfflineHSM map[string]bool        // the keys without an HSM that a new offline HSM would take over from their backups
	VendorBackups   map[string]bool        // the keys whose backup by the vendor was confirmed
	FirstBackup     bool                   // a development server is making its first backup
	ServiceAccounts []admin.ServiceAccount // all credentials that are not revoked
	Begun           time.Time              // the date of entry 0; an account that is older came from a backup
	Settings        error                  // why the configuration file would not load at the next start
	Ownerless       map[string]bool        // IDs of the service accounts whose owner may no longer give their roles
	PolicyMistakes  []PolicyMistake
	PatternMistakes []PatternMistake
	Retried         []jobs.Job // CRL uploads and notifications that keep failing
	SigningLimits   SigningLimits
	Chains          Chains
	AdminToken      admintoken.State
	Users           quorum.UserList

	HasClassicRecoveryKey bool // see [sets.Keys.HasClassic]
	ManifestsElsewhere    bool // hsm.backup_dir is not on the CA's disk

	Evaluators []func(*healthcheck.Present) healthcheck.Verdict // the evaluators of the features, each with the facts that it has collected
	Use        Use                                              // empty in development
}

// Issuer is an issuer with its CRLs.
type Issuer struct {
	ca.IssuerInfo
	SPKI      [32]byte
	NotBefore time.Time
	NotAfter  time.Time // the earliest expiry of its certificate and the certificates of other CAs above it
	External  bool      // another CA signed its certificate
	CRLs      []ca.CRLRecord
	Due       []ca.CRLRecord     // the CRLs to be reissued, if its key is offline
	Keyless   lostissuer.Issuers // the CAs above it that a restore could not bring back
}

// Recipient is a backup HSM.
type Recipient struct {
	hsmstore.RecipientStatus
	Failure    string    // why its last verification failed; "": it did not
	SameDisk   bool      // it is a software token on the CA's own disk, and nobody has stated that it is copied elsewhere
	Downloaded uint64    // see [backup.Evidence].Downloads
	Manifest   Entry     // its newest manifest
	Wrapped    Entry     // the last key that it got
	DataObject Entry     // the last data object of PKCS #11, which nothing but a manifest brings back
	Revoked    Entry     // the last revocation of a certificate
	Searching  bool      // older entries are still being searched for a manifest
	Daily      bool      // the server writes its manifests
	NewestFile time.Time // when the newest manifest in that folder was made; zero: there is none
}

// Entry is an entry of the audit log; the zero value is none.
type Entry struct {
	Index uint64
	At    time.Time
}
