package replay

import (
	"errors"
	"fmt"
	"time"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/feature/recoverypolicy"
	"chancery/ops/admintoken"
)

func (r *run) serviceAccount(e *entry) (recoverypolicy.Change, error) {
	if e.Has(audit.TagGrant) {
		return r.decidedServiceAccount(e)
	}
	if e.Digest(audit.TagSubject) == admintoken.Subject {
		return recoverypolicy.Change{Rows: rows{admintoken.End()}, Says: "the admin token is revoked"}, nil
	}
	if row, ok := recoverypolicy.First[admin.PutServiceAccount](e.Rows); ok {
		r.noteUnsigned(row.ID, "service account "+row.Name)
		return recoverypolicy.Change{}, recoverypolicy.ErrNothing
	}
	if row, ok := recoverypolicy.First[admin.RotateServiceAccount](e.Rows); ok {
		return r.retiredCredentials(e, row.Retire)
	}

	row, ok := recoverypolicy.First[admin.RevokeServiceAccount](e.Rows)
	if !ok {
		return recoverypolicy.Change{}, withoutRow(e)
	}
	if row.Account {
		r.ended(row.ID)
	}

	c := recoverypolicy.Change{
		Rows:     rows{admin.RevokeServiceAccount{ID: audit.Text(row.ID, 64), At: e.RowTime(), Account: row.Account}},
		Says:     fmt.Sprintf("credential %s is revoked", row.ID),
		Optional: true,
	}

	all, err := r.account(row.ID)
	if errors.Is(err, recoverypolicy.ErrNothing) { // the account may have been recovered in this recovery
		return c, nil
	}
	if err != nil {
		return recoverypolicy.Change{}, err
	}

	c.Says = fmt.Sprintf("credential %s of service account %s is revoked", row.ID, all[0].Name)
	if row.Account {
		c.Says = fmt.Sprintf("service account %s (%s) is revoked", all[0].Name, row.ID)
	}

	return c, nil
}

// withoutRow reports an entry that the journal holds without its change. Release 0.3.0 wrote these when it recovered a rotation.
// The entry's reason names the account, but nothing says when the old credential was to end.
func withoutRow(e *entry) error {
	return fmt.Errorf("an old credential may work again, so rotate its service account; the journal says only: %s", e.Text(audit.TagReason))
}

// account finds the credentials of an account, or returns recoverypolicy.ErrNothing: the account was created in the lost time too.
func (r *run) account(id string) (admin.Credentials, error) {
	all, err := r.db.ServiceAccounts.Credentials(r.ctx, audit.Text(id, 64))
	if err != nil {
		return nil, errors.Join(audit.ErrUnavailable, err)
	}
	if len(all) == 0 {
		return nil, recoverypolicy.ErrNothing
	}
	return all, nil
}

// retiredCredentials repeats the half of a rotation that narrows access. Only the journal vouches for the new credential.
func (r *run) retiredCredentials(e *entry, row admin.RetireCredentials) (recoverypolicy.Change, error) {
	all, err := r.account(row.Account)
	if err != nil {
		return recoverypolicy.Change{}, err
	}

	one := all[0]
	r.ended(one.AccountID())
	r.noteUnsigned(one.AccountID(), "the new credential of service account "+one.Name)
	e.Set(audit.TagState, []byte("replaced"))
	return recoverypolicy.Change{
		Rows: rows{row},
		Says: fmt.Sprintf("the replaced credentials of service account %s end by %s; chancery service-account rotate gives it a new one",
			one.Name, row.Ends.UTC().Format(time.RFC3339)),
	}, nil
}

// decidedServiceAccount repeats a change from the parameters that the officers signed.
func (r *run) decidedServiceAccount(e *entry) (recoverypolicy.Change, error) {
	q, err := r.granted(e)
	if err != nil {
		return recoverypolicy.Change{}, err
	}

	switch q.asked.Action {
	case admin.AdoptAccount:
		return adoptedServiceAccount(r, e, q)
	case admin.RotateAccount:
		return rotatedServiceAccount(r, e, q)
	}

	return renewedServiceAccount(r, e, q)
}

