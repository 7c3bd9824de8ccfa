package ca

import (
	"bytes"
	"context"
	"crypto/x509"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"

	"chancery/admin"
	"chancery/audit"
	"chancery/ca/certpath"
	"chancery/ca/certprofile"
	"chancery/internal/certfile"
	"chancery/internal/refusal"
)

// SubordinateProfile is the shipped profile for CAs whose keys are elsewhere.
const SubordinateProfile = "subordinate"

// PutSubordinate commits with the done entry of the certificate of a CA whose key is elsewhere.
type PutSubordinate struct {
	Issuer [32]byte // SHA-256 of the SPKI of the issuer that signed it
	Name   string
	DER    []byte
}

// RowChange marks the type as audit.RowChange; dbstore applies it.
func (PutSubordinate) RowChange() {}

// Subordinate is a certificate of a CA whose key is elsewhere. What that CA signs is not in the audit log.
type Subordinate struct {
	Name, Parent string
	Cert         *x509.Certificate
	Revoked      *Revocation
	Renewed      bool // another certificate of that name is not revoked, and expires later
}

// Serial returns the serial in lower-case hex.
func (s Subordinate) Serial() string { return hex.EncodeToString(s.Cert.SerialNumber.Bytes()) }

// Subordinates lists the certificates of CAs whose keys are elsewhere, in the order in which they expire.
func (reg *Registry) Subordinates(ctx context.Context) (all []Subordinate, err error) {
	recs, err := reg.cfg.Storage.Issuers.Issuers(ctx)
	if err != nil {
		return nil, fmt.Errorf("reading issuers: %w", err)
	}

	for _, r := range recs {
		for _, row := range r.Subordinates {
			cert, err := certfile.Parse(row.DER)
			if err != nil {
				reg.cfg.Log.Error("the certificate of a subordinate CA cannot be read", "name", row.Name, "err", err)
				continue
			}

			state, err := reg.cfg.Storage.Certificates.SerialState(ctx, r.SPKI, cert.SerialNumber.Bytes())
			if err != nil {
				return nil, fmt.Errorf("checking whether CA %s is revoked: %w", row.Name, err)
			}
			all = append(all, Subordinate{Name: row.Name, Parent: r.Name, Cert: cert, Revoked: state.Revoked})
		}
	}

	slices.SortStableFunc(all, func(a, b Subordinate) int { return a.Cert.NotAfter.Compare(b.Cert.NotAfter) })
	for n, s := range all {
		all[n].Renewed = slices.ContainsFunc(all[n+1:], func(next Subordinate) bool { return next.Name == s.Name && next.Revoked == nil })
	}

	return all, nil
}

// IsSubordinate reports whether a name belongs to a CA whose key is elsewhere.
func IsSubordinate(ctx context.Context, rows IssuerRows, name string) (bool, error) {
	recs, err := rows.Issuers(ctx)
	if err != nil {
		return false, fmt.Errorf("reading issuers: %w", err)
	}
	named := func(s PutSubordinate) bool { return s.Name == name }
	return slices.ContainsFunc(recs, func(r IssuerRecord) bool { return slices.ContainsFunc(r.Subordinates, named) }), nil
}

// CheckNoSubordinate refuses, for an issuer, the name of a CA whose key is elsewhere.
func CheckNoSubordinate(ctx context.Context, rows IssuerRows, name string) error {
	elsewhere, err := IsSubordinate(ctx, rows, name)
	if err != nil {
		return err
	}
	if elsewhere {
		return refusal.New(refusal.BadProfile, "name", "a CA whose key is elsewhere has the name %s; choose another", name)
	}
	return nil
}

// PrepareSubordinate is [Authority.Prepare] for a CA whose key is elsewhere. The grant must allow the act, and is spent last.
func (h *Hierarchy) PrepareSubordinate(ctx context.Context, g *admin.Grant, r admin.SubordinateParameters) (*Prepared, error) {
	if r.Profile == BriefCAProfile {
		return nil, refusal.New(refusal.BadProfile, "profile", "profile %s is only for sign-intermediate at a PKI mount", r.Profile)
	}

	p, err := h.prepareOutside(ctx, r, Request{Requester: "ceremony",
		Evidence: audit.Evidence{{Name: "request", Value: "approved request for an external CA"}}})
	if err != nil {
		return nil, err
	}

	p.subordinate = r.Name
	p.grant = g
	if err := g.Spend(r.Act()); err != nil {
		return nil, fmt.Errorf("signing CA %s: %w", r.Name, err)
	}

	return p, nil
}

// AnyName is what users type in place of the permitted names of a CA whose key is elsewhere.
const AnyName = "any"

