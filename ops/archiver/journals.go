package archiver

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"chancery/audit"
	"chancery/audit/archive"
	"chancery/hsmstore/journal"
)

// trimJournals archives what this node's journals say about the entries whose stretches it has checked.
func (a *Archiver) trimJournals(ctx context.Context) error {
	if a.checked == 0 {
		return nil
	}

	keeper := func(kind string) audit.PieceKeeper {
		return func(piece []byte) error {
			return a.store(ctx, func() error { return a.Files.WritePiece(ctx, a.Ledger.ID(), kind, piece) })
		}
	}
	if err := a.Ledger.Options().Journal.Trim(a.checked, keeper(archive.IntentJournal)); err != nil {
		return fmt.Errorf("archiving the intent journal: %w", err)
	}
	if err := a.Checkpoints.TrimAnchor(a.checked, keeper(archive.Anchor)); err != nil {
		return fmt.Errorf("archiving the anchor: %w", err)
	}

	for _, path := range a.Workers {
		if err := a.moveParts(path, keeper(archive.WorkerJournal)); err != nil {
			return fmt.Errorf("archiving the worker journal %s: %w", path, err)
		}
	}

	return nil
}

// moveParts archives the closed parts of a worker's journal that are about archived entries alone.
func (a *Archiver) moveParts(path string, keep audit.PieceKeeper) error {
	parts, err := journal.Parts(path)
	if err != nil {
		return err
	}

	for _, part := range parts {
		reach, err := journal.Reach(part)
		if err != nil {
			return err
		}
		if reach > a.checked {
			return nil
		}

		if err := keepPart(part, keep); err != nil {
			return err
		}
		if err := os.Remove(part); err != nil {
			return err
		}
	}

	return nil
}

// keepPart stores a part. Only the first, which grew before there was an archive, can be more than one piece.
func keepPart(part string, keep audit.PieceKeeper) error {
	f, err := os.Open(part)
	if err != nil {
		return err
	}
	defer f.Close()

	piece := make([]byte, 2*journal.PartRecords*journal.RecordSize)
	for {
		n, err := io.ReadFull(f, piece)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil && !errors.Is(err, io.ErrUnexpectedEOF) {
			return err
		}
		if err := keep(piece[:n]); err != nil {
			return err
		}
	}
}
