package ledger

import (
	"context"
	"net/http"
	"net/url"
	"strconv"

	"chancery/admin"
	"chancery/api"
	"chancery/web"
	"chancery/web/problem"
)

// maxSpan is the largest number of entries whose records one request gets.
const maxSpan = 1024

// Feed serves what an export has beside the entries, so that a verifier can follow the ledger piece by piece. The verifier believes none
// of it without the hashes in the entries.
type Feed struct {
	// Records returns those of the entries from..to-1.
	Records     func(ctx context.Context, from, to uint64) (Records, error)
	Authorities func(ctx context.Context) (Authorities, error)
}

// Records accompany some consecutive entries.
type Records struct {
	Certificates []Record `json:"certificates,omitempty"`
	Evidence     []Record `json:"evidence,omitempty"`
	Checkpoints  []string `json:"checkpoints,omitempty"`
}

// Record is the certificate of a done entry, or the evidence of an intent.
type Record struct {
	Entry uint64 `json:"entry"`
	Value []byte `json:"value"`
}

// Authorities are the CAs and the people whose signatures the ledger records.
type Authorities struct {
	Issuers [][]byte      `json:"issuers,omitempty"` // their certificates
	Rosters admin.History `json:"rosters"`
}

// Routes implements [web.Face].
func (s *Feed) Routes(web.Site) []web.Route {
	return []web.Route{
		web.Custom(api.LedgerRecords.Operation, s.records),
		web.Custom(api.LedgerAuthorities.Operation, s.authorities),
	}
}

func (s *Feed) records(c web.Context) error {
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

	records, err := s.Records(c.Request().Context(), from, to)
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

func (s *Feed) authorities(c web.Context) error {
	all, err := s.Authorities(c.Request().Context())
	if err != nil {
		return err
	}
	return web.WriteJSON(c, http.StatusOK, all)
}
