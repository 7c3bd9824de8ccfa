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
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/ca/certprofile"
	"chancery/hsmstore"
	"chancery/internal/refusal"
)

// IssuerSpec describes an issuer to be created.
type IssuerSpec struct {
	Name       string // its name in the audit log and in URLs
	Profile    string // such as "root" or "issuing"
	KeyName    string // a key of the cluster with the purpose issuer
	Subject    pkix.Name
	RawSubject []byte                   // DER, in place of Subject; see [certprofile.SubjectDER]
	Parent     string                   // the name of the issuer that signs, which for a root is its own
	Limits     *certprofile.Constraints // name constraints in addition to the constraints of the profile, or nil
}

// PrepareIssuer is [Authority.Prepare] for the certificate of a new issuer. The grant must allow the act. It is spent last, so
// that a refusal does not use up the officers' votes.
func (h *Hierarchy) PrepareIssuer(ctx context.Context, g *admin.Grant, spec IssuerSpec) (*Prepared, error) {
	key, prof, err := h.checkSpec(ctx, spec)
	if err != nil {
		return nil, err
	}

	p := &Prepared{
		profile:   prof,
		pub:       key.Public(),
		newIssuer: &spec,
		grant:     g,
		req: Request{Profile: spec.Profile, Requester: "ceremony",
			Evidence: audit.Evidence{{Name: "request", Value: "approved request for an issuer"}}},
	}

	// A root signs its own certificate. Its signer is an Issuer that has no certificate yet, and is not in the registry.
	act := quorum.SignCAAct(spec.Parent, spec.Name)
	if spec.Parent == spec.Name {
		act = quorum.SignRootAct(spec.Name)
		p.issuer = &Issuer{name: spec.Name, parent: spec.Name, key: key, spki: key.SPKIHash(), issuerState: &issuerState{}}
	} else if p.issuer, err = h.registry.issuerFor(prof, spec.Parent); err != nil {
		return nil, err
	}

	if err := h.authority.fillTemplate(p, key.SPKI()); err != nil {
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

// MayMakeIssuer is a dry run of [Hierarchy.PrepareIssuer] for a key that is yet to be generated with an algorithm. It refuses an
// issuer that could not be created.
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

	p := &Prepared{profile: prof, newIssuer: &spec}
	if p.issuer, err = h.registry.issuerFor(prof, spec.Parent); err != nil {
		return err
	}

	// A throwaway key stands in for the future one, so that the certificate can be encoded and linted. Nothing is signed.
	standIn, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return fmt.Errorf("generating a throwaway key: %w", err)
	}
	p.pub = standIn.Public()

	spki, err := x509.MarshalPKIXPublicKey(p.pub)
	if err != nil {
		return fmt.Errorf("encoding the public key: %w", err)
	}
	if err := h.authority.fillTemplate(p, spki); err != nil {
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

// checkSpec checks the description of an issuer against its profile and its key.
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
		// The key was bound to a subject when it was generated, and the HSM's worker signs nothing under another issuer name
		// (P8: a key serves one purpose).
		return nil, nil, refusal.New(refusal.BadProfile, "subject", "key %s is bound to another subject", key.Name())
	}

	return key, prof, certprofile.CheckKey("key", key.Public(), prof.Keys)
}

// tryRoot refuses a root whose certificate would fail a lint. The key of the configured issuer stands in for the root's. If there
// is no such issuer yet, nothing is checked.
func (h *Hierarchy) tryRoot(prof *certprofile.Profile, subject []byte) error {
	is, err := h.registry.Issuer("")
	if err != nil {
		return nil
	}
	return h.authority.tryOwnKey(prof, is, nil, subject)
}
