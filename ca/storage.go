package ca

import (
	"context"
	"time"
)

// Storage reads the rows that the row changes of this package have committed.
type Storage struct {
	Issuers      IssuerRows
	Certificates CertificateRows
	Keys         KeyRows
	Inventory    InventoryRows
	CRLs         CRLRows
	Chains       ChainRows
}

// IssuerRows reads issuers and the reports on them.
type IssuerRows interface {
	Issuers(ctx context.Context) ([]IssuerRecord, error)
	// ForeignRevocations counts the revocations that were imported for an issuer that is about to be adopted.
	ForeignRevocations(ctx context.Context, issuer [32]byte) (int, error)
	// Report finds the report of an audit log entry, or returns audit.ErrNotFound.
	Report(ctx context.Context, entry uint64) (*ReportRecord, error)
	// Reports lists the entries that record reports on an issuer, newest first.
	Reports(ctx context.Context, issuer string, limit int) ([]uint64, error)
}

// CertificateRows finds certificates by serial or by request.
type CertificateRows interface {
	// Certificate finds a certificate by issuer and serial, or audit.ErrNotFound.
	Certificate(ctx context.Context, issuer [32]byte, serial []byte) (*StoredCertificate, error)
	// BySerials finds the certificates of the given issuers with any of the given serials, a few hundred at once. elsewhere
	// are those serials that [PutForeign] imported.
	BySerials(ctx context.Context, issuers [][32]byte, serials [][]byte) (found []StoredCertificate, elsewhere map[string]bool, err error)
	// Foreign finds a certificate that an issuer signed before it was adopted, or audit.ErrNotFound.
	Foreign(ctx context.Context, issuer [32]byte, serial []byte) (*StoredCertificate, error)
	// SerialState reports what is committed about a serial of an issuer.
	SerialState(ctx context.Context, issuer [32]byte, serial []byte) (SerialState, error)
	// Evidence returns the record of what a certificate is based on, audit.ErrNotFound if none was kept, or [ErrEvidenceGone].
	Evidence(ctx context.Context, issuer [32]byte, serial []byte) ([]byte, error)
	// ArchivedEntries returns how many entries of the audit log are in the archive.
	ArchivedEntries(ctx context.Context) (uint64, error)
	// Repeated finds the request that was made with an idempotency key since a time, or returns audit.ErrNotFound.
	Repeated(ctx context.Context, key [32]byte, since time.Time) (*Repeated, error)
}

// KeyRows reads what is known of subscribers' public keys.
type KeyRows interface {
	// KeysInUse reports which of a few hundred keys (SHA-256 of the SPKI) have a certificate that is valid or on hold.
	KeysInUse(ctx context.Context, keys [][32]byte, at time.Time) ([][32]byte, error)
	// KeyCertified reports whether any certificate has a key (SHA-256 of its SPKI).
	KeyCertified(ctx context.Context, spki [32]byte) (bool, error)
	// CertificateOfKey finds the newest unrevoked certificate that a key (SHA-256 of its SPKI) has under a profile, or returns
	// audit.ErrNotFound. A zero issuer matches any.
	CertificateOfKey(ctx context.Context, issuer, spki [32]byte, profile string) (*StoredCertificate, error)
	// Unrevoked reports whether a serial is neither revoked nor on hold. It is asked before each signature.
	Unrevoked(ctx context.Context, issuer [32]byte, serial []byte) (bool, error)
	// CertificatesWithKey returns up to limit certificates of a key (SHA-256 of its SPKI) that are valid or on hold at the
	// given time. They are in ascending order of [StoredCertificate.Place], beginning above after.
	CertificatesWithKey(ctx context.Context, spki [32]byte, at time.Time, after int64, limit int) ([]StoredCertificate, error)
	// AllCertificatesWithKeys is CertificatesWithKey for a few hundred keys, with the certificates that are expired or revoked.
	AllCertificatesWithKeys(ctx context.Context, keys [][32]byte, after int64, limit int) ([]StoredCertificate, error)
	// BlockedKey reports since when and why a public key (SHA-256 of its SPKI) gets no certificates, or audit.ErrNotFound.
	BlockedKey(ctx context.Context, spki [32]byte) (*BlockedKey, error)
	// BlockedKeys lists blocked keys, newest first, whose blocking entry is below before.
	BlockedKeys(ctx context.Context, before uint64, limit int) ([]BlockedKey, error)
}

