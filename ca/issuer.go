package ca

import (
	"crypto/x509"
	"sync/atomic"

	"chancery/ca/certpath"
	"chancery/hsmstore"
)

// Issuer is a CA whose key is in the HSM cluster and whose certificate exists. When it gets a new certificate, the [Registry]
// replaces the value. Other packages can read it, but can neither reach its key through it nor have it sign. Callers must not
// modify what its methods return.
type Issuer struct {
	registry      *Registry // finds the issuers above it; nil for a root that is being created, and within externalChain
	name, parent  string
	key           *hsmstore.Key
	spki          [32]byte
	cert          *x509.Certificate
	cross         []CrossCertificate // guarded by registry.mu
	adoption      *Adoption          // nil if it was created here
	externalChain []*Issuer          // the CAs above it that have no key here, nearest first
	limits        *certpath.CA       // the constraints of its certificate
	unusable      error              // why its constraints, or those above it, cannot be applied; it then signs only CRLs
	selfSigned    bool               // its certificate is a root certificate, and was not signed by an external CA
	revoked       atomic.Bool        // its certificate is revoked; it then signs only CRLs
	*issuerState
}

// issuerState is the state that belongs to an issuer's key, and so survives the renewal of its certificate.
type issuerState struct {
	wrong           wrongCRLs                      // while the sweeper finds any CRL wrong, the issuer signs no certificates
	shard           openShard                      // where new certificates go
	settingsInForce atomic.Pointer[IssuerSettings] // nil if the defaults apply

	earlierCRLs bool // the issuer had CRLs when this node started
}

// IsTop reports whether no local issuer is above it.
func (i *Issuer) IsTop() bool { return i.parent == i.name }

// SignedElsewhere reports whether it is the top of a hierarchy here, and an intermediate of another CA.
func (i *Issuer) SignedElsewhere() bool { return len(i.externalChain) > 0 && !i.selfSigned }

// Name returns the issuer's name in the audit log and in URLs.
func (i *Issuer) Name() string { return i.name }

// Parent returns the name of the issuer that signed its certificate, or its own if no local issuer is above it.
func (i *Issuer) Parent() string { return i.parent }

// SPKI returns the SHA-256 of its SPKI, by which rows and entries name it.
func (i *Issuer) SPKI() [32]byte { return i.spki }

// Certificate returns its certificate.
func (i *Issuer) Certificate() *x509.Certificate { return i.cert }

// Adoption returns what was recorded when the issuer was adopted or signed by an external CA, or nil if it was created here.
func (i *Issuer) Adoption() *Adoption { return i.adoption }

// Revoked reports whether this node knows that its certificate is revoked.
func (i *Issuer) Revoked() bool { return i.revoked.Load() }

// HasEarlierCRLs reports whether it had CRLs when this node started.
func (i *Issuer) HasEarlierCRLs() bool { return i.earlierCRLs }

// KeyName returns the name of its key in the cluster.
func (i *Issuer) KeyName() string { return i.key.Name() }

// KeyLost reports whether its key was lost with the HSMs.
func (i *Issuer) KeyLost() bool { return i.key.Lost() }

// KeyReachable reports whether this node has an HSM that can sign with its key now.
func (i *Issuer) KeyReachable() bool { return i.key.Reachable() }

// KeyUnavailable reports whether its key cannot sign for now: it is lost, or is on an offline HSM that nobody has activated.
func (i *Issuer) KeyUnavailable() bool {
	_, inactive := i.key.Offline()
	return inactive != nil || i.key.Lost()
}

// KeyUnavailableOnRecord is a stricter [Issuer.KeyUnavailable], which decides whether a missing CRL is excused from raising an alarm.
func (i *Issuer) KeyUnavailableOnRecord() bool {
	if _, inactive := i.key.Offline(); inactive != nil || i.key.AwaitsOfflineHSM() {
		return true
	}

	if !i.key.Lost() {
		return false
	}

	// "Lost" follows from the rows that say which HSMs hold a key. Anyone who can write to the database could forge those, and so keep
	// revocations off the CRL unnoticed (P4). The audit log must therefore confirm the loss: only a replacement of the HSMs loses a key,
	// and it also stops that key.
	stopped := i.key.State() != hsmstore.KeyUsable
	return stopped && i.key.CreationEntry() < i.registry.cfg.Ledger.Replaced()
}
