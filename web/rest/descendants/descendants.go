// Package descendants serves the search for all that descends from a credential.
package descendants

import (
	"context"
	"slices"
	"time"

	"chancery/api/rbac"
	"chancery/feature/tracing"
	"chancery/ops/opsapi"
	"chancery/web"
	"chancery/web/problem"
)

// Face holds what the route needs.
type Face struct {
	Find func(ctx context.Context, credential string, since time.Time) (opsapi.Descendants, error)
}

// Routes implements [web.Face]. A role that is limited to some certificates would get an incomplete answer, and so gets none.
func (s *Face) Routes(web.Site) []web.Route {
	return []web.Route{web.Query(opsapi.ListDescendants, s.list)}
}

func (s *Face) list(ctx context.Context, c web.Context) (none opsapi.Descendants, _ error) {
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
	found, err := s.Find(ctx, query.Get("of"), since)
	if err != nil {
		return none, err
	}

	if !web.Principal(c).May(rbac.ReadMachines, rbac.Resource{}) {
		isAccount := func(d tracing.Descendant) bool { return d.Kind == tracing.ServiceAccountKind }
		all := len(found.Descendants) + len(found.Untraced)
		found.Descendants = slices.DeleteFunc(found.Descendants, isAccount)
		found.Untraced = slices.DeleteFunc(found.Untraced, isAccount)
		found.HiddenAccounts = all - len(found.Descendants) - len(found.Untraced)
	}
	return found, nil
}
