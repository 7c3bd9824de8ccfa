package rest

import (
	"context"
	"net/http"
	"slices"

	"chancery/api"
	"chancery/audit"
	"chancery/ca"
	"chancery/ops/ra"
	"chancery/web"
	"chancery/web/problem"
)

// CertificateHandlers has the routes for issuing, finding and revoking certificates.
type CertificateHandlers struct {
	RA              *ra.Service
	Registry        Registry
	Inventory       Inventory
	Catalog         Catalog
	Revoker         Revoker
	SSHRevocations  SSHRevocations
	ServiceAccounts ServiceAccounts
	CfsslAuth       bool // clients of cfssl may authenticate with a key derived from their token

	site web.Site
}

// Routes implements [web.Handlers].
func (s *CertificateHandlers) Routes(site web.Site) []web.Route {
	s.site = site
	return slices.Concat(s.issuanceRoutes(), s.searchRoutes(), s.revocationRoutes(), s.blockedKeyRoutes())
}

func (s *CertificateHandlers) issuanceRoutes() []web.Route {
	return []web.Route{
		web.CustomResponse(api.IssueCertificate, s.issue),
		web.CustomResponse(api.RenewCertificate, s.renew).At(web.ListenerAdmin),
		web.Query(api.ShowRenewalStatus, s.renewalStatus).At(web.ListenerAdmin),
		web.Action(cfsslInfo, s.cfsslInfo),
		web.Action(cfsslSign, s.cfsslSign),
		web.Action(cfsslAuthSign, s.cfsslAuthSign),
		web.Query(api.ShowCertificateRequest, s.certificateRequest),
	}
}

func (s *CertificateHandlers) issue(ctx context.Context, c web.Context, body api.IssueRequest) error {
	if body.Profile == "" {
		return problem.New(problem.BadProfile, "profile is missing; e.g. tls-server; chancery profile list shows all").At("/profile", "")
	}

	order, err := s.RA.NewOrder(ctx, web.Caller(c), body.Profile, body.Issuer)
	if err != nil {
		return err
	}

	csr, err := web.ReadCSR(body.CSR)
	if err != nil {
		return err
	}

	names, err := ca.ReadNames(body.Names)
	if err != nil {
		return err
	}

	key, err := web.IdempotencyKey(c)
	if err != nil {
		return err
	}

	evidence := audit.Evidence{{Name: "request", Value: "POST /api/v1/certificates by " + web.Requester(c)}}
	issued, err := order.IssueOrRequest(ctx, ca.Request{
		CSR:       csr,
		NotBefore: body.NotBefore,
		NotAfter:  body.NotAfter,
		Renewable: body.Renewable,
		Choices:   ca.Choices{Names: names, ReplaceNames: body.ReplaceNames, Lifetime: body.Lifetime.Std()},
		Evidence:  append(evidence, web.Principal(c).Evidence()...),
	}, key, body.Reason)
	if err != nil {
		return err
	}
	if issued.Certificate != nil {
		return s.created(c, csr, issued.Certificate)
	}

	out := requestOf(issued.Request)
	out.LeftOut = issued.LeftOut.Texts()
	out.Warnings = issued.LeftOut.Warnings(body.Profile)
	return accepted(c, s.site, out)
}

// created answers with a new certificate, and with what its CSR asked for in vain.
func (s *CertificateHandlers) created(c web.Context, csr []byte, issued *ca.Certificate) error {
	left := issued.LeftOut(csr)
	out := certificateOf(issued)
	out.LeftOut = left.Texts()
	out.Warnings = append(out.Warnings, left.Warnings(issued.Profile)...)

	c.Response().Header().Set("Location", s.site.Base+api.ShowCertificate.For(issued.Serial).Path)
	return web.WriteJSON(c, http.StatusCreated, out)
}

// certificateRequest handles [api.ShowCertificateRequest], for the requester.
func (s *CertificateHandlers) certificateRequest(ctx context.Context, c web.Context) (api.CertificateRequest, error) {
	a, err := s.RA.OwnRequest(ctx, web.Principal(c), c.Param("id"))
	if err != nil {
		return api.CertificateRequest{}, err
	}
	return requestOf(a), nil
}
