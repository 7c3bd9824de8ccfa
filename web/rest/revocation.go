package rest

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"chancery/api"
	"chancery/ca"
	"chancery/internal/refusal"
	"chancery/ops/ra"
	"chancery/web"
	"chancery/web/problem"
)

func (s *API) revocationRoutes() []web.Route {
	return []web.Route{
		web.Custom(api.RevokeCertificate.Operation, s.revoke),
		web.Custom(api.ReleaseCertificate.Operation, s.release),
		web.CustomResponse(api.RevokeCertificates, s.revokeMany),
		web.Action(api.PreviewCompromise, s.preview),
	}
}

// revoke handles [api.RevokeCertificate]. A second revocation answers with the first revocation's date and reason, so that a client may
// repeat a request whose response it lost.
func (s *API) revoke(c web.Context) error {
	var body api.RevokeRequest
	if err := s.readBody(c, &body); err != nil {
		return err
	}
	why, err := readRevocation(body.Reason, body.Comment, body.SameKey, body.Since)
	if err != nil {
		return err
	}

	ctx, cancel := web.Detach(c)
	defer cancel()

	cert, byFile, err := s.RA.Identify(ctx, web.Principal(c), c.Param("serial"), body.Certificate)
	if err != nil {
		return err
	}

	revoked, err := s.RA.Revoke(ctx, web.Caller(c), cert, why)
	others := summariesOf(revoked.StillValid)
	if err != nil {
		return withOutcome(err, others, revoked.Already)
	}

	// A certificate from before a restore gets the same response when the request is repeated, although its serial is known
	// by then.
	if cert.Predecessor && (byFile || body.Certificate != "" && !cert.Adopted) {
		return web.WriteJSON(c, http.StatusAccepted, struct {
			SameKey []api.Summary `json:"same_key,omitempty"`
		}{others})
	}
	if cert, err = s.RA.Find(ctx, web.Principal(c), cert.HexSerial()); err != nil {
		return withOutcome(fmt.Errorf("reading certificate after its revocation: %w", err), others, false)
	}

	result := api.RevokeResult{CertificateDetail: certificateOf(cert), SameKey: others, Already: revoked.Already, Others: revoked.Others}
	return web.WriteJSON(c, http.StatusOK, result)
}

// readBody reads the body of a request about the certificate in the path. If the path alone shows that the caller may not revoke the
// certificate, that refusal comes before any complaint about the body.
func (s *API) readBody(c web.Context, body any) error {
	if err := s.RA.PrecheckRevocation(c.Request().Context(), web.Principal(c), c.Param("serial")); err != nil {
		return err
	}
	return web.ReadJSON(c, body)
}

// withOutcome adds to the problem of a revocation what it has done nevertheless, and what stays valid with a compromised key.
func withOutcome(err error, sameKey []api.Summary, already bool) error {
	p := *problem.For(err)
	p.SameKey = sameKey
	p.Already = already
	return fmt.Errorf("%w: %w", &p, err) // the log and the readiness check need the cause
}

func (s *API) release(c web.Context) error {
	var body api.ReasonRequest
	if err := s.readBody(c, &body); err != nil {
		return err
	}
	if err := web.CheckReason("reason", body.Reason); err != nil {
		return err
	}

	ctx, cancel := web.Detach(c)
	defer cancel()

	cert, err := s.RA.FindToRevoke(ctx, web.Principal(c), c.Param("serial"))
	if err != nil {
		return err
	}
	if err := s.RA.Release(ctx, web.Caller(c), cert, body.Reason); err != nil {
		return err
	}

	if cert, err = s.RA.Find(ctx, web.Principal(c), cert.HexSerial()); err != nil {
		return fmt.Errorf("reading certificate after its release: %w", err)
	}
	return web.WriteJSON(c, http.StatusOK, certificateOf(cert))
}

