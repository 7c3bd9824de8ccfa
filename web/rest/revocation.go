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
	"chancery/ca/revocation"
	"chancery/internal/refusal"
	"chancery/ops/ra"
	"chancery/web"
	"chancery/web/problem"
)

func (s *CertificateHandlers) revocationRoutes() []web.Route {
	return []web.Route{
		web.Custom(api.RevokeCertificate.Operation, s.revoke),
		web.Custom(api.ReleaseCertificate.Operation, s.release),
		web.CustomResponse(api.RevokeCertificates, s.revokeMany),
		web.Action(api.PreviewRevocation, s.coverage),
		web.Action(api.PreviewCompromise, s.preview),
	}
}

// revoke handles [api.RevokeCertificate]. A second revocation answers with the first revocation's date and reason, so that a client may
// repeat a request whose response it lost.
func (s *CertificateHandlers) revoke(c web.Context) error {
	var body api.RevokeRequest
	if err := s.readBody(c, &body); err != nil {
		return err
	}
	why, err := readRevocation(body.Reason, body.Comment, revocation.Extent{Only: body.Only, SameKey: body.SameKey}, body.Since)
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
			Others  int           `json:"others_revoked,omitzero"`
			Also    []api.Summary `json:"also_revoked,omitempty"`
			Delayed []string      `json:"unpublished,omitempty"`
		}{others, len(revoked.Also), firstCovered(revoked.Also), revoked.Delayed})
	}
	if cert, err = s.RA.Find(ctx, web.Principal(c), cert.HexSerial()); err != nil {
		return withOutcome(fmt.Errorf("reading certificate after its revocation: %w", err), others, false)
	}

	return web.WriteJSON(c, http.StatusOK, api.RevokeResult{
		CertificateDetail: certificateOf(cert), SameKey: others, Already: revoked.Already,
		Others: len(revoked.Also), Also: firstCovered(revoked.Also), Unpublished: revoked.Delayed,
	})
}

func firstCovered(all []*ca.Certificate) []api.Summary {
	return summariesOf(all[:min(len(all), api.MaxCovered)])
}

