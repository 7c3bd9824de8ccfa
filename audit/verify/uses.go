package verify

import (
	"cmp"
	"context"

	"chancery/audit"
)

// UseReader reads the index of uses.
type UseReader interface {
	// IndexedUses returns how many of the subjects are indexed for an intent.
	IndexedUses(ctx context.Context, intent uint64, subjects []int64) (int, error)
}

// checkUses checks an intent that lists uses against its root, its notes and the index. A use that is missing from the index
// would be missing from the history of a ciphertext.
func (v *verifier) checkUses(ctx context.Context, index uint64, l audit.Leaf) error {
	if l.Op == audit.OpErase {
		return v.checkKeptNotes(ctx, index, l)
	}
	if _, lists := l.Get(audit.TagUses); l.Kind != audit.KindIntent || !lists && !l.Op.ListsUses() {
		return nil
	}

	uses, err := l.Uses()
	if err != nil {
		return violate(index, "%v", err)
	}
	if root, _ := l.Hash(audit.TagTBSHash); root != uses.Root() {
		return violate(index, "its uses do not hash to its root")
	}

	v.report.Uses += uint64(len(uses.List))
	for _, o := range v.openings.page[index] {
		if o.Tag == audit.TagNotes && !uses.OpenNotes(o.Value) {
			return violate(index, "its notes are not those of its uses")
		}
	}

	if !l.Op.Confidential() {
		return nil
	}

	subjects := uses.IndexNumbers()
	n, err := v.src.Uses.IndexedUses(ctx, index, subjects)
	if err == nil && n != len(subjects) {
		err = violate(index, "%d of its %d rows are missing from the index of uses", len(subjects)-n, len(subjects))
	}

	return err
}

// checkKeptNotes checks the notes that an erasure keeps against their root, and that their intent leads to them.
func (v *verifier) checkKeptNotes(ctx context.Context, index uint64, l audit.Leaf) error {
	for _, o := range v.openings.page[index] {
		if o.Tag != audit.TagNotes {
			continue
		}

		root, _ := l.Hash(audit.TagNotesRoot)
		if notes, err := audit.ReadNotes(o.Value); err != nil || notes.Root() != root {
			return violate(index, "its notes are not those of its uses")
		}

		intent, _ := l.Uint(audit.TagNotesOf)
		found := false
		err := v.src.Ledger.Openings(ctx, audit.OpeningsAt(intent), func(s audit.StoredOpenings) error {
			found = found || s.Index == index
			return nil
		})
		if err != nil || !found {
			return cmp.Or[error](err, violate(index, "the notes that it keeps cannot be found from entry %d", intent))
		}
	}

	return nil
}

// checkUsesDone checks the done entry of an intent that lists uses.
func checkUsesDone(in audit.Leaf, index uint64, done audit.Leaf) error {
	if !in.Op.ListsUses() {
		return nil
	}

	n := int(in.Messages())
	root, _ := in.Hash(audit.TagTBSHash)
	if repeated, _ := done.Hash(audit.TagArtefact); repeated != root {
		return violate(index, "it does not repeat the root of its intent's uses")
	}
	if results, _ := done.Get(audit.TagResults); in.Op.Confidential() && len(results) > 0 || !in.Op.Confidential() && len(results) != 32*n {
		return violate(index, "it records %d results for %d uses of operation %s", len(results)/32, n, in.Op)
	}

	withheld, _ := done.Get(audit.TagWithheld)
	for i, position := range withheld {
		if int(position) >= n || i > 0 && position <= withheld[i-1] {
			return violate(index, "it withholds use %d of %d, or not in order", position, n)
		}
	}

	return checkAttempts(in, index, done)
}