// ReadPermitted reads the permitted names of such a CA, as users type them.
func ReadPermitted(text string) (rules []string, anyName bool) {
	if strings.EqualFold(strings.TrimSpace(text), AnyName) {
		return nil, true
	}
	return certprofile.SplitRules(text), false
}

// CheckConstrained refuses a request for a CA that could certify any name, unless the request says so. Nothing here sees or limits
// what that CA signs, and the policy server/names does not apply to it.
func (h *Hierarchy) CheckConstrained(ctx context.Context, r admin.SubordinateParameters) error {
	prof, err := h.subordinateProfile(ctx, r)
	if err != nil {
		return err
	}

	isConstrained := prof.Constraints != nil && len(prof.Constraints.Permit) > 0
	switch {
	case r.AnyName && len(r.Permit) > 0:
		return refusal.New(refusal.BadProfile, "permit", "give either the permitted names or any_name")
	case !r.AnyName && !isConstrained:
		return refusal.New(refusal.BadProfile, "permit", "list the names that this CA may certify, as in chancery ca sign --permit "+
			"dns:mesh.internal; to allow all names, write any, or any_name: true in the API")
	}
	return nil
}

// prepareOutside decides on the certificate of a CA whose key is elsewhere. r says what the CA may do. asked supplies the
// requester, the evidence and the latest end.
func (h *Hierarchy) prepareOutside(ctx context.Context, r admin.SubordinateParameters, asked Request) (*Prepared, error) {
	prof, err := h.subordinateProfile(ctx, r)
	if err != nil {
		return nil, err
	}
	if err := h.checkKeyIsHere(ctx, r.Issuer); err != nil {
		return nil, err
	}

	is, err := h.registry.issuerFor(prof, r.Issuer)
	if err != nil {
		return nil, err
	}
	if err := is.checkOpen(prof); err != nil {
		return nil, err
	}

	req, err := certprofile.ParseCARequest(r.CSR, prof)
	if err != nil {
		return nil, err
	}

	// Name constraints come from the approved parameters, never from the CSR. Dropping the constraints of the CSR silently would make a CA
	// that can do more than it asked for.
	if req.Constrained && prof.Constraints == nil {
		return nil, refusal.New(refusal.BadCSR, "csr.nameConstraints",
			"it asks for name constraints, which are not copied; give them as permit and deny, for the officers to see")
	}

	if err := req.CheckWithin(prof.Constraints); err != nil {
		return nil, err
	}
	if err := h.checkSubordinate(ctx, r, prof, is, req); err != nil {
		return nil, err
	}

	asked.Profile = prof.Name
	asked.CSR = r.CSR
	p := &Prepared{issuer: is, profile: prof, pub: req.PublicKey, names: req.Names, givenSubject: true, req: asked}
	if err := h.authority.fillTemplate(p, req.RawSubjectPublicKeyInfo); err != nil {
		return nil, err
	}

	// The other CA will put its own subject and key identifier into what it signs, so both are kept as it sent them.
	p.tmpl.RawSubject = req.RawSubject
	if len(req.KeyID) > 0 {
		p.tmpl.SubjectKeyId = req.KeyID
	}

	prof.CopiedExtensions(p.tmpl, req.Extensions)
	if err := is.checkCovers(p.tmpl, p.names); err != nil {
		return nil, err
	}
	if err := p.encode(); err != nil {
		return nil, err
	}

	return p, nil
}

// checkKeyIsHere refuses a CA whose key is elsewhere as the issuer of another.
func (h *Hierarchy) checkKeyIsHere(ctx context.Context, name string) error {
	elsewhere, err := IsSubordinate(ctx, h.cfg.Storage.Issuers, name)
	if err != nil {
		return err
	}
	if elsewhere {
		return refusal.New(refusal.BadProfile, "issuer", "the key of %s is elsewhere, so it cannot sign here; name another issuer", name)
	}
	return nil
}

// subordinateProfile returns the profile with the limits of one request.
func (h *Hierarchy) subordinateProfile(ctx context.Context, r admin.SubordinateParameters) (*certprofile.Profile, error) {
	prof, err := h.registry.profileFor(ctx, r.Profile, certprofile.Issuers)
	if err != nil {
		return nil, err
	}
	if prof.SelfSigned {
		return nil, refusal.New(refusal.BadProfile, "profile",
			"profile root is for self-signed issuers, the other profiles for subordinate ones")
	}

	spec := prof.Spec
	spec.PathLen = &r.PathLen

	if r.Validity != "" {
		if spec.Validity, err = certprofile.ParseDuration(r.Validity); err != nil {
			return nil, refusal.New(refusal.BadValidity, "validity", "%v", err)
		}
	}

	if spec.Validity > prof.Validity {
		return nil, refusal.New(refusal.BadValidity, "validity", "profile %s allows at most %s", prof.Name, prof.Validity)
	}
	if prof, err = certprofile.New(prof.Name, spec); err != nil {
		return nil, refusal.New(refusal.BadProfile, "limits", "%v", err)
	}

	limits, err := certprofile.ParseConstraints(r.Permit, r.Deny)
	if err != nil {
		return nil, refusal.New(refusal.BadProfile, "limits", "%v", err)
	}

	return prof.WithLimits(limits)
}

