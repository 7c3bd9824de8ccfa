// Package auditlog serves the audit log to the API and the console: searches, checkpoints, proofs, and the records that a verifier needs.
package auditlog

import (
	"context"

	"chancery/admin"
	"chancery/audit"
	"chancery/audit/archive"
	"chancery/audit/witness"
	"chancery/ca"
	"chancery/hsmstore"
)

// Service reads the audit log, and erases personal data from it.
type Service struct {
	Ledger      *audit.Ledger
	Checkpoints *audit.Checkpointer
	Cosigned    witness.Notes
	Search      audit.FindStorage
	Inventory   *ca.Inventory
	Users       admin.UserListSource
	Issuers     interface {
		Issuers(ctx context.Context) ([]ca.IssuerRecord, error)
	}
	Cluster interface {
		Keys(ctx context.Context) ([]hsmstore.KeyRecord, error)
	}
	History interface {
		Span(ctx context.Context, from, to uint64) (archive.Span, error)
	}
}

// Checkpoint returns the note of the newest checkpoint, with the cosignatures that it has so far. Errors: audit.ErrNotFound.
func (s *Service) Checkpoint(ctx context.Context) (string, error) {
	newest, err := s.Checkpoints.Newest(ctx)
	if err != nil {
		return "", err
	}

	best, err := s.Cosigned.Best(ctx, newest.Size)
	if err != nil {
		return "", err
	}
	if best.Size != newest.Size {
		return newest.Note, nil
	}
	return best.Note, nil
}

// CosignedProof is [audit.Checkpointer.ProofText] in a cosigned checkpoint, if one covers the entry.
func (s *Service) CosignedProof(ctx context.Context, index uint64) ([]byte, error) {
	best, err := s.Cosigned.Best(ctx, index+1)
	if err != nil {
		return nil, err
	}
	if best.Cosignatures == 0 {
		return s.Checkpoints.ProofText(ctx, index)
	}
	return s.Checkpoints.ProofIn(ctx, best.Note, index)
}

// Tile returns w hashes from n·256 on, in the tree of the newest checkpoint (C2SP tlog-tiles). Errors: audit.ErrNotFound.
func (s *Service) Tile(ctx context.Context, level int, n, w uint64) ([]byte, error) {
	return s.Checkpoints.PublishedTile(ctx, level, n, w)
}

// Entries is like Tile, for entries.
func (s *Service) Entries(ctx context.Context, n, w uint64) ([]byte, error) {
	return s.Checkpoints.PublishedEntries(ctx, n, w)
}

// Erase erases the personal values of one entry, or of all entries that hold a value.
func (s *Service) Erase(ctx context.Context, which audit.Selection, reason, requester, client string) (erased int, err error) {
	return s.Ledger.Erase(ctx, which, reason, requester, client)
}
