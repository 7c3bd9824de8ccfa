package requests

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"chancery/admin"
	"chancery/audit"
	"chancery/ca"
	"chancery/feature/request"
	"chancery/internal/certfile"
	"chancery/internal/phrase"
)

// issueCertificate issues a certificate whose profile needs approval.
var issueCertificate = kind[admin.IssueParameters]{
	Name:       admin.IssueCertificate,
	Acts:       issueActs,
	Describe:   describeIssuance,
	CheckTerms: checkParties(issueParties),
	handle: func(s Services) request.Handler[admin.IssueParameters] {
		return request.Handler[admin.IssueParameters]{
			Execute: s.Certificates.issueGranted, Terms: certifying(issueParties, s.Certificates.content),
		}
	},
}

func issueActs(p admin.IssueParameters) ([]string, error) {
	r, err := ca.RequestOf(p)
	if err != nil {
		return nil, err
	}

	// Officers read the summary, so it must be the summary that follows from the rest.
	derived, err := r.ForOfficers(p.Issuer)
	if err != nil {
		return nil, err
	}
	if !slices.Equal(derived.Asked, p.Asked) {
		return nil, fmt.Errorf("asked: the CSR asks for %q, the parameters say %q", derived.Asked, p.Asked)
	}

	return []string{derived.Act()}, nil
}

func describeIssuance(p admin.IssueParameters) request.Description {
	d := request.Reversible(phrase.Of("get a certificate for %s", phrase.List(p.Asked)),
		phrase.Of("The key holder can authenticate with these names to anyone who trusts %s, until the certificate expires or is revoked.",
			p.Issuer))
	d.Heading = phrase.Of("Certificate")
	d.Rows = []request.Row{
		request.Fact("Requested contents", strings.Join(p.Asked, ", ")),
		request.Fact("Profile", p.Profile),
		request.Fact("Issuer", p.Issuer),
		request.Fact("Requested by", p.Requester),
	}

	if csr, err := certfile.ParseRequest(p.CSR); err == nil {
		d.Rows = append(d.Rows, request.Fact("Public key", certfile.KeyType(csr.PublicKey)))
	}
	if p.Lifetime != 0 {
		d.Rows = append(d.Rows, request.Fact("Lifetime", p.Lifetime))
	}
	return d
}

// issueGranted issues a certificate that officers approved.
func (a Certificates) issueGranted(ctx context.Context, g *admin.Grant, p admin.IssueParameters) (any, error) {
	r, err := ca.RequestOf(p)
	if err != nil {
		return nil, err
	}
	r.Grant = g
	r.Evidence = audit.Evidence{{Name: "request", Value: "approved request by " + p.Requester}}

	prepared, err := a.Authority.Prepare(ctx, r)
	if err != nil {
		return nil, err
	}
	c, err := a.Authority.Issue(ctx, prepared, ca.RowChanges{})
	if err != nil {
		return nil, fmt.Errorf("issuing: %w", err)
	}
	return map[string]string{"serial": c.Serial, "certificate": a.PublicURL + "/api/v1/certificates/" + c.Serial}, nil
}
