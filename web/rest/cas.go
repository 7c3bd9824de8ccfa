package rest

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"net/http"
	"slices"
	"time"

	"chancery/api"
	"chancery/ca"
	"chancery/ca/adopt"
	"chancery/ca/certpath"
	"chancery/ca/certprofile"
	"chancery/ca/revocation"
	"chancery/internal/certfile"
	"chancery/internal/dn"
	"chancery/internal/serial"
	"chancery/ops/algorithms"
	"chancery/ops/ra"
	"chancery/web"
	"chancery/web/problem"
)

// CAHandlers has the routes for CAs, their replacement, and the algorithms in use.
type CAHandlers struct {
	RA         *ra.Service
	Registry   Registry
	Algorithms *algorithms.Service

	site web.Site
}

// Routes implements [web.Handlers].
func (s *CAHandlers) Routes(site web.Site) []web.Route {
	s.site = site
	return slices.Concat(s.earlyRenewalRoutes(), s.caRoutes(), s.algorithmRoutes())
}

func (s *CAHandlers) caRoutes() []web.Route {
	return []web.Route{
		web.Query(api.ListIssuers, s.issuers),
		web.Query(api.ShowReplacement, s.replacement),
		web.Custom(api.RunDrill.Operation, s.drill),
		web.Custom(api.ShowReport.Operation, s.report),
		web.Custom(api.ImportCertificates.Operation, s.importCertificates),
		web.Custom(api.ImportCRL.Operation, s.importCRL),
	}
}

func (s *CAHandlers) issuers(ctx context.Context, c web.Context) (none api.IssuerList, _ error) {
	found, err := s.RA.Issuers(ctx, web.Principal(c))
	if err != nil {
		return none, err
	}

	out := api.IssuerList{Issuers: []api.Issuer{}}
	for _, i := range found {
		cert, err := certfile.Parse(i.DER)
		if err != nil {
			return none, fmt.Errorf("reading the certificate of issuer %s: %w", i.Name, err)
		}

		sum := sha256.Sum256(i.DER)
		one := api.Issuer{
			Name:        i.Name,
			Parent:      i.Parent,
			Key:         i.Key,
			Subject:     cert.Subject.String(),
			Serial:      hex.EncodeToString(cert.SerialNumber.Bytes()),
			SHA256:      hex.EncodeToString(sum[:]),
			NotBefore:   cert.NotBefore.UTC(),
			NotAfter:    cert.NotAfter.UTC(),
			ChainEnds:   i.Ends.UTC(),
			Entry:       i.Entry,
			Default:     i.Default,
			Revoked:     i.Revoked,
			Halted:      i.Halted,
			Lost:        i.Lost,
			Closed:      i.Closed,
			LastEnds:    i.LastEnds,
			Profile:     i.Profile,
			Successor:   i.Successor,
			Last:        i.Last,
			Unusable:    i.Unusable,
			OCSPKey:     i.OCSP,
			Certificate: web.PEMText(i.DER),
			Cross:       []api.CrossCertificate{},
		}

		one.ExternalParent = i.ExternalParent
		one.ExternalChain = string(certfile.PEM(i.Above...))

		for _, below := range i.Subordinates {
			one.Subordinates = append(one.Subordinates, subordinateOf(below))
		}

		for _, x := range i.Cross {
			by := x.By
			if by == "" { // an external CA
				cert, err := certfile.Parse(x.DER)
				if err != nil {
					return none, fmt.Errorf("reading a certificate of issuer %s: %w", i.Name, err)
				}
				by = cert.Issuer.String()
			}
			if bytes.Equal(x.DER, i.DER) { // the cross-certificate is further up
				by = x.Root()
			}
			one.Cross = append(one.Cross, api.CrossCertificate{By: by, Certificate: web.PEMText(x.DER)})
		}

		out.Issuers = append(out.Issuers, one)
	}

	return out, nil
}

func subordinateOf(s ca.Subordinate) api.Subordinate {
	permit, deny := certprofile.WithoutImplied(certpath.Rules(s.Cert))
	return api.Subordinate{
		Name:        s.Name,
		Subject:     dn.Text(s.Cert.RawSubject),
		Serial:      s.Serial(),
		NotBefore:   s.Cert.NotBefore.UTC(),
		NotAfter:    s.Cert.NotAfter.UTC(),
		PathLen:     s.Cert.MaxPathLen,
		Permit:      permit,
		Deny:        deny,
		Revoked:     s.Revoked != nil,
		Renewed:     s.Renewed,
		Certificate: web.PEMText(s.Cert.Raw),
	}
}

// importCertificates handles [api.ImportCertificates]. It is safe to repeat.
func (s *CAHandlers) importCertificates(c web.Context) error {
	issuer, err := s.RA.ManageIssuer(web.Caller(c), c.Param("name"))
	if err != nil {
		return err
	}

	body, err := web.Body(c, api.ImportCertificates)
	if err != nil {
		return err
	}

	source, err := hex.DecodeString(body.Source)
	if err != nil || len(source) != 32 {
		return problem.New(problem.BadParameter,
			"source_sha256 must be the SHA-256 of the file that lists the certificates, 64 hex digits").
			At("/source_sha256", "")
	}
	if n := len(body.Certificates); n == 0 || n > web.MaxSerials {
		return problem.New(problem.BadParameter, "give 1 to %d certificates", web.MaxSerials).At("/certificates", "")
	}

	r := adopt.ImportRequest{Evidence: [32]byte(source), DryRun: body.DryRun}
	for i, f := range body.Certificates {
		one := ca.ForeignCertificate{DER: f.Certificate}
		if n, err := serial.Parse(f.Serial); err == nil {
			one.Serial = n.Octets
		} else if f.Serial != "" || len(f.Certificate) == 0 {
			return problem.New(problem.BadParameter, "%s", err).At(fmt.Sprintf("/certificates/%d/serial", i), "")
		}

		if f.NotAfter != nil {
			one.NotAfter = f.NotAfter.UTC().Truncate(time.Second)
		}
		if f.RevokedAt != nil {
			one.Revoked = &ca.Revocation{Reason: ca.Reason(f.Reason), At: f.RevokedAt.UTC().Truncate(time.Second)}
		}
		r.Certificates = append(r.Certificates, one)
	}

	ctx, cancel := web.DetachSlow(c)
	defer cancel()

	res, err := issuer.ImportCertificates(ctx, r)
	if err != nil {
		return err
	}

	out := api.ForeignResult{Kept: res.Kept, Revoked: res.Revoked, Already: res.Already, Refused: []api.ForeignRefusal{}}
	for _, f := range res.Refused {
		out.Refused = append(out.Refused, api.ForeignRefusal{Place: f.Place, Detail: problem.For(f.Why).Detail})
	}

	return web.WriteJSON(c, http.StatusOK, out)
}

// importCRL handles [api.ImportCRL]. It is safe to repeat.
func (s *CAHandlers) importCRL(c web.Context) error {
	issuer, err := s.RA.ManageIssuer(web.Caller(c), c.Param("name"))
	if err != nil {
		return err
	}

	body, err := web.Body(c, api.ImportCRL)
	if err != nil {
		return err
	}

	ctx, cancel := web.DetachSlow(c)
	defer cancel()

	res, err := issuer.ImportCRL(ctx, revocation.CRLRequest{DER: body.CRL, DryRun: body.DryRun})
	if err != nil {
		return err
	}

	return web.WriteJSON(c, http.StatusOK, api.ImportedCRL(res))
}
