package ca

import (
	"context"
	"crypto"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"chancery/admin/signlimit"
	"chancery/audit"
	"chancery/ca/certprofile"
	"chancery/ca/san"
	"chancery/hsmstore/versions"
	"chancery/internal/certfile"
	"chancery/internal/refusal"
)

// keyCerts caches the current certificates of keys of the cluster.
type keyCerts struct {
	mu   sync.Mutex
	cert map[string]*keyCert // by issuer, key name and profile
}

// keyCert is the slot of one certificate in that cache. Its lock is held while an HSM signs the renewal, so that there is only
// one renewal, and only the callers that need this certificate wait for it.
type keyCert struct {
	lock    *semaphore.Weighted // not a mutex, so that waiting ends with the context
	current atomic.Pointer[Certificate]
}

func (k *keyCerts) slotFor(id string) *keyCert {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.cert == nil {
		k.cert = map[string]*keyCert{}
	}
	if k.cert[id] == nil {
		k.cert[id] = &keyCert{lock: semaphore.NewWeighted(1)}
	}
	return k.cert[id]
}

// forget clears the cache after chains have changed.
func (k *keyCerts) forget() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.cert = nil
}

// CertificateFor returns the current certificate of a key of the cluster, such as the document key's under the profile "document-signing".
// If there is none, or it is revoked, or less than a third of its validity is left, it has a new certificate issued, with the same checks
// and the same [Authority.Issue] as any other.
func (a *Authority) CertificateFor(ctx context.Context, key, profile string) (*Certificate, error) {
	return a.certificateFor(ctx, "", key, profile)
}

// MayCertify returns a [*refusal.Error] unless a profile in force certifies keys of a purpose and an algorithm, as package hsmstore
// names it.
func (a *Authority) MayCertify(ctx context.Context, profile string, purpose audit.Purpose, algorithm string) error {
	p, err := a.Registry.profileFor(ctx, profile, certprofile.ClusterKeys)
	if err != nil {
		return err
	}
	if p.Purpose != purpose {
		return refusal.New(refusal.BadProfile, "profile", "profile %s is for keys for %s", profile, p.Purpose)
	}
	return p.CheckAlgorithm(profile, algorithm)
}

// certificateFor is [Authority.CertificateFor] by a given issuer. The name "" means the profile's issuer, or else the default.
func (a *Authority) certificateFor(ctx context.Context, issuer, key, profile string) (*Certificate, error) {
	k, err := a.cfg.Keys.Key(key)
	if err != nil {
		return nil, err
	}
	return a.CertificateOfOwnKey(ctx, issuer, k, profile)
}

// OwnKey is a key of the cluster, or a key that the server has generated in software and keeps to itself.
type OwnKey interface {
	Name() string
	Purpose() audit.Purpose
	Algorithm() string
	Public() crypto.PublicKey
	SPKI() []byte
	SPKIHash() [32]byte
}

