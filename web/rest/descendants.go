package rest

import (
	"context"
	"time"

	"chancery/ops/descendants"
	"chancery/ops/opsapi"
	"chancery/web"
	"chancery/web/problem"
)

// Lineage finds what was created with a credential.
type Lineage interface {
	Find(ctx context.Context, credential string, since time.Time) (opsapi.Descendants, error)
}

func (s *AccessHandlers) lineageRoutes() []web.Route {
	return []web.Route{web.Query(opsapi.ListDescendants, s.listDescendants)}
}

func (s *AccessHandlers) listDescendants(_ context.Context, c web.Context) (none opsapi.Descendants, _ error) {
	query, err := web.ReadQuery(c, "of", "since")
	if err != nil {
		return none, err
	}
	if query.Get("of") == "" {
		return none, problem.New(problem.BadParameter, "name the credential in the parameter of, such as of=machine:NAME").At("", "of")
	}
	var since time.Time
	if query.Has("since") {
		if since, err = time.Parse(time.RFC3339, query.Get("since")); err != nil {
			return none, problem.New(problem.BadParameter, "since must be a time such as 2027-01-31T08:00:00Z").At("", "since")
		}
	}

	ctx, cancel := web.UntilHangUp(c)
	defer cancel()
	found, err := s.Lineage.Find(ctx, query.Get("of"), since)
	if err != nil {
		return none, err
	}
	return descendants.VisibleTo(web.Principal(c), found), nil
}
