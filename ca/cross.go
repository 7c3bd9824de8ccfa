package ca

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"fmt"
	"slices"
	"time"

	"chancery/admin"
	"chancery/audit"
	"chancery/ca/certprofile"
	"chancery/internal/certfile"
	"chancery/internal/refusal"
)

// CrossCertificate is another certificate of an issuer's key, by another issuer (RFC 5280 §3.2): a client that trusts only
// that one finds a chain through it. An issuer's previous certificate also counts as one.
type CrossCertificate struct {
	By    string // name of the issuer that signed it; "": an external CA
	DER   []byte
	Above [][]byte // for an external CA: the certificates above, DER, nearest first, with the root

	ends time.Time // set once it is in the registry
}

func (c CrossCertificate) expired(now time.Time) bool { return now.After(c.ends) }

// PutCrossCertificate commits with the done entry of a cross-certificate.
type PutCrossCertificate struct {
	Of  [32]byte // SHA-256 of the SPKI of the issuer that it is for
	By  string
	DER []byte
}

// Projection marks the type as audit.Projection; dbstore applies it.
func (PutCrossCertificate) Projection() {}

// PrepareCross is Prepare for a cross-certificate: issuer by signs the name and key of issuer of. It expires when either of
// the two does. The grant must allow the act; it is spent last.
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
	if prof.SelfSigned || is == target || is.cert == nil {
		return nil, refusal.New(refusal.BadProfile, "profile",
			"a cross-certificate is signed by another issuer, under a profile such as intermediate or issuing")
	}
	if chain := is.chain(); slices.ContainsFunc(chain, func(der []byte) bool { return string(der) == string(target.cert.Raw) }) {
		return nil, refusal.New(refusal.BadProfile, "by", "issuer %s is already below %s; the chains would form a loop", by, of)
	}

	return h.prepareCross(g, is, target, prof)
}

// PrepareRollover is [Hierarchy.PrepareCross] for a root and its successor. The certificate allows what the successor's own does.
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
	by, of := is.name, target.name
	p := &Prepared{
		issuer:  is,
		profile: prof,
		pub:     target.cert.PublicKey,
		crosses: of,
		grant:   g.Hash(),
		req: Request{Profile: prof.Name, Requester: "ceremony",
			Evidence: audit.Evidence{{Name: "request", Value: "a cross-certificate, by the grant of the intent"}}},
	}

	end := earlier(target.cert.NotAfter, is.chainEnd())
	if now := h.cfg.Now(); end.Before(now.Add(prof.Validity.Std() - prof.Backdate.Std())) {
		p.req.NotAfter = end
	}
	if err := h.authority.fill(p, target.cert.RawSubjectPublicKeyInfo); err != nil {
		return nil, err
	}

	p.givenSubject = target.adoption != nil
	p.tmpl.RawSubject, p.tmpl.SubjectKeyId = target.cert.RawSubject, target.cert.SubjectKeyId
	if err := is.checkCovers(p.tmpl, nil); err != nil {
		return nil, err
	}

	if k, ok := p.pub.(*ecdsa.PublicKey); ok { // an adopted key has passed no other check
		if err := certprofile.CheckPoint("key", k); err != nil {
			return nil, err
		}
	}

	if err := p.encode(); err != nil {
		return nil, err
	}
	if err := g.Spend(admin.CrossSignAct(by, of)); err != nil {
		return nil, fmt.Errorf("cross-signing %s: %w", of, err)
	}

	return p, nil
}

func (reg *Registry) addCross(of [32]byte, c CrossCertificate) {
	reg.mu.Lock()
	defer reg.mu.Unlock()
	for _, i := range reg.issuers {
		if i.spki == of && !slices.ContainsFunc(i.cross, func(have CrossCertificate) bool { return string(have.DER) == string(c.DER) }) {
			if cert, err := certfile.Parse(c.DER); err == nil {
				c.ends = cert.NotAfter
			}
			i.cross = append(slices.Clip(i.cross), c)
		}
	}
}

// Chains returns the paths from a leaf of an issuer up to a root, each nearest first and without the root: first the default
// one, then those through cross-certificates.
func (reg *Registry) Chains(name string) ([][][]byte, error) {
	i, err := reg.Issuer(name)
	if err != nil {
		return nil, err
	}
	first := i.defaultChain()
	others := slices.DeleteFunc(i.chains(), func(chain [][]byte) bool { return slices.EqualFunc(chain, first, bytes.Equal) })
	return slices.Insert(others, 0, first), nil
}

func (i *Issuer) chains() [][][]byte {
	out := [][][]byte{i.chain()}
	now := i.registry.cfg.Now()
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
