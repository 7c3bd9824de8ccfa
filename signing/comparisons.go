package signing

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/internal/refusal"
	"chancery/signing/release"
)

// Approvers compare the files of a release with their own copies. A difference is shown to everybody who sees the request, until the
// same approver compares a copy that matches.

// CompareUpload adds a file that an approver has chosen in the browser to a comparison.
// Errors: *refusal.Error for a file that the list misdescribes, and as for [Spool.Keep].
func (r *Releases) CompareUpload(c *release.Comparison, u Upload) error {
	spool := r.signer.cfg.Spool
	file, err := spool.Keep(u)
	if err != nil {
		return err
	}
	defer file.Close()

	if err := c.Add(u.Name, file.File, spool.workspace()); err != nil {
		return refusalOfFile(u.Name, err)
	}
	return nil
}

// RecordUploads stores the result of a comparison that the server has made. The files that match count as checked by the approver.
func (r *Releases) RecordUploads(ctx context.Context, a *admin.Approval, approver string, result release.Result) error {
	if err := r.RecordMismatches(ctx, a, approver, result); err != nil {
		return err
	}
	_, list, err := r.Files(ctx, a)
	if err != nil {
		return err
	}

	var subjects [][32]byte
	recipe := list.Recipe.Identity()
	for _, i := range result.Matching {
		subjects = append(subjects, fileSubject(recipe, list.Files[i]))
	}
	return r.signer.checks.note(ctx, reviewer(approver), subjects...)
}

// PutMismatches stores the files that differ from an approver's copies, and forgets the files that now match.
type PutMismatches struct {
	Subject  [32]byte // names the request
	Approver string
	release.Result
	Expires time.Time // of the request
}

// RowChange marks the type as audit.RowChange; dbstore applies it.
func (PutMismatches) RowChange() {}

func mismatchSubject(a *admin.Approval) [32]byte {
	return audit.Digest("signing-mismatch", []byte(a.ID))
}

// RecordMismatches stores which files differ from an approver's copies. It marks no file as checked. Errors: *refusal.Error.
func (r *Releases) RecordMismatches(ctx context.Context, a *admin.Approval, approver string, result release.Result) error {
	_, list, err := r.Files(ctx, a)
	if err != nil {
		return err
	}

	isOutside := func(i int) bool { return i < 0 || i >= len(list.Files) }
	if slices.ContainsFunc(slices.Concat(result.Matching, result.Differing), isOutside) {
		return refusal.New(refusal.BadStatement, "", "the positions of this release's files are 0 to %d", len(list.Files)-1)
	}
	if a.State != admin.Pending {
		return refusal.New(refusal.Closed, "", "request %s is %s", a.ID, a.State)
	}

	stored, err := r.Mismatches(ctx, a)
	if err != nil {
		return err
	}
	change := changeTo(result, stored, approver)
	if len(change.Matching) == 0 && len(change.Differing) == 0 {
		return nil
	}

	row := PutMismatches{Subject: mismatchSubject(a), Approver: approver, Result: change, Expires: a.Asked.Expires}
	if err := r.signer.cfg.Ledger.Write(ctx, row); err != nil {
		return fmt.Errorf("recording the files that differ: %w", err)
	}
	return nil
}

// changeTo reduces an approver's result to what is not stored yet. Each position costs a statement, during which other writes wait.
func changeTo(result release.Result, stored []admin.Mismatch, approver string) (change release.Result) {
	differs := map[int]bool{}
	for _, m := range stored {
		if m.Approver == approver {
			differs[m.Position] = true
		}
	}

	for _, i := range result.Matching {
		if differs[i] {
			differs[i] = false
			change.Matching = append(change.Matching, i)
		}
	}
	for _, i := range result.Differing {
		if !differs[i] {
			differs[i] = true
			change.Differing = append(change.Differing, i)
		}
	}
	return change
}

// Mismatches returns the files of a request that differ from an approver's copy. Other requests than releases have none.
func (r *Releases) Mismatches(ctx context.Context, a *admin.Approval) ([]admin.Mismatch, error) {
	found, err := r.signer.cfg.Storage.Mismatches(ctx, mismatchSubject(a))
	if err != nil {
		return nil, fmt.Errorf("reading the files that differ: %w", err)
	}
	if len(found) == 0 {
		return nil, nil
	}

	_, list, err := r.Files(ctx, a)
	if errors.Is(err, errListGone) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}

	for i, m := range found {
		if m.Position < 0 || m.Position >= len(list.Files) {
			return nil, fmt.Errorf("%w: request %s has no file at position %d", audit.ErrTampered, a.ID, m.Position)
		}
		found[i].Name = list.Files[m.Position].Name
	}
	return found, nil
}

// Reviewed reports for each file of a list whether [Releases.RecordUploads] has confirmed it for this approver.
func (r *Releases) Reviewed(ctx context.Context, list *release.List, approver string) ([]bool, error) {
	return r.signer.checks.checkedFiles(ctx, reviewer(approver), list)
}

// HasReviewedAll reports whether [Releases.RecordUploads] has confirmed every file of a request for this approver.
func (r *Releases) HasReviewedAll(ctx context.Context, a *admin.Approval, approver string) (bool, error) {
	_, list, err := r.Files(ctx, a)
	if err != nil {
		return false, err
	}

	mismatches, err := r.Mismatches(ctx, a)
	if err != nil {
		return false, err
	}
	if slices.ContainsFunc(mismatches, func(m admin.Mismatch) bool { return m.Approver == approver }) {
		return false, nil
	}

	reviewed, err := r.Reviewed(ctx, list, approver)
	return err == nil && !slices.Contains(reviewed, false), err
}

func reviewer(name string) string { return quorum.OfficerRequester(name) }
