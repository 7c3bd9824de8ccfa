package auditlog

import (
	"context"

	"chancery/admin"
	"chancery/audit/archive"
)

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

// Authorities are the CAs and the users whose signatures the audit log records.
type Authorities struct {
	Issuers   [][]byte      `json:"issuers,omitempty"` // their certificates
	UserLists admin.History `json:"rosters"`
}

// Records returns the records of the entries from..to-1.
func (s *Service) Records(ctx context.Context, from, to uint64) (Records, error) {
	span, err := s.History.Span(ctx, from, to)
	if err != nil {
		return Records{}, err
	}

	return Records{
		Certificates: asRecords(span.Certificates),
		Evidence:     asRecords(span.Evidence),
		Checkpoints:  span.Checkpoints,
	}, nil
}

func asRecords(all []archive.Indexed) (records []Record) {
	for _, one := range all {
		records = append(records, Record{Entry: one.Index, Value: one.Value})
	}
	return records
}

// Authorities returns the CAs and the users of all time.
func (s *Service) Authorities(ctx context.Context) (Authorities, error) {
	userLists, err := s.Users.UserLists(ctx)
	if err != nil {
		return Authorities{}, err
	}
	issuers, err := s.Issuers.Issuers(ctx)
	if err != nil {
		return Authorities{}, err
	}

	all := Authorities{UserLists: userLists}
	for _, i := range issuers {
		all.Issuers = append(all.Issuers, i.DER)
	}
	return all, nil
}
