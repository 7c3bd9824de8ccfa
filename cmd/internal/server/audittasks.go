package server

import (
	"context"
	"encoding/json"
	"io"

	"chancery/api"
	"chancery/audit/integrity"
	"chancery/audit/witness"
	"chancery/cmd/internal/database"
	"chancery/cmd/internal/export"
	"chancery/cmd/internal/selfcheck"
	"chancery/dbstore/tables"
	"chancery/ops/audittask"
)

func (s *servingCA) newAuditTasks() *audittask.Queue {
	export.RemoveLeftovers()
	return audittask.New(s.doAuditTask, s.log)
}

// doAuditTask implements [audittask.Work] with the code of the commands that do the same on a server. Like them it opens a snapshot
// of its own, so it takes no connection from issuance.
func (s *servingCA) doAuditTask(ctx context.Context, order api.AuditOrder, w io.Writer, p audittask.Progress) (api.AuditResult, error) {
	result, err := s.readLog(ctx, order, w, p)
	if integrity.IsViolation(err) {
		return api.AuditResult{}, audittask.Violation{Err: err}
	}
	return result, err
}

func (s *servingCA) readLog(ctx context.Context, order api.AuditOrder, w io.Writer, p audittask.Progress) (api.AuditResult, error) {
	snapshot := func(ctx context.Context) (*tables.Store, error) {
		return database.OpenServerSnapshot(ctx, s.cfg, s.network)
	}
	if order.Kind == api.AuditVerify {
		p("verifying", 0, 0)
		return verifySelf(ctx, selfcheck.Node{Config: s.cfg, Name: s.cfg.PublicURL, Open: snapshot})
	}

	// Lines carry no checkpoint, so they need not wait for its cosignatures.
	var witnesses []*witness.Key
	if order.Kind == api.AuditEvidence || order.Kind == api.AuditExport {
		witnesses = s.auditLog.Cosigned.Keys
	}

	e, err := export.Open(ctx, snapshot, witnesses, p)
	if err != nil {
		return api.AuditResult{}, err
	}
	defer e.Close()

	return e.WriteOrder(ctx, order, w)
}

func verifySelf(ctx context.Context, node selfcheck.Node) (api.AuditResult, error) {
	report, err := node.Verify(ctx)
	if err != nil {
		return api.AuditResult{}, err
	}

	text, err := json.Marshal(report)
	if err != nil {
		return api.AuditResult{}, err
	}
	return api.AuditResult{Verification: text}, nil
}
