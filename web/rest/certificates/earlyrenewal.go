package certificates

import (
	"context"
	"net/http"
	"strings"
	"time"

	"chancery/api"
	"chancery/api/rbac"
	"chancery/ca"
	"chancery/ca/certsearch"
	"chancery/ca/renewal"
	"chancery/web"
	"chancery/web/problem"
)

// EarlyRenewal tells ACME clients to renew ahead of time.
type EarlyRenewal struct {
	Registry  Registry
	Inventory Inventory
	Office    Office
}

// Routes implements [web.Face].
func (s *EarlyRenewal) Routes(web.Site) []web.Route {
	return []web.Route{
		web.Post("/api/v1/renewals", rbac.RevokeCertificates, s.renewEarly).EvenIfOff(), // it is a step of every rotation of a CA
	}
}

// renewEarly handles POST /api/v1/renewals: it tells ACME clients to renew earlier than usual (RFC 9773 §4.2). It is safe to
// repeat.
func (s *EarlyRenewal) renewEarly(c web.Context) error {
	var body api.RenewalsRequest
	if err := web.ReadJSON(c, &body); err != nil {
		return err
	}
	body.Query = strings.TrimSpace(body.Query) // otherwise a blank query next to serials would match everything

	given := 0
	for _, there := range []bool{len(body.Serials) > 0, body.Query != "", body.Issuer != ""} {
		if there {
			given++
		}
	}

	if given != 1 || len(body.Serials) > web.MaxSerials {
		return problem.New(problem.BadParameter, "give one of serials, 1 to %d, query and issuer", web.MaxSerials).At("/serials", "")
	}

	ctx, cancel := web.DetachSlow(c)
	defer cancel()

	var next func(context.Context) ([]string, error)
	var err error
	switch {
	case body.Issuer != "":
		if err = web.Require(c, rbac.RevokeCertificates, rbac.Resource{Issuer: body.Issuer}); err == nil {
			_, err = s.Registry.IssuerCertificate(body.Issuer)
		}
	case body.Query != "":
		next, err = s.renewFound(c, body.Query)
	default:
		next, err = s.renewNamed(ctx, c, body.Serials)
	}
	if err != nil {
		return err
	}

	if body.Waves != 0 && body.Issuer == "" {
		return problem.New(problem.BadParameter, "waves apply to all certificates of an issuer; leave it out, or name the issuer").
			At("/waves", "")
	}

	n, err := s.Office.RenewEarly(ctx, renewal.Window{Start: body.Start, End: body.End, Why: body.Explanation, Waves: body.Waves},
		web.Requester(c), body.Issuer, next)
	if err != nil {
		return err
	}

	out := api.RenewalsResult{}
	if next != nil {
		out.Certificates = &n
	}

	return web.WriteJSON(c, http.StatusOK, out)
}

// renewNamed yields the serials of a request, all of which must exist.
func (s *EarlyRenewal) renewNamed(ctx context.Context, c web.Context, serials []string) (func(context.Context) ([]string, error), error) {
	var found []string
	for _, serial := range serials {
		f, err := findReadable(ctx, c, s.Inventory, serial)
		if err == nil {
			err = web.Require(c, rbac.RevokeCertificates, resourceOf(f))
		}
		if err != nil {
			return nil, err
		}
		found = append(found, f.Serial)
	}

	return func(context.Context) ([]string, error) {
		out := found
		found = nil
		return out, nil
	}, nil
}

// renewFound yields the serials of what a search finds, page by page: those that someone still uses, and that the caller may
// have renewed.
func (s *EarlyRenewal) renewFound(c web.Context, query string) (func(context.Context) ([]string, error), error) {
	q := ca.Query{At: time.Now(), Within: ca.Readable(web.Principal(c)), Limit: web.MaxLimit}
	var err error
	if q.Terms, err = certsearch.Parse(query, q.At); err != nil {
		return nil, err
	}

	over := false
	return func(ctx context.Context) (out []string, err error) {
		for len(out) == 0 && !over {
			page, err := s.Inventory.Certificates(ctx, q)
			if err != nil {
				return nil, err
			}

			for _, f := range page.Certificates {
				if f.Revoked == nil && f.NotAfter.After(q.At) && web.Principal(c).May(rbac.RevokeCertificates, resourceOf(f)) {
					out = append(out, f.Serial)
				}
			}

			q.Before, over = page.Next, page.Next == 0
		}
		return out, nil
	}, nil
}
