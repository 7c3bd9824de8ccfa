package descendants

import (
	"context"
	"math"
	"slices"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/api/rbac"
	"chancery/ca"
	"chancery/feature/lineage"
	"chancery/ops/opsapi"
)

// findAdminToken adds the admin token itself while it works. It is revoked like a service account, and first, so that it obtains no more.
func (f *search) findAdminToken(ctx context.Context) error {
	if f.Requester != quorum.AdminToken {
		return nil
	}

	token, err := f.AdminToken(ctx)
	if err != nil {
		return err
	}
	if token.Works {
		f.addIf(lineage.Finding{Sure: lineage.Certain}, lineage.Descendant{
			Kind: lineage.ServiceAccountKind, ID: quorum.AdminToken, Names: []string{quorum.AdminToken}, Expires: token.Expires,
		})
	}
	return nil
}

// findServiceAccounts adds the service accounts of a person, and notes the keys that may have leaked. Accounts that have expired or are
// revoked are followed too, as their certificates may still be valid.
func (f *search) findServiceAccounts(ctx context.Context) error {
	all, err := f.Accounts.ServiceAccounts(ctx, math.MaxInt32)
	if err != nil {
		return err
	}
	if err := f.noteNamesakes(ctx, all); err != nil {
		return err
	}

	obtained := f.addOwnedAccounts(all)
	for _, m := range all {
		if m.Kind != admin.ServiceAccountCertificate {
			continue
		}

		switch {
		case covers(f.Requester, m.Requester()):
			err = f.followKey(ctx, m, lineage.Certain)
		case obtained[m.AccountID()]: // the account is the thief's doing, but its key need not be
			err = f.followKey(ctx, m, lineage.Possible)
		}
		if err != nil {
			return err
		}

		// A key that was replaced still logs in until its overlap ends.
		if m.HasAccess(f.now) && !obtained[m.AccountID()] {
			f.keysInUse[m.Secret] = m.Requester()
		}
	}
	return nil
}

// followKey notes the lines of the certificates of an account's key, which is also the credential with which they renew into any other
// key. They are at most as certain as limit.
func (f *search) followKey(ctx context.Context, m admin.ServiceAccount, limit lineage.Certainty) error {
	certificates, err := f.certificatesOfKey(ctx, m.Secret)
	if err != nil {
		return err
	}

	isCompromised := func(c *ca.Certificate) bool { return c.Revoked != nil && c.Revoked.Reason == ca.KeyCompromise }
	sure := limit
	if !slices.ContainsFunc(certificates, isCompromised) {
		sure = min(limit, f.mayHaveLeaked(m))
	}
	if sure == 0 {
		return nil
	}

	for _, c := range certificates {
		origin, err := f.originOf(ctx, c)
		if err != nil {
			return err
		}
		f.keyLines[origin.Serial] = max(f.keyLines[origin.Serial], sure)

		if limit == lineage.Certain {
			f.ofOwnKey = append(f.ofOwnKey, c)
			f.ownKeyIs[c.Done] = max(f.ownKeyIs[c.Done], sure)
		}
	}
	return nil
}

// mayHaveLeaked evaluates the key of an account if nobody has reported it as compromised; 0 if it is not the key that leaked.
func (f *search) mayHaveLeaked(m admin.ServiceAccount) lineage.Certainty {
	// The leaked credential is revoked before it is traced, so a later credential that works is the remedy.
	isTraced := covers(f.Requester, m.Requester())
	isLater := m.ID != m.AccountID() || f.isOfSuccessor(m.Created)
	isRemedy := isTraced && isLater && m.IsCurrent(f.now)

	endedBefore := !m.Replaced.IsZero() && m.Expires.Before(f.since)

	// Anybody's certificate can be bound to an account. Only a login shows that the account has the key.
	hasLoggedIn := !m.LastUsed.IsZero()

	switch {
	case isRemedy, endedBefore:
		return 0
	case hasLoggedIn:
		return lineage.Certain
	case m.HasAccess(f.now):
		return lineage.Possible
	}
	return 0
}

// addOwnedAccounts adds the accounts that the credential has obtained, and returns their IDs. An account that officers have adopted belongs
// to the organisation, and no longer to its creator.
func (f *search) addOwnedAccounts(all []admin.ServiceAccount) (obtained map[string]bool) {
	replaced := map[string]bool{} // by ID: an owner can also get at an older account, by replacing its credential
	for _, m := range all {
		if !m.Replaced.IsZero() && !m.Replaced.Before(f.since) {
			replaced[m.AccountID()] = true
		}
	}

	obtained = map[string]bool{}
	for _, m := range all {
		owned := covers(f.Requester, m.Owner) && !m.OfOrganisation()
		isNew := !m.Created.Before(f.since)
		if !owned || !m.Replaced.IsZero() || !isNew && !replaced[m.AccountID()] {
			continue
		}

		var found lineage.Finding
		switch {
		case f.isOfSuccessor(m.Created):
			found = ofSuccessor
			f.requesters = append(f.requesters, m.Requester())
		case isNew || !m.RenewedItself:
			found = lineage.Finding{Sure: lineage.Certain}
			obtained[m.AccountID()] = true
			f.requesters = append(f.requesters, m.Requester())
		default:
			// The account has renewed its own token, which is routine. But that also hides whether the owner replaced the previous token.
			found = lineage.Finding{Sure: lineage.Possible}
		}

		if works := m.Revoked.IsZero() && m.End().After(f.now); works {
			f.addIf(found, lineage.Descendant{
				Kind: lineage.ServiceAccountKind, ID: m.AccountID(), Names: []string{m.Name}, Through: m.Owner, Expires: m.End(),
			})
		}
	}
	return obtained
}

// VisibleTo leaves out the service accounts, and counts them instead, if the caller may not read service accounts.
func VisibleTo(by admin.Principal, found opsapi.Descendants) opsapi.Descendants {
	if by.May(rbac.ReadServiceAccounts, rbac.Resource{}) {
		return found
	}

	isAccount := func(d lineage.Descendant) bool { return d.Kind == lineage.ServiceAccountKind }
	all := len(found.Descendants) + len(found.Untraced)
	found.Descendants = slices.DeleteFunc(found.Descendants, isAccount)
	found.Untraced = slices.DeleteFunc(found.Untraced, isAccount)
	found.HiddenAccounts = all - len(found.Descendants) - len(found.Untraced)
	return found
}
