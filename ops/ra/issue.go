package ra

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"

	"chancery/admin"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/ca"
	"chancery/ca/certprofile"
	"chancery/ca/credential"
	"chancery/internal/refusal"
)

// Order is a caller's permission to obtain a certificate of one profile from one issuer. Its methods take the rest of the request, and
// set the profile, issuer, requester and client themselves.
type Order struct {
	service *Service
	by      admin.Caller
	on      rbac.Resource
	access  audit.Fact // of the caller, on which the certificate's renewals depend
}

// NewOrder checks the caller's permission on the issuer that would really sign. If issuer is "", the profile or the CA chooses it.
func (s *Service) NewOrder(ctx context.Context, by admin.Caller, profile, issuer string) (*Order, error) {
	on := rbac.Resource{Profile: profile, Issuer: s.Registry.IssuerFor(ctx, profile, issuer)}
	if err := by.Require(rbac.IssueCertificates, on); err != nil {
		return nil, err
	}

	access, err := credential.AccessFact(by.Principal)
	if err != nil {
		return nil, err
	}
	return &Order{service: s, by: by, on: on, access: access}, nil
}

func (o *Order) complete(r ca.Request) ca.Request {
	r.Profile = o.on.Profile
	r.Issuer = o.on.Issuer
	r.Requester = o.by.Actor()
	r.Client = o.by.Address
	r.Evidence = append(slices.Clip(r.Evidence), o.access)
	return r
}

// Issue issues a certificate, and refuses if officers must approve it. A request that is repeated with its idempotency key, which may
// be "", gets the same certificate.
func (o *Order) Issue(ctx context.Context, r ca.Request, idempotencyKey string) (*ca.Certificate, error) {
	return o.service.issue(ctx, o.complete(r), idempotencyKey)
}

func (s *Service) issue(ctx context.Context, r ca.Request, idempotencyKey string) (*ca.Certificate, error) {
	if idempotencyKey != "" {
		return s.Authority.IssueOnce(ctx, r, ca.Once{Key: sha256.Sum256([]byte(r.Requester + "\n" + idempotencyKey)), Body: r.Digest()})
	}

	prepared, err := s.Authority.Prepare(ctx, r)
	if err != nil {
		return nil, err
	}
	return s.Authority.Issue(ctx, prepared, ca.RowChanges{})
}

// IssueForForm is [Order.Issue] for a form of the console. A form that is sent twice gets the same certificate. A form that was edited in
// between gets a new certificate, where a reused idempotency key would be refused.
func (o *Order) IssueForForm(ctx context.Context, r ca.Request, formID string) (*ca.Certificate, error) {
	r = o.complete(r)
	id := sha256.Sum256(fmt.Appendf(nil, "console %q %q %x", r.Requester, formID, r.Digest()))
	return o.service.Authority.IssueOnce(ctx, r, ca.Once{Key: id, Body: id})
}

// Issued is the outcome of [Order.IssueOrRequest]: a certificate, or the request that waits for the officers.
type Issued struct {
	Certificate *ca.Certificate
	Request     *admin.Approval
	LeftOut     certprofile.Omissions // with Request: what the CSR asks for, and the certificate will not have
}

// IssueOrRequest is [Order.Issue], but asks the officers if the profile needs their approval or is for CAs. reason is shown to them.
func (o *Order) IssueOrRequest(ctx context.Context, r ca.Request, idempotencyKey, reason string) (Issued, error) {
	r = o.complete(r)
	cert, err := o.service.issue(ctx, r, idempotencyKey)

	if refusal.Is(err, refusal.NeedsApproval) {
		return o.requestCertificate(ctx, r, reason)
	}
	if refusal.Is(err, refusal.BadProfile) {
		if profile := o.service.Authority.ProfileOfCAs(ctx, r.Profile); profile != nil {
			return o.requestCA(ctx, r, profile, reason)
		}
	}
	return Issued{Certificate: cert}, err
}

