package recovery

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"chancery/acme"
	"chancery/admin"
	"chancery/audit"
	"chancery/ca"
	"chancery/sshca"
)

// credential is access that an administrator gave in the lost time. No officer signed for it, so it does not come back.
type credential struct{ id, what string }

// ended forgets a credential of the lost time that was also withdrawn then.
func (r *run) ended(id string) {
	r.unsigned = slices.DeleteFunc(r.unsigned, func(c credential) bool { return c.id == id })
}

func (r *run) reportUnsigned() {
	for _, c := range r.unsigned {
		r.notBack("%s, which no officer signed for: create it again", c.what)
	}
	if r.lost.StillHeld > 0 {
		r.notBack("the release of %d certificates; they stay on hold: chancery cert release", r.lost.StillHeld)
	}
}

// notBeforeEpoch keeps a time from being stored as 0, which means that nothing was revoked.
func notBeforeEpoch(t time.Time) time.Time { return time.Unix(max(t.Unix(), 1), 0) }

func (r *run) acme(e *entry) (change, error) {
	c := change{optional: true}
	if row, ok := rowOf[acme.RevokeBinding](e); ok {
		r.ended(row.ID)
		c.rows = rows{acme.RevokeBinding{ID: row.ID, At: notBeforeEpoch(e.Time)}}
		c.says = fmt.Sprintf("external account key %s is revoked", row.ID)
		return c, nil
	}
	if row, ok := rowOf[acme.DeactivateAccount](e); ok {
		c.rows, c.says = rows{row}, fmt.Sprintf("ACME account %s is deactivated", row.ID)
		return c, nil
	}
	if row, ok := rowOf[acme.ChangeAccountKey](e); ok { // the old key must not work, and only the journal vouches for the new one
		e.set(audit.TagState, []byte(acme.AccountDeactivated))
		c.rows = rows{acme.DeactivateAccount{ID: row.ID}}
		c.says = fmt.Sprintf("ACME account %s is deactivated, because its key was replaced: its client must register again", row.ID)
		return c, nil
	}
	if row, ok := rowOf[acme.PutBinding](e); ok {
		r.unsigned = append(r.unsigned, credential{row.ID, "external account key " + row.ID})
	}
	return change{}, errNothing
}

// enrolment withdraws a link that was withdrawn or used. The passkeys of a used one come back with their roster, if at all.
func (r *run) enrolment(e *entry) (change, error) {
	row, ok := rowOf[admin.CloseEnrolment](e)
	if !ok {
		return change{}, errNothing
	}
	e.set(audit.TagState, []byte(admin.EnrolmentWithdrawn))
	return change{
		rows:     rows{admin.CloseEnrolment{ID: row.ID, To: admin.EnrolmentWithdrawn}},
		says:     fmt.Sprintf("enrolment link %s is closed", row.ID),
		optional: true,
	}, nil
}

// revocation repeats only the block of a compromised key; for the rest see [Lost.gatherSerials].
func (r *run) revocation(e *entry) (change, error) {
	if e.Op != audit.OpRevoke || !e.has(audit.TagBlocked) {
		return change{}, errNothing
	}
	e.Op = audit.OpKeyBlock
	kept := []audit.Tag{audit.TagBlocked, audit.TagReason, audit.TagRequester, audit.TagRevokedAt}
	e.Fields = slices.DeleteFunc(e.Fields, func(f audit.Field) bool { return !slices.Contains(kept, f.Tag) })
	return r.block(e)
}

func (r *run) block(e *entry) (change, error) {
	spki, ok := e.Hash(audit.TagBlocked)
	if !ok {
		return change{}, errMismatch
	}
	row := ca.BlockKey{SPKI: spki, Reason: e.text(audit.TagReason), At: e.Time}
	return change{rows: rows{row}, says: fmt.Sprintf("public key %x… is blocked (%s)", spki[:8], row.Reason)}, nil
}

func sshRevocation(_ *run, e *entry) (change, error) {
	revoked, err := sshca.ReadRevocation(e.Leaf)
	if err != nil {
		return change{}, err
	}
	return change{says: revoked.What() + " is revoked"}, nil
}

func (r *run) unblock(e *entry) (change, error) {
	spki := e.digest(audit.TagBlocked)
	_, err := r.db.CA.BlockedKey(r.ctx, spki)
	if err == nil {
		r.notBack("that public key %x was unblocked; it stays blocked", spki)
		return change{}, errNothing
	}
	if !errors.Is(err, audit.ErrNotFound) {
		return change{}, errors.Join(audit.ErrUnavailable, err)
	}
	row := ca.UnblockKey{SPKI: spki, Reason: e.text(audit.TagReason), At: e.Time}
	return change{rows: rows{row}, says: fmt.Sprintf("public key %x… is unblocked again", spki[:8])}, nil
}
