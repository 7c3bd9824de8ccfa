package certificates

import (
	"net/http"
	"net/url"

	"chancery/api"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/ca"
	"chancery/ops/ra"
	"chancery/web"
	"chancery/web/problem"
)

// Issuance issues certificates: by the REST API, by the API of cfssl, and to a client that renews its own.
type Issuance struct {
	Registry  Registry
	RA        *ra.Service
	Machines  Machines
	CfsslAuth bool // clients of cfssl may authenticate with a key derived from their token

	site web.Site
}

// Routes implements [web.Face].
func (s *Issuance) Routes(site web.Site) []web.Route {
	s.site = site
	return []web.Route{
		web.Post("/api/v1/certificates", rbac.IssueCertificates, s.issue),
		web.Post("/api/v1/renew", api.Public, s.renew).At(web.DoorAdmin),
		web.Post("/api/v1/cfssl/info", api.Public, s.cfsslInfo),
		web.Post("/api/v1/cfssl/sign", rbac.IssueCertificates, s.cfsslSign),
		web.Post("/api/v1/cfssl/authsign", api.Public, s.cfsslAuthSign),
		web.Get("/api/v1/certificate-requests/{id}", rbac.IssueCertificates, s.certificateRequest),
	}
}

// issue handles POST /api/v1/certificates.
func (s *Issuance) issue(c web.Context) error {
	var body api.IssueRequest
	if err := web.ReadJSON(c, &body); err != nil {
		return err
	}
	if body.Profile == "" {
		return problem.New(problem.BadProfile, "profile is missing; e.g. tls-server; chancery profile list shows all").At("/profile", "")
	}

	order, err := s.RA.NewOrder(c.Request().Context(), web.Caller(c), body.Profile, body.Issuer)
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

	ctx, cancel := web.Detach(c)
	defer cancel()

	evidence := audit.Evidence{{Name: "request", Value: "POST /api/v1/certificates by " + web.Requester(c)}}
	issued, err := order.IssueOrRequest(ctx, ca.Request{
		CSR:       csr,
		NotBefore: body.NotBefore,
		NotAfter:  body.NotAfter,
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
func (s *Issuance) created(c web.Context, csr []byte, issued *ca.Certificate) error {
	left := issued.LeftOut(csr)
	out := certificateOf(issued)
	out.LeftOut = left.Texts()
	out.Warnings = append(out.Warnings, left.Warnings(issued.Profile)...)

	c.Response().Header().Set("Location", s.site.Base+"/api/v1/certificates/"+url.PathEscape(issued.Serial))
	return web.WriteJSON(c, http.StatusCreated, out)
}

// certificateRequest handles GET /api/v1/certificate-requests/{id}, for the requester.
func (s *Issuance) certificateRequest(c web.Context) error {
	a, err := s.RA.OwnRequest(c.Request().Context(), web.Principal(c), web.Param(c, "id", ""))
	if err != nil {
		return err
	}
	return web.WriteJSON(c, http.StatusOK, requestOf(a))
}
