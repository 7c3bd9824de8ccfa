package settings

import (
	"net/http"

	"chancery/api"
	"chancery/web"
	"chancery/web/problem"
)

// testNotice handles POST /api/v1/notices/{target}/test.
func (s *Face) testNotice(c web.Context) error {
	var body struct{}
	if err := web.ReadJSON(c, &body); err != nil {
		return err
	}

	ctx, cancel := web.DetachSlow(c)
	defer cancel()

	known, err := s.TestNotice(ctx, web.Param(c, "target", ""))
	switch {
	case !known:
		return problem.New(problem.NotFound, "the configuration has no such notification target; see notices.targets")
	case err != nil:
		return web.WriteJSON(c, http.StatusOK, api.Delivery{Problem: err.Error()})
	}

	return web.WriteJSON(c, http.StatusOK, api.Delivery{Delivered: true})
}
