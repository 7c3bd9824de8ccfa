package integrity

import (
	"context"
	"errors"
	"io"
	"slices"

	"chancery/audit/archive"
)

// Unread is a run of archived entries, From to To-1, that the archive could not supply.
type Unread struct{ From, To uint64 }

// WhatIsLeft is [Ledger] for a disaster, in which the archive may be lost too. It passes a segment that cannot be read as the sweeper does:
// by the entries that stay in the database, and by the summary to which the audit log commits. It returns these segments, so that the
// officers can accept their loss.
func WhatIsLeft(ctx context.Context, src Source, journal io.Reader, anchors ...io.Reader) (Report, []Unread, error) {
	v := newVerifier(src)
	v.mayLackHistory = true
	report, err := v.verifyAll(ctx, journal, anchors)
	return report, v.unread, err
}

// Servable is [WhatIsLeft] for a stopped CA, and passes what its server fixes at the next start: intents that a crash has left open, and
// stored CRLs that are not the newest.
func Servable(ctx context.Context, src Source) (Report, error) {
	v := newVerifier(src)
	v.mayLackHistory = true
	v.mayHaveCrashed = true
	v.rows.mayLackCRLs = true
	return v.verifyAll(ctx, nil, nil)
}

// passUnread passes an archive segment whose files could not be read, if this pass allows that. Otherwise it returns the cause.
func (v *verifier) passUnread(ctx context.Context, s archive.Segment, cause error) error {
	if !v.mayLackHistory || !errors.Is(cause, archive.ErrUnreadable) || ctx.Err() != nil {
		return cause
	}

	if last := len(v.unread) - 1; last >= 0 && v.unread[last].To == s.From {
		v.unread[last].To = s.To
	} else {
		v.unread = append(v.unread, Unread{s.From, s.To})
	}

	// The tree is not computed at the sizes inside the archive segment. The checkpoints after it cover the same entries.
	v.pending = slices.DeleteFunc(v.pending, func(c pendingCheckpoint) bool { return c.Size <= s.To })

	// An erasure may name entries of any archive segment, so erasures and missing personal values can no longer be matched.
	v.openings = openings{}

	live := v.src
	defer func() { v.src = live }()
	return v.passBySummary(ctx, s)
}
