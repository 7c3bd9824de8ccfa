// Package audittasks serves the routes by which an auditor gets evidence, exports and verifications of the whole audit log.
package audittasks

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"chancery/api"
	"chancery/api/rbac"
	"chancery/ops/audittask"
	"chancery/web"
	"chancery/web/problem"
)

// Face holds what these routes need.
type Face struct {
	Tasks Tasks
}

// Tasks is an [audittask.Queue].
type Tasks interface {
	Start(requester string, order api.AuditOrder) (api.AuditTask, error)
	Task(requester, id string) (api.AuditTask, error)
	File(requester, id string) (api.AuditTask, io.ReadSeeker, error)
	Discard(requester, id string) error
}

// Routes implements [web.Face].
func (s *Face) Routes(web.Site) []web.Route {
	return []web.Route{
		web.Post("/api/v1/ledger/tasks", rbac.ReadLedger, s.start),
		web.Get("/api/v1/ledger/tasks/{id}", rbac.ReadLedger, s.show),
		web.Get("/api/v1/ledger/tasks/{id}/file", rbac.ReadLedger, s.download),
		web.Post("/api/v1/ledger/tasks/{id}/discard", rbac.ReadLedger, s.discard),
	}
}

// start handles POST /api/v1/ledger/tasks.
func (s *Face) start(c web.Context) error {
	var order api.AuditOrder
	if err := web.ReadJSON(c, &order); err != nil {
		return err
	}

	task, err := s.Tasks.Start(web.Requester(c), order)
	if err != nil {
		return problemOf(err)
	}
	return web.WriteJSON(c, http.StatusAccepted, task)
}

// show handles GET /api/v1/ledger/tasks/{id}.
func (s *Face) show(c web.Context) error {
	task, err := s.Tasks.Task(web.Requester(c), web.Param(c, "id", ""))
	if err != nil {
		return problemOf(err)
	}
	return web.WriteJSON(c, http.StatusOK, task)
}

// download handles GET /api/v1/ledger/tasks/{id}/file. A client whose download was interrupted can ask for the rest as a range.
func (s *Face) download(c web.Context) error {
	task, file, err := s.Tasks.File(web.Requester(c), web.Param(c, "id", ""))
	if err != nil {
		return problemOf(err)
	}

	_, cancel := web.UntilHangUp(c)
	defer cancel()

	header := c.Response().Header()
	header.Set("Content-Type", "application/octet-stream")
	header.Set("Content-Disposition", fmt.Sprintf("attachment; filename=%q", task.Order.FileName()))
	header.Set("Cache-Control", "no-store")
	http.ServeContent(c.Response(), c.Request(), "", time.Time{}, file)
	return nil
}

// discard handles POST /api/v1/ledger/tasks/{id}/discard.
func (s *Face) discard(c web.Context) error {
	var body struct{}
	if err := web.ReadJSON(c, &body); err != nil {
		return err
	}
	if err := s.Tasks.Discard(web.Requester(c), web.Param(c, "id", "")); err != nil {
		return problemOf(err)
	}
	return web.WriteJSON(c, http.StatusOK, struct{}{})
}

func problemOf(err error) error {
	if bad, ok := errors.AsType[*audittask.BadOrder](err); ok {
		return problem.New(problem.BadParameter, "%s", bad.Why).At("/"+bad.Member, "")
	}

	switch {
	case errors.Is(err, audittask.ErrUnknown):
		return problem.New(problem.NotFound, "%s", err)
	case errors.Is(err, audittask.ErrNoFile):
		return problem.New(problem.Conflict, "%s", err)
	case errors.Is(err, audittask.ErrFull):
		return problem.New(problem.Busy, "%s", err)
	}
	return err
}
