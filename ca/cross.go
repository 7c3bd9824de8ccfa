package ca

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"fmt"
	"slices"
	"time"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/ca/certprofile"
	"chancery/internal/certfile"
	"chancery/internal/dn"
	"chancery/internal/refusal"
)

// CrossCertificate is an additional certificate for an issuer's key, signed by another CA (RFC 5280 §3.2). It gives a chain to
// clients that trust only that other CA. After a renewal, the issuer's previous certificate is kept as one too. So is its
// current certificate with another chain above it, as when an external root is cross-signed.
type CrossCertificate struct {
	By    string // the name of the issuer that signed it, or "" for an external CA
	DER   []byte
	Above [][]byte // for an external CA: the certificates above, DER, nearest first, with the root

	ends time.Time // set once it is in the registry
}

// CrossCertificatesOf converts chains that begin with a certificate for an issuer's key, and end with an external root.
func CrossCertificatesOf(chains [][][]byte) (all []CrossCertificate) {
	for _, chain := range chains {
		if len(chain) > 1 {
			all = append(all, CrossCertificate{DER: chain[0], Above: chain[1:]})
		}
	}
	return all
}

// Root returns the subject of the external root to which it leads, or "".
func (c CrossCertificate) Root() string {
	if len(c.Above) == 0 {
		return ""
	}
	root, err := certfile.Parse(c.Above[len(c.Above)-1])
	if err != nil {
		return ""
	}
	return dn.Text(root.RawSubject)
}

// path returns the certificate and the external ones above it.
func (c CrossCertificate) path() [][]byte { return append([][]byte{c.DER}, c.Above...) }

func (c CrossCertificate) expired(now time.Time) bool { return now.After(c.ends) }

// PutCrossCertificate commits with the done entry of a cross-certificate.
type PutCrossCertificate struct {
	Of  [32]byte // SHA-256 of the SPKI of the issuer that it is for
	By  string
	DER []byte
}

// RowChange marks the type as audit.RowChange; dbstore applies it.
func (PutCrossCertificate) RowChange() {}

// PrepareCross is [Authority.Prepare] for a cross-certificate: the issuer named by certifies the subject and key of the issuer
// named of. The certificate expires no later than either of them. The grant must allow the act, and is spent last.
func (h *Hierarchy) PrepareCross(ctx context.Context, g *admin.Grant, by, of, profile string) (*Prepared, error) {
	prof, err := h.registry.profileFor(ctx, profile, certprofile.Issuers)
	if err != nil {
		return nil, err
	}
	is, err := h.registry.issuerFor(prof, by)
	if err != nil {
		return nil, err
	}

	target, err := h.registry.Issuer(of)
	if err != nil {
		return nil, err
	}

	hasOtherSigner := is != target && is.cert != nil
	if prof.SelfSigned || !hasOtherSigner {
		return nil, refusal.New(refusal.BadProfile, "profile",
			"a cross-certificate is signed by another issuer, under a profile such as intermediate or issuing")
	}
	if chain := is.chain(); slices.ContainsFunc(chain, func(der []byte) bool { return string(der) == string(target.cert.Raw) }) {
		return nil, refusal.New(refusal.BadProfile, "by", "issuer %s is already below %s; the chains would form a loop", by, of)
	}

	return h.prepareCross(g, is, target, prof)
}

// PrepareRollover is [Hierarchy.PrepareCross] by an old root for its successor. It uses the successor's profile and name
// constraints, so the cross-certificate allows what the successor's own certificate does.
func (h *Hierarchy) PrepareRollover(ctx context.Context, g *admin.Grant, old string, next IssuerSpec) (*Prepared, error) {
	prof, err := h.registry.profileFor(ctx, next.Profile, certprofile.Issuers)
	if err != nil {
		return nil, err
	}
	if prof, err = prof.WithLimits(next.Limits); err != nil {
		return nil, err
	}

	is, err := h.registry.Issuer(old)
	if err != nil {
		return nil, err
	}

	target, err := h.registry.Issuer(next.Name)
	if err != nil {
		return nil, err
	}

	return h.prepareCross(g, is, target, prof)
}

