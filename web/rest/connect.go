package rest

import (
	"cmp"
	"context"

	"chancery/feature/connect"
	"chancery/ops/opsapi"
	"chancery/ops/setup"
	"chancery/web"
)

func (s *ApprovalHandlers) connectionRoutes() []web.Route {
	return []web.Route{
		web.Action(opsapi.PlanConnection, s.planConnection),
		web.Query(opsapi.ShowConnection, s.showConnection),
	}
}

// planConnection handles [opsapi.PlanConnection]. It stores nothing.
func (s *ApprovalHandlers) planConnection(ctx context.Context, c web.Context, options connect.Options) (connect.Parameters, error) {
	return s.Connections.Plan(ctx, web.Principal(c).Requester(), options)
}

// showConnection handles [opsapi.ShowConnection], for the requester.
func (s *ApprovalHandlers) showConnection(ctx context.Context, c web.Context) (none opsapi.Connection, _ error) {
	values, err := web.ReadQuery(c, "token_file", "first_request")
	if err != nil {
		return none, err
	}
	a, err := s.Approvals.Show(ctx, c.Param("id"))
	if err != nil {
		return none, err
	}
	asked, err := setup.Read(s.Features.Templates(), a, web.Principal(c).Requester())
	if err != nil {
		return none, err
	}

	out := opsapi.Connection{Snippets: []connect.Snippet{}}
	if asked.Template.Lines != nil {
		credential := connect.Credential{File: cmp.Or(values.Get("token_file"), asked.Name+".token")}
		out.Snippets = s.Features.Templates().Lines(s.ConnectSite, asked.Options, credential)
	}
	withSecret, err := s.Connections.Collect(ctx, s.ConnectSite, asked.Parameters, asked.Result)
	if err != nil {
		return none, err
	}
	if withSecret != nil {
		out.Snippets = withSecret
	}

	if values.Get("first_request") == "true" {
		if out.FirstRequest, err = s.Connections.Arrival(ctx, asked); err != nil {
			return none, err
		}
	}

	c.Response().Header().Set("Cache-Control", "no-store")
	return out, nil
}
