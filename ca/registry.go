package ca

import (
	"bytes"
	"cmp"
	"context"
	"crypto/x509"
	"encoding/hex"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"chancery/audit"
	"chancery/internal/certfile"
	"chancery/internal/crlentry"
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
	peers     peerIssuers
	replacing sync.Mutex // held while issuers' certificates are replaced or reloaded
}

// unloadedIssuer is an issuer that has a row but could not be loaded. Whether it is revoked is then unknown, so its certificates
// are not trusted.
type unloadedIssuer struct {
	IssuerRecord
	err error
}

// loadRegistry reads the issuers at startup. An issuer that does not load is set aside and raises an alarm, because no stored object may
// keep the server from starting (P13).
func loadRegistry(ctx context.Context, cfg *Config, onChange func()) (*Registry, error) {
	reg := &Registry{cfg: cfg, onChange: onChange, issuers: map[string]*Issuer{}, crlWanted: make(chan struct{}, 1)}
	reg.unloaded = map[string]unloadedIssuer{}
	reg.peers = peerIssuers{begun: map[uint64]bool{}, changed: make(chan struct{}, 1)}

	// Subscribe before reading, so that an issuer which another node creates in between is not missed.
	cfg.Ledger.OnForeign(reg.peers.observe)
	recs, err := cfg.Storage.Issuers.Issuers(ctx)
	if err != nil {
		return nil, fmt.Errorf("reading issuers: %w", err)
	}

	for _, r := range recs {
		if err := reg.addIssuer(PutIssuer{Name: r.Name, KeyName: r.KeyName, Parent: r.Parent, DER: r.DER}, r.Adoption); err != nil {
			cfg.Log.Error("ALARM: an issuer cannot be loaded and signs nothing", "issuer", r.Name, "err", err)
			reg.unloaded[r.Name] = unloadedIssuer{r, err}

			// Its key may not have reached this node's HSMs yet, so Follow keeps trying.
			reg.peers.notify()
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

// LoadRevoked asks storage whether the issuer's own certificate is revoked. The flag is only ever set, since the certificate of a
// CA cannot be put on hold.
func (i *Issuer) LoadRevoked(ctx context.Context) error {
	up, err := i.registry.Issuer(i.parent)
	if err != nil {
		return nil //nolint:nilerr // while its parent is not loaded, it signs no certificates
	}

	// The certificate of a restored or adopted issuer has no row here, but its revocation has.
	unrevoked, err := i.registry.cfg.Storage.Keys.Unrevoked(ctx, up.spki, i.cert.SerialNumber.Bytes())
	if err != nil {
		return fmt.Errorf("issuer %s: %w", i.name, err)
	}

	// An adopted issuer at the top has no parent here, and the serial of its certificate may equal a serial that it has issued itself.
	mayBeNamesake := i.IsTop() && i.adoption != nil
	revoked := !unrevoked && !mayBeNamesake
	if revoked && i.revoked.CompareAndSwap(false, true) {
		i.registry.cfg.Log.Warn("issuer is revoked and issues no more certificates", "issuer", i.name)
	}

	return nil
}

// addIssuer puts an issuer into service, or replaces it after a renewal.
func (reg *Registry) addIssuer(r PutIssuer, adoption *Adoption) error {
	name := r.Name
	i, err := readIssuer(name, r.DER, adoption)
	if err != nil {
		return fmt.Errorf("issuer %s: %w", name, err)
	}
	i.registry = reg
	i.parent = r.Parent

	// The key may be disabled, because officers need a running server to enable it again. The row only names the key, so the
	// certificate must prove to be for that key.
	if i.key, err = reg.cfg.Keys.KeyInAnyState(r.KeyName); err != nil {
		return fmt.Errorf("issuer %s: %w", name, err)
	}
	if i.spki != i.key.SPKIHash() {
		return fmt.Errorf("issuer %s: its certificate is for a key other than %q", name, r.KeyName)
	}
	if i.unusable != nil {
		reg.cfg.Log.Error("ALARM: an issuer signs only CRLs until it has another certificate", "issuer", name, "err", i.unusable)
	}

	// The settings are applied under the lock. Otherwise rules that come into force at this moment would miss this issuer.
	reg.mu.Lock()
	reg.setSettings(reg.inForce.Load(), i)

	// A renewal changes only the certificate.
	if previous := reg.issuers[name]; previous != nil {
		i.issuerState = previous.issuerState
		i.cross = previous.cross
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

// HasIssuer reports whether an issuer of that name exists, even if it could not be loaded.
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

		// An issuer's previous certificate may lead to another root, which is needed until that certificate expires.
		for _, c := range i.cross {
			if n := len(c.Above); n > 0 && !c.expired(reg.cfg.Now()) {
				out = append(out, c.Above[n-1])
			}
		}
	}

	// Sorting makes the result the same every time, and brings duplicates together.
	slices.SortFunc(out, bytes.Compare)
	out = slices.CompactFunc(out, bytes.Equal)
	return slices.DeleteFunc(out, func(der []byte) bool {
		c, err := certfile.Parse(der)
		if err != nil {
			return true
		}
		return reg.cfg.Now().After(c.NotAfter)
	})
}

// chain returns the DER certificates that go with a certificate signed by i: its own and those above it, without the root.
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
		Names: s.Names, Key: s.SPKI, Requester: s.Requester, Done: s.Done, Revoked: s.Revoked, Renewed: s.Renewed, Archived: s.Archived,
		Predecessor: s.Done == 0}

	reg.mu.RLock()
	var found *Issuer
	for _, i := range reg.issuers {
		if i.spki == s.Issuer {
			found = i
		}
	}

	// Fail closed: an issuer that did not load may be revoked.
	for _, u := range reg.unloaded {
		c.Cut = c.Cut || u.SPKI == s.Issuer
	}
	reg.mu.RUnlock()

	if found != nil {
		c.Issuer = found.name
		c.Chain = found.defaultChain()
		c.Cut = found.chainRevoked()
		c.EndsWithIssuer = c.NotAfter.Equal(found.chainEnd()) && !bytes.Equal(s.DER, found.cert.Raw)
		c.Adopted = found.adoption != nil
	}

	// Without an entry in this audit log, there is nothing that a receipt could prove.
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
		if err != nil {
			return refusal.Is(err, refusal.IssuerUnavailable)
		}
		if i.IsTop() {
			return false
		}
		i = up
	}
	return true
}

