package ca

import (
	"bytes"
	"cmp"
	"context"
	"crypto/x509"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"chancery/audit"
	"chancery/internal/certfile"
	"chancery/internal/refusal"
)

// Registry knows the issuers of this CA and the profiles and settings in force. It follows what other nodes change.
type Registry struct {
	cfg      *Config
	onChange func() // called when an issuer has a new certificate

	mu        sync.RWMutex
	issuers   map[string]*Issuer
	unloaded  map[string]unloadedIssuer
	crlWanted chan struct{} // wakes the CRL loop
	inForce   atomic.Pointer[rules]
	others    peerIssuers
	replacing sync.Mutex // held while issuers' certificates are replaced or reloaded
}

// unloadedIssuer is recorded and did not load. Nothing shows whether it is revoked, so its certificates are not trusted.
type unloadedIssuer struct {
	IssuerRecord
	err error
}

func loadRegistry(ctx context.Context, cfg *Config, onChange func()) (*Registry, error) {
	reg := &Registry{cfg: cfg, onChange: onChange, issuers: map[string]*Issuer{}, crlWanted: make(chan struct{}, 1)}
	reg.unloaded = map[string]unloadedIssuer{}
	reg.others = peerIssuers{begun: map[uint64]bool{}, news: make(chan struct{}, 1)}
	cfg.Ledger.OnForeign(reg.others.observe)
	recs, err := cfg.Storage.Issuers.Issuers(ctx)
	if err != nil {
		return nil, fmt.Errorf("reading issuers: %w", err)
	}

	for _, r := range recs {
		if err := reg.addIssuer(PutIssuer{Name: r.Name, KeyName: r.KeyName, Parent: r.Parent, DER: r.DER}, r.Adoption); err != nil {
			cfg.Log.Error("ALARM: an issuer cannot be loaded and signs nothing", "issuer", r.Name, "err", err)
			reg.unloaded[r.Name] = unloadedIssuer{r, err}
			reg.others.notify() // its key may be on its way from another node
			continue
		}

		for _, c := range r.Cross {
			reg.addCross(r.SPKI, c)
		}
		reg.issuers[r.Name].earlierCRLs = r.CRLNumber > 0
	}

	for _, i := range reg.issuers {
		if err := i.LoadRevoked(ctx); err != nil {
			return nil, err
		}
		if _, err := i.LoadShard(ctx); err != nil {
			return nil, err
		}
	}

	return reg, nil
}

// LoadRevoked asks storage whether an issuer's own certificate is revoked. That is permanent.
func (i *Issuer) LoadRevoked(ctx context.Context) error {
	up, err := i.registry.Issuer(i.parent)
	if err != nil {
		return nil //nolint:nilerr // while its parent is not loaded, it signs no certificates
	}

	s, err := i.registry.cfg.Storage.Certificates.Certificate(ctx, up.spki, i.cert.SerialNumber.Bytes())
	if err != nil && !errors.Is(err, audit.ErrNotFound) {
		return fmt.Errorf("issuer %s: %w", i.name, err)
	}
	if err == nil && s.Revoked != nil && i.revoked.CompareAndSwap(false, true) {
		i.registry.cfg.Log.Warn("issuer is revoked and issues no more certificates", "issuer", i.name)
	}

	return nil
}

// addIssuer puts an issuer into service. Its key may be disabled: officers need a running server to enable it.
func (reg *Registry) addIssuer(r PutIssuer, adoption *Adoption) error {
	name := r.Name
	i, err := readIssuer(name, r.DER, adoption)
	if err != nil {
		return fmt.Errorf("issuer %s: %w", name, err)
	}
	i.registry = reg
	i.parent = r.Parent

	if i.key, err = reg.cfg.Keys.KeyInAnyState(r.KeyName); err != nil {
		return fmt.Errorf("issuer %s: %w", name, err)
	}
	if i.spki != i.key.SPKIHash() {
		return fmt.Errorf("issuer %s: its certificate is for a key other than %q", name, r.KeyName)
	}
	if i.unusable != nil {
		reg.cfg.Log.Error("ALARM: an issuer signs only CRLs until it has another certificate", "issuer", name, "err", i.unusable)
	}

	reg.mu.Lock()
	reg.setSettings(reg.inForce.Load(), i)    // under the lock, or rules that come into force now would miss this issuer
	if was := reg.issuers[name]; was != nil { // it is renewed
		i.issuerState, i.cross = was.issuerState, was.cross
	}

	reg.issuers[name] = i
	delete(reg.unloaded, name)
	reg.mu.Unlock()
	return nil
}

