package rest

import (
	"context"
	"errors"
	"strings"

	"chancery/api"
	"chancery/audit"
	"chancery/audit/archive"
	"chancery/web"
	"chancery/web/problem"
)

// maxErase bounds value and reason in bytes.
const maxErase = 1024

// erase handles [api.ErasePersonalData]. The entries stay, with the commitments in them.
func (s *AuditLogHandlers) erase(ctx context.Context, c web.Context, body api.EraseRequest) (none api.Erased, _ error) {
	switch {
	case (body.Entry != nil) == (body.Value != ""):
		return none, problem.New(problem.BadParameter,
			"send either entry (the index of one entry) or value (the value to erase from all entries)").
			At("/entry", "")
	case len(body.Value) > maxErase:
		return none, problem.New(problem.BadParameter, "value has %d bytes, at most %d are allowed", len(body.Value), maxErase).
			At("/value", "")
	case body.Reason == "" || len(body.Reason) > maxErase:
		return none, problem.New(problem.BadParameter,
			"reason must say why, in 1 to %d bytes; it is recorded in the audit log permanently, so do not repeat what is to be erased",
			maxErase).
			At("/reason", "")
	case body.Value != "" && strings.Contains(strings.ToLower(body.Reason), strings.ToLower(body.Value)):
		return none, problem.New(problem.BadParameter,
			"reason repeats what is to be erased, and it is recorded in the audit log permanently").
			At("/reason", "")
	}

	which := audit.OpeningsOf(body.Value)
	if body.Entry != nil {
		which = audit.EntryOpenings(*body.Entry)
	}

	n, err := s.AuditLog.Erase(ctx, which, body.Reason, web.Requester(c), web.ClientAddress(c))
	if errors.Is(err, archive.ErrUnreadable) { // the general answer would hide that much was erased, and what is left
		return none, problem.New(problem.Unavailable, "%v; erase again when it can be read", err)
	}
	if err != nil {
		return none, err
	}
	if n == 0 {
		return none, problem.New(problem.NotFound, "no entry holds such a personal value, or it was already erased")
	}

	return api.Erased{Erased: n}, nil
}