// readBody reads the body of a request about the certificate in the path. If the path alone shows that the caller may not revoke the
// certificate, that refusal comes before any complaint about the body.
func (s *CertificateHandlers) readBody(c web.Context, body any) error {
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

func (s *CertificateHandlers) release(c web.Context) error {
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
	also, err := s.RA.Release(ctx, web.Caller(c), cert, body.Reason)
	if err != nil {
		return err
	}

	if cert, err = s.RA.Find(ctx, web.Principal(c), cert.HexSerial()); err != nil {
		return fmt.Errorf("reading certificate after its release: %w", err)
	}
	return web.WriteJSON(c, http.StatusOK, api.ReleaseResult{
		CertificateDetail: certificateOf(cert), Also: summariesOf(also), Unpublished: s.RA.Revoker.Delays(append(also, cert)),
	})
}

// readBulk checks the members of a request about many certificates.
func readBulk(c web.Context, body api.BulkRequest) (why ra.Revocation, err error) {
	if body.Key != "" { // the service checks this too, but the refusal comes before any complaint about the other members
		if err := ra.MayRevokeKeys(web.Principal(c)); err != nil {
			return why, err
		}
	}

	extent := revocation.Extent{Only: body.Only, SameKey: body.SameKey}
	if body.Escaped {
		why, err = readEscaped(body, extent)
	} else {
		why, err = readRevocation(body.Reason, body.Comment, extent, body.Since)
	}
	if err != nil {
		return why, err
	}

	searches := strings.TrimSpace(body.Query) != ""
	if !exactlyOne(len(body.Serials) > 0, body.Key != "", searches, body.Escaped) || len(body.Serials) > web.MaxSerials {
		return why, problem.New(problem.BadParameter, "give one of serials, 1 to %d, key, query and escaped", web.MaxSerials).
			At("/serials", "")
	}
	if searches && !why.Since.IsZero() {
		return why, problem.New(problem.BadParameter, "since is for keys that you name: give serials or key, not query").At("/since", "")
	}
	return why, nil
}

func readEscaped(body api.BulkRequest, extent revocation.Extent) (ra.Revocation, error) {
	if body.Reason != "" || body.Since != nil || extent != (revocation.Extent{}) {
		return ra.Revocation{}, problem.New(problem.BadParameter,
			"escaped completes earlier revocations as they were made; leave out reason, since, only and same_key").At("/escaped", "")
	}
	return ra.Revocation{Comment: body.Comment}, web.CheckReason("comment", body.Comment)
}

// coverage handles [api.PreviewRevocation], which changes nothing.
func (s *CertificateHandlers) coverage(_ context.Context, c web.Context, body api.BulkRequest) (api.Coverage, error) {
	why, err := readBulk(c, body)
	if err != nil {
		return api.Coverage{}, err
	}

	ctx, stop := web.UntilHangUp(c)
	defer stop()

	var found ra.Coverage
	switch {
	case body.Escaped:
		found, err = s.RA.Escaped(ctx, web.Principal(c))
	case body.Key != "":
		found, err = s.RA.CoverKey(ctx, web.Principal(c), body.Key, why)
	case len(body.Serials) > 0:
		found, err = s.RA.CoverSerials(ctx, web.Principal(c), body.Serials, why)
	default:
		found, err = s.coverFound(ctx, c, body.Query, why)
	}
	if err != nil {
		return api.Coverage{}, err
	}

	out := api.Coverage{Total: len(found.Certificates) + found.Hidden, Certificates: []api.Summary{}}
	out.Matches = found.Matches
	out.Newest = summariesOf(found.Newest)
	out.Certificates = append(out.Certificates, firstCovered(found.Certificates)...)
	return out, nil
}

func (s *CertificateHandlers) coverFound(ctx context.Context, c web.Context, query string, why ra.Revocation) (ra.Coverage, error) {
	selection, err := s.RA.Select(ctx, web.Caller(c), searchOf(query, why))
	if err != nil {
		return ra.Coverage{}, err
	}
	return selection.Cover(ctx, why.Reason)
}

func searchOf(query string, why ra.Revocation) ra.Search {
	return ra.Search{Text: strings.TrimSpace(query), At: time.Now(), Limit: maxSelected, Extent: why.Extent, Comment: why.Comment}
}

// revokeMany handles [api.RevokeCertificates]. It is safe to repeat.
func (s *CertificateHandlers) revokeMany(ctx context.Context, c web.Context, body api.BulkRequest) error {
	why, err := readBulk(c, body)
	if err != nil {
		return err
	}

	var outcome ra.BulkOutcome
	switch {
	case body.Escaped:
		outcome, err = s.RA.RevokeEscaped(ctx, web.Caller(c), why.Comment)
	case body.Key != "":
		outcome, err = s.RA.RevokeKey(ctx, web.Caller(c), body.Key, why)
	case len(body.Serials) > 0:
		outcome, err = s.RA.RevokeSerials(ctx, web.Caller(c), body.Serials, why)
	default:
		outcome, err = s.revokeFound(ctx, c, body.Query, why)
	}
	if err != nil {
		return withOutcome(err, summariesOf(outcome.SameKey), false)
	}
	if outcome.Request != nil {
		return accepted(c, s.site, requestOf(outcome.Request))
	}

	out := api.BulkResult{
		Revoked: outcome.Revoked, OtherKinds: outcome.OtherKinds, Already: outcome.Already,
		Unpublished: slices.Concat(outcome.Unpublished, outcome.Delayed),
		Failed:      []api.BulkFailure{}, SameKey: summariesOf(outcome.SameKey), Also: firstCovered(outcome.Also),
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
func (s *CertificateHandlers) revokeFound(ctx context.Context, c web.Context, query string, why ra.Revocation) (ra.BulkOutcome, error) {
	searching, stop := web.UntilHangUp(c)
	defer stop()

	selection, err := s.RA.Select(searching, web.Caller(c), searchOf(query, why))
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
func readRevocation(name, comment string, extent revocation.Extent, since *time.Time) (ra.Revocation, error) {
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
	if extent.SameKey && reason != ca.KeyCompromise {
		return ra.Revocation{}, problem.New(problem.BadParameter, "same_key requires the reason keyCompromise").At("/same_key", "")
	}

	date, err := readSince(since, reason)
	return ra.Revocation{Reason: reason, Comment: comment, Extent: extent, Since: date}, err
}
