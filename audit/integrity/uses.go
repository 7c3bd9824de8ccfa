package integrity

import (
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

	// An intent that has a list although its operation takes none, or the reverse, is refused by l.Uses.
	_, hasList := l.Get(audit.TagUses)
	isBatch := hasList || l.Op.ListsUses()
	if l.Kind != audit.KindIntent || !isBatch {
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
		err = violate(index, "%d of its %d rows are missing from the index of uses", len(subjects)-n, len(subjects)).In("key_use")
	}

	return err
}

// checkKeptNotes checks an erasure that took only some notes of a batch. The notes that it keeps must hash to their root, and a
// lookup by their intent must find them.
func (v *verifier) checkKeptNotes(ctx context.Context, index uint64, l audit.Leaf) error {
	for _, o := range v.openings.page[index] {
		if o.Tag != audit.TagNotes {
			continue
		}

		root, _ := l.Hash(audit.TagNotesRoot)
		notes, err := audit.ReadNotes(o.Value)
		matchesRoot := err == nil && notes.Root() == root
		if !matchesRoot {
			return violate(index, "its notes are not those of its uses")
		}

		intent, _ := l.Uint(audit.TagNotesOf)
		if v.openings.lacksKey(intent) {
			continue
		}

		found := false
		err = v.src.Ledger.Openings(ctx, audit.OpeningsAt(intent), func(s audit.StoredOpenings) error {
			found = found || s.Index == index
			return nil
		})
		if err != nil {
			return err
		}
		if !found {
			return violate(index, "the notes that it keeps cannot be found from entry %d", intent).In("kept_notes")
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

	// Each use has the SHA-256 of its result, unless the results are secrets.
	wantLength := 32 * n
	if in.Op.Confidential() {
		wantLength = 0
	}
	if results, _ := done.Get(audit.TagResults); len(results) != wantLength {
		return violate(index, "it records %d results for %d uses of operation %s", len(results)/32, n, in.Op)
	}

	withheld, _ := done.Get(audit.TagWithheld)
	for i, position := range withheld {
		ascending := i == 0 || position > withheld[i-1]
		if int(position) >= n || !ascending {
			return violate(index, "it withholds use %d of %d, or not in order", position, n)
		}
	}

	return checkAttempts(in, index, done)
}
