package ca

import (
	"context"
	"crypto"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"fmt"
	"net/url"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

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

// keyCert is one of them. Its lock is held while an HSM signs the renewal, so that there is one renewal and only callers that
// need this certificate wait for it.
type keyCert struct {
	lock *semaphore.Weighted // not a mutex, so that waiting ends with the context
	*Certificate
	looked time.Time // start of the last check that found it unrevoked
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

// CertificateFor returns the current certificate of a key of the cluster, e.g. the document key's with profile
// "document-signing". Until a third of its validity is left it is the existing one; then, or if there is none or it was
// revoked, the default issuer issues a new one through Prepare and Issue.
func (a *Authority) CertificateFor(ctx context.Context, key, profile string) (*Certificate, error) {
	return a.certificateFor(ctx, "", key, profile)
}

// MayCertify reports whether a profile in force certifies keys of an algorithm, as package hsmstore names it. Errors:
// *refusal.Error.
func (a *Authority) MayCertify(ctx context.Context, profile, algorithm string) error {
	p, err := a.Registry.profileFor(ctx, profile, certprofile.ClusterKeys)
	if err != nil {
		return err
	}
	return p.CheckAlgorithm(profile, algorithm)
}

// certificateFor is CertificateFor by a certain issuer; "": the profile's, or the default.
func (a *Authority) certificateFor(ctx context.Context, issuer, key, profile string) (*Certificate, error) {
	k, err := a.cfg.Keys.Key(key)
	if err != nil {
		return nil, err
	}
	return a.CertificateOfOwnKey(ctx, issuer, k, profile)
}

// OwnKey is a key of the cluster, or one that the server has generated in software and keeps to itself.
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
	key := k.Name()
	present, came := a.keyCerts.slotFor(issuer+" "+key+" "+profile), time.Now()
	if err := present.lock.Acquire(ctx, 1); err != nil {
		return nil, fmt.Errorf("waiting for the certificate of key %s: %w", key, err)
	}
	defer present.lock.Release(1)

	now := a.cfg.Now()
	if c := present.Certificate; c != nil && !a.due(ctx, c, issuer, now) {
		if present.looked.After(came) { // one check serves everyone who waited for it
			return c, nil
		}
		looks := time.Now()
		if a.isUnrevoked(ctx, c, issuer == "") {
			present.looked = looks
			return c, nil
		}
		present.Certificate = nil // callers waiting for this check must not use it, even if there is no replacement
	}

	var by [32]byte // any
	if issuer != "" {
		is, err := a.Registry.Issuer(issuer)
		if err != nil {
			return nil, err
		}
		by = is.spki
	}

	stored, err := a.cfg.Storage.Keys.CertificateOfKey(ctx, by, k.SPKIHash(), profile)
	if err != nil && !errors.Is(err, audit.ErrNotFound) {
		return nil, err
	}

	var c *Certificate
	if err == nil {
		c = a.Registry.Describe(stored)
		if c.Cut && issuer == "" { // another issuer signs the next one, or none
			c = nil
		}
	}

	if c == nil || a.due(ctx, c, issuer, now) || len(c.Chain) == 0 {
		next, err := a.certifyKey(ctx, issuer, k, profile)
		switch {
		case err == nil:
			c = next
		case c == nil || !now.Before(c.NotAfter) || now.Before(c.NotBefore) || len(c.Chain) == 0:
			return nil, err
		default: // the last third of its lifetime is the margin for such failures
			a.cfg.Log.Warn("key certificate not renewed", "key", key, "until", c.NotAfter, "err", err)
			return c, nil
		}
	}

	present.Certificate = c
	return c, nil
}

// CheckCertificateOfOwnKey returns the error that [Authority.CertificateOfOwnKey] would meet before it signs. It issues nothing.
func (a *Authority) CheckCertificateOfOwnKey(ctx context.Context, issuer string, k OwnKey, profile string) error {
	is, err := a.Registry.Issuer(issuer)
	if err != nil {
		return err
	}

	stored, err := a.cfg.Storage.Keys.CertificateOfKey(ctx, is.spki, k.SPKIHash(), profile)
	if err != nil && !errors.Is(err, audit.ErrNotFound) {
		return err
	}
	if err == nil {
		c := a.Registry.Describe(stored)
		if now := a.cfg.Now(); now.Before(c.NotAfter) && !now.Before(c.NotBefore) && len(c.Chain) > 0 {
			return nil
		}
	}

	_, err = a.prepareKey(ctx, issuer, k, profile, nil)
	return err
}

// isUnrevoked reports whether a certificate from a local issuer exists and is not revoked. With whole, no CA above it may be
// revoked either.
func (a *Authority) isUnrevoked(ctx context.Context, c *Certificate, whole bool) bool {
	is, err := a.Registry.Issuer(c.Issuer)
	if err != nil || whole && is.chainRevoked() {
		return false
	}
	serial, err := ParseSerial(c.Serial)
	if err != nil {
		return false
	}
	unrevoked, err := a.cfg.Storage.Keys.Unrevoked(ctx, is.spki, serial)
	return err == nil && unrevoked
}

// Requested returns the newest certificate of a profile that someone has asked for, for a key of the cluster that signs
// caller-supplied data. Errors: audit.ErrNotFound.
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
	return a.Issue(ctx, p, Projections{})
}

