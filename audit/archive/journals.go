package archive

import (
	"context"
	"crypto/sha256"
	"fmt"

	"chancery/audit"
)

// The kinds of journals whose pieces are archived. A piece is named after its digest, so it needs no record.
const (
	IntentJournal = "intents"
	Anchor        = "anchor"
	WorkerJournal = "worker"
)

func pieceFile(ledger audit.LedgerID, kind string, digest [32]byte) file {
	return file{fmt.Sprintf("%x/journals/%s/%x", ledger[:8], kind, digest), "a piece of a journal", audit.NoIndex}
}

// WritePiece stores a piece of a journal, and reads it back.
func (a *Archive) WritePiece(ctx context.Context, ledger audit.LedgerID, kind string, piece []byte) error {
	return a.putVerified(ctx, pieceFile(ledger, kind, sha256.Sum256(piece)), piece)
}

// Piece returns a piece of a journal.
func (a *Archive) Piece(ctx context.Context, ledger audit.LedgerID, kind string, digest [32]byte) ([]byte, error) {
	return a.fetch(ctx, pieceFile(ledger, kind, digest), hasDigest(digest))
}
