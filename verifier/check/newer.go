package check

import (
	"errors"
	"fmt"
	"slices"

	"chancery/verifier/leaf"
)

// newerEntry is the first entry that this program does not know. What follows it is only hashed, since its meaning may depend on
// that entry.
type newerEntry struct {
	index uint64
	why   error // wraps leaf.ErrNewer
}

func (e *newerEntry) Error() string {
	return fmt.Sprintf("entry %d: %v; the audit log is NOT verified: use a newer chancery-verify", e.index, e.why)
}

func (e *newerEntry) Unwrap() error { return e.why }

// entryUnlessNewer checks an entry, unless it or an earlier entry is unknown.
func (v *verifier) entryUnlessNewer(index uint64, h leaf.Hash, raw []byte) error {
	if v.newer != nil {
		return nil
	}

	l := &v.decoded
	err := leaf.Decode(raw, l)
	if err == nil {
		err = l.CheckKnown()
	}

	switch {
	case errors.Is(err, leaf.ErrNewer):
		v.newer = &newerEntry{index, err}
		return nil
	case err != nil:
		return bad(index, "%v", err)
	}

	if v.opt.Observe != nil {
		return v.observe(index, h, l)
	}
	return v.entry(index, h, l)
}

// declineNewer ends a run that has met an unknown entry. A forger would like to be told "newer" in place of a violation. So the tree has
// been compared with all checkpoints as usual, and the first checkpoint that covers the entry must be signed by a key that the entries
// before it name. Later checkpoints may be signed by keys that the unread entries name.
func (v *verifier) declineNewer() error {
	if err := v.checkNothingCutOff(); err != nil {
		return err
	}

	for _, r := range v.s.Replaced {
		if err := r.confirmed(v.opt); err != nil {
			return err
		}
	}

	first := v.newest.size
	for _, n := range v.notes {
		if n.size > v.newer.index {
			first = min(first, n.size)
		}
	}

	v.notes = slices.DeleteFunc(v.notes, func(n checkpoint) bool { return n.size > first })
	if err := v.checkNotes(); err != nil {
		return err
	}

	return v.newer
}
