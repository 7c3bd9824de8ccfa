package settings

import (
	"context"

	"chancery/api"
	"chancery/web"
	"chancery/web/problem"
)

func (s *Face) testNotice(ctx context.Context, c web.Context, _ api.Empty) (api.Delivery, error) {
	known, err := s.TestNotice(ctx, c.Param("target"))
	switch {
	case !known:
		return api.Delivery{}, problem.New(problem.NotFound, "the configuration has no such notification target; see notices.targets")
	case err != nil:
		return api.Delivery{Problem: err.Error()}, nil
	}

	return api.Delivery{Delivered: true}, nil
}
