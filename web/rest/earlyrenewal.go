package rest

import (
	"context"
	"strings"
	"time"

	"chancery/api"
	"chancery/ca/renewal"
	"chancery/feature"
	"chancery/ops/ra"
	"chancery/web"
	"chancery/web/problem"
)

func (s *CAHandlers) earlyRenewalRoutes() []web.Route {
	return []web.Route{
		web.Action(api.RenewEarly, s.renewEarly).Of(feature.ACME).EvenIfOff(), // it is a step of every rotation of a CA
	}
}

// renewEarly handles [api.RenewEarly]: it tells ACME clients to renew earlier than usual (RFC 9773 §4.2). It is safe to
// repeat.
func (s *CAHandlers) renewEarly(ctx context.Context, c web.Context, body api.RenewalsRequest) (api.RenewalsResult, error) {
	body.Query = strings.TrimSpace(body.Query) // otherwise a blank query next to serials would match everything

	if !exactlyOne(len(body.Serials) > 0, body.Query != "", body.Issuer != "") || len(body.Serials) > web.MaxSerials {
		return api.RenewalsResult{}, problem.New(problem.BadParameter, "give one of serials, 1 to %d, query and issuer", web.MaxSerials).
			At("/serials", "")
	}

	window := renewal.Window{Start: body.Start, End: body.End, Why: body.Explanation, Waves: body.Waves}
	if body.Issuer != "" {
		issuer, err := s.manageIssuer(c, body.Issuer)
		if err != nil {
			return api.RenewalsResult{}, err
		}
		if err := issuer.RenewEarly(ctx, window); err != nil {
			return api.RenewalsResult{}, err
		}
		return api.RenewalsResult{}, nil
	}

	var certificates *ra.Renewable
	var err error
	if body.Query != "" {
		certificates, err = s.RA.RenewableBySearch(web.Principal(c), body.Query, time.Now())
	} else {
		certificates, err = s.RA.RenewableBySerial(ctx, web.Principal(c), body.Serials)
	}
	if err != nil {
		return api.RenewalsResult{}, err
	}

	if body.Waves != 0 {
		return api.RenewalsResult{}, problem.New(problem.BadParameter,
			"waves apply to all certificates of an issuer; leave it out, or name the issuer").
			At("/waves", "")
	}

	n, err := certificates.RenewEarly(ctx, window)
	if err != nil {
		return api.RenewalsResult{}, err
	}
	return api.RenewalsResult{Certificates: &n}, nil
}
