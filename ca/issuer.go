package ca

import (
	"crypto/x509"
	"sync/atomic"

	"chancery/ca/certpath"
	"chancery/hsmstore"
)

// issuer is an issuer whose certificate exists. A new certificate gives a new value.
type issuer struct {
	name, parent  string
	key           *hsmstore.Key
	spki          [32]byte
	cert          *x509.Certificate
	cross         []CrossCertificate
	adoption      *Adoption    // nil: it was created here
	externalChain []*issuer    // certificates above it that have no key here, nearest first
	limits        *certpath.CA // what its certificate allows
	unusable      error        // why its constraints, or those above it, cannot be applied: it signs only CRLs
	selfSigned    bool         // it is a root for clients too
	revoked       atomic.Bool  // its certificate is revoked: it signs only CRLs
	*issuerState
}

// issuerState is the state that belongs to an issuer's key and survives renewal of its certificate.
type issuerState struct {
	wrong    wrongCRLs                      // found by the sweeper: while there are any it signs no certificates
	shard    openShard                      // where new certificates go
	numbers  crlNumbers                     // of CRLs that are being made
	gathered map[uint64]gathering           // by shard; only while CRLs are examined
	set      atomic.Pointer[IssuerSettings] // nil: the defaults
}

// root reports whether no local issuer is above it.
func (i *issuer) root() bool { return i.parent == i.name }

// signedElsewhere reports whether it is the top of a hierarchy here, and an intermediate of another CA.
func (i *issuer) signedElsewhere() bool { return len(i.externalChain) > 0 && !i.selfSigned }
