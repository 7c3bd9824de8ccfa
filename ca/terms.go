package ca

import (
	"cmp"
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"math/big"
	"strings"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/admin/signlimit"
	"chancery/ca/certprofile"
	"chancery/ca/internal/tosign"
	"chancery/ca/san"
	"chancery/internal/period"
	"chancery/internal/refusal"
)

// This file says before a vote what a certificate will have, for the terms of its request. The approvals service asks again at the grant,
// and cancels a request whose answer has changed. So the answers depend on the request and its profile, and not on the time.

// IssuerTerms describes the certificate that [Hierarchy.PrepareIssuer] or [Hierarchy.PrepareRollover] will make for an issuer. If that
// does not exist yet, its key will have the algorithm. The caller adds who signs.
func (h *Hierarchy) IssuerTerms(ctx context.Context, spec IssuerSpec, algorithm string) (signlimit.Approved, error) {
	prof, err := h.registry.profileFor(ctx, spec.Profile, certprofile.Issuers)
	if err != nil {
		return signlimit.Approved{}, err
	}
	if prof, err = prof.WithLimits(spec.Limits); err != nil {
		return signlimit.Approved{}, err
	}

	if h.registry.HasIssuer(spec.Name) {
		return h.termsOfExisting(prof, spec.Name)
	}
	return h.termsOfCA(prof, futureCA{key: kindOfKey(algorithm), subject: spec.RawSubject})
}

// kindOfKey returns a value of the type that the public keys of an algorithm have. Key usages depend on nothing else.
func kindOfKey(algorithm string) crypto.PublicKey {
	switch {
	case strings.HasPrefix(algorithm, "RSA-"):
		return &rsa.PublicKey{}
	case strings.HasPrefix(algorithm, "P-"):
		return &ecdsa.PublicKey{}
	}
	return nil
}

// CrossTerms is [Hierarchy.IssuerTerms] for [Hierarchy.PrepareCross].
func (h *Hierarchy) CrossTerms(ctx context.Context, of, profile string) (signlimit.Approved, error) {
	prof, err := h.registry.profileFor(ctx, profile, certprofile.Issuers)
	if err != nil {
		return signlimit.Approved{}, err
	}
	return h.termsOfExisting(prof, of)
}

func (h *Hierarchy) termsOfExisting(prof *certprofile.Profile, issuer string) (signlimit.Approved, error) {
	target, err := h.registry.Issuer(issuer)
	if err != nil {
		return signlimit.Approved{}, err
	}
	return h.termsOfCA(prof, futureCA{key: target.cert.PublicKey, subject: target.cert.RawSubject})
}

// SubordinateTerms is [Hierarchy.IssuerTerms] for [Hierarchy.PrepareSubordinate].
func (h *Hierarchy) SubordinateTerms(ctx context.Context, r admin.SubordinateParameters) (signlimit.Approved, error) {
	prof, err := h.subordinateProfile(ctx, r)
	if err != nil {
		return signlimit.Approved{}, err
	}
	req, err := certprofile.ParseCARequest(r.CSR, prof)
	if err != nil {
		return signlimit.Approved{}, err
	}
	return h.termsOfCA(prof, futureCA{key: req.PublicKey, subject: req.RawSubject, names: req.Names, asked: req.Extensions})
}

// futureCA is what the certificate of a CA takes from elsewhere than its profile and its issuer.
type futureCA struct {
	key     crypto.PublicKey // only its type counts
	subject []byte
	names   []san.Name
	asked   []pkix.Extension // in its CSR
}

// termsOfCA encodes the certificate for a throwaway key and without an issuer. That changes only what terms leave open.
func (h *Hierarchy) termsOfCA(prof *certprofile.Profile, future futureCA) (signlimit.Approved, error) {
	standIn, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return signlimit.Approved{}, fmt.Errorf("generating a throwaway key: %w", err)
	}
	spki, err := x509.MarshalPKIXPublicKey(standIn.Public())
	if err != nil {
		return signlimit.Approved{}, fmt.Errorf("encoding the public key: %w", err)
	}

	p := &Prepared{issuer: &Issuer{}, profile: prof, pub: future.key, names: future.names}
	if err := h.authority.fillTemplate(p, spki); err != nil {
		return signlimit.Approved{}, err
	}
	p.tmpl.SerialNumber = big.NewInt(1)
	p.tmpl.RawSubject = future.subject
	prof.CopiedExtensions(p.tmpl, future.asked)

	tbs, err := tosign.Capture(standIn.Public(), func(s crypto.Signer) error {
		_, err := x509.CreateCertificate(rand.Reader, p.tmpl, p.tmpl, standIn.Public(), s)
		return err
	})
	if err != nil {
		return signlimit.Approved{}, err
	}
	return termsLike(tbs, prof.Validity)
}

// CertificateTerms is [Hierarchy.IssuerTerms] for [Authority.Prepare]. The request names its issuer.
func (a *Authority) CertificateTerms(ctx context.Context, r Request) (signlimit.Approved, error) {
	prof, err := a.Registry.profileFor(ctx, r.Profile, certprofile.Requests)
	if err != nil {
		return signlimit.Approved{}, err
	}
	req, err := certprofile.ParseCSRWith(r.CSR, prof, r.beside())
	if err != nil {
		return signlimit.Approved{}, err
	}
	req.DefaultCommonName(r.CommonName)

	// Each look at a pending request comes here, and must take no room in a CRL shard.
	standIn, err := a.StandIn(ctx, r.Issuer, "")
	if err != nil {
		return signlimit.Approved{}, err
	}
	p, err := a.decideOn(ctx, prof, standIn.issuer, req, r)
	if err != nil {
		return signlimit.Approved{}, err
	}
	if err := a.Registry.checkNameLimits(ctx, p); err != nil {
		return signlimit.Approved{}, err
	}
	return termsLike(p.tbs, cmp.Or(period.Duration(r.Choices.Lifetime), prof.Validity))
}

func termsLike(tbs []byte, lifetime period.Duration) (signlimit.Approved, error) {
	approved, err := signlimit.Like(tbs)
	if err != nil {
		return signlimit.Approved{}, refusal.New(refusal.BadProfile, "profile", "%v", err)
	}
	approved.Lifetime = lifetime
	return approved, nil
}

// KeyInTerms returns how terms name the key of a CSR: by the SPKI that its certificate will have. Errors: [*refusal.Error].
func KeyInTerms(csr []byte) (string, error) {
	req, err := certprofile.ReadCSR(csr)
	if err != nil {
		return "", err
	}
	spki, err := x509.MarshalPKIXPublicKey(req.PublicKey)
	if err != nil {
		return "", refusal.New(refusal.BadPublicKey, "csr.subjectPublicKeyInfo", "%v", err)
	}
	return quorum.HexHash(sha256.Sum256(spki)), nil
}

// underSigningLimits returns a profile as it applies to requests. Once there are signing limits, each certificate with a sensitive usage
// needs a signed approval, and so the officers' approval.
func (reg *Registry) underSigningLimits(ctx context.Context, p *certprofile.Profile) *certprofile.Profile {
	mayChange := !p.Approval && p.For(certprofile.Requests) && p.HasSensitiveUsage()
	if !mayChange || reg.cfg.HasSigningLimits == nil || !reg.cfg.HasSigningLimits(ctx) {
		return p
	}

	approved := *p
	approved.Approval = true
	return &approved
}
