package rest

import (
	"context"
	"errors"
	"net/http"

	"chancery/ops/algorithms"
	"chancery/ops/opsapi"
	"chancery/web"
	"chancery/web/problem"
)

func (s *CAHandlers) algorithmRoutes() []web.Route {
	return []web.Route{
		web.Query(opsapi.ShowAlgorithms, s.showAlgorithms),
		web.Custom(opsapi.ShowCBOM.Operation, s.cbom),
	}
}

func (s *CAHandlers) showAlgorithms(_ context.Context, c web.Context) (*algorithms.Report, error) {
	return s.algorithmReport(c)
}

func (s *CAHandlers) cbom(c web.Context) error {
	r, err := s.algorithmReport(c)
	if err != nil {
		return err
	}
	file, err := r.CBOM()
	if err != nil {
		return err
	}
	return c.Blob(http.StatusOK, algorithms.CBOMType, file)
}

func (s *CAHandlers) algorithmReport(c web.Context) (*algorithms.Report, error) {
	r, err := s.Algorithms.Report(c.Request().Context(), web.Principal(c))
	if errors.Is(err, algorithms.ErrCounting) {
		return nil, problem.New(problem.Busy, "%v", err)
	}
	return r, err
}
