package integrity

import (
	"context"
	"time"

	"chancery/audit"
	"chancery/audit/archive"
)

// Source is one snapshot of a stored audit log and of the rows that its entries produced.
type Source struct {
	Ledger       LedgerReader
	Certificates CertificateReader
	Revocations  RevocationReader
	Cluster      ClusterReader
	Approvals    ApprovalReader
	Uses         UseReader
	Ranges       RangeReader
	Archive      ArchiveReader
}

// ArchiveReader reads what has been archived. SegmentAt and Newest return an error that wraps audit.ErrNotFound if there is none.
type ArchiveReader interface {
	// SegmentAt returns the archive segment that contains the entry at index.
	SegmentAt(ctx context.Context, index uint64) (archive.Segment, error)
	Newest(ctx context.Context) (archive.Segment, error)
	// Contents is [archive.Archive.Read]. The sweeper never calls it.
	Contents(ctx context.Context, r archive.Record) (*archive.Contents, error)
}

// Snapshotter is the live database that the sweeper reads.
type Snapshotter interface {
	// Snapshot runs fn on a consistent snapshot of the database.
	Snapshot(ctx context.Context, fn func(Source) error) error
}

// LedgerReader reads the entries, the tree and what is stored next to them.
type LedgerReader interface {
	audit.Reader
	// Recoveries returns the indexes of the audit.OpRecovery entries that [audit.PutRecovery] noted.
	Recoveries(ctx context.Context) ([]uint64, error)
	// StoredLeaves calls fn for the leaves from..to-1 that the database has, in order, with their other columns. Node is not
	// filled in.
	StoredLeaves(ctx context.Context, from, to uint64, fn func(audit.StoredLeaf) error) error
	// OpenRows calls fn for each intent that is listed as open.
	OpenRows(ctx context.Context, fn func(index uint64, node string) error) error
	// Checkpoints calls fn for each checkpoint, smallest first; note is "" if it is not signed.
	Checkpoints(ctx context.Context, fn func(size uint64, body, note string) error) error
	// Openings is as in [audit.Storage].
	Openings(ctx context.Context, q audit.OpeningQuery, fn func(audit.StoredOpenings) error) error
	// Beyond counts the leaves, tiles, revocations, releases and blocked keys that lie beyond a tree of the given size.
	// It stops at the first table that has any.
	Beyond(ctx context.Context, size uint64) (n int, table string, err error)
}

// CertificateReader reads certificates, reserved serials and issuers.
type CertificateReader interface {
	// Artefacts calls fn for each certificate whose done leaf is in from..to-1, in that order.
	Artefacts(ctx context.Context, from, to uint64, fn func(Artefact) error) error
	SerialRows(ctx context.Context, fn func(SerialRow) error) error
	IssuerRows(ctx context.Context, fn func(IssuerRow) error) error
}

// RevocationReader reads revocations, released holds, blocked keys and CRLs.
type RevocationReader interface {
	// RevocationRows calls fn for each revocation whose leaf is in from..to-1; ReleaseRows and BlockedRows do so for holds
	// that ended and for keys that are blocked or unblocked.
	RevocationRows(ctx context.Context, from, to uint64, fn func(RevocationRow) error) error
	ReleaseRows(ctx context.Context, from, to uint64, fn func(ReleaseRow) error) error
	BlockedRows(ctx context.Context, from, to uint64, fn func(BlockedRow) error) error
	// RevocationRow, ReleaseRow and BlockedRow find one, or return an error that wraps audit.ErrNotFound.
	RevocationRow(ctx context.Context, issuer [32]byte, serial []byte) (RevocationRow, error)
	ReleaseRow(ctx context.Context, issuer [32]byte, serial []byte) (ReleaseRow, error)
	BlockedRow(ctx context.Context, spki [32]byte) (BlockedRow, error)
	// ShardRevocations calls fn for each revocation that belongs on the CRL of a shard: for shard 0, all of the issuer.
	ShardRevocations(ctx context.Context, issuer [32]byte, shard uint64, fn func(RevocationRow) error) error
	// ShardEnds returns until when the CRL of a shard may have to list a serial.
	ShardEnds(ctx context.Context, issuer [32]byte, shard uint64) (time.Time, error)
	// CRLRows calls fn for the newest CRL of each shard, by issuer and shard; CRLBytes returns
	// its DER, nil if there is none.
	CRLRows(ctx context.Context, fn func(CRLRow) error) error
	CRLBytes(ctx context.Context, issuer [32]byte, shard uint64, delta bool) ([]byte, error)
}

// ClusterReader reads keys, HSMs and backups.
type ClusterReader interface {
	KeyRows(ctx context.Context, fn func(KeyRow) error) error
	HSMRows(ctx context.Context, fn func(HSMRow) error) error
	RecipientRows(ctx context.Context, fn func(RecipientRow) error) error
	BackupRows(ctx context.Context, fn func(BackupRow) error) error
}