func adoptedServiceAccount(r *run, e *entry, q *request) (recoverypolicy.Change, error) {
	p, err := admin.DecodeParameters[admin.AdoptServiceAccountParameters](q.Parameters)
	approved := err == nil && q.allows(p.Act())
	if !approved {
		return recoverypolicy.Change{}, recoverypolicy.ErrMismatch
	}
	all, err := r.account(p.ID)
	if err != nil {
		return recoverypolicy.Change{}, err
	}

	return recoverypolicy.Change{
		Rows:     rows{admin.AdoptServiceAccount{Account: all[0].AccountID(), At: e.RowTime()}},
		Says:     fmt.Sprintf("service account %s (%s) belongs to the organisation", p.Name, p.ID),
		Optional: true,
	}, nil
}

func rotatedServiceAccount(r *run, e *entry, q *request) (recoverypolicy.Change, error) {
	p, err := admin.DecodeParameters[admin.RotateServiceAccountParameters](q.Parameters)
	approved := err == nil && q.allows(p.Act())
	if !approved {
		return recoverypolicy.Change{}, recoverypolicy.ErrMismatch
	}
	fresh, err := admin.CredentialOf(p.TokenDigest)
	if err != nil {
		return recoverypolicy.Change{}, recoverypolicy.ErrMismatch
	}

	all, err := r.account(p.ID)
	if err != nil {
		return recoverypolicy.Change{}, err
	}

	// The database does not know which credentials were used in the lost time, so the journal says which one stays.
	journaled, _ := recoverypolicy.First[admin.RotateServiceAccount](e.Rows)
	planned := all.Rotated(fresh, p.Rotation(), e.RowTime())
	row := admin.ReplayRotation{To: planned.To, Retire: planned.Retire}
	row.To.TokenLife = p.Rotation().TokenLifetime
	row.Retire.Keep = journaled.Retire.Keep
	r.ended(row.To.Account)
	return recoverypolicy.Change{
		Rows: rows{row}, Says: fmt.Sprintf("service account %s has the token %s", p.Name, fresh.ID), Optional: true,
	}, nil
}

func renewedServiceAccount(r *run, e *entry, q *request) (recoverypolicy.Change, error) {
	p, err := admin.DecodeParameters[admin.RenewServiceAccountsParameters](q.Parameters)
	if err != nil {
		return recoverypolicy.Change{}, recoverypolicy.ErrMismatch
	}
	if until, _ := e.Uint(audit.TagExpires); int64(until) != p.Until.Unix() {
		return recoverypolicy.Change{}, recoverypolicy.ErrMismatch
	}

	journaled, _ := recoverypolicy.First[admin.RenewServiceAccount](e.Rows) // earlier releases have only the digest of the credential
	for _, asked := range p.ServiceAccounts {
		all, err := r.account(asked.ID)
		if errors.Is(err, recoverypolicy.ErrNothing) {
			continue
		}
		if err != nil {
			return recoverypolicy.Change{}, err
		}

		m := all[0]
		isMeant := m.AccountID() == journaled.ID || m.Subject() == e.Digest(audit.TagSubject)
		if isMeant && q.allows(quorum.RenewServiceAccountAct(asked.ID, m.Name, p.Until)) {
			return recoverypolicy.Change{
				Rows:     rows{admin.RenewServiceAccount{ID: m.AccountID(), At: e.Time, Expires: p.Until}},
				Says:     fmt.Sprintf("service account %s (%s) is renewed until %s", m.Name, asked.ID, p.Until.UTC().Format(time.DateOnly)),
				Optional: true,
			}, nil
		}
	}

	return recoverypolicy.Change{}, recoverypolicy.ErrNothing // the account was created in the lost time too
}
