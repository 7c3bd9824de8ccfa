package ledger

import (
	"errors"
	"net/http"
	"strings"

	"chancery/api"
	"chancery/audit"
	"chancery/audit/archive"
	"chancery/web"
	"chancery/web/problem"
)

// maxErase bounds value and reason in bytes.
const maxErase = 1024

// erase handles POST /api/v1/ledger/erase. The entries stay, with the commitments in them.
func (s *Face) erase(c web.Context) error {
	var body api.EraseRequest
	if err := web.ReadJSON(c, &body); err != nil {
		return err
	}

	switch {
	case (body.Entry != nil) == (body.Value != ""):
		return problem.New(problem.BadParameter,
			"send either entry (the index of one entry) or value (the value to erase from all entries)").
			At("/entry", "")
	case len(body.Value) > maxErase:
		return problem.New(problem.BadParameter, "value has %d bytes, at most %d are allowed", len(body.Value), maxErase).At("/value", "")
	case body.Reason == "" || len(body.Reason) > maxErase:
		return problem.New(problem.BadParameter,
			"reason must say why, in 1 to %d bytes; it is recorded in the audit log permanently, so do not repeat what is to be erased",
			maxErase).
			At("/reason", "")
	case body.Value != "" && strings.Contains(strings.ToLower(body.Reason), strings.ToLower(body.Value)):
		return problem.New(problem.BadParameter, "reason repeats what is to be erased, and it is recorded in the audit log permanently").
			At("/reason", "")
	}

	which := audit.OpeningsOf(body.Value)
	if body.Entry != nil {
		which = audit.EntryOpenings(*body.Entry)
	}

	ctx, cancel := web.DetachSlow(c)
	defer cancel()

	n, err := s.Erase(ctx, which, body.Reason, web.Requester(c), web.ClientAddress(c))
	if errors.Is(err, archive.ErrUnreadable) { // the general answer would hide that much was erased, and what is left
		return problem.New(problem.Unavailable, "%v; erase again when it can be read", err)
	}
	if err != nil {
		return err
	}
	if n == 0 {
		return problem.New(problem.NotFound, "no entry holds such a personal value, or it was already erased")
	}

	return web.WriteJSON(c, http.StatusOK, api.Erased{Erased: n})
}
