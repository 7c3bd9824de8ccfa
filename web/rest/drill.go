package rest

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"net/http"
	"strconv"

	"chancery/api"
	"chancery/ops/ra"
	"chancery/web"
	"chancery/web/problem"
)

// manageIssuer returns the caller's permission on an issuer, which must exist.
func (s *CAHandlers) manageIssuer(c web.Context, name string) (*ra.IssuerManager, error) {
	issuer, err := s.RA.ManageIssuer(web.Caller(c), name)
	if err != nil {
		return nil, err
	}
	if _, err := s.Registry.IssuerCertificate(name); err != nil {
		return nil, err
	}
	return issuer, nil
}

func (s *CAHandlers) replacement(ctx context.Context, c web.Context) (api.Replacement, error) {
	name := c.Param("name")
	r, err := s.RA.Replacement(ctx, web.Principal(c), name)
	if err != nil {
		return api.Replacement{}, err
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
		out.Steps = append(out.Steps, api.ReplacementStep{What: step.What.String(), State: step.State})
	}

	return out, nil
}

// drill handles [api.RunDrill]: it signs nothing, and may take minutes.
func (s *CAHandlers) drill(c web.Context) error {
	issuer, err := s.manageIssuer(c, c.Param("name"))
	if err != nil {
		return err
	}

	body, err := web.Body(c, api.RunDrill)
	if err != nil {
		return err
	}

	ctx, cancel := web.UntilHangUp(c)
	defer cancel()

	r, err := issuer.Drill(ctx, body.Reason)
	if err != nil {
		return err
	}

	sum := sha256.Sum256(r.Body)
	entry := strconv.FormatUint(r.Entry, 10)
	url := s.site.Base + api.ShowReport.For(entry).Path
	c.Response().Header().Set("Location", url)
	return web.WriteJSON(c, http.StatusCreated, api.DrillResult{
		Entry:  r.Entry,
		SHA256: hex.EncodeToString(sum[:]),
		Report: url,
		Proof:  s.site.Base + api.BundleEntry.For(entry).Path,
	})
}

// report handles [api.ShowReport]: the bytes whose hash the audit log has.
func (s *CAHandlers) report(c web.Context) error {
	entry, err := strconv.ParseUint(c.Param("entry"), 10, 62)
	if err != nil {
		return problem.New(problem.BadParameter, "the path must give the number of a report's audit log entry").At("", "entry")
	}

	r, err := s.RA.Report(c.Request().Context(), web.Principal(c), entry)
	if err != nil {
		return err
	}

	c.Response().Header().Set("Content-Disposition", fmt.Sprintf(`attachment; filename="report-%d.json"`, entry))
	c.Response().Header().Set("Cache-Control", "no-store")
	return c.Blob(http.StatusOK, "application/json", r.Body)
}
