package certificates

import (
	"context"
	"crypto/sha256"
	"encoding/json/v2"
	"fmt"
	"net/http"
	"net/url"
	"slices"

	"chancery/admin"
	"chancery/api"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/ca"
	"chancery/ca/certprofile"
	"chancery/internal/refusal"
	"chancery/web"
	"chancery/web/problem"
)

// Issuance issues certificates: by the REST API, by the API of cfssl, and to a client that renews its own.
type Issuance struct {
	Registry  Registry
	Inventory Inventory
	Renewals  Renewals
	Authority Authority
	Board     Board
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

func (s *Issuance) certificateURL(serial string) string {
	return s.site.Base + "/api/v1/certificates/" + url.PathEscape(serial)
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

	body.Issuer = s.Registry.IssuerFor(c.Request().Context(), body.Profile, body.Issuer) // the profile may have its own
	if err := web.Require(c, rbac.IssueCertificates, rbac.Resource{Issuer: body.Issuer, Profile: body.Profile}); err != nil {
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

	ctx, cancel := web.Detach(c)
	defer cancel()

	req := ca.Request{
		Profile:   body.Profile,
		Issuer:    body.Issuer,
		CSR:       csr,
		Requester: web.Requester(c),
		Client:    web.ClientAddress(c),
		NotBefore: body.NotBefore,
		NotAfter:  body.NotAfter,
		Choices:   ca.Choices{Names: names, ReplaceNames: body.ReplaceNames, Lifetime: body.Lifetime.Std()},
		Evidence:  audit.Evidence{{Name: "request", Value: "POST /api/v1/certificates by " + web.Requester(c)}},
	}

	req.Evidence = append(req.Evidence, web.Principal(c).Evidence()...)
	issued, err := s.issueFor(ctx, c, req)
	if refusal.Is(err, refusal.BadProfile) {
		if profile := s.Authority.ProfileOfCAs(ctx, req.Profile); profile != nil {
			return s.askForCA(ctx, c, req, profile, body.Reason)
		}
	}
	if refusal.Is(err, refusal.NeedsApproval) {
		return s.askOfficers(ctx, c, req, body.Reason)
	}
	if err != nil {
		return err
	}

	c.Response().Header().Set("Location", s.certificateURL(issued.Serial))
	return web.WriteJSON(c, http.StatusCreated, answerTo(csr, issued))
}

// answerTo is a new certificate, with what its request asked for in vain.
func answerTo(csr []byte, issued *ca.Certificate) api.CertificateDetail {
	left := issued.LeftOut(csr)
	out := certificateOf(issued)
	out.LeftOut = left.Texts()
	out.Warnings = append(out.Warnings, left.Warnings(issued.Profile)...)
	return out
}

// issueFor issues a certificate, the same one if the request is repeated with its Idempotency-Key.
func (s *Issuance) issueFor(ctx context.Context, c web.Context, r ca.Request) (*ca.Certificate, error) {
	key, err := web.IdempotencyKey(c)
	if err != nil {
		return nil, err
	}

	if key == "" {
		prepared, err := s.Authority.Prepare(ctx, r)
		if err != nil {
			return nil, err
		}
		return s.Authority.Issue(ctx, prepared, ca.Projections{})
	}

	return s.Authority.IssueOnce(ctx, r, ca.Once{Key: sha256.Sum256([]byte(r.Requester + "\n" + key)), Body: r.Digest()})
}

// askOfficers has the officers decide on a certificate, once it is sure that nothing but their approval is missing. The
// response is 202 with where to ask what became of it.
func (s *Issuance) askOfficers(ctx context.Context, c web.Context, r ca.Request, reason string) error {
	p, err := s.Authority.Preview(ctx, r.Profile, nil, r)
	if err != nil {
		return err
	}

	ask, err := r.Settled(p).ForOfficers(p.Issuer)
	if err != nil {
		return err
	}
	ask.Reason = reason

	out, err := s.propose(ctx, c, admin.IssueCertificate, ask)
	if err != nil {
		return err
	}

	left := certprofile.LeftOut(r.CSR, p.DER)
	out.LeftOut = left.Texts()
	out.Warnings = left.Warnings(r.Profile)
	return web.WriteJSON(c, http.StatusAccepted, out)
}

// askForCA has the officers decide on a CA whose key is elsewhere, with the limits of its profile and a name from its subject.
func (s *Issuance) askForCA(ctx context.Context, c web.Context, r ca.Request, profile *certprofile.Profile, reason string) error {
	if err := web.Require(c, rbac.Propose, rbac.Resource{}); err != nil {
		return err
	}

	namesTimes := !r.NotBefore.IsZero() || !r.NotAfter.IsZero()
	if namesTimes || r.Choices.Any() {
		return problem.New(problem.BadValidity,
			"profile %s is for CAs, and decides their lifetime; leave not_before, not_after, lifetime and names out",
			problem.Quote(r.Profile)).At("/not_after", "")
	}

	out, err := s.propose(ctx, c, admin.SignSubordinate, admin.SubordinateParameters{
		Why: admin.Why{Reason: reason}, Name: certprofile.NameForCA(r.CSR), Issuer: r.Issuer, Profile: r.Profile, CSR: r.CSR,
		PathLen: max(0, profile.MaxPathLen()),
	})
	if err != nil {
		return err
	}

	return web.WriteJSON(c, http.StatusAccepted, out)
}

// propose asks the officers, and says in the response's Location where to ask what became of it.
func (s *Issuance) propose(ctx context.Context, c web.Context, action string, ask any) (out api.CertificateRequest, err error) {
	if err := web.RequireRequester(c); err != nil {
		return out, err
	}

	j, err := json.Marshal(ask)
	if err != nil {
		return out, fmt.Errorf("encoding the request for the officers: %w", err)
	}

	a, err := s.Board.Propose(ctx, admin.Ask{Action: action, Parameters: j, Requester: web.Principal(c).VouchedProposer(), Vouched: true})
	if err != nil {
		return out, err
	}
	c.Response().Header().Set("Location", s.site.Base+"/api/v1/certificate-requests/"+url.PathEscape(a.ID))
	return requestOf(a), nil
}

// certificateRequest handles GET /api/v1/certificate-requests/{id}, for the requester.
func (s *Issuance) certificateRequest(c web.Context) error {
	a, err := s.Board.Show(c.Request().Context(), web.Param(c, "id", ""))
	if err != nil {
		return err
	}
	actions := []string{admin.IssueCertificate, admin.SignSubordinate, admin.RevokeMany}
	own := slices.Contains([]string{web.Principal(c).Proposer(), web.Principal(c).VouchedProposer()}, a.Asked.Requester)
	if !slices.Contains(actions, a.Asked.Action) || !own {
		return problem.New(problem.NotFound, "you have no request %s", problem.Quote(a.ID)).At("", "id")
	}
	return web.WriteJSON(c, http.StatusOK, requestOf(a))
}
