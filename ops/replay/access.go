package replay

import (
	"errors"
	"fmt"
	"slices"

	"chancery/admin"
	"chancery/audit"
	"chancery/ca"
	"chancery/feature/recoverypolicy"
)

// credential is access that an administrator gave in the lost time. Only the journal vouches for it, so it does not come back.
type credential struct{ id, what string }

func (r *run) noteUnsigned(id, what string) { r.unsigned = append(r.unsigned, credential{id, what}) }

// ended forgets a credential of the lost time that was also revoked in that time.
func (r *run) ended(id string) {
	r.unsigned = slices.DeleteFunc(r.unsigned, func(c credential) bool { return c.id == id })
}

func (r *run) reportUnsigned() {
	for _, c := range r.unsigned {
		r.notBack("%s: create it again", c.what)
	}
	if r.lost.StillHeld > 0 {
		r.notBack("the release of %d certificates; they stay on hold: chancery cert release", r.lost.StillHeld)
	}
}

// enrolment revokes a link that was revoked or used. The passkeys of a used link are recovered with their user list, if at all.
func (r *run) enrolment(e *entry) (recoverypolicy.Change, error) {
	row, ok := recoverypolicy.First[admin.CloseEnrolment](e.Rows)
	if !ok {
		return recoverypolicy.Change{}, recoverypolicy.ErrNothing
	}
	e.Set(audit.TagState, []byte(admin.EnrolmentWithdrawn))
	return recoverypolicy.Change{
		Rows:     rows{admin.CloseEnrolment{ID: row.ID, To: admin.EnrolmentWithdrawn}},
		Says:     fmt.Sprintf("enrolment link %s is closed", row.ID),
		Optional: true,
	}, nil
}

// revocation repeats only the block of a compromised key; for the rest see [Lost.collectSerials].
func (r *run) revocation(e *entry) (recoverypolicy.Change, error) {
	if e.Op != audit.OpRevoke || !e.Has(audit.TagBlocked) {
		return recoverypolicy.Change{}, recoverypolicy.ErrNothing
	}
	e.Op = audit.OpKeyBlock
	kept := []audit.Tag{audit.TagBlocked, audit.TagReason, audit.TagRequester, audit.TagRevokedAt}
	e.Fields = slices.DeleteFunc(e.Fields, func(f audit.Field) bool { return !slices.Contains(kept, f.Tag) })
	return r.block(e)
}

func (r *run) block(e *entry) (recoverypolicy.Change, error) {
	spki, ok := e.Hash(audit.TagBlocked)
	if !ok {
		return recoverypolicy.Change{}, recoverypolicy.ErrMismatch
	}
	row := ca.BlockKey{SPKI: spki, Reason: e.Text(audit.TagReason), At: e.Time}
	return recoverypolicy.Change{Rows: rows{row}, Says: fmt.Sprintf("public key %x… is blocked (%s)", spki[:8], row.Reason)}, nil
}

func (r *run) unblock(e *entry) (recoverypolicy.Change, error) {
	spki := e.Digest(audit.TagBlocked)
	_, err := r.db.CA.BlockedKey(r.ctx, spki)
	if err == nil {
		r.notBack("that public key %x was unblocked; it stays blocked", spki)
		return recoverypolicy.Change{}, recoverypolicy.ErrNothing
	}
	if !errors.Is(err, audit.ErrNotFound) {
		return recoverypolicy.Change{}, errors.Join(audit.ErrUnavailable, err)
	}

	row := ca.UnblockKey{SPKI: spki, Reason: e.Text(audit.TagReason), At: e.Time}
	return recoverypolicy.Change{Rows: rows{row}, Says: fmt.Sprintf("public key %x… is unblocked again", spki[:8])}, nil
}