// ApprovalReader reads the officers and what they decided.
type ApprovalReader interface {
	// UserListRows returns every user list that was ever in force, oldest first.
	UserListRows(ctx context.Context) ([]audit.UserListRow, error)
	ProposalRows(ctx context.Context, fn func(ProposalRow) error) error
	VoteRows(ctx context.Context, fn func(VoteRow) error) error
	// PolicyRows calls fn for each policy in force.
	PolicyRows(ctx context.Context, fn func(PolicyRow) error) error
}

// RangeReader reads the parts that the sweeper needs for one step.
type RangeReader interface {
	// CheckpointsBetween is Checkpoints for sizes from..to.
	CheckpointsBetween(ctx context.Context, from, to uint64, fn func(size uint64, body, note string) error) error
	// Unreserved calls fn for each certificate with its done leaf in from..to-1 whose serial is not reserved for its intent:
	// it could be reused.
	Unreserved(ctx context.Context, from, to uint64, fn func(done uint64, serial []byte) error) error
	// LastCheckpoint is as in [audit.CheckpointStorage].
	LastCheckpoint(ctx context.Context) (note string, err error)
}

// Artefact is a finished certificate as stored in its row.
type Artefact struct {
	Done      uint64 // index of its done entry
	Intent    uint64
	Issuer    [32]byte
	Serial    []byte
	Requester string
	Hash      [32]byte // SHA-256 of the certificate
	TBS       [32]byte // SHA-256 of its TBSCertificate
	CA        bool     // it is a CA certificate (RFC 5280 §4.2.1.9)
	Brief     bool     // see [IsBriefCA]
	Shard     uint64   // the CRL shard
	NotAfter  time.Time
	Odd       string // name of a column that contradicts the certificate itself, or ""
}

// SerialRow is a reserved serial as stored in its row.
type SerialRow struct {
	Issuer   [32]byte
	Serial   []byte
	Shard    uint64
	Intent   uint64
	Evidence []byte // record, see [audit.Evidence]; nil if none was kept
}

// RevocationRow is a revoked serial as stored in its row.
type RevocationRow struct {
	Issuer   [32]byte
	Serial   []byte
	Leaf     uint64
	Reason   string // as named in RFC 5280 §5.3.1
	At       time.Time
	NotAfter time.Time
	Expires  time.Time // of the certificate, or of the reserved serial; zero if a predecessor issued it
	Shard    uint64
	Place    uint64 // the shard in the row of the certificate or of the reserved serial; Shard if there is neither

	Since       time.Time // when its key was compromised; zero if the entries do not say
	ListedUntil time.Time // CRLs must list it until then, even if it has expired; zero if the entries do not say
}

// ReleaseRow is a released hold as stored in its row.
type ReleaseRow struct {
	Issuer [32]byte
	Serial []byte
	Shard  uint64
	Leaf   uint64
}

// BlockedRow is a subject's key that is blocked or unblocked, as stored in its row.
type BlockedRow struct {
	SPKI    [32]byte // SHA-256
	Leaf    uint64
	Blocked bool
	Reason  string
}

// IssuerRow is an issuer as stored in its row.
type IssuerRow struct {
	Name      string
	SPKI      [32]byte // SHA-256
	DER       []byte
	CRLNumber uint64 // of the last CRL intended
	Above     []byte // certificates above it that have no key here, DER, concatenated; nil: there are none
}

// CRLRow is the newest CRL of a shard as stored in its row.
type CRLRow struct {
	Issuer [32]byte
	Shard  uint64
	Delta  bool
	Begun  time.Time // thisUpdate of the last CRL intended
	Number uint64    // 0: there is none yet
	Covers uint64
}

// KeyRow is a key of the cluster as stored in its row.
type KeyRow struct {
	Name    string
	Purpose audit.Purpose
	SPKI    []byte
	State   string // "born", "usable", "disabled", "quarantined" or "destroyed"
}

// HSMRow is an HSM as stored in its row.
type HSMRow struct {
	Name     string
	Serial   string // of its token
	Role     string // the HSM's role; "": keys of all purposes
	Standing string // active, drained, fenced, removed, retired
}

// RecipientRow is a backup recipient as stored in its row.
type RecipientRow struct {
	Name, Serial string
	Leaf         uint64 // of its designation
	Removed      bool
}

// BackupRow is a wrapped key as stored in its row.
type BackupRow struct {
	Key       [32]byte // SHA-256 of its SPKI
	Recipient string
	Blob      [32]byte // SHA-256
	Leaf      uint64
}

// ProposalRow is a proposal as stored in its row.
type ProposalRow struct {
	Hash       [32]byte
	Leaf       uint64
	State      string
	Proposal   []byte
	Parameters []byte // canonical JSON
	Votes      int
	Grant      [32]byte // zero unless it was approved
	GrantLeaf  uint64
	EndLeaf    uint64
	Result     []byte
}

// VoteRow is a vote as stored in its row.
type VoteRow struct {
	Leaf      uint64
	Proposal  [32]byte
	Officer   string
	SPKI      []byte
	Decision  uint8
	Signature []byte
}

// PolicyRow is a policy in force as stored in its row.
type PolicyRow struct {
	Kind, Name string
	Digest     [32]byte // of kind, name and document
	Leaf       uint64   // entry that put the policy into force
}
