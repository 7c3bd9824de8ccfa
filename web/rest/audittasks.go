package rest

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

// AuditTasks is an [audittask.Queue].
type AuditTasks interface {
	Start(requester string, order api.AuditOrder) (api.AuditTask, error)
	Task(requester, id string) (api.AuditTask, error)
	File(requester, id string) (api.AuditTask, io.ReadSeeker, error)
	Discard(requester, id string) error
}

func (s *AuditLogHandlers) auditTaskRoutes() []web.Route {
	return []web.Route{
		web.Action(api.StartAuditTask, s.startAuditTask),
		web.Query(api.ShowAuditTask, s.showAuditTask),
		web.Custom(api.DownloadAuditTask.Operation, s.downloadAuditTask),
		web.Command(api.DiscardAuditTask, s.discardAuditTask),
	}
}

func (s *AuditLogHandlers) startAuditTask(_ context.Context, c web.Context, order api.AuditOrder) (api.AuditTask, error) {
	task, err := s.AuditTasks.Start(web.Requester(c), order)
	if err != nil {
		return api.AuditTask{}, auditTaskProblem(err)
	}
	return task, nil
}

func (s *AuditLogHandlers) showAuditTask(_ context.Context, c web.Context) (api.AuditTask, error) {
	task, err := s.AuditTasks.Task(web.Requester(c), c.Param("id"))
	if err != nil {
		return api.AuditTask{}, auditTaskProblem(err)
	}
	return task, nil
}

// downloadAuditTask handles [api.DownloadAuditTask]. A client whose download was interrupted can ask for the rest as a range.
func (s *AuditLogHandlers) downloadAuditTask(c web.Context) error {
	task, file, err := s.AuditTasks.File(web.Requester(c), c.Param("id"))
	if err != nil {
		return auditTaskProblem(err)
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

func (s *AuditLogHandlers) discardAuditTask(_ context.Context, c web.Context, _ api.Empty) error {
	if err := s.AuditTasks.Discard(web.Requester(c), c.Param("id")); err != nil {
		return auditTaskProblem(err)
	}
	return nil
}

func auditTaskProblem(err error) error {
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
