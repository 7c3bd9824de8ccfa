package signing

import (
	"context"
	"encoding/json/v2"
	"errors"
	"io"
	"maps"
	"mime"
	"mime/multipart"
	"net/http"
	"slices"
	"strings"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/signing"
	"chancery/signing/release"
	"chancery/signing/signapi"
	"chancery/web"
	"chancery/web/bodies"
	"chancery/web/problem"
)

// Releases has lists of files approved; *signing.Releases implements it.
type Releases interface {
	Ask(ctx context.Context, o signing.ReleaseOrder) (*admin.Approval, error)
	Open(ctx context.Context, id string, by signing.Order) (*signing.Release, error)
	Files(ctx context.Context, a *admin.Approval) (admin.ReleaseParameters, *release.List, error)
	Mismatches(ctx context.Context, a *admin.Approval) ([]admin.Mismatch, error)
	RecordMismatches(ctx context.Context, a *admin.Approval, approver string, result release.Result) error
}

func (s *Signing) askForRelease(ctx context.Context, c web.Context, body signapi.ReleaseRequest) (none signapi.Pending, _ error) {
	o, err := s.order(c, signing.Order{Key: body.Key}.WithTimestamp(body.Timestamp))
	if err != nil {
		return none, err
	}
	if err := web.RequireRequester(c); err != nil {
		return none, err
	}

	a, err := s.Releases.Ask(ctx, signing.ReleaseOrder{
		Order:     o,
		List:      &release.List{Recipe: body.Recipe, Files: body.Files},
		Reason:    body.Reason,
		Proposer:  web.Principal(c).VouchedProposer(),
		Continues: body.Continues,
	})
	if err != nil {
		return none, s.refusedToSign(c, o, err)
	}

	c.Response().Header().Set("Location", s.site.Base+signapi.ShowRequest.For(a.ID).Path)
	return pendingOf(a), nil
}

func pendingOf(a *admin.Approval) signapi.Pending {
	p := signapi.Pending{
		ID: a.ID, State: string(a.State), Expires: a.Asked.Expires, Reason: a.Reason, Obsolete: a.Obsolete.String(),
		Release: a.Asked.Action == admin.SignRelease,
	}

	// The reason of a rejection is meant for the requester.
	if a.State == admin.Rejected && p.Reason == "" {
		reasons := slices.DeleteFunc(slices.Sorted(maps.Values(a.Objections)), func(reason string) bool { return reason == "" })
		p.Reason = strings.Join(reasons, "; ")
	}
	return p
}

// findRelease reads the request in the path, if the caller may see it.
func (s *Signing) findRelease(c web.Context) (*admin.Approval, error) {
	a, err := s.Approvals.Show(c.Request().Context(), c.Param("id"))
	if err != nil {
		return nil, err
	}
	if !web.Principal(c).MayReview(a) {
		return nil, admin.ErrNoRequest
	}
	return a, nil
}

// releaseList handles [signapi.ShowRelease]: the files of a request, for those who decide it.
func (s *Signing) releaseList(ctx context.Context, c web.Context) (*release.List, error) {
	a, err := s.findRelease(c)
	if err != nil {
		return nil, err
	}

	_, list, err := s.Releases.Files(ctx, a)
	if err != nil {
		return nil, err
	}
	return list, nil
}

func (s *Signing) listMismatches(ctx context.Context, c web.Context) (signapi.MismatchList, error) {
	a, err := s.findRelease(c)
	if err != nil {
		return signapi.MismatchList{}, err
	}

	found, err := s.Releases.Mismatches(ctx, a)
	if err != nil {
		return signapi.MismatchList{}, err
	}
	var list signapi.MismatchList
	for _, m := range found {
		list.Mismatches = append(list.Mismatches, signapi.Mismatch(m))
	}
	return list, nil
}

// reportMismatches handles [signapi.ReportMismatches]: the result of a comparison on the approver's machine.
func (s *Signing) reportMismatches(ctx context.Context, c web.Context, result release.Result) (none signapi.MismatchList, _ error) {
	a, err := s.findRelease(c)
	if err != nil {
		return none, err
	}

	// The console knows an approver by name. Any other caller keeps its kind, so it cannot withdraw that user's report.
	approver := strings.TrimPrefix(web.Principal(c).Requester(), quorum.OfficerRequester(""))
	if err := s.Releases.RecordMismatches(ctx, a, approver, result); err != nil {
		return none, err
	}
	return s.listMismatches(ctx, c)
}

// inRelease adds the approved release with this ID to an order; "" names none.
func (s *Signing) inRelease(ctx context.Context, o signing.Order, id string) (signing.Order, error) {
	if id == "" {
		return o, nil
	}

	var err error
	o.Release, err = s.Releases.Open(ctx, id, o)
	return o, err
}

// checkUpload handles [signapi.CheckFile]: a form with what the requester says about a file, and then that file.
func (s *Signing) checkUpload(c web.Context) error {
	query, err := web.ReadQuery(c, "key")
	if err != nil {
		return err
	}
	o, err := s.order(c, signing.Order{Key: query.Get("key")})
	if err != nil {
		return err
	}

	kind, parameters, err := mime.ParseMediaType(c.Request().Header.Get("Content-Type"))
	if err != nil || kind != "multipart/form-data" {
		return problem.New(problem.UnsupportedMediaType, "the body must be multipart/form-data, with the parts request and file").
			At("", "Content-Type")
	}

	body := web.OpenLongBody(c, release.MaxList)
	form := multipart.NewReader(body, parameters["boundary"])
	request, err := readCheckRequest(form)
	if err != nil {
		return err
	}
	o = o.WithTimestamp(request.Timestamp)

	ctx, cancel := web.DetachSlow(c)
	defer cancel()

	if o, err = s.inRelease(ctx, o, request.Release); err != nil {
		return err
	}
	file, err := nextPart(form, "file")
	if err != nil {
		return err
	}

	order := signing.CheckOrder{Order: o, Recipe: request.Recipe, File: request.File}
	if err := s.Signer.CheckUpload(ctx, order, signing.Upload{Body: body.Part(file), Size: -1}); err != nil {
		return s.refusedToSign(c, o, err)
	}
	return c.NoContent(http.StatusNoContent)
}

func readCheckRequest(form *multipart.Reader) (request signapi.CheckRequest, err error) {
	part, err := nextPart(form, "request")
	if err != nil {
		return request, err
	}

	text, err := io.ReadAll(part)
	if err != nil {
		return request, brokenForm(err)
	}
	if err := json.Unmarshal(text, &request, json.RejectUnknownMembers(true)); err != nil {
		return request, web.ExplainJSON(err, &request)
	}
	return request, nil
}

// nextPart returns the next part of a form, which must have this name.
func nextPart(form *multipart.Reader, name string) (io.Reader, error) {
	part, err := form.NextRawPart()
	if err != nil {
		return nil, brokenForm(err)
	}
	if part.FormName() != name {
		return nil, problem.New(problem.MalformedRequest, "the form must have the parts request and file, in this order").At("", name)
	}
	return part, nil
}

// brokenForm explains why a form could not be read.
func brokenForm(err error) error {
	if bodies.Refused(err) {
		return err
	}
	if long, ok := errors.AsType[*http.MaxBytesError](err); ok {
		return problem.New(problem.TooLarge, "the form has more than %d bytes besides its file", long.Limit)
	}
	return problem.New(problem.MalformedRequest, "the body is not a complete form: multipart/form-data (RFC 7578)")
}