// IssuerOfUnrecorded finds, by the signature, the issuer of a certificate that has no row here. Such a certificate was issued before a
// restore or an adoption, or in a period that was lost when the database was rolled back. It returns nil for CA certificates and for
// certificates that have expired and that no CRL would list.
func (reg *Registry) IssuerOfUnrecorded(c *x509.Certificate) *Issuer {
	if c.IsCA || crlentry.ListedUntil(c).Before(reg.cfg.Now()) {
		return nil
	}

	// Serials are stored without a sign, so revoking a negative one would put the positive one on the CRL.
	if c.SerialNumber.Sign() < 0 {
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

// MarkRevoked is called when a certificate of the issuer by has been revoked. If that is the certificate of another issuer, that
// one stops signing certificates on this node at once. Other nodes learn of it through [Issuer.LoadRevoked].
func (reg *Registry) MarkRevoked(by *Issuer, serial []byte) {
	reg.mu.RLock()
	defer reg.mu.RUnlock()
	for _, i := range reg.issuers {
		hasThatCertificate := i.parent == by.name && bytes.Equal(i.cert.SerialNumber.Bytes(), serial)
		if hasThatCertificate && i.revoked.CompareAndSwap(false, true) {
			reg.cfg.Log.Warn("issuer is revoked and issues no more certificates", "issuer", i.name)
		}
	}
}

// RequestCRL wakes the CRL loop without blocking. The signal carries no data: the loop asks storage which CRLs are due.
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
