package ca

import (
	"context"
	"crypto/rand"
	"strings"

	"chancery/admin"
	"chancery/ca/certpath"
	"chancery/ca/certprofile"
	"chancery/internal/refusal"
)

// BriefCAProfile is the profile of CAs that are signed under a standing approval. They are too many to list among the subordinate CAs,
// and are found and revoked like ordinary certificates.
const BriefCAProfile = "short-lived-ca"

// StandingApproval is what officers have approved for all such CAs of a PKI mount.
type StandingApproval struct {
	Issuer       string
	Permit, Deny []string // name constraints
}

// PrepareBriefCA is Prepare for a CA whose key is elsewhere, which may sign no further CAs. Of r, it uses the CSR, who asks, the evidence
// and EndsBy. The caller has checked that the approval is in force and names the requester.
func (h *Hierarchy) PrepareBriefCA(ctx context.Context, approval StandingApproval, r Request) (*Prepared, error) {
	if len(approval.Permit) == 0 || r.EndsBy.IsZero() {
		return nil, refusal.New(refusal.BadProfile, "limits", "a CA without a vote needs name constraints and an end")
	}

	prof, err := h.registry.profileFor(ctx, BriefCAProfile, certprofile.Issuers)
	if err != nil {
		return nil, err
	}
	if !prof.MayAsk(r.Requester) {
		return nil, refusal.New(refusal.BadProfile, "profile", "profile %s is not for this requester; it is for %v",
			prof.Name, prof.Requesters)
	}

	p, err := h.prepareOutside(ctx, admin.SubordinateParameters{
		Name:   rand.Text(), // that of no other CA, so the key of a subordinate CA is refused
		Issuer: h.registry.inPlaceOf(approval.Issuer), Profile: BriefCAProfile, CSR: r.CSR, Permit: approval.Permit, Deny: approval.Deny,
	}, Request{Requester: r.Requester, Client: r.Client, Evidence: r.Evidence, EndsBy: r.EndsBy})
	if err != nil {
		return nil, err
	}

	// With the subject of a CA that officers decided on, it could sign that one's CRLs (RFC 5280 §6.3.3 f).
	others, err := h.registry.Subordinates(ctx)
	if err != nil {
		return nil, err
	}

	for _, other := range others {
		if other.Revoked == nil && !h.cfg.Now().After(other.Cert.NotAfter) && certpath.SameName(p.tmpl.RawSubject, other.Cert.RawSubject) {
			return nil, refusal.New(refusal.BadCSR, "csr.subject", "it is the subject of CA %s; create the request with another",
				other.Name)
		}
	}

	return p, nil
}

// IsBriefCA reports whether it is a CA that was signed under a standing approval. It looks at the requester too: in a ceremony,
// officers can give the same profile to a CA of their own.
func (c *Certificate) IsBriefCA() bool {
	kind, _, _ := strings.Cut(c.Requester, ":")
	return c.Profile == BriefCAProfile && (kind == "login" || kind == "machine" || c.Requester == "api:"+admin.AdminToken)
}

// MaySignBriefCAs refuses an approval under which no CA could be signed.
func (h *Hierarchy) MaySignBriefCAs(approval StandingApproval) error {
	is, err := h.registry.Issuer(approval.Issuer)
	if err != nil {
		return err
	}

	path, err := is.path()
	if err != nil {
		return err
	}
	if err := path.AllowsLevels(1); err != nil {
		return err
	}

	return path.AllowsRules(approval.Permit)
}
