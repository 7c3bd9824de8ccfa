// Package audittasks serves the routes by which an auditor gets evidence, exports and verifications of the whole audit log.
package audittasks

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"chancery/api"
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
		web.Action(api.StartAuditTask, s.start),
		web.Query(api.ShowAuditTask, s.show),
		web.Custom(api.DownloadAuditTask.Operation, s.download),
		web.Command(api.DiscardAuditTask, s.discard),
	}
}

func (s *Face) start(_ context.Context, c web.Context, order api.AuditOrder) (api.AuditTask, error) {
	task, err := s.Tasks.Start(web.Requester(c), order)
	if err != nil {
		return api.AuditTask{}, problemOf(err)
	}
	return task, nil
}

func (s *Face) show(_ context.Context, c web.Context) (api.AuditTask, error) {
	task, err := s.Tasks.Task(web.Requester(c), c.Param("id"))
	if err != nil {
		return api.AuditTask{}, problemOf(err)
	}
	return task, nil
}

// download handles [api.DownloadAuditTask]. A client whose download was interrupted can ask for the rest as a range.
func (s *Face) download(c web.Context) error {
	task, file, err := s.Tasks.File(web.Requester(c), c.Param("id"))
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

func (s *Face) discard(_ context.Context, c web.Context, _ api.Empty) error {
	if err := s.Tasks.Discard(web.Requester(c), c.Param("id")); err != nil {
		return problemOf(err)
	}
	return nil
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