// Draft returns the parameters of the request that an officer signs to obtain the certificate. It returns nil if the profile needs no
// approval.
func (o *Order) Draft(ctx context.Context, r ca.Request) (*admin.IssueParameters, error) {
	r = o.complete(r)
	if _, err := o.service.Authority.Admit(ctx, r); !refusal.Is(err, refusal.NeedsApproval) {
		return nil, err
	}

	parameters, _, err := o.draft(ctx, r)
	return parameters, err
}

// draft makes sure that nothing but the approval is missing, so that officers do not vote on a certificate that cannot be issued.
func (o *Order) draft(ctx context.Context, r ca.Request) (*admin.IssueParameters, *ca.Preview, error) {
	preview, err := o.service.Authority.Preview(ctx, r.Profile, nil, r)
	if err != nil {
		return nil, nil, err
	}

	parameters, err := r.Settled(preview).ForOfficers(preview.Issuer)
	if err != nil {
		return nil, nil, err
	}
	if err := o.by.RequireRequester(); err != nil {
		return nil, nil, err
	}
	return &parameters, preview, nil
}

func (o *Order) requestCertificate(ctx context.Context, r ca.Request, reason string) (Issued, error) {
	parameters, preview, err := o.draft(ctx, r)
	if err != nil {
		return Issued{}, err
	}
	parameters.Reason = reason

	request, err := o.propose(ctx, admin.IssueCertificate, parameters)
	return Issued{Request: request, LeftOut: certprofile.LeftOut(r.CSR, preview.DER)}, err
}

// requestCA asks the officers to certify a CA whose key is elsewhere, with the limits of its profile and a name from its subject.
func (o *Order) requestCA(ctx context.Context, r ca.Request, profile *certprofile.Profile, reason string) (Issued, error) {
	if err := o.by.Require(rbac.Propose, rbac.Resource{}); err != nil {
		return Issued{}, err
	}

	namesTimes := !r.NotBefore.IsZero() || !r.NotAfter.IsZero()
	if namesTimes || r.Choices.Any() {
		return Issued{}, refusal.New(refusal.BadValidity, "not_after",
			"profile %s is for CAs, and decides their lifetime; leave not_before, not_after, lifetime and names out", profile.Name)
	}

	request, err := o.propose(ctx, admin.SignSubordinate, admin.SubordinateParameters{
		Reason: reason, Name: certprofile.NameForCA(r.CSR), Issuer: r.Issuer, Profile: r.Profile, CSR: r.CSR,
		PathLen: max(0, profile.MaxPathLen()),
	})
	return Issued{Request: request}, err
}

// propose submits a request whose parameters the server has written, and so vouches for.
func (o *Order) propose(ctx context.Context, action string, parameters any) (*admin.Approval, error) {
	return o.service.propose(ctx, admin.Ask{Action: action, Requester: o.by.VouchedProposer(), Vouched: true}, parameters)
}

// UsableIssuers lists the issuers from which the caller can obtain a certificate of a profile, the default first.
func (s *Service) UsableIssuers(ctx context.Context, by admin.Principal, profile *certprofile.Profile, all []ca.IssuerInfo) []string {
	if !profile.For(certprofile.Requests) || !profile.MayAsk(by.Actor()) {
		return nil
	}

	var usable []string
	defaultIssuer := s.Registry.IssuerFor(ctx, profile.Name, "")
	for _, issuer := range all {
		closed := issuer.Closed && (issuer.Successor == "" || issuer.Name != defaultIssuer) // it can be the default during its overlap
		if issuer.Revoked || closed || !by.May(rbac.IssueCertificates, rbac.Resource{Issuer: issuer.Name, Profile: profile.Name}) {
			continue
		}

		signsAnyProfile := len(profile.Issuers) == 0 && (!issuer.IsRoot() || issuer.Adopted)
		switch {
		case issuer.Name == defaultIssuer:
			usable = slices.Insert(usable, 0, issuer.Name)
		case signsAnyProfile || slices.Contains(profile.Issuers, issuer.Name):
			usable = append(usable, issuer.Name)
		}
	}

	return usable
}
