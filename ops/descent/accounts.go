package descent

import (
	"context"

	"chancery/admin"
	"chancery/api"
)

// findServiceAccounts adds those of a person. Accounts that have ended are followed too, as their certificates have not.
func (f *search) findServiceAccounts(ctx context.Context) error {
	all, err := f.Accounts(ctx)
	if err != nil {
		return err
	}

	obtained := f.addOwnedAccounts(all)
	for _, m := range all {
		if m.Kind != admin.MachineCertificate {
			continue
		}

		switch {
		case covers(f.requester, m.Requester()):
			err = f.noteLinesOfKey(ctx, m.Secret, certain)
		case obtained[m.AccountID()]: // a thief can bind the certificate of anybody
			err = f.noteLinesOfKey(ctx, m.Secret, possible)
		}
		if err != nil {
			return err
		}

		if m.IsCurrent(f.now) && !obtained[m.AccountID()] {
			f.keysInUse[m.Secret] = m.Requester()
		}
	}
	return nil
}

// addOwnedAccounts adds the accounts that the credential has obtained, and returns their IDs. One that officers have adopted belongs to
// the organisation, and no longer to its creator.
func (f *search) addOwnedAccounts(all []admin.Machine) (obtained map[string]bool) {
	replaced := map[string]bool{} // by ID: an owner can also get at an older account, by replacing its credential
	adopted := map[string]bool{}  // by requester
	for _, m := range all {
		if !m.Replaced.IsZero() && !m.Replaced.Before(f.since) {
			replaced[m.AccountID()] = true
		}
		if m.OfOrganisation() {
			adopted[m.Requester()] = true
		}
	}

	obtained = map[string]bool{}
	for _, m := range all {
		owned := covers(f.requester, m.Owner) && !m.OfOrganisation()
		isNew := !m.Created.Before(f.since)
		if !owned || !m.Replaced.IsZero() || !isNew && !replaced[m.AccountID()] {
			continue
		}

		works := m.Revoked.IsZero() && m.End().After(f.now)
		d := api.Descendant{Kind: api.ServiceAccountKind, ID: m.AccountID(), Names: []string{m.Name}, Through: m.Owner, Expires: m.End()}
		switch {
		case adopted[m.Requester()]:
			// Certificates name their requester, so those of this account cannot be told from those of its adopted namesake.
			f.addUntraced(d)
		case isNew || !m.RenewedItself:
			obtained[m.AccountID()] = true
			f.requesters = append(f.requesters, m.Requester())
			if works {
				f.add(d)
			}
		case works:
			// It has renewed its own token, which is routine. But that also hides whether the owner replaced the one before.
			f.addUntraced(d)
		}
	}
	return obtained
}
