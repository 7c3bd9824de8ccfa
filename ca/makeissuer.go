package ca

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"fmt"

	"chancery/admin"
	"chancery/audit"
	"chancery/ca/certprofile"
	"chancery/hsmstore"
	"chancery/internal/refusal"
)

// IssuerSpec describes an issuer to be created.
type IssuerSpec struct {
	Name       string // in the ledger, in URLs
	Profile    string // e.g. "root", "issuing"
	KeyName    string // key of the cluster, purpose issuer
	Subject    pkix.Name
	RawSubject []byte                   // instead of Subject: DER, see [SubjectDER]
	Parent     string                   // name of the issuer that signs; its own for a root
	Limits     *certprofile.Constraints // name constraints besides those of the profile; nil: none
}

// PrepareIssuer is Prepare for the certificate of an issuer. The grant must allow the
// act; it is spent last, so that a refusal costs no vote.
func (h *Hierarchy) PrepareIssuer(ctx context.Context, g *admin.Grant, spec IssuerSpec) (*Prepared, error) {
	key, prof, err := h.checkSpec(ctx, spec)
	if err != nil {
		return nil, err
	}

	p := &Prepared{
		profile: prof,
		pub:     key.Public(),
		becomes: &spec,
		grant:   g.Hash(),
		req: Request{Profile: spec.Profile, Requester: "ceremony",
			Evidence: audit.Evidence{{Name: "request", Value: "an issuer, by the grant of the intent"}}},
	}

	act := admin.SignCAAct(spec.Parent, spec.Name)
	if spec.Parent == spec.Name {
		act = admin.SignRootAct(spec.Name)
		p.issuer = &Issuer{name: spec.Name, parent: spec.Name, key: key, spki: key.SPKIHash(), issuerState: &issuerState{}}
	} else if p.issuer, err = h.registry.issuerFor(prof, spec.Parent); err != nil {
		return nil, err
	}

	if err := h.authority.fill(p, key.SPKI()); err != nil {
		return nil, err
	}

	p.tmpl.RawSubject = key.Subject()
	if spec.Parent == spec.Name {
		p.tmpl.AuthorityKeyId = p.tmpl.SubjectKeyId // its own key signs it (RFC 5280 §4.2.1.1)
	} else if err := p.issuer.checkCovers(p.tmpl, nil); err != nil {
		return nil, err
	}

	if err := p.encode(); err != nil {
		return nil, err
	}
	if err := g.Spend(act); err != nil {
		return nil, fmt.Errorf("creating issuer %s: %w", spec.Name, err)
	}

	return p, nil
}

// MayMakeIssuer refuses an issuer that could not be created, before its key of that algorithm exists.
func (h *Hierarchy) MayMakeIssuer(ctx context.Context, spec IssuerSpec, algorithm string) error {
	prof, err := h.issuerProfile(ctx, spec)
	if err != nil {
		return err
	}
	if err := prof.CheckAlgorithm(spec.Profile, algorithm); err != nil {
		return err
	}
	if prof.SelfSigned {
		return h.tryRoot(prof, spec.RawSubject)
	}

	p := &Prepared{profile: prof, becomes: &spec}
	if p.issuer, err = h.registry.issuerFor(prof, spec.Parent); err != nil {
		return err
	}

	standIn, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader) // for the new key; nothing is signed
	if err != nil {
		return err
	}
	p.pub = standIn.Public()

	spki, err := x509.MarshalPKIXPublicKey(p.pub)
	if err != nil {
		return err
	}
	if err := h.authority.fill(p, spki); err != nil {
		return err
	}

	p.tmpl.RawSubject = spec.RawSubject
	if err := p.issuer.checkCovers(p.tmpl, nil); err != nil {
		return err
	}

	return p.encode()
}

// issuerProfile checks the parts of an issuer's description that need no key.
func (h *Hierarchy) issuerProfile(ctx context.Context, spec IssuerSpec) (*certprofile.Profile, error) {
	prof, err := h.registry.profileFor(ctx, spec.Profile, certprofile.Issuers)
	if err != nil {
		return nil, err
	}

	if prof, err = prof.WithLimits(spec.Limits); err != nil {
		return nil, err
	}
	if self := spec.Parent == spec.Name; self != prof.SelfSigned {
		return nil, refusal.New(refusal.BadProfile, "parent",
			"profile root is for self-signed issuers, the other profiles for subordinate ones")
	}

	if !certprofile.ValidIssuerName(spec.Name) {
		return nil, refusal.New(refusal.BadProfile, "name",
			"an issuer's name appears in URLs: 1 to 64 letters, digits, hyphens, underscores and dots, beginning with a letter or digit")
	}
	if h.registry.HasIssuer(spec.Name) {
		return nil, refusal.New(refusal.BadProfile, "name", "issuer %s exists", spec.Name)
	}
	if err := h.cfg.Keyless.CheckName(spec.Name, nil); err != nil {
		return nil, err
	}

	return prof, CheckNoSubordinate(ctx, h.cfg.Storage.Issuers, spec.Name)
}

// checkSpec checks the description of an issuer against profiles and keys. The name that the key is bound to must be the one
// in the certificate: the worker signs nothing under another (P8).
func (h *Hierarchy) checkSpec(ctx context.Context, spec IssuerSpec) (*hsmstore.Key, *certprofile.Profile, error) {
	prof, err := h.issuerProfile(ctx, spec)
	if err != nil {
		return nil, nil, err
	}

	key, err := h.cfg.Keys.Key(spec.KeyName)
	if err != nil {
		return nil, nil, err
	}

	subject := spec.RawSubject
	if subject == nil {
		subject, err = asn1.Marshal(spec.Subject.ToRDNSequence())
	}
	if err != nil {
		return nil, nil, refusal.New(refusal.BadProfile, "subject", "it cannot be encoded as a Name (RFC 5280 §4.1.2.6)")
	}

	switch {
	case key.Purpose() != audit.PurposeIssuer:
		return nil, nil, refusal.New(refusal.BadProfile, "key", "key %s is for %s, not for an issuer", key.Name(), key.Purpose())
	case h.registry.IsIssuerKey(key.SPKIHash()):
		return nil, nil, refusal.New(refusal.BadProfile, "key", "key %s belongs to another issuer", key.Name())
	case !bytes.Equal(subject, key.Subject()):
		return nil, nil, refusal.New(refusal.BadProfile, "subject", "key %s is bound to another subject", key.Name())
	}

	return key, prof, certprofile.CheckKey("key", key.Public(), prof.Keys)
}

// tryRoot refuses a root whose certificate would trip a lint. The key of the default issuer stands in, if there is one.
func (h *Hierarchy) tryRoot(prof *certprofile.Profile, subject []byte) error {
	is, err := h.registry.Issuer("")
	if err != nil {
		return nil
	}
	return h.authority.tryOwnKey(prof, is, nil, subject)
}
