// Package connect serves the routes around a request to connect a program: what a wish takes, and the lines to paste.
package connect

import (
	"cmp"
	"context"

	"chancery/admin"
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
		web.Action(opsapi.PlanConnection, s.plan),
		web.Query(opsapi.ShowConnection, s.lines),
	}
}

// plan handles [opsapi.PlanConnection]. It stores nothing.
func (s *Face) plan(ctx context.Context, c web.Context, wish connect.Wish) (connect.Parameters, error) {
	return s.Service.Plan(ctx, web.Principal(c).Requester(), wish)
}

// lines handles [opsapi.ShowConnection], for the requester.
func (s *Face) lines(ctx context.Context, c web.Context) (none opsapi.Connection, _ error) {
	values, err := web.ReadQuery(c, "token_file", "first_request")
	if err != nil {
		return none, err
	}
	a, err := s.Request(ctx, c.Param("id"))
	if err != nil {
		return none, err
	}
	asked, err := setup.Read(s.Offers, a, web.Principal(c).Requester())
	if err != nil {
		return none, err
	}

	out := opsapi.Connection{Recipes: []connect.Recipe{}}
	if asked.Offer.Lines != nil {
		credential := connect.Credential{File: cmp.Or(values.Get("token_file"), asked.Name+".token")}
		out.Recipes = s.Offers.Lines(s.Site, asked.Wish, credential)
	}
	withSecret, err := s.Service.Collect(ctx, s.Site, asked.Parameters, asked.Result)
	if err != nil {
		return none, err
	}
	if withSecret != nil {
		out.Recipes = withSecret
	}

	if values.Get("first_request") == "true" {
		if out.FirstRequest, err = s.Service.Arrival(ctx, asked); err != nil {
			return none, err
		}
	}

	c.Response().Header().Set("Cache-Control", "no-store")
	return out, nil
}