// Issuer finds an issuer in service; "" names the configured one. Errors: [*refusal.Error].
func (reg *Registry) Issuer(name string) (*Issuer, error) {
	if name == "" {
		name = reg.cfg.Issuer
	}

	reg.mu.RLock()
	defer reg.mu.RUnlock()

	if i, ok := reg.issuers[name]; ok {
		return i, nil
	}
	if u, ok := reg.unloaded[name]; ok {
		return nil, refusal.New(refusal.IssuerUnavailable, "issuer", "the issuer could not be loaded: %v", u.err)
	}

	return nil, refusal.New(refusal.NotFound, "issuer", "there is no issuer %q", refusal.Clip(name))
}

// HasIssuer reports whether an issuer's certificate exists.
func (reg *Registry) HasIssuer(name string) bool {
	_, err := reg.Issuer(name)
	return !refusal.Is(err, refusal.NotFound)
}

// UsesKey reports whether an issuer signs with the key of that name.
func (reg *Registry) UsesKey(name string) bool {
	reg.mu.RLock()
	defer reg.mu.RUnlock()

	for _, i := range reg.issuers {
		if i.key.Name() == name {
			return true
		}
	}

	for _, u := range reg.unloaded {
		if u.KeyName == name || u.Name == name {
			return true
		}
	}

	return false
}

// IssuerCertificate returns the DER certificate of an issuer.
func (reg *Registry) IssuerCertificate(name string) ([]byte, error) {
	i, err := reg.Issuer(name)
	if err != nil {
		return nil, err
	}
	return i.cert.Raw, nil
}

// Roots returns the DER certificates of all roots that have not expired, including external ones.
func (reg *Registry) Roots() [][]byte {
	reg.mu.RLock()
	defer reg.mu.RUnlock()

	var out [][]byte
	for _, i := range reg.issuers {
		if i.IsTop() {
			out = append(out, i.rootCertificate())
		}
		for _, c := range i.cross { // a previous certificate leads to its root until it expires
			if n := len(c.Above); n > 0 && !c.expired(reg.cfg.Now()) {
				out = append(out, c.Above[n-1])
			}
		}
	}

	slices.SortFunc(out, bytes.Compare) // the same order every time
	out = slices.CompactFunc(out, bytes.Equal)
	return slices.DeleteFunc(out, func(der []byte) bool {
		c, err := certfile.Parse(der)
		return err != nil || reg.cfg.Now().After(c.NotAfter)
	})
}

// chain returns the DER certificates above a leaf of i, nearest first, without the root.
func (i *Issuer) chain() [][]byte {
	var out [][]byte
	for !i.IsTop() {
		out = append(out, i.cert.Raw)
		up, err := i.registry.Issuer(i.parent)
		if err != nil {
			return out
		}
		i = up
	}

	if n := len(i.externalChain); n > 0 {
		out = append(out, i.cert.Raw)
		for _, up := range i.externalChain[:n-1] {
			out = append(out, up.cert.Raw)
		}
	}

	return out
}

