package ra

import (
	"context"

	"chancery/admin"
	"chancery/api/rbac"
	"chancery/ca"
)

// Previewer shows what one profile would issue. It signs and stores nothing.
type Previewer struct {
	authority Authority
	by        admin.Principal
	profile   string
	draft     []byte
}

// NewPreviewer previews a draft of a profile or, if draft is nil, the profile that is in force. A draft may contain a template, which is
// a program, so only policy authors may preview drafts.
func (s *Service) NewPreviewer(by admin.Principal, profile string, draft []byte) (*Previewer, error) {
	if draft != nil {
		if err := by.Require(rbac.WritePolicies, rbac.Resource{}); err != nil {
			return nil, err
		}
	}
	return &Previewer{s.Authority, by, profile, draft}, nil
}

// Preview returns the certificate that the caller would get for a CSR. If issuer is "", the profile or the CA chooses it.
func (p *Previewer) Preview(ctx context.Context, csr []byte, issuer string) (*ca.Preview, error) {
	return p.authority.Preview(ctx, p.profile, p.draft, ca.Request{CSR: csr, Issuer: issuer, Requester: p.by.Requester()})
}

// Shadow compares a certificate of another CA with what the profile would issue for the same request.
func (p *Previewer) Shadow(ctx context.Context, der []byte, issuer string) (ca.Shadow, error) {
	return p.authority.Shadow(ctx, p.profile, p.draft, issuer, der)
}
