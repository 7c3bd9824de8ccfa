package ca

import (
	"context"
	"crypto/rand"
	"strings"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/ca/certpath"
	"chancery/ca/certprofile"
	"chancery/internal/refusal"
)

// BriefCAProfile is the profile of CAs that are signed under a standing approval. They are too many to list among the subordinate CAs,
// and are found and revoked like ordinary certificates.
const BriefCAProfile = "short-lived-ca"

// StandingApproval is what officers have approved, once and in advance, for all short-lived CAs of a PKI mount.
type StandingApproval struct {
	Issuer       string
	Permit, Deny []string // name constraints
}

// PrepareBriefCA is [Authority.Prepare] for a short-lived CA whose key is elsewhere, and which may sign no further CAs. It uses
// only the fields CSR, Requester, Client, Evidence and EndsBy of r. The caller has checked that the approval is in force and
// names the requester.
func (h *Hierarchy) PrepareBriefCA(ctx context.Context, approval StandingApproval, r Request) (*Prepared, error) {
	if len(approval.Permit) == 0 || r.EndsBy.IsZero() {
		return nil, refusal.New(refusal.BadProfile, "limits", "a CA without a vote needs name constraints and an expiry date")
	}

	prof, err := h.registry.profileFor(ctx, BriefCAProfile, certprofile.Issuers)
	if err != nil {
		return nil, err
	}
	if !prof.MayAsk(r.Requester) {
		return nil, refusal.New(refusal.BadProfile, "profile", "profile %s is not for this requester; it is for %v",
			prof.Name, prof.Requesters)
	}

	// A key may belong to only one named CA. The random name belongs to no other CA, so the key of a subordinate CA is refused. The path
	// length is left at 0.
	p, err := h.prepareOutside(ctx, admin.SubordinateParameters{
		Name:    rand.Text(),
		Issuer:  h.registry.inPlaceOf(approval.Issuer),
		Profile: BriefCAProfile,
		CSR:     r.CSR,
		Permit:  approval.Permit,
		Deny:    approval.Deny,
	}, Request{Requester: r.Requester, Client: r.Client, Evidence: r.Evidence, EndsBy: r.EndsBy})
	if err != nil {
		return nil, err
	}

	// If it had the subject of a CA that officers voted on, it could sign CRLs in that CA's name (RFC 5280 §6.3.3 f).
	others, err := h.registry.Subordinates(ctx)
	if err != nil {
		return nil, err
	}

	for _, other := range others {
		inService := other.Revoked == nil && !h.cfg.Now().After(other.Cert.NotAfter)
		if inService && certpath.SameName(p.tmpl.RawSubject, other.Cert.RawSubject) {
			return nil, refusal.New(refusal.BadCSR, "csr.subject", "it is the subject of CA %s; create the request with another",
				other.Name)
		}
	}

	return p, nil
}

// IsBriefCA reports whether c is a CA that was signed under a standing approval.
func (c *Certificate) IsBriefCA() bool {
	if c.Profile != BriefCAProfile {
		return false
	}

	// The profile is not enough, because in a ceremony officers can give the same profile to a CA of their own.
	kind, _, _ := strings.Cut(c.Requester, ":")
	byProgram := kind == "login" || kind == "machine"
	return byProgram || c.Requester == "api:"+quorum.AdminToken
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
