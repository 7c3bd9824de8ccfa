package ca

import (
	"crypto/x509"
	"sync/atomic"

	"chancery/ca/certpath"
	"chancery/hsmstore"
)

// Issuer is an issuer whose certificate exists. A new certificate gives a new value. Other packages can read it, and can neither
// reach its key through it nor have it sign. Nothing that its methods return may be changed.
type Issuer struct {
	registry      *Registry // where the issuers above it are; nil without a certificate, and in externalChain
	name, parent  string
	key           *hsmstore.Key
	spki          [32]byte
	cert          *x509.Certificate
	cross         []CrossCertificate
	adoption      *Adoption    // nil: it was created here
	externalChain []*Issuer    // certificates above it that have no key here, nearest first
	limits        *certpath.CA // what its certificate allows
	unusable      error        // why its constraints, or those above it, cannot be applied: it signs only CRLs
	selfSigned    bool         // it is a root for clients too
	revoked       atomic.Bool  // its certificate is revoked: it signs only CRLs
	*issuerState
}

// issuerState is the state that belongs to an issuer's key and survives renewal of its certificate.
type issuerState struct {
	wrong wrongCRLs                      // found by the sweeper: while there are any it signs no certificates
	shard openShard                      // where new certificates go
	set   atomic.Pointer[IssuerSettings] // nil: the defaults

	earlierCRLs bool // it had CRLs when this node started
}

// IsTop reports whether no local issuer is above it.
func (i *Issuer) IsTop() bool { return i.parent == i.name }

// SignedElsewhere reports whether it is the top of a hierarchy here, and an intermediate of another CA.
func (i *Issuer) SignedElsewhere() bool { return len(i.externalChain) > 0 && !i.selfSigned }

// Name returns its name in the ledger and in URLs.
func (i *Issuer) Name() string { return i.name }

// Parent returns the name of the issuer that signed its certificate, or its own if no local issuer is above it.
func (i *Issuer) Parent() string { return i.parent }

// SPKI returns the SHA-256 of its SPKI, by which rows and entries name it.
func (i *Issuer) SPKI() [32]byte { return i.spki }

// Certificate returns its certificate.
func (i *Issuer) Certificate() *x509.Certificate { return i.cert }

// Adoption returns nil if it was created here.
func (i *Issuer) Adoption() *Adoption { return i.adoption }

// Revoked reports whether this node knows that its certificate is revoked.
func (i *Issuer) Revoked() bool { return i.revoked.Load() }

// HasEarlierCRLs reports whether it had CRLs when this node started.
func (i *Issuer) HasEarlierCRLs() bool { return i.earlierCRLs }

// KeyName returns the name of its key in the cluster.
func (i *Issuer) KeyName() string { return i.key.Name() }

// KeyLost reports whether its key was lost with the HSMs.
func (i *Issuer) KeyLost() bool { return i.key.Lost() }

// KeyAway reports whether its key is lost, or on an offline member that nobody has activated.
func (i *Issuer) KeyAway() bool {
	_, inactive := i.key.Offline()
	return inactive != nil || i.key.Lost()
}

// KeyAwayOnRecord is [Issuer.KeyAway] for excusing a missing CRL. Which members hold a key is a row of the database, whose writer
// must not be able to give that excuse (P4). So a key counts as lost only if the ledger bears it out: only a replacement of the
// HSMs loses one, and stops it.
func (i *Issuer) KeyAwayOnRecord() bool {
	if _, inactive := i.key.Offline(); inactive != nil {
		return true
	}

	return i.key.Lost() && i.key.State() != hsmstore.KeyUsable && i.key.CreationEntry() < i.registry.cfg.Ledger.Replaced()
}
