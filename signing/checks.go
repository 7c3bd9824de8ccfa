package signing

import (
	"context"
	"fmt"
	"slices"
	"time"

	"chancery/audit"
	"chancery/signing/release"
)

// Check is the note that somebody has derived a subject from a file. A subject is a hash that names a statement, or a file of a list.
type Check struct {
	By string // a requester, or the server
	At time.Time
}

// byServer is the [Check].By of an upload. No requester has this name.
const byServer = "@server"

// checkLifetime is how long a check counts.
const checkLifetime = 24 * time.Hour

// PutChecks stores that somebody has checked some subjects, and deletes the checks from before Oldest.
type PutChecks struct {
	Subjects [][32]byte
	Check
	Oldest time.Time
}

// RowChange marks the type as audit.RowChange; dbstore applies it.
func (PutChecks) RowChange() {}

// checkBook remembers who has checked what.
type checkBook struct {
	ledger  *audit.Ledger
	storage Storage
	now     func() time.Time
}

func (b checkBook) note(ctx context.Context, by string, subjects ...[32]byte) error {
	now := b.now()
	err := b.ledger.Write(ctx, PutChecks{Subjects: subjects, By: by, At: now, Oldest: now.Add(-checkLifetime)})
	if err != nil {
		return fmt.Errorf("recording that a file was checked: %w", err)
	}
	return nil
}

func (b checkBook) recent(ctx context.Context, subject [32]byte) ([]Check, error) {
	checks, err := b.storage.Checks(ctx, subject)
	if err != nil {
		return nil, fmt.Errorf("reading who has checked a file: %w", err)
	}

	// A check from the future was made while the clock was wrong, and would otherwise count for years.
	now := b.now()
	return slices.DeleteFunc(checks, func(c Check) bool { return now.Sub(c.At).Abs() > checkLifetime }), nil
}

func (b checkBook) checkedBy(ctx context.Context, by string, subject [32]byte) (bool, error) {
	checks, err := b.recent(ctx, subject)
	return slices.ContainsFunc(checks, func(c Check) bool { return c.By == by }), err
}

func (b checkBook) checkedByServer(ctx context.Context, subject [32]byte) (bool, error) {
	return b.checkedBy(ctx, byServer, subject)
}

// checkedFiles reports for each file of a list whether somebody has recently checked it.
func (b checkBook) checkedFiles(ctx context.Context, by string, list *release.List) ([]bool, error) {
	recipe := list.Recipe.Identity()
	checked := make([]bool, len(list.Files))
	for i, f := range list.Files {
		var err error
		if checked[i], err = b.checkedBy(ctx, by, fileSubject(recipe, f)); err != nil {
			return nil, err
		}
	}
	return checked, nil
}