func (h *Hierarchy) prepareCross(g *admin.Grant, is, target *Issuer, prof *certprofile.Profile) (*Prepared, error) {
	p := &Prepared{
		issuer:         is,
		profile:        prof,
		pub:            target.cert.PublicKey,
		crossCertified: target.name,
		grant:          g,
		req: Request{Profile: prof.Name, Requester: "ceremony",
			Evidence: audit.Evidence{{Name: "request", Value: "approved request for a cross-certificate"}}},
	}

	// The profile's lifetime applies unless the target or the signer's chain expires first.
	end := earlier(target.cert.NotAfter, is.chainEnd())
	if now := h.cfg.Now(); end.Before(now.Add(prof.Validity.Std() - prof.Backdate.Std())) {
		p.req.NotAfter = end
	}
	if err := h.authority.fillTemplate(p, target.cert.RawSubjectPublicKeyInfo); err != nil {
		return nil, err
	}

	// Clients build chains by subject and key identifier, so both must exactly match the target's own certificate.
	p.tmpl.RawSubject = target.cert.RawSubject
	p.tmpl.SubjectKeyId = target.cert.SubjectKeyId
	p.givenSubject = target.adoption != nil
	if err := is.checkCovers(p.tmpl, nil); err != nil {
		return nil, err
	}

	// The key of an adopted issuer was not generated here, and has passed no other check for weakness.
	if k, ok := p.pub.(*ecdsa.PublicKey); ok {
		if err := certprofile.CheckPoint("key", k); err != nil {
			return nil, err
		}
	}

	if err := p.encode(); err != nil {
		return nil, err
	}
	if err := g.Spend(quorum.CrossSignAct(is.name, target.name)); err != nil {
		return nil, fmt.Errorf("cross-signing %s: %w", target.name, err)
	}

	return p, nil
}

// addCross gives a cross-certificate to the issuer with a key (SHA-256 of its SPKI), unless it already has it.
func (reg *Registry) addCross(of [32]byte, c CrossCertificate) {
	reg.mu.Lock()
	defer reg.mu.Unlock()

	isThis := func(have CrossCertificate) bool { return slices.EqualFunc(have.path(), c.path(), bytes.Equal) }
	for _, i := range reg.issuers {
		if i.spki == of && !slices.ContainsFunc(i.cross, isThis) {
			for _, der := range c.path() {
				if cert, err := certfile.Parse(der); err == nil && (c.ends.IsZero() || cert.NotAfter.Before(c.ends)) {
					c.ends = cert.NotAfter
				}
			}

			// Readers keep the slice after they release the lock. Clip makes append copy it.
			i.cross = append(slices.Clip(i.cross), c)
		}
	}
}

// Chains returns every chain for the certificates of an issuer, each nearest first and without its root. The default chain comes
// first, then those through cross-certificates.
func (reg *Registry) Chains(name string) ([][][]byte, error) {
	i, err := reg.Issuer(name)
	if err != nil {
		return nil, err
	}

	all := [][][]byte{i.defaultChain()}
	for _, chain := range i.chains() {
		if !slices.ContainsFunc(all, func(known [][]byte) bool { return slices.EqualFunc(known, chain, bytes.Equal) }) {
			all = append(all, chain)
		}
	}
	return all, nil
}

// chains returns the issuer's own chain, and one more for each unexpired cross-certificate of it or of an issuer above it.
func (i *Issuer) chains() [][][]byte {
	out := [][][]byte{i.chain()}
	now := i.registry.cfg.Now()

	// Walk up the hierarchy. Each cross-certificate replaces the certificate at its level, and continues with its signer's chain.
	var below [][]byte
	for {
		i.registry.mu.RLock()
		cross := i.cross
		i.registry.mu.RUnlock()

		for _, c := range cross {
			if c.expired(now) {
				continue
			}
			if n := len(c.Above); n > 0 {
				out = append(out, slices.Concat(below, [][]byte{c.DER}, c.Above[:n-1]))
			} else if by, err := i.registry.Issuer(c.By); err == nil {
				out = append(out, slices.Concat(below, [][]byte{c.DER}, by.chain()))
			}
		}

		if i.IsTop() {
			return out
		}

		below = append(slices.Clip(below), i.cert.Raw)
		up, err := i.registry.Issuer(i.parent)
		if err != nil {
			return out
		}
		i = up
	}
}
