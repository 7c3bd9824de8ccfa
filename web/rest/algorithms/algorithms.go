// Package status serves the report of which algorithms are in use.
package algorithms

import (
	"context"
	"errors"
	"net/http"

	"chancery/admin"
	"chancery/ops/algorithms"
	"chancery/ops/opsapi"
	"chancery/web"
	"chancery/web/problem"
)

// Face holds what these routes need.
type Face struct {
	Report func(context.Context, admin.Principal) (*algorithms.Report, error)
}

// Routes implements [web.Face].
func (s *Face) Routes(web.Site) []web.Route {
	return []web.Route{
		web.Query(opsapi.ShowAlgorithms, s.show),
		web.Custom(opsapi.ShowCBOM.Operation, s.cbom),
	}
}

func (s *Face) show(_ context.Context, c web.Context) (*algorithms.Report, error) {
	return s.report(c)
}

func (s *Face) cbom(c web.Context) error {
	r, err := s.report(c)
	if err != nil {
		return err
	}
	file, err := r.CBOM()
	if err != nil {
		return err
	}
	return c.Blob(http.StatusOK, algorithms.CBOMType, file)
}

func (s *Face) report(c web.Context) (*algorithms.Report, error) {
	r, err := s.Report(c.Request().Context(), web.Principal(c))
	if errors.Is(err, algorithms.ErrCounting) {
		return nil, problem.New(problem.Busy, "%v", err)
	}
	return r, err
}
