package ca

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"

	"chancery/audit"
	"chancery/internal/refusal"
)

// Archive keeps documents whose digest is in the audit log: drill reports, and lists of certificates to revoke.
type Archive struct {
	cfg *Config
}

// PutReport commits with the entry that has its hash.
type PutReport struct {
	Issuer string
	Body   []byte
}

// RowChange marks the type as audit.RowChange; dbstore applies it.
func (PutReport) RowChange() {}

// ReportRecord is a stored report.
type ReportRecord struct {
	Entry  uint64 // of the audit log
	Issuer string // empty if the document is a list of certificates to revoke
	Body   []byte // JSON, exactly the bytes whose hash the audit log has
}

// Keep stores a document, with an entry that has its hash and the fields f. issuer names the issuer that a report is about, and
// is "" for a list of certificates. client is the address of the requester, or "".
func (arc *Archive) Keep(ctx context.Context, issuer string, f audit.Fields, body []byte, client string) (*ReportRecord, error) {
	f.Hash(audit.TagArtefact, sha256.Sum256(body))
	entry := audit.Event(audit.OpReport, f)
	entry.Private = []audit.Private{{Tag: audit.TagAddress, Value: client}}

	at, err := arc.cfg.Ledger.Append(ctx, entry, PutReport{Issuer: issuer, Body: body})
	if err != nil {
		return nil, fmt.Errorf("recording the report: %w", err)
	}
	return &ReportRecord{Entry: at.Index, Issuer: issuer, Body: body}, nil
}

// Report finds the document that an audit log entry records, or refuses with [refusal.NotFound].
func (arc *Archive) Report(ctx context.Context, entry uint64) (*ReportRecord, error) {
	r, err := arc.cfg.Storage.Issuers.Report(ctx, entry)
	if errors.Is(err, audit.ErrNotFound) {
		return nil, refusal.New(refusal.NotFound, "entry", "entry %d of the audit log does not record a report", entry)
	}
	if err != nil {
		return nil, fmt.Errorf("reading the report of entry %d: %w", entry, err)
	}

	// The document is an ordinary row, which could have been edited. It is trusted only if the audit log has its digest.
	leaf, err := arc.cfg.Ledger.Leaf(ctx, entry)
	if err != nil {
		return nil, fmt.Errorf("reading the entry of the report: %w", err)
	}
	if sum, ok := leaf.Hash(audit.TagArtefact); !ok || sum != sha256.Sum256(r.Body) {
		return nil, fmt.Errorf("the report of entry %d does not match the hash in the audit log", entry)
	}

	return r, nil
}

// Reports lists the entries with reports on an issuer, newest first.
func (arc *Archive) Reports(ctx context.Context, issuer string, limit int) ([]uint64, error) {
	return arc.cfg.Storage.Issuers.Reports(ctx, issuer, limit)
}
