package descendants

import (
	"context"
	"slices"
	"strings"
	"time"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/feature/lineage"
)

// What is obtained records only the name of its requester, and a name can be given again. Since it has one holder at a time, the time
// at which something was obtained tells the holders apart.

// namesakes are the other holders of the names that a search follows.
type namesakes struct {
	givenAgain time.Time                         // when the traced name went to a successor; zero: not in the time that is searched
	accounts   map[string][]admin.ServiceAccount // by requester, if one of them is adopted and is not itself traced
}

// The findings for what a namesake may have obtained.
var (
	ofSuccessor = lineage.Finding{Sure: lineage.Possible, Doubt: "after the name was given again"}
	ofAdopted   = lineage.Finding{Sure: lineage.Possible, Doubt: "or its adopted namesake"}
)

func (f *search) noteNamesakes(ctx context.Context, all []admin.ServiceAccount) error {
	accounts := map[string][]admin.ServiceAccount{}
	for _, m := range all {
		if m.Replaced.IsZero() && covers(f.Requester, m.Owner) {
			accounts[m.Requester()] = append(accounts[m.Requester()], m)
		}
	}
	f.namesakes.accounts = map[string][]admin.ServiceAccount{}
	for requester, holders := range accounts {
		if slices.ContainsFunc(holders, admin.ServiceAccount.OfOrganisation) {
			f.namesakes.accounts[requester] = holders
		}
	}

	givenAgain := f.accountCreatedAgain(all)
	if person, isPerson := strings.CutPrefix(f.Requester, quorum.OfficerRequester("")); isPerson {
		history, err := f.Approvals.UserLists(ctx)
		if err != nil {
			return err
		}
		givenAgain = history.ReturnedAt(person)
	}

	// A search that begins later is about the successor. A time in the future came from a wrong clock.
	if givenAgain.After(f.since) && !givenAgain.After(f.now) {
		f.namesakes.givenAgain = givenAgain
	}
	return nil
}

// accountCreatedAgain returns when an account that works took the traced name from an account that was revoked; zero if none did.
func (f *search) accountCreatedAgain(all []admin.ServiceAccount) time.Time {
	wasRevoked := func(m admin.ServiceAccount) bool {
		return covers(f.Requester, m.Requester()) && !m.Revoked.IsZero() && !m.Revoked.Before(f.since)
	}
	works := func(m admin.ServiceAccount) bool { return covers(f.Requester, m.Requester()) && m.IsCurrent(f.now) }

	successor := slices.IndexFunc(all, works)
	if successor < 0 || !slices.ContainsFunc(all, wasRevoked) {
		return time.Time{}
	}
	return all[successor].Created
}

// isOfSuccessor reports whether the traced name had been given again at a time.
func (f *search) isOfSuccessor(at time.Time) bool {
	return !f.namesakes.givenAgain.IsZero() && !at.Before(f.namesakes.givenAgain)
}

// hasNamesake reports whether [search.obtainedBy] depends on the time for a requester.
func (f *search) hasNamesake(requester string) bool {
	return !f.namesakes.givenAgain.IsZero() || f.namesakes.accounts[requester] != nil
}

// obtainedBy says whether what a requester obtained at a time descends from the credential. The time is zero if it is not known.
func (f *search) obtainedBy(requester string, at time.Time) lineage.Finding {
	if !f.descends(requester) {
		return lineage.Finding{}
	}

	var byAdopted, byOwned bool
	for _, m := range f.namesakes.accounts[requester] {
		if at.IsZero() || heldItsName(m, at) {
			byAdopted = byAdopted || m.OfOrganisation()
			byOwned = byOwned || !m.OfOrganisation()
		}
	}

	switch {
	case byAdopted && !byOwned:
		return lineage.Finding{}
	case byAdopted:
		return ofAdopted
	case f.isOfSuccessor(at), at.IsZero() && !f.namesakes.givenAgain.IsZero():
		return ofSuccessor
	}
	return lineage.Finding{Sure: lineage.Certain}
}

// heldItsName reports whether a time lies in the lifetime of an account. Its start and end are stored to the second, so both count.
func heldItsName(m admin.ServiceAccount, at time.Time) bool {
	end := m.End()
	if !m.Revoked.IsZero() && m.Revoked.Before(end) {
		end = m.Revoked
	}
	return !at.Before(m.Created) && !at.Truncate(time.Second).After(end)
}
