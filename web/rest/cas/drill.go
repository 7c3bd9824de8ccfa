package cas

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"net/http"
	"strconv"

	"chancery/api"
	"chancery/api/rbac"
	"chancery/ops/cas"
	"chancery/web"
	"chancery/web/problem"
)

// issuerNamed returns the issuer of the path, if the caller may do that with it.
func (s *Face) issuerNamed(c web.Context, may rbac.Permission) (string, error) {
	name := web.Param(c, "name", "")
	if err := web.Require(c, may, rbac.Resource{Issuer: name}); err != nil {
		return "", err
	}
	_, err := s.Registry.IssuerCertificate(name)
	return name, err
}

// replacement handles GET /api/v1/issuers/{name}/replacement.
func (s *Face) replacement(c web.Context) error {
	name, err := s.issuerNamed(c, rbac.ReadCertificates)
	if err != nil {
		return err
	}
	r, err := s.Drills.Replacement(c.Request().Context(), name)
	if err != nil {
		return err
	}

	out := api.Replacement{
		Issuer:    name,
		Successor: r.Successor,
		Left:      r.Left,
		Replaced:  r.Replaced,
		Steps:     []api.ReplacementStep{},
		Reports:   append([]uint64{}, r.Reports...),
	}
	if w := r.Window; !w.End.IsZero() {
		out.Window = &api.RenewalWindow{Start: w.Start.UTC(), End: w.End.UTC(), Waves: max(1, w.Waves), Explanation: w.Why}
	}

	for _, step := range r.Steps {
		out.Steps = append(out.Steps, api.ReplacementStep{What: step.What, State: step.State})
	}

	return web.WriteJSON(c, http.StatusOK, out)
}

// drill handles POST /api/v1/issuers/{name}/reports: it signs nothing, and may take minutes.
func (s *Face) drill(c web.Context) error {
	name, err := s.issuerNamed(c, rbac.RevokeCertificates)
	if err != nil {
		return err
	}

	var body api.DrillRequest
	if err := web.ReadJSON(c, &body); err != nil {
		return err
	}

	ctx, cancel := web.UntilHangUp(c)
	defer cancel()

	r, err := s.Drills.Drill(ctx,
		cas.DrillRequest{Issuer: name, By: web.Requester(c), Reason: body.Reason, Client: web.ClientAddress(c)})
	if err != nil {
		return err
	}

	sum := sha256.Sum256(r.Body)
	url := fmt.Sprintf("%s/api/v1/reports/%d", s.site.Base, r.Entry)
	c.Response().Header().Set("Location", url)
	return web.WriteJSON(c, http.StatusCreated, api.DrillResult{
		Entry:  r.Entry,
		SHA256: hex.EncodeToString(sum[:]),
		Report: url,
		Proof:  fmt.Sprintf("%s/ledger/bundle/%d", s.site.Base, r.Entry),
	})
}

// report handles GET /api/v1/reports/{entry}: the bytes whose hash the ledger has.
func (s *Face) report(c web.Context) error {
	entry, err := strconv.ParseUint(web.Param(c, "entry", ""), 10, 62)
	if err != nil {
		return problem.New(problem.BadParameter, "the path must give the number of a report's audit log entry").At("", "entry")
	}

	r, err := s.Archive.Report(c.Request().Context(), entry)
	if err != nil {
		return err
	}
	if err := web.Require(c, rbac.ReadCertificates, rbac.Resource{Issuer: r.Issuer}); err != nil {
		return err
	}

	c.Response().Header().Set("Content-Disposition", fmt.Sprintf(`attachment; filename="report-%d.json"`, entry))
	c.Response().Header().Set("Cache-Control", "no-store")
	return c.Blob(http.StatusOK, "application/json", r.Body)
}