// CertificateOfOwnKey is [Authority.CertificateFor] by a certain issuer, and also for a key in software.
func (a *Authority) CertificateOfOwnKey(ctx context.Context, issuer string, k OwnKey, profile string) (*Certificate, error) {
	// A compromise blocks the key, but may leave it another certificate, such as the one before a renewal. It must not go on signing files
	// with that certificate.
	if signsFiles(k.Purpose()) {
		if err := a.checkBlocked(ctx, "key", k.SPKIHash(), nil); err != nil {
			return nil, err
		}
	}

	key := k.Name()
	slot := a.keyCerts.slotFor(issuer + " " + key + " " + profile)
	if c := a.cachedKeyCert(ctx, slot, issuer); c != nil {
		return c, nil
	}

	if err := slot.lock.Acquire(ctx, 1); err != nil {
		return nil, fmt.Errorf("waiting for the certificate of key %s: %w", key, err)
	}
	defer slot.lock.Release(1)

	// The caller that held the lock may have renewed it.
	if c := a.cachedKeyCert(ctx, slot, issuer); c != nil {
		return c, nil
	}

	// An earlier start, or another node, may have stored a certificate that will do. A zero issuer matches any.
	var by [32]byte
	if issuer != "" {
		is, err := a.Registry.Issuer(issuer)
		if err != nil {
			return nil, err
		}
		by = is.spki
	}

	stored, err := a.cfg.Storage.Keys.CertificateOfKey(ctx, by, k.SPKIHash(), profile)
	if err != nil && !errors.Is(err, audit.ErrNotFound) {
		return nil, fmt.Errorf("looking for the certificate of key %s: %w", key, err)
	}

	var c *Certificate
	if err == nil {
		c = a.Registry.Describe(stored)

		// A certificate below a revoked CA is useless. Unless the caller insists on that issuer, another issuer may sign a new certificate.
		if c.Cut && issuer == "" {
			c = nil
		}
	}

	now := a.cfg.Now()
	needsNew := c == nil || a.renewalIsDue(ctx, c, issuer, now)
	if needsNew || !c.hasLoadedIssuer() {
		next, err := a.certifyKey(ctx, issuer, k, profile)
		switch {
		case err == nil:
			c = next
		case c == nil || !c.usableAt(now):
			return nil, err
		default:
			// The last third of the lifetime is the margin for such failures. The old certificate serves until it expires.
			a.cfg.Log.Warn("key certificate not renewed", "key", key, "until", c.NotAfter, "err", err)
			return c, nil
		}
	}

	slot.current.Store(c)
	return c, nil
}

// cachedKeyCert returns the certificate in a slot, or nil if there is none or it must be replaced. Any node may have revoked it, so each
// caller asks for itself: the answer to an older request may predate a revocation.
func (a *Authority) cachedKeyCert(ctx context.Context, slot *keyCert, issuer string) *Certificate {
	c := slot.current.Load()
	if c == nil || a.renewalIsDue(ctx, c, issuer, a.cfg.Now()) {
		return nil
	}

	if !a.isUnrevoked(ctx, c, issuer == "") {
		slot.current.CompareAndSwap(c, nil)
		return nil
	}
	return c
}

func signsFiles(p audit.Purpose) bool {
	return p == audit.PurposeCode || p == audit.PurposeDocument || p == audit.PurposeTimestamp
}

// usableAt reports whether the certificate of one of the server's keys is valid at a time, and its chain is known.
func (c *Certificate) usableAt(now time.Time) bool {
	valid := now.Before(c.NotAfter) && !now.Before(c.NotBefore)
	return valid && c.hasLoadedIssuer()
}

// hasLoadedIssuer reports whether the chain is known. The chain of a certificate from a root is empty.
func (c *Certificate) hasLoadedIssuer() bool { return c.Issuer != "" }

// CheckCertificateOfOwnKey returns the error that [Authority.CertificateOfOwnKey] would meet before it signs. It issues nothing.
func (a *Authority) CheckCertificateOfOwnKey(ctx context.Context, issuer string, k OwnKey, profile string) error {
	is, err := a.Registry.Issuer(issuer)
	if err != nil {
		return err
	}

	if signsFiles(k.Purpose()) {
		if err := a.checkBlocked(ctx, "key", k.SPKIHash(), nil); err != nil {
			return err
		}
	}

	stored, err := a.cfg.Storage.Keys.CertificateOfKey(ctx, is.spki, k.SPKIHash(), profile)
	if err != nil && !errors.Is(err, audit.ErrNotFound) {
		return fmt.Errorf("looking for the certificate of key %s: %w", k.Name(), err)
	}
	if err == nil && a.Registry.Describe(stored).usableAt(a.cfg.Now()) {
		return nil
	}

	_, err = a.prepareKey(ctx, issuer, k, profile, nil)
	return err
}

// isUnrevoked reports whether a certificate of a local issuer is not revoked. With checkChain, no CA above it may
// be revoked either. It fails closed: after any error the answer is false.
func (a *Authority) isUnrevoked(ctx context.Context, c *Certificate, checkChain bool) bool {
	is, err := a.Registry.Issuer(c.Issuer)
	if err != nil {
		return false
	}
	if checkChain && is.chainRevoked() {
		return false
	}

	serial, err := ParseSerial(c.Serial)
	if err != nil {
		return false
	}
	unrevoked, err := a.cfg.Storage.Keys.Unrevoked(ctx, is.spki, serial)
	return err == nil && unrevoked
}

