package ca

import (
	"cmp"
	"context"
	"crypto/x509"
	"fmt"
	"slices"
	"time"

	"chancery/audit"
	"chancery/ca/certpath"
	"chancery/internal/certfile"
	"chancery/internal/dn"
	"chancery/internal/refusal"
)

// Adoption is the extra data of an issuer that was adopted from another CA with its key, or whose certificate another CA
// signed.
type Adoption struct {
	// Above are the certificates above it that have no key here, DER, nearest first, with the root. There are none if it is a
	// root itself, or if a local issuer signed it.
	Above [][]byte
	// Points are the URLs that earlier certificates name for their CRL. Such certificates are in shard 0, whatever the URLs look like.
	Points []string
}

// parseChain reads the certificates above an adopted issuer. They sign nothing here, but their constraints apply.
func (d *Adoption) parseChain() (out []*Issuer, err error) {
	if d == nil {
		return nil, nil
	}

	for _, der := range d.Above {
		cert, err := certfile.Parse(der)
		if err != nil {
			return nil, fmt.Errorf("a certificate above it: %w", err)
		}
		up := &Issuer{name: dn.Text(cert.RawSubject), cert: cert}
		up.limits, up.unusable = certpath.Read(up.name, cert)
		out = append(out, up)
	}

	return out, nil
}

// CheckLoadable refuses the certificate of an issuer that could not sign certificates once it is loaded. It runs the same code as
// loading does, so that the server records nothing that it could not load again (P13).
func CheckLoadable(der []byte, adoption *Adoption) error {
	i, err := readIssuer("", der, adoption)
	if err == nil {
		err = i.unusable
	}
	if err != nil {
		return refusal.New(refusal.BadProfile, "certificate", "an issuer cannot work with it: %v", err)
	}
	return nil
}

// readIssuer returns the parts of an issuer that follow from its certificates.
func readIssuer(name string, der []byte, adoption *Adoption) (*Issuer, error) {
	cert, err := certfile.Parse(der)
	if err != nil {
		return nil, err
	}

	// An old CA's certificate may lack the key usage or key identifier without which crypto/x509 refuses to sign.
	certpath.Complete(cert)

	i := &Issuer{name: name, cert: cert, spki: KeyOf(cert), adoption: adoption, issuerState: &issuerState{}}
	if i.externalChain, err = adoption.parseChain(); err != nil {
		return nil, err
	}

	i.selfSigned = certpath.IsRoot(cert)
	i.limits, i.unusable = certpath.Read(name, cert)
	i.limits.Own = i.limits.Own || adoption == nil

	// Constraints that cannot be applied are not ignored: they stop every issuer below them from signing certificates.
	for _, up := range i.externalChain {
		i.unusable = cmp.Or(i.unusable, up.unusable)
	}

	return i, nil
}

// rootCertificate returns the certificate of the root above an issuer that has no local issuer above it.
func (i *Issuer) rootCertificate() []byte {
	if n := len(i.externalChain); n > 0 {
		return i.externalChain[n-1].cert.Raw
	}
	return i.cert.Raw
}

// PutRestoredIssuer commits with the OpRestore or OpIssuerAdopt entry of an issuer. Its next CRLs get numbers above CRLNumber,
// and a thisUpdate after CRLThis.
type PutRestoredIssuer struct {
	PutIssuer
	CRLNumber uint64
	CRLThis   time.Time
	Shards    []uint64  // its shards other than 0
	Until     time.Time // until when those shards may have unexpired certificates of the predecessor
	Adoption  *Adoption // nil if it was created in the predecessor audit log
	Cross     []CrossCertificate

	Subordinates []PutSubordinate
}

// PutRenewedIssuer commits with the OpIssuerRenew entry: an issuer gets a new certificate, and the previous one joins its
// cross-certificates.
type PutRenewedIssuer struct {
	Issuer [32]byte // SHA-256 of its SPKI
	Parent string   // its own name if an external CA has signed it
	DER    []byte
	Above  [][]byte // see [Adoption]
	Was    CrossCertificate
	Cross  []CrossCertificate `json:",omitzero"` // the further chains of the new certificate
}

// RowChange marks the types as audit.RowChange; dbstore applies them.
func (PutRestoredIssuer) RowChange() {}
func (PutRenewedIssuer) RowChange()  {}

// LoadedIssuer holds a node's view of an issuer in service. Nothing that it points to may be changed.
type LoadedIssuer struct {
	Name, KeyName string
	Parent        string // its own name if no local issuer is above it
	SPKI          [32]byte
	Certificate   *x509.Certificate
	Adoption      *Adoption // nil if it was created here
	Ends          time.Time // when the first certificate of its chain expires
}

// Loaded lists the issuers in service on this node, by name. Unlike [Registry.Issuers] it does not read storage.
func (reg *Registry) Loaded() (out []LoadedIssuer) {
	for _, i := range reg.All() {
		out = append(out, LoadedIssuer{
			Name:        i.name,
			KeyName:     i.key.Name(),
			Parent:      i.parent,
			SPKI:        i.spki,
			Certificate: i.cert,
			Adoption:    i.adoption,
			Ends:        i.chainEnd(),
		})
	}

	return out
}

// Unusable returns, by name, why recorded issuers cannot sign certificates on this node: they did not load, or have constraints
// that cannot be applied.
func (reg *Registry) Unusable() map[string]error {
	reg.mu.RLock()
	defer reg.mu.RUnlock()

	out := map[string]error{}
	for name, u := range reg.unloaded {
		out[name] = u.err
	}

	for _, i := range reg.issuers {
		if i.unusable != nil {
			out[i.name] = i.unusable
		}
	}

	return out
}

// Load puts an issuer into service from its row, after its adoption or renewal has been committed. Other nodes do the same when
// they see the entry. If it fails, [Registry.Follow] keeps trying in the background, as it does on those nodes.
func (reg *Registry) Load(ctx context.Context, name string) (err error) {
	defer func() {
		if err != nil {
			reg.peers.notify()
		}
	}()

	reg.replacing.Lock()
	defer reg.replacing.Unlock()

	// The change is already committed, so the load continues if the caller gives up. It still has a time limit, because other
	// loads wait for the lock.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Minute)
	defer cancel()

	recs, err := reg.cfg.Storage.Issuers.Issuers(ctx)
	if err != nil {
		return fmt.Errorf("reading issuers: %w", err)
	}

	at := slices.IndexFunc(recs, func(r IssuerRecord) bool { return r.Name == name })
	if at < 0 {
		return fmt.Errorf("issuer %s: %w", name, audit.ErrNotFound)
	}

	_, err = reg.loadRecord(recs[at])
	return err
}
