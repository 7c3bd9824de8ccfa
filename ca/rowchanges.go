package ca

import (
	"crypto/x509"
	"time"

	"chancery/audit"
	"chancery/ca/certsearch"
	"chancery/ca/crlcache"
	"chancery/ca/san"
)

// ReserveSerial commits with the intent of a certificate. From then on the issuer can never use the serial again, and a second
// reservation fails with [ErrSerialTaken].
type ReserveSerial struct {
	Issuer   [32]byte // SHA-256 of the issuer's SPKI
	Serial   []byte
	Shard    uint64 // see [CRLKey]
	NotAfter time.Time
	Evidence []byte // record whose digest the intent carries, see [audit.Evidence]
}

// PutCertificate commits with the done entry of a certificate. It fails with [ErrKeyBlocked] if the key is blocked.
type PutCertificate struct {
	Issuer    [32]byte
	Serial    []byte
	Shard     uint64
	Intent    uint64
	Profile   string
	Requester string
	Names     []san.Name
	NotBefore time.Time
	NotAfter  time.Time
	SPKI      [32]byte
	DER       []byte
}

// PutIssuer commits with the done entry of an issuer's own certificate.
type PutIssuer struct {
	Name    string
	SPKI    [32]byte
	KeyName string
	Parent  string
	DER     []byte
}

// RevokeSerial commits with the entry of a revocation. A serial without a certificate fails with audit.ErrNotFound. A serial that is
// already revoked fails with [ErrAlreadyRevoked], unless the new revocation replaces the old: see [Revocation.Replaces]. At is then kept,
// except the time of a hold.
type RevokeSerial struct {
	Issuer [32]byte
	Serial []byte
	Reason Reason
	At     time.Time

	Since       time.Time `json:",omitzero"` // see [Revocation]
	ListedUntil time.Time `json:",omitzero"` // CRLs list it until then; zero: until the certificate expires

	// Known is the certificate, if the caller has just read it from the storage. It is not read again under the audit log's lock.
	Known *KnownCertificate `json:"-"`
}

// KnownCertificate is a certificate with its authentic row.
type KnownCertificate struct {
	Row    *StoredCertificate
	Parsed *x509.Certificate
}

// ReleaseSerial commits with the release entry: the hold of a certificate ends. A certificate that is not on hold fails with
// audit.ErrConflict.
type ReleaseSerial struct {
	Issuer [32]byte
	Serial []byte
}

// BeginCRL commits with the intent of a CRL, and is what keeps several nodes from issuing CRLs out of order. It fails with
// audit.ErrConflict unless the number is above the numbers of all the issuer's CRLs (RFC 5280 §5.2.3), and thisUpdate is after the
// thisUpdate of the shard's last CRL. The second rule is waived if that CRL is dated ahead of the intent. A delta CRL has the number and
// thisUpdate of the newest complete CRL.
type BeginCRL struct {
	Issuer [32]byte
	Scope  audit.CRLScope
}

// PutCRL commits with the done entry of a CRL. An older number never replaces a newer one.
type PutCRL struct {
	Issuer     [32]byte
	Shard      uint64
	Base       *audit.CRLBase // the base of a delta CRL; nil for a complete CRL
	Delta      bool           // a delta CRL follows this complete one; otherwise the last delta CRL is deleted
	Number     uint64
	Covers     uint64 // the CRL has every revocation in the audit log's entries below this index
	ThisUpdate time.Time
	NextUpdate time.Time
	Renew      time.Time // when the next CRL is due even if nothing changes; [Never] once the shard's certificates have expired
	DER        []byte
}

// Never is the time of something that is no longer scheduled.
var Never = time.Unix(1<<62, 0)

// PutSetting stores a small value that must survive a restart, unless it already exists.
type PutSetting struct {
	Name  string
	Value []byte
}

func (ReserveSerial) RowChange() {}

func (PutCertificate) RowChange() {}

func (PutIssuer) RowChange() {}

func (RevokeSerial) RowChange() {}

func (ReleaseSerial) RowChange() {}

func (BeginCRL) RowChange() {}

func (PutCRL) RowChange() {}

func (PutSetting) RowChange() {}

// IssuerRecord is an issuer as storage keeps it.
type IssuerRecord struct {
	Name      string
	KeyName   string
	Parent    string // its own name for a root
	SPKI      [32]byte
	DER       []byte
	CRLNumber uint64 // last number assigned to an intent, of any shard
	Adoption  *Adoption
	Cross     []CrossCertificate

	Subordinates []PutSubordinate // the subordinate CAs that it has signed, oldest first
}

// CRLKey names a CRL.
type CRLKey = crlcache.Key

// CRLRecord is the newest CRL of a shard as storage keeps it.
type CRLRecord struct {
	CRLKey
	Begun      time.Time // the thisUpdate of the last intent, whose CRL may have failed or still be in progress
	Number     uint64    // this and the following fields describe the last CRL that was committed; 0 if there is none yet
	ThisUpdate time.Time
	NextUpdate time.Time
	Covers     uint64 // audit log size that it covers
	Renew      time.Time
	Base       audit.CRLBase // of a delta CRL
	DER        []byte        // nil in lists
}

// StoredCertificate is a certificate row with its revocation. For one from another CA, only Issuer, Serial, NotAfter and
// usually DER are stored.
type StoredCertificate struct {
	PutCertificate
	Done    uint64 // the index of its done entry, or 0 if another CA issued it
	Place   int64  // its position in searches: Done, or a negative number for another CA's
	Revoked *Revocation
	Renewed bool // a later certificate has the same names and profile

	Archived bool // it was read from the archive
}

// RevokedSerial is one entry of a CRL.
type RevokedSerial struct {
	Serial []byte
	Reason Reason
	At     time.Time
	Since  time.Time // see [Revocation]
	Leaf   uint64    // the index of the audit log entry that records it
	Shard  uint64
}

// Query selects certificates, newest first.
type Query struct {
	Before int64             // the Next of the previous [Page], or 0 to start with the newest
	Limit  int               // 1..500
	Terms  []certsearch.Term // all must be true; [certsearch.Parse] reads them
	At     time.Time         // the time at which states are evaluated; now if zero
	Within []Scope           // what the caller may see; nil means everything, and an empty list nothing

	Devices *Devices // if set, only the current certificate of each device is found

	// Exhaustive, if set, makes the search fail with [ErrIncomplete] rather than miss a certificate. Every search that leads to
	// revocations sets it. Queries that share the value share one check of the inventory.
	Exhaustive *InventoryCheck
}

// Scope is an issuer, a profile, or their intersection; "" matches any.
type Scope struct{ Issuer, Profile string }

// SerialState is what committed rows say of a serial. The zero value means that no certificate of the issuer has it.
type SerialState struct {
	Issued  bool // its certificate has a done entry
	Ends    time.Time
	Revoked *Revocation // also of orphans, and of what a predecessor issued
	Shard   uint64      // whose CRL lists the revocation
}

// RaiseCRLs commits with the OpRecovery entry of an issuer. Its next CRLs get numbers above Number, and a thisUpdate after This.
// It fails with audit.ErrConflict if they already would.
type RaiseCRLs struct {
	Issuer [32]byte // SHA-256 of the issuer's SPKI
	Number uint64
	This   time.Time
}

// LoseSerial commits with the OpRevoke entry of a serial whose intent was lost: it is revoked until its issuer's certificate
// expires, and never used again. [ErrAlreadyRevoked] as for [RevokeSerial].
type LoseSerial struct{ CarryRevocation }

func (RaiseCRLs) RowChange() {}

func (LoseSerial) RowChange() {}