// InventoryRows searches the inventory and maintains its indexes.
type InventoryRows interface {
	// Certificates searches the inventory. next is where to continue, 0 at the end: it may stop before the page is full, so
	// that its time is bounded.
	Certificates(ctx context.Context, q Query) (found []StoredCertificate, next int64, err error)
	// Newest lists the certificates whose done entries are above after and, unless it is 0, below before.
	Newest(ctx context.Context, before, after uint64, limit int) ([]StoredCertificate, error)
	// CheckInventory returns [ErrIncomplete] unless the inventory follows from the certificates. Names are compared only on request.
	CheckInventory(ctx context.Context, withNames bool) error
	// InventoryMark returns the inventory's high-water mark: it has every certificate up to this done entry. It is 0 at first.
	InventoryMark(ctx context.Context) (uint64, error)
	// NotInInventory returns up to limit certificates above that mark.
	NotInInventory(ctx context.Context, limit int) (Unlisted, error)
	// IndexNames advances the substring index, where it is not updated with the inventory. more reports whether to call it
	// again.
	IndexNames(ctx context.Context) (more bool, err error)
	// Renewal finds the predecessor and the successor of the certificate with a done entry.
	Renewal(ctx context.Context, done uint64) (Renewal, error)
	// Expiry counts the certificates that expire in a half-open range of days.
	Expiry(ctx context.Context, from, until time.Time) ([]ExpiryCount, error)
}

// CRLRows reads CRLs, their shards, and what belongs on them. On the CRL of shard 0 belong the revocations of all shards.
type CRLRows interface {
	// Revocations returns what the CRL of a shard must still list at the given time, and the size of the audit log. Both come
	// from one snapshot, so the list is complete up to that size.
	Revocations(ctx context.Context, issuer [32]byte, shard uint64, at time.Time) (covers uint64, revoked []RevokedSerial, err error)
	// Released returns the holds on the CRL of a shard that were released between two audit log sizes.
	Released(ctx context.Context, issuer [32]byte, shard, from, to uint64) ([]RevokedSerial, error)
	// LastCertificate returns when the last certificate of a shard expires, or zero if there is none. It ignores the certificates of the
	// profile but.
	LastCertificate(ctx context.Context, issuer [32]byte, shard uint64, but string) (time.Time, error)
	// DueCRLs lists the complete CRLs that must be reissued: something was revoked or released since, the time to renew them
	// has come, or the delta CRL is behind them.
	DueCRLs(ctx context.Context, now time.Time) ([]CRLRecord, error)
	// CRLsAhead lists the complete CRLs whose thisUpdate is after a time, renewed or not.
	CRLsAhead(ctx context.Context, at time.Time) ([]CRLRecord, error)
	// CRL returns a CRL, with or without its DER, or audit.ErrNotFound.
	CRL(ctx context.Context, k CRLKey, der bool) (*CRLRecord, error)
	// CRLs lists the complete CRLs of an issuer that are still renewed, by shard.
	CRLs(ctx context.Context, issuer [32]byte) ([]CRLRecord, error)
	// OpenShard returns the newest shard of an issuer that has a CRL, and how many serials
	// are in it, counted up to limit.
	OpenShard(ctx context.Context, issuer [32]byte, limit int) (shard uint64, n int, err error)
	// ShardEnds returns until when the CRL of a shard may have to list one of its serials, including serials that were reserved and never
	// issued.
	ShardEnds(ctx context.Context, issuer [32]byte, shard uint64) (time.Time, error)
}