// Describe builds the exported form of a stored certificate.
func (reg *Registry) Describe(s *StoredCertificate) *Certificate {
	if s.Done == 0 {
		s.readDER()
	}

	c := &Certificate{Serial: hex.EncodeToString(s.Serial), Profile: s.Profile, DER: s.DER, NotBefore: s.NotBefore, NotAfter: s.NotAfter,
		Names: s.Names, Requester: s.Requester, Done: s.Done, Revoked: s.Revoked, Renewed: s.Renewed, Predecessor: s.Done == 0}

	reg.mu.RLock()
	var found *Issuer
	for _, i := range reg.issuers {
		if i.spki == s.Issuer {
			found = i
		}
	}

	for _, u := range reg.unloaded {
		c.Cut = c.Cut || u.SPKI == s.Issuer
	}
	reg.mu.RUnlock()

	if found != nil {
		c.Issuer, c.Chain, c.Cut = found.name, found.defaultChain(), found.chainRevoked()
		c.EndsWithIssuer = c.NotAfter.Equal(found.chainEnd()) && !bytes.Equal(s.DER, found.cert.Raw)
		c.Adopted = found.adoption != nil
	}

	if c.Predecessor {
		return c
	}

	c.Receipt = audit.Receipt{
		Origin:   reg.cfg.Ledger.Origin(),
		Index:    s.Done,
		ProofURL: reg.cfg.API + "/api/v1/certificates/" + c.Serial + "/proof",
	}

	return c
}

// chainRevoked reports whether an issuer, or one above it, is revoked, or may be because it did not load.
func (i *Issuer) chainRevoked() bool {
	for !i.revoked.Load() {
		up, err := i.registry.Issuer(i.parent)
		if i.IsTop() || err != nil {
			return refusal.Is(err, refusal.IssuerUnavailable)
		}
		i = up
	}
	return true
}

// IssuerOfUnrecorded finds the issuer whose key signed a certificate that has no row here: the predecessor ledger issued it,
// another CA whose issuer was adopted, or this one in a period lost to a database rollback. The signature shows it. CA
// certificates and expired ones are not matched.
func (reg *Registry) IssuerOfUnrecorded(c *x509.Certificate) *Issuer {
	if c.IsCA || c.NotAfter.Before(reg.cfg.Now()) || c.SerialNumber.Sign() < 0 { // our CRLs would list the positive serial
		return nil
	}
	return reg.IssuerOf(c)
}

// All lists the issuers by name, so that a search among them has the same result every time.
func (reg *Registry) All() []*Issuer {
	reg.mu.RLock()
	defer reg.mu.RUnlock()
	var out []*Issuer
	for _, i := range reg.issuers {
		out = append(out, i)
	}
	slices.SortFunc(out, func(x, y *Issuer) int { return cmp.Compare(x.name, y.name) })
	return out
}

// IsIssuerKey reports whether an issuer signs with that key.
func (reg *Registry) IsIssuerKey(spki [32]byte) bool {
	reg.mu.RLock()
	defer reg.mu.RUnlock()
	for _, i := range reg.issuers {
		if i.spki == spki {
			return true
		}
	}
	return false
}

// MarkRevoked stops the issuer whose certificate, signed by another with that serial, has just been revoked.
func (reg *Registry) MarkRevoked(by *Issuer, serial []byte) {
	reg.mu.RLock()
	defer reg.mu.RUnlock()
	for _, i := range reg.issuers {
		if i.parent == by.name && bytes.Equal(i.cert.SerialNumber.Bytes(), serial) && i.revoked.CompareAndSwap(false, true) {
			reg.cfg.Log.Warn("issuer is revoked and issues no more certificates", "issuer", i.name)
		}
	}
}

// RequestCRL wakes the CRL loop, which issues the CRLs that are due by what storage has.
func (reg *Registry) RequestCRL() {
	select {
	case reg.crlWanted <- struct{}{}:
	default:
	}
}

// CRLWanted is where the CRL loop, and nobody else, receives what [Registry.RequestCRL] sends.
func (reg *Registry) CRLWanted() <-chan struct{} { return reg.crlWanted }

func (reg *Registry) issuerNames() (out []string) {
	reg.mu.RLock()
	defer reg.mu.RUnlock()
	for n := range reg.issuers {
		out = append(out, n)
	}
	slices.Sort(out)
	return out
}

// IssuerOf finds the local issuer that signed a certificate, or nil.
func (reg *Registry) IssuerOf(c *x509.Certificate) *Issuer {
	reg.mu.RLock()
	defer reg.mu.RUnlock()
	for _, i := range reg.issuers {
		if bytes.Equal(c.RawIssuer, i.cert.RawSubject) &&
			i.cert.CheckSignature(c.SignatureAlgorithm, c.RawTBSCertificate, c.Signature) == nil {
			return i
		}
	}
	return nil
}