// revokeMany handles [api.RevokeCertificates]. It is safe to repeat.
func (s *API) revokeMany(ctx context.Context, c web.Context, body api.BulkRequest) error {
	if body.Key != "" { // the service checks this too, but the refusal comes before any complaint about the other members
		if err := ra.MayRevokeKeys(web.Principal(c)); err != nil {
			return err
		}
	}

	why, err := readRevocation(body.Reason, body.Comment, body.SameKey, body.Since)
	if err != nil {
		return err
	}

	query := strings.TrimSpace(body.Query)
	if !exactlyOne(len(body.Serials) > 0, body.Key != "", query != "") || len(body.Serials) > web.MaxSerials {
		return problem.New(problem.BadParameter, "give one of serials, 1 to %d, key and query", web.MaxSerials).At("/serials", "")
	}

	var outcome ra.BulkOutcome
	switch {
	case query != "":
		outcome, err = s.revokeFound(ctx, c, query, why)
	case body.Key != "":
		outcome, err = s.RA.RevokeKey(ctx, web.Caller(c), body.Key, why)
	default:
		outcome, err = s.RA.RevokeSerials(ctx, web.Caller(c), body.Serials, why)
	}
	if err != nil {
		return withOutcome(err, summariesOf(outcome.SameKey), false)
	}
	if outcome.Request != nil {
		return accepted(c, s.site, requestOf(outcome.Request))
	}

	out := api.BulkResult{
		Revoked: outcome.Revoked, OtherKinds: outcome.OtherKinds, Already: outcome.Already, Unpublished: outcome.Unpublished,
		Failed: []api.BulkFailure{}, SameKey: summariesOf(outcome.SameKey),
	}
	for _, f := range outcome.Failed {
		p := problem.For(f.Err)
		out.Failed = append(out.Failed,
			api.BulkFailure{Serial: refusal.Clip(f.Serial), Type: problem.URL(s.site.Base, p.Slug), Detail: p.Detail})
	}
	return web.WriteJSON(c, http.StatusOK, out)
}

// maxSelected is how many certificates officers may be asked about at once.
const maxSelected = 200_000

// revokeFound revokes the results of a search. The search ends when the client hangs up; the revocation does not.
func (s *API) revokeFound(ctx context.Context, c web.Context, query string, why ra.Revocation) (ra.BulkOutcome, error) {
	if !why.Since.IsZero() {
		return ra.BulkOutcome{},
			problem.New(problem.BadParameter, "since is for keys that you name: give serials or key, not query").At("/since", "")
	}

	searching, stop := web.UntilHangUp(c)
	defer stop()

	search := ra.Search{Text: query, At: time.Now(), Limit: maxSelected, SameKey: why.SameKey, Comment: why.Comment}
	selection, err := s.RA.Select(searching, web.Caller(c), search)
	if err != nil {
		return ra.BulkOutcome{}, err
	}

	outcome, err := selection.Revoke(ctx, why.Reason)
	if errors.Is(err, ra.ErrMustSign) {
		err = problem.New(problem.NeedsOfficers,
			"revoking %d certificates needs the officers' approval; %v, so submit it at %s/console/certificates/revoke?q=%s",
			selection.Number, err, s.site.Base, url.QueryEscape(query)).At("/query", "")
	}
	return outcome, err
}

// reasons are the reasons that may be asked for by name. CA certificates, which have one more, are revoked by the officers.
var reasons = []ca.Reason{
	ca.Unspecified, ca.KeyCompromise, ca.AffiliationChanged, ca.Superseded, ca.CessationOfOperation, ca.CertificateHold,
	ca.PrivilegeWithdrawn,
}

// readRevocation reads the members that say why certificates are revoked.
func readRevocation(name, comment string, sameKey bool, since *time.Time) (ra.Revocation, error) {
	if err := web.CheckReason("comment", comment); err != nil {
		return ra.Revocation{}, err
	}

	var names []string
	for _, reason := range reasons {
		names = append(names, reason.String())
	}
	at := slices.Index(names, name)
	if at < 0 {
		return ra.Revocation{}, problem.New(problem.BadReason, "reason must be one of %s", strings.Join(names, ", ")).At("/reason", "")
	}

	reason := reasons[at]
	if sameKey && reason != ca.KeyCompromise {
		return ra.Revocation{}, problem.New(problem.BadParameter, "same_key requires the reason keyCompromise").At("/same_key", "")
	}

	date, err := readSince(since, reason)
	return ra.Revocation{Reason: reason, Comment: comment, SameKey: sameKey, Since: date}, err
}
