package auditlog

import (
	"context"
	"errors"
	"fmt"
	"time"

	"chancery/audit"
	"chancery/web/console/kit"
)

// eventsTime bounds the search for one page of events, of which a long run of self-tests could otherwise take any time.
const eventsTime = time.Second

// events reads a page of events below an index, newest first. next is where the following page begins, or 0.
func (h *Handlers) events(ctx context.Context, v *kit.View, below uint64) (rows []Row, next uint64, err error) {
	n := h.Ledger.namesWithCertificates(ctx, v)
	for begin := time.Now(); below > 0 && len(rows) < kit.PerPage && time.Since(begin) < eventsTime; {
		page, err := h.Ledger.operations(ctx, below, audit.Filter{}, kit.PerPage-len(rows))
		if err != nil {
			return nil, 0, err
		}

		for _, one := range page.Found {
			if isPassedSelfTest(one) {
				continue
			}

			row, err := h.Ledger.rowWithReason(ctx, v, n, one)
			if err != nil {
				return nil, 0, err
			}
			rows = append(rows, row)
		}
		below = page.Next
	}

	return rows, below, nil
}

// isPassedSelfTest reports whether an operation shows only that keys and HSMs work: the proof that an HSM has a key, and the hourly
// counts of probes and checkpoints. A proof that has failed is news.
func isPassedSelfTest(one audit.Found) bool {
	provedKey := one.Leaf.Op == audit.OpKeyProof && one.Ended == audit.KindDone
	return provedKey || one.Leaf.Op == audit.OpCounts
}

// operations is [Reader.Find] with the outcome of every intent that has an outcome. A search sees only the closing entries near its own
// range, and the closing entry of an orphan can be far away: it is written at the next start.
func (rd *Reader) operations(ctx context.Context, below uint64, f audit.Filter, limit int) (audit.FoundPage, error) {
	page, err := rd.AuditLog.FindQuickly(ctx, below, f, limit)
	if err != nil {
		return page, fmt.Errorf("looking for entries: %w", err)
	}

	for i, one := range page.Found {
		if one.Leaf.Kind != audit.KindIntent || one.End != audit.NoIndex {
			continue
		}

		if page.Found[i], err = rd.withOutcome(ctx, one); err != nil {
			return page, err
		}
	}

	return page, nil
}

// withOutcome looks up the entry that closes an intent.
func (rd *Reader) withOutcome(ctx context.Context, intent audit.Found) (audit.Found, error) {
	intent.End = audit.NoIndex
	end, err := rd.Intents.Closing(ctx, intent.Index)
	if errors.Is(err, audit.ErrNotFound) {
		return intent, nil
	}
	if err != nil {
		return intent, fmt.Errorf("looking for the outcome of entry %d: %w", intent.Index, err)
	}

	closing, err := rd.decoded(ctx, end)
	if err == nil && closing.Closes == intent.Index && closing.ID == intent.Leaf.ID {
		intent.End = end
		intent.Ended = closing.Kind
	}
	return intent, err
}

// operationRow returns the row that lists show for an intent.
func (rd *Reader) operationRow(ctx context.Context, v *kit.View, n names, intent audit.Found) (Row, error) {
	operation, err := rd.withOutcome(ctx, intent)
	if err != nil {
		return Row{}, err
	}
	return rd.rowWithReason(ctx, v, n, operation)
}

// decoded reads one entry. An entry that cannot be decoded is zero; it has its own row, which says so.
func (rd *Reader) decoded(ctx context.Context, index uint64) (audit.Leaf, error) {
	raw, err := rd.Leaf(ctx, index)
	if err != nil {
		return audit.Leaf{}, err
	}

	leaf, err := audit.DecodeLeaf(raw)
	if err != nil {
		return audit.Leaf{}, nil
	}
	return leaf, nil
}

// rowWithReason puts an operation into one row for a page. If it has not succeeded, the row says why.
func (rd *Reader) rowWithReason(ctx context.Context, v *kit.View, n names, one audit.Found) (Row, error) {
	row := newFoundRow(v, n, one)
	if one.Leaf.Kind == audit.KindIntent && !row.HasEnd {
		row.Kind = v.Badge("idle", "ledger.inProgress")
	}
	if !row.HasEnd {
		return row, nil
	}

	closing, err := rd.decoded(ctx, one.End)
	if err != nil {
		return row, err
	}

	row.Action = actionOf(v, one.Leaf)
	row.setOutcome(v, closing)
	if one.Ended == audit.KindDone {
		return row, rd.addFileName(ctx, &row, one)
	}

	row.Notes = fieldsOf(v, n, closing, noteTags)
	return row, nil
}

// addFileName adds the name that the requester of a signature gave its file.
func (rd *Reader) addFileName(ctx context.Context, row *Row, one audit.Found) error {
	if _, signsFile := one.Leaf.Get(audit.TagArtefact); !signsFile {
		return nil
	}

	name, err := rd.FileName(ctx, one.End)
	if name != "" {
		row.Notes = append(row.Notes, kit.Fact{Text: kit.Untrusted(name)})
	}
	return err
}
