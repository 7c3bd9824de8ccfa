package ca

import (
	"context"
	"crypto"
	"log/slog"
	"strings"
	"time"

	"chancery/admin"
	"chancery/admin/policy"
	"chancery/audit"
	"chancery/ca/lostissuer"
	"chancery/hsmstore"
	"chancery/internal/gate"
)

// Keys finds keys of the cluster by name; [hsmstore.Store] implements it.
type Keys interface {
	Key(name string) (*hsmstore.Key, error)
	// KeyInAnyState also finds a key that cannot sign now.
	KeyInAnyState(name string) (*hsmstore.Key, error)
	// PurposeOf returns what a key, named by the SHA-256 of its SPKI, is or was for. It returns 0 for a key of somebody else.
	PurposeOf(spki [32]byte) audit.Purpose
	// Resume continues with an intent that a crash left open.
	Resume(ctx context.Context, intent uint64, message []byte) (*hsmstore.Operation, error)
}

// Config holds the dependencies of an [Authority].
type Config struct {
	Keys     Keys
	Ledger   *audit.Ledger
	Storage  Storage
	URL      string        // base of the plain-HTTP URLs in certificates (AIA, CDP), e.g. http://ca.example:8080
	API      string        // base of the HTTPS URLs in receipts
	Issuer   string        // name of the issuer for requests that name none
	Policies policy.Source // if nil, only the built-in profiles apply
	Log      *slog.Logger
	Now      func() time.Time // time.Now if nil

	// Withheld names the built-in profiles that this server does not offer, each with the refusal that a request for it gets.
	// It does not affect a profile that officers have put into force under the same name.
	Withheld map[string]error

	// HasSigningLimits reports whether the officers have approved any. It may be nil.
	HasSigningLimits func(ctx context.Context) bool

	// Predecessor is the origin of the audit log from which the issuers were restored, or "". The certificates of that audit log are not in
	// this database, so they are revoked by presenting the certificate itself.
	Predecessor string
	// Keyless are the CAs that such a restore could not bring back. Their last CRLs are still served.
	Keyless lostissuer.Issuers

	// HasAccount reports whether a key belongs to an ACME account, and so must get no certificate (RFC 8555 §11.1). It may be
	// nil.
	HasAccount func(ctx context.Context, key crypto.PublicKey) (bool, error)

	// A key can also have certificates of other kinds than X.509, such as SSH's, which a package above this one issues. A
	// stolen key is stolen for all of them. Both functions are nil if there are no other kinds.
	//
	// BlockedByOtherKinds finds a key that was blocked through such a certificate, or returns audit.ErrNotFound.
	BlockedByOtherKinds func(ctx context.Context, key crypto.PublicKey) (*BlockedKey, error)
	// RevokeOtherKinds revokes such certificates of some keys (SHA-256 of the SPKI), and returns how many it revoked.
	RevokeOtherKinds func(ctx context.Context, keys map[[32]byte]bool, requester, reason string) (int, error)

	Nodes admin.Nodes // may be nil

	// CommitWith returns the row changes that must commit in one transaction with a [PutCertificate] or [PutCRL], so that a crash cannot
	// leave one without the other. It runs on the request path, and may be nil.
	CommitWith func(row audit.RowChange) []audit.RowChange
}

// WithDefaults returns the configuration as [New] uses it, for the packages that work beside an [Authority].
func (c Config) WithDefaults() Config {
	if c.Now == nil {
		c.Now = time.Now
	}
	if c.Log == nil {
		c.Log = slog.Default()
	}
	c.URL = strings.TrimSuffix(c.URL, "/")
	return c
}

// WithCompanions returns row and the row changes that must commit with it.
func (c *Config) WithCompanions(row audit.RowChange) []audit.RowChange {
	if c.CommitWith == nil {
		return []audit.RowChange{row}
	}
	return append([]audit.RowChange{row}, c.CommitWith(row)...)
}

// Authority issues certificates. Its fields are the other parts of this package.
type Authority struct {
	Registry  *Registry
	Hierarchy *Hierarchy
	Inventory *Inventory
	Archive   *Archive

	cfg      *Config
	keyCerts keyCerts
	issued   tally
	gate     *gate.Gate
}

// New returns an authority with the issuers that storage has.
func New(ctx context.Context, cfg Config) (*Authority, error) {
	cfg = cfg.WithDefaults()
	a := &Authority{cfg: &cfg, gate: newGate()}
	reg, err := loadRegistry(ctx, a.cfg, a.keyCerts.forget)
	if err != nil {
		return nil, err
	}

	a.Registry = reg
	a.Hierarchy = &Hierarchy{cfg: a.cfg, registry: reg, authority: a}
	a.Inventory = &Inventory{cfg: a.cfg, registry: reg}
	a.Archive = &Archive{cfg: a.cfg}
	return a, nil
}