// Requested returns the newest unrevoked certificate that a key of the cluster has under a profile, or audit.ErrNotFound. It is
// for keys that sign caller-supplied data: their users request their certificates, and the server does not renew them.
func (a *Authority) Requested(ctx context.Context, key, profile string) (*Certificate, error) {
	k, err := a.cfg.Keys.Key(key)
	if err != nil {
		return nil, err
	}
	stored, err := a.cfg.Storage.Keys.CertificateOfKey(ctx, [32]byte{}, k.SPKIHash(), profile)
	if err != nil {
		return nil, err
	}
	return a.Registry.Describe(stored), nil
}

func (a *Authority) certifyKey(ctx context.Context, issuer string, key OwnKey, profile string) (*Certificate, error) {
	p, err := a.prepareKey(ctx, issuer, key, profile, nil)
	if err != nil {
		return nil, err
	}
	return a.Issue(ctx, p, RowChanges{})
}

// CertifyLike gives the new version of a rotated key, which signs caller-supplied data, a certificate like the certificate of the previous
// version: with the same issuer (or its successor), profile, subject and names. It expires no later than that certificate, so that a
// rotation is not a renewal. It returns audit.ErrNotFound if the key has ever had a certificate.
func (a *Authority) CertifyLike(ctx context.Context, key string, like *Certificate) (*Certificate, error) {
	k, err := a.cfg.Keys.Key(key)
	if err != nil {
		return nil, err
	}

	// A key gets such a certificate only once. Otherwise a certificate that was revoked would come back.
	had, err := a.cfg.Storage.Keys.KeyCertified(ctx, k.SPKIHash())
	if err != nil {
		return nil, fmt.Errorf("looking for certificates of key %s: %w", key, err)
	}
	if had {
		return nil, audit.ErrNotFound
	}

	line := append([]string{like.Issuer}, a.Registry.Successors(like.Issuer)...)
	p, err := a.prepareKey(ctx, line[len(line)-1], k, like.Profile, like)
	if err != nil {
		return nil, err
	}

	return a.Issue(ctx, p, RowChanges{})
}

// renewalIsDue reports whether the certificate of a key should be replaced now. issuer would sign the replacement; "" means the
// profile's issuer, or else the default.
func (a *Authority) renewalIsDue(ctx context.Context, c *Certificate, issuer string, now time.Time) bool {
	switch {
	case now.Before(c.NotBefore) || now.After(c.NotAfter):
		// A certificate that is not valid yet was issued while the clock had run ahead.
		return true
	case !c.EndsWithIssuer:
		return !now.Before(renewAt(c))
	}

	// The certificate expires with its issuer, and a new certificate from the same issuer would expire no later. So it is renewed as soon
	// as there is an issuer that lasts longer, and not before.
	prof, err := a.Registry.profileFor(ctx, c.Profile, certprofile.ClusterKeys)
	if err != nil {
		return false
	}

	next, err := a.Registry.issuerFor(prof, issuer)
	return err == nil && next.chainEnd().After(c.NotAfter)
}

func renewAt(c *Certificate) time.Time {
	return c.NotBefore.Add(c.NotAfter.Sub(c.NotBefore) * 2 / 3)
}