// CertifyLike issues to a key that signs caller-supplied data a certificate with the issuer, profile, subject and names of another: that
// of an earlier version, which the officers have replaced. It ends no later than that, so that rotating renews nothing.
// Errors: audit.ErrNotFound if the key ever had a certificate, so that a revoked one does not come back.
func (a *Authority) CertifyLike(ctx context.Context, key string, like *Certificate) (*Certificate, error) {
	k, err := a.cfg.Keys.Key(key)
	if err != nil {
		return nil, err
	}

	had, err := a.cfg.Storage.Keys.KeyCertified(ctx, k.SPKIHash())
	if err != nil {
		return nil, err
	}
	if had {
		return nil, audit.ErrNotFound
	}

	line := append([]string{like.Issuer}, a.Registry.Successors(like.Issuer)...)
	p, err := a.prepareKey(ctx, line[len(line)-1], k, like.Profile, like)
	if err != nil {
		return nil, err
	}

	return a.Issue(ctx, p, Projections{})
}

// due reports whether the certificate of a key is to be renewed by an issuer ("": the profile's, or the default): on schedule, or
// because it is not yet valid after the clock had run ahead. One that ends with its issuer waits for another issuer, since a new
// one would end no later.
func (a *Authority) due(ctx context.Context, c *Certificate, issuer string, now time.Time) bool {
	switch {
	case now.Before(c.NotBefore) || now.After(c.NotAfter):
		return true
	case !c.EndsWithIssuer:
		return !now.Before(renewAt(c))
	}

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

// prepareKey is Prepare for a key of the cluster: generating it proved possession, and its subject names the key, or is that
// of like. All versions of a key have one subject and address, as verifiers pin these.
func (a *Authority) prepareKey(ctx context.Context, issuer string, key OwnKey, profile string, like *Certificate) (*Prepared, error) {
	name := key.Name()
	prof, err := a.Registry.profileFor(ctx, profile, certprofile.ClusterKeys)
	if err != nil {
		return nil, err
	}
	if key.Purpose() != prof.Purpose && (like == nil || key.Purpose() != audit.PurposeDigest) {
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

	owner := name
	if a.cfg.Policies != nil {
		set, err := a.cfg.Policies.InForce(ctx)
		if err != nil {
			return nil, err
		}
		owner, _ = versions.Owner(set, name, key.Purpose(), key.Algorithm())
	}

	p := &Prepared{
		issuer:  is,
		profile: prof,
		pub:     key.Public(),
		names:   addressOf(a.cfg.API, key.Purpose(), owner),
		req: Request{Profile: profile, Requester: "key:" + name,
			Evidence: audit.Evidence{{Name: "request", Value: "certificate of a key of the cluster, whose possession its birth proves"}}},
	}

	if a.cfg.Keys.PurposeOf(key.SPKIHash()) == 0 {
		p.req.Evidence[0].Value = "certificate of a key that the server generated in software"
	}
	if like != nil {
		p.names = like.Names
	}

	if err := a.fill(p, key.SPKI()); err != nil {
		return nil, err
	}

	subject, err := is.subjectOfKey(keyTitles[prof.Purpose] + ", key " + owner)
	if err != nil {
		return nil, err
	}
	p.tmpl.RawSubject = subject

	if like != nil {
		earlier, err := certfile.Parse(like.DER)
		if err != nil {
			return nil, err
		}
		p.tmpl.RawSubject = earlier.RawSubject
		if like.NotAfter.Before(p.tmpl.NotAfter) {
			p.tmpl.NotAfter = like.NotAfter
			p.life = like.NotAfter.Sub(p.tmpl.NotBefore) + time.Second
		}
	}

	err = is.checkCovers(p.tmpl, p.names)
	if err != nil && p.names != nil && like == nil { // an issuer that may not name the address certifies the key without it
		p.names, p.tmpl.URIs = nil, nil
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

// addressOf returns the code signer's identity, the key's address in the API: cosign rejects a certificate without an
// identity.
func addressOf(api string, purpose audit.Purpose, key string) []san.Name {
	if purpose != audit.PurposeCode {
		return nil
	}
	n, err := san.Parse(san.URI, api+"/api/v1/keys/"+url.PathEscape(key))
	if err != nil {
		return nil
	}
	return []san.Name{n}
}

// keyTitles say in the subject what a key is for.
var keyTitles = map[audit.Purpose]string{
	audit.PurposeCode:      "Code signing",
	audit.PurposeDocument:  "Document signing",
	audit.PurposeTimestamp: "Time-stamping",
	audit.PurposeOCSP:      "OCSP responder",
	audit.PurposeEnvelope:  "SCEP",
}
