package rest

import (
	"net/http"
	"net/url"
	"strconv"

	"chancery/api"
	"chancery/web"
	"chancery/web/problem"
)

// maxSpan is the largest number of entries whose records one request gets.
const maxSpan = 1024

// feedRoutes serve what an export has beside the entries, so that a verifier can follow the audit log piece by piece. The verifier
// trusts none of it without the hashes in the entries.
func (s *AuditLogHandlers) feedRoutes() []web.Route {
	return []web.Route{
		web.Custom(api.LedgerRecords.Operation, s.records),
		web.Custom(api.LedgerAuthorities.Operation, s.authorities),
	}
}

func (s *AuditLogHandlers) records(c web.Context) error {
	asked, err := web.ReadQuery(c, "from", "to")
	if err != nil {
		return err
	}
	from, err := indexIn(asked, "from")
	if err != nil {
		return err
	}
	to, err := indexIn(asked, "to")
	if err != nil {
		return err
	}
	if to <= from || to-from > maxSpan {
		return problem.New(problem.BadParameter, "to must be 1 to %d above from", maxSpan).At("", "to")
	}

	records, err := s.AuditLog.Records(c.Request().Context(), from, to)
	if err != nil {
		return err
	}
	return web.WriteJSON(c, http.StatusOK, records)
}

func indexIn(query url.Values, name string) (uint64, error) {
	index, err := strconv.ParseUint(query.Get(name), 10, 63)
	if err != nil {
		return 0, problem.New(problem.BadParameter, "%s must be the index of an entry", name).At("", name)
	}
	return index, nil
}

func (s *AuditLogHandlers) authorities(c web.Context) error {
	all, err := s.AuditLog.Authorities(c.Request().Context())
	if err != nil {
		return err
	}
	return web.WriteJSON(c, http.StatusOK, all)
}
