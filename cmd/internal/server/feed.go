package server

import (
	"context"

	"chancery/audit/archive"
	"chancery/web/rest/ledger"
)

// feed returns the routes from which chancery-verify watch gets what the entries only name by their hashes.
func (s *openCA) feed() *ledger.Feed {
	return &ledger.Feed{Records: s.recordsOfEntries, Authorities: s.authoritiesOfLedger}
}

func (s *openCA) recordsOfEntries(ctx context.Context, from, to uint64) (ledger.Records, error) {
	span, err := s.db.History().Span(ctx, from, to)
	if err != nil {
		return ledger.Records{}, err
	}

	return ledger.Records{
		Certificates: asRecords(span.Certificates),
		Evidence:     asRecords(span.Evidence),
		Checkpoints:  span.Checkpoints,
	}, nil
}

func asRecords(all []archive.Indexed) (records []ledger.Record) {
	for _, one := range all {
		records = append(records, ledger.Record{Entry: one.Index, Value: one.Value})
	}
	return records
}

func (s *openCA) authoritiesOfLedger(ctx context.Context) (ledger.Authorities, error) {
	rosters, err := s.db.People().Rosters(ctx)
	if err != nil {
		return ledger.Authorities{}, err
	}
	issuers, err := s.db.CA().Issuers(ctx)
	if err != nil {
		return ledger.Authorities{}, err
	}

	all := ledger.Authorities{Rosters: rosters}
	for _, i := range issuers {
		all.Issuers = append(all.Issuers, i.DER)
	}
	return all, nil
}