// checkSubordinate checks the name, subject, key and path length of such a CA against the CAs that exist.
func (h *Hierarchy) checkSubordinate(
	ctx context.Context, r admin.SubordinateParameters, prof *certprofile.Profile, is *Issuer, req *certprofile.CARequest,
) error {
	switch {
	case r.Issuer == "":
		return refusal.New(refusal.BadProfile, "issuer", "name the CA that signs it; chancery ca list shows all")
	case !certprofile.ValidIssuerName(r.Name):
		return refusal.New(refusal.BadProfile, "name",
			"an issuer's name appears in URLs: 1 to 64 letters, digits, hyphens, underscores and dots, beginning with a letter or digit")
	case h.registry.HasIssuer(r.Name):
		return refusal.New(refusal.BadProfile, "name", "issuer %s exists", r.Name)
	}

	path, err := is.path()
	if err != nil {
		return err
	}
	if err := path.AllowsLevels(1 + r.PathLen); err != nil {
		return err
	}
	if err := path.AllowsRules(r.Permit); err != nil {
		return err
	}

	// With the subject of a CA above it, it would count as self-issued, and escape path lengths and name constraints (RFC 5280
	// §6.1.4 l). With the subject of any CA here, it could sign CRLs in that CA's name (§6.3.3 f).
	for _, other := range append(h.registry.All(), is.top().externalChain...) {
		if certpath.SameName(req.RawSubject, other.cert.RawSubject) {
			return refusal.New(refusal.BadCSR, "csr.subject", "it is the subject of CA %s; create the request with another", other.name)
		}
	}

	if err := h.checkSubordinateKey(ctx, r.Name, req.RawSubjectPublicKeyInfo); err != nil {
		return err
	}

	return h.authority.checkKeyUse(ctx, prof, req.SPKI, req.PublicKey)
}

// checkSubordinateKey refuses a key that was revoked as compromised, or that a CA of another name is using. A key belongs to one
// name, so that revoking that CA reaches all certificates of the key.
func (h *Hierarchy) checkSubordinateKey(ctx context.Context, name string, spki []byte) error {
	earlier, err := h.registry.Subordinates(ctx)
	if err != nil {
		return err
	}

	for _, s := range earlier {
		if !bytes.Equal(s.Cert.RawSubjectPublicKeyInfo, spki) {
			continue
		}

		revoked := s.Revoked != nil
		if revoked && slices.Contains([]Reason{KeyCompromise, CACompromise}, s.Revoked.Reason) {
			return refusal.New(refusal.BadPublicKey, "csr.subjectPublicKeyInfo",
				"CA %s was revoked because this key was compromised; create the request with a new key", s.Name)
		}

		inService := !revoked && !h.cfg.Now().After(s.Cert.NotAfter)
		if inService && s.Name != name {
			return refusal.New(refusal.BadPublicKey, "csr.subjectPublicKeyInfo",
				"it is the key of CA %s; renew that CA under its name, or create the request with a new key", s.Name)
		}
	}

	return nil
}

// SubordinatesNamed returns the certificates that some CAs have signed for one external CA, in the order in which they expire.
func SubordinatesNamed(issuers []IssuerInfo, name string) (found []Subordinate) {
	for _, i := range issuers {
		found = append(found, i.Subordinates...)
	}
	found = slices.DeleteFunc(found, func(s Subordinate) bool { return s.Name != name })
	slices.SortStableFunc(found, func(a, b Subordinate) int { return a.Cert.NotAfter.Compare(b.Cert.NotAfter) })
	return found
}

// LastSigned returns the newest certificate, if possible one that is not revoked. A renewal starts from its limits.
func LastSigned(all []Subordinate) Subordinate {
	last := all[0]
	for _, s := range all {
		newer := (s.Revoked == nil) == (last.Revoked == nil) && !s.Cert.NotBefore.Before(last.Cert.NotBefore)
		if newer || last.Revoked != nil && s.Revoked == nil {
			last = s
		}
	}
	return last
}
