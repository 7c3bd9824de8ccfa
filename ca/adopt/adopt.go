// Package adopt takes over issuers and their certificates from another CA, or from the audit log of a backup.
//
// It signs nothing. It checks what is brought and appends entries to the audit log. Package ca then reads the rows that committed with
// them, as it does for the entries of another node.
//
// # Adoption
//
// The issuer's key is in the cluster already. Then come two steps, in this order:
//
//  1. [Service.ImportCertificates] stores the old CA's certificates, and records them and each revocation with entries that name
//     their source. It can be repeated.
//  2. [Service.Adopt] spends the officers' grant, whose act names the key, the certificate and the last CRL number, and appends
//     the entry that verifiers treat as the issuer's creation. It refuses while fewer revocations are imported than the last CRL
//     had.
//
// So a crash can leave entries about an issuer that does not exist yet, but never an issuer with an incomplete CRL.
//
// The certificates above an adopted issuer have no key here and are not issuers. They are stored with it, and their digest is in the entry.
// Its old certificates belong to shard 0, whose CRL is valid for any URL. A renewal under an external root is a separate operation
// (renew.go) that keeps shards, CRL numbers and settings; the previous certificate and its chain become a cross-certificate.
//
// # Restore
//
// [RestoreIssuers] writes the issuers of a backup into a new audit log. They keep their certificates and revocations, and their CRL numbers
// start from the clock. The certificates that they issued earlier have no rows, so a certificate that is to be revoked must be presented.
package adopt

import (
	"bytes"
	"crypto/sha256"
	"crypto/x509"
	"log/slog"
	"slices"
	"sync"
	"time"

	"chancery/audit"
	"chancery/ca"
	"chancery/ca/lostissuer"
	"chancery/internal/refusal"
)

// Service adopts issuers and imports certificates.
type Service struct {
	registry *ca.Registry
	keys     ca.Keys
	ledger   *audit.Ledger
	storage  ca.Storage
	keyless  lostissuer.Issuers
	log      *slog.Logger
	now      func() time.Time

	renewing sync.Mutex // held while an issuer's certificate is replaced
}

// New returns the service for the registry of an authority. cfg is the configuration of that authority.
func New(registry *ca.Registry, cfg ca.Config) *Service {
	s := &Service{
		registry: registry, keys: cfg.Keys, ledger: cfg.Ledger, storage: cfg.Storage, keyless: cfg.Keyless, log: cfg.Log, now: cfg.Now,
	}
	if s.log == nil {
		s.log = slog.Default()
	}
	if s.now == nil {
		s.now = time.Now
	}
	return s
}

// find returns the first issuer in service that matches.
func (s *Service) find(matches func(ca.LoadedIssuer) bool) (is ca.LoadedIssuer, found bool) {
	all := s.registry.Loaded()
	at := slices.IndexFunc(all, matches)
	if at < 0 {
		return ca.LoadedIssuer{}, false
	}
	return all[at], true
}

func (s *Service) issuer(name string) (ca.LoadedIssuer, error) {
	is, found := s.find(func(i ca.LoadedIssuer) bool { return i.Name == name })
	if !found {
		return is, refusal.New(refusal.NotFound, "issuer", "there is no issuer %q", refusal.Clip(name))
	}
	return is, nil
}

func (s *Service) isIssuerKey(spki [32]byte) bool {
	_, found := s.find(func(i ca.LoadedIssuer) bool { return i.SPKI == spki })
	return found
}

// localParent returns the name of the issuer here whose certificate is the first of a chain, or "".
func (s *Service) localParent(above [][]byte) string {
	is, _ := s.find(func(i ca.LoadedIssuer) bool { return len(above) > 0 && bytes.Equal(i.Certificate.Raw, above[0]) })
	return is.Name
}

func hashOfSPKI(c *x509.Certificate) [32]byte { return sha256.Sum256(c.RawSubjectPublicKeyInfo) }
