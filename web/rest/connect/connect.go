// Package connect serves the routes around a request to connect a program: what a wish takes, and the lines to paste.
package connect

import (
	"cmp"
	"context"
	"net/http"

	"chancery/admin"
	"chancery/api/rbac"
	"chancery/feature/connect"
	"chancery/ops/opsapi"
	"chancery/ops/setup"
	"chancery/web"
)

// Face holds what these routes need.
type Face struct {
	Service setup.Planner
	Offers  connect.Offers
	Site    connect.Site
	Request func(ctx context.Context, id string) (*admin.Approval, error)
}

// Routes implements [web.Face].
func (s *Face) Routes(web.Site) []web.Route {
	return []web.Route{
		web.Post("/api/v1/connections/plan", rbac.Propose, s.plan),
		web.Get("/api/v1/connections/{id}", rbac.Propose, s.lines),
	}
}

// plan handles POST /api/v1/connections/plan. It stores nothing.
func (s *Face) plan(c web.Context) error {
	var wish connect.Wish
	if err := web.ReadPolicyJSON(c, &wish); err != nil {
		return err
	}
	p, err := s.Service.Plan(c.Request().Context(), web.Principal(c).Requester(), wish)
	if err != nil {
		return err
	}
	return web.WriteJSON(c, http.StatusOK, p)
}

// lines handles GET /api/v1/connections/{id}, for the requester.
func (s *Face) lines(c web.Context) error {
	values, err := web.ReadQuery(c, "token_file", "first_request")
	if err != nil {
		return err
	}
	a, err := s.Request(c.Request().Context(), web.Param(c, "id", ""))
	if err != nil {
		return err
	}
	asked, err := setup.Read(s.Offers, a, web.Principal(c).Requester())
	if err != nil {
		return err
	}

	out := opsapi.Connection{Recipes: []connect.Recipe{}}
	if asked.Offer.Lines != nil {
		credential := connect.Credential{File: cmp.Or(values.Get("token_file"), asked.Name+".token")}
		out.Recipes = s.Offers.Lines(s.Site, asked.Wish, credential)
	}
	withSecret, err := s.Service.Collect(c.Request().Context(), s.Site, asked.Parameters, asked.Result)
	if err != nil {
		return err
	}
	if withSecret != nil {
		out.Recipes = withSecret
	}

	if values.Get("first_request") == "true" {
		if out.FirstRequest, err = s.Service.Arrival(c.Request().Context(), asked); err != nil {
			return err
		}
	}

	c.Response().Header().Set("Cache-Control", "no-store")
	return web.WriteJSON(c, http.StatusOK, out)
}
