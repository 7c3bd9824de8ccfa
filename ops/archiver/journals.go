package archiver

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"chancery/audit"
	"chancery/audit/archive"
	"chancery/hsmstore"
	"chancery/hsmstore/journal"
)

// trimJournals archives what this node's journals say about the entries whose archive segments it has checked.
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

	if a.Members == nil {
		return nil
	}

	members, err := a.Members()
	if err != nil {
		return fmt.Errorf("archiving the workers' journals: %w", err)
	}
	for _, m := range members {
		if err := a.moveParts(m, keeper(archive.WorkerJournal)); err != nil {
			return fmt.Errorf("archiving the worker journal %s: %w", m.JournalPath, err)
		}
	}

	return nil
}

// moveParts archives the closed parts of a worker's journal that are about archived entries alone.
func (a *Archiver) moveParts(m hsmstore.HSMConfig, keep audit.PieceKeeper) error {
	parts, err := journal.Parts(m.JournalPath)
	if err != nil {
		return err
	}

	for _, part := range parts {
		if !a.storedParts[part] {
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
			a.storedParts[part] = true
		}

		if err := a.dropPart(m, part); err != nil {
			return err
		}
	}

	return nil
}

// dropPart deletes a part that is in the archive. The signer keeps its own copy for longer, and is not asked before that time is over.
func (a *Archiver) dropPart(m hsmstore.HSMConfig, part string) error {
	info, err := os.Stat(part)
	if err != nil {
		return err
	}
	if time.Since(info.ModTime()) < journal.KeptBySigner(a.After) {
		return nil
	}

	dropped, err := hsmstore.DropJournalPart(m, part)
	if err != nil {
		return err
	}
	if dropped {
		delete(a.storedParts, part)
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