// prepareKey is [Authority.Prepare] for one of the server's own keys. There is no CSR, because having generated the key proves
// its possession. The subject names the key, unless like is not nil: see [Authority.CertifyLike].
func (a *Authority) prepareKey(ctx context.Context, issuer string, key OwnKey, profile string, like *Certificate) (*Prepared, error) {
	name := key.Name()
	prof, err := a.Registry.profileFor(ctx, profile, certprofile.ClusterKeys)
	if err != nil {
		return nil, err
	}

	// A profile is for keys of one purpose. The exception is a key that signs caller-supplied data and inherits a certificate.
	inherits := like != nil && key.Purpose() == audit.PurposeDigest
	if key.Purpose() != prof.Purpose && !inherits {
		return nil, refusal.New(refusal.BadProfile, "profile", "key %s is for %s, profile %s is for keys for %s",
			name, key.Purpose(), profile, prof.Purpose)
	}

	if err := certprofile.CheckKey("key", key.Public(), prof.Keys); err != nil {
		return nil, err
	}
	if err := a.checkBlocked(ctx, "key", key.SPKIHash(), key.Public()); err != nil {
		return nil, err
	}

	is, err := a.Registry.issuerFor(prof, issuer)
	if err != nil {
		return nil, err
	}

	// All versions of a rotated key have the same subject and address, because verifiers pin these.
	owner := name
	var organization Organization
	if a.cfg.Policies != nil {
		set, err := a.cfg.Policies.InForce(ctx)
		if err != nil {
			return nil, err
		}
		owner, _ = versions.Owner(set, name, key.Purpose(), key.Algorithm())
		organization = organizationIn(set)
	}

	p := &Prepared{
		issuer:  is,
		profile: prof,
		pub:     key.Public(),
		names:   addressOf(a.cfg.API, key.Purpose(), owner),
		req: Request{Profile: profile, Requester: "key:" + name,
			Evidence: audit.Evidence{{Name: "request", Value: "internal request for a key in the HSMs"}}},
	}

	if a.cfg.Keys.PurposeOf(key.SPKIHash()) == 0 {
		p.req.Evidence[0].Value = "certificate of a key that the server generated in software"
	}
	if like != nil {
		p.names = like.Names
	}

	if err := a.fillTemplate(p, key.SPKI()); err != nil {
		return nil, err
	}

	subject, err := is.subjectOfKey(organization.CommonNameOfKey(is.cert.Subject.Organization, prof.Purpose, owner))
	if err != nil {
		return nil, err
	}
	p.tmpl.RawSubject = subject

	if like != nil {
		previous, err := certfile.Parse(like.DER)
		if err != nil {
			return nil, fmt.Errorf("reading certificate %s: %w", like.Serial, err)
		}
		p.tmpl.RawSubject = previous.RawSubject
		if like.NotAfter.Before(p.tmpl.NotAfter) {
			p.tmpl.NotAfter = like.NotAfter
			p.lifetime = like.NotAfter.Sub(p.tmpl.NotBefore) + time.Second
		}
	}

	// If the issuer's name constraints forbid the key's address, the key is certified without it.
	err = is.checkCovers(p.tmpl, p.names)
	addressIsOptional := p.names != nil && like == nil
	if err != nil && addressIsOptional {
		p.names = nil
		p.tmpl.URIs = nil
		err = is.checkCovers(p.tmpl, nil)
	}
	if err != nil {
		return nil, err
	}

	if err := p.encode(); err != nil {
		return nil, err
	}

	return p, nil
}

// subjectOfKey returns the subject of a key of the cluster: in the issuer's organization, or where name constraints permit it.
func (i *Issuer) subjectOfKey(commonName string) ([]byte, error) {
	path, err := i.path()
	if err != nil {
		return nil, err
	}

	subject, err := path.SubjectFor(commonName)
	if subject == nil && err == nil {
		subject, err = asn1.Marshal(pkix.Name{Organization: i.cert.Subject.Organization, CommonName: commonName}.ToRDNSequence())
	}
	if err != nil {
		return nil, fmt.Errorf("encoding the subject: %w", err)
	}

	return subject, nil
}

// addressOf returns the URL of a code-signing key in the API, as the name in its certificate: cosign rejects a certificate
// without such an identity. Other keys get no name.
func addressOf(api string, purpose audit.Purpose, key string) []san.Name {
	if purpose != audit.PurposeCode {
		return nil
	}
	n, err := san.Parse(san.URI, api+signlimit.PathOfKey(key))
	if err != nil {
		return nil
	}
	return []san.Name{n}
}
