// Package officers serves the routes of the roster and of enrolment links.
package officers

import (
	"context"
	"encoding/hex"
	"net/http"
	"time"

	"chancery/admin"
	"chancery/admin/adminapi"
	"chancery/admin/quorum"
	"chancery/api/rbac"
	"chancery/internal/refusal"
	"chancery/web"
	"chancery/web/problem"
)

// Face holds what these routes need.
type Face struct {
	Board      Board
	Enrolments Enrolments

	site web.Site
}

// Routes implements [web.Face].
func (s *Face) Routes(site web.Site) []web.Route {
	s.site = site
	return []web.Route{
		web.Get("/api/v1/officers", rbac.ReadOfficers, s.officers),
		web.Post("/api/v1/enrolments", rbac.ManageOfficers, s.invite),
		web.Get("/api/v1/enrolments/{id}", rbac.ReadOfficers, s.enrolmentByID),
		web.Post("/api/v1/enrolments/{id}/withdraw", rbac.ManageOfficers, s.withdrawEnrolment),
	}
}

// Board is where officers decide. Access to a route decides nothing: only their signatures count.
type Board interface {
	// Rosters returns all rosters up to the one in force.
	Rosters(ctx context.Context) (admin.History, error)
}

// Enrolments are the links with which officers create passkeys.
type Enrolments interface {
	// Open makes a link; its secret is shown only now.
	Open(
		ctx context.Context, name string, roles []rbac.Assignment, by string, lifetime time.Duration,
	) (secret string, e admin.Enrolment, err error)
	List(ctx context.Context) ([]admin.Enrolment, error)
	Named(ctx context.Context, id string) (admin.Enrolment, error)
	Withdraw(ctx context.Context, id, by string) error
	// Parameters returns those of quorum.ChangeRoster for an enrolment that is done; one that is used is refused with
	// admin.Closed.
	Parameters(ctx context.Context, e admin.Enrolment) ([]byte, error)
}

func enrolmentOf(e admin.Enrolment) adminapi.Enrolment {
	return adminapi.Enrolment{
		ID:       e.ID,
		Name:     e.Name,
		Roles:    web.RoleTexts(e.Roles),
		By:       e.By,
		Created:  e.Created,
		Expires:  e.Expires,
		Passkeys: len(e.Passkeys),
		State:    e.State,
	}
}

// officers handles GET /api/v1/officers.
func (s *Face) officers(c web.Context) error {
	ctx := c.Request().Context()
	h, err := s.Board.Rosters(ctx)
	if err != nil {
		return err
	}

	r := h.Current()
	digest := r.Digest()
	out := adminapi.OfficerList{Version: r.Version, RosterDigest: hex.EncodeToString(digest[:]), Roster: r, Enrolments: []adminapi.Enrolment{}}
	if n := len(h.Changes); n > 0 {
		out.Entry = h.Changes[n-1].Leaf
	}

	wanted, _ := quorum.ParseHash(c.Request().URL.Query().Get("earlier"))
	if earlier, known := h.WithDigest(wanted); known && h.Tenure().Includes(wanted) {
		out.Earlier = &earlier
	}

	all, err := s.Enrolments.List(ctx)
	if err != nil {
		return err
	}

	for _, e := range all {
		out.Enrolments = append(out.Enrolments, enrolmentOf(e))
	}

	return web.WriteJSON(c, http.StatusOK, out)
}

// invite handles POST /api/v1/enrolments.
func (s *Face) invite(c web.Context) error {
	var body adminapi.InviteRequest
	if err := web.ReadJSON(c, &body); err != nil {
		return err
	}
	if body.Lifetime < 0 || body.Lifetime > web.MaxSeconds {
		return problem.New(problem.BadProposal, "lifetime is in seconds, at most %d", int64(admin.MaxEnrolment/time.Second)).
			At("/lifetime", "")
	}

	roles, err := web.ReadRoles(body.Roles)
	if err != nil {
		return err
	}

	ctx, cancel := web.Detach(c)
	defer cancel()

	secret, e, err := s.Enrolments.Open(ctx, body.Name, roles, web.Principal(c).Requester(), time.Duration(body.Lifetime)*time.Second)
	if err != nil {
		return err
	}

	out := enrolmentOf(e)
	out.Link = s.enrolmentLink(secret)
	return web.WriteJSON(c, http.StatusCreated, out)
}

// enrolmentLink puts the secret after the #, which browsers keep to themselves (RFC 9110 §7.1), so that it appears in no log.
func (s *Face) enrolmentLink(secret string) string {
	base := s.site.Base
	if s.site.Dev { // on http://localhost passkeys work without a trusted root
		base = s.site.HTTPBase
	}
	return base + "/console/enrol#" + secret
}

// enrolmentByID handles GET /api/v1/enrolments/{id}.
func (s *Face) enrolmentByID(c web.Context) error {
	e, err := s.Enrolments.Named(c.Request().Context(), web.Param(c, "id", ""))
	if err != nil {
		return err
	}

	out := enrolmentOf(e)
	if e.State == admin.EnrolmentDone {
		if out.Parameters, err = s.Enrolments.Parameters(c.Request().Context(), e); err != nil && !refusal.Is(err, refusal.Closed) {
			return err
		}
	}

	return web.WriteJSON(c, http.StatusOK, out)
}

// withdrawEnrolment handles POST /api/v1/enrolments/{id}/withdraw.
func (s *Face) withdrawEnrolment(c web.Context) error {
	ctx, cancel := web.Detach(c)
	defer cancel()

	id := web.Param(c, "id", "")
	if err := s.Enrolments.Withdraw(ctx, id, web.Principal(c).Requester()); err != nil {
		return err
	}

	e, err := s.Enrolments.Named(ctx, id)
	if err != nil {
		return err
	}

	return web.WriteJSON(c, http.StatusOK, enrolmentOf(e))
}
