package evidence

import (
	"cmp"
	"regexp"
	"time"

	"chancery/verifier/check"
	"chancery/verifier/leaf"
)

// accounts lists the service accounts that had access at some time of the period. Entries name only credentials, by their digests, so an
// account is followed from each credential to the credential that replaces it.
type accounts struct {
	list *table

	span  span
	names map[string]string // by digests, as the server states them

	all      []*account
	byDigest map[leaf.Hash]*account // of each credential that it has had
	byID     map[string]*account    // the accounts of the credentials whose IDs an entry has stated
}

type account struct {
	name      string
	roles     string
	grantedBy string
	granted   time.Time
	ends      time.Time
	revoked   time.Time

	credential leaf.Hash // the newest
	replaced   time.Time // when the account last replaced a credential
	entry      uint64    // of the last change
	reason     string    // the reason for that change
}

func newAccounts(open opener, period span, names map[string]string) *accounts {
	return &accounts{
		list: open("service-accounts", "Name (stated by the server)", "Roles", "Granted by", "From (UTC)", "Expires (UTC)", "Revoked (UTC)",
			"Credential replaced (UTC)", "Last entry", "Its reason", "Digest of the credential"),
		span:     period,
		names:    names,
		byDigest: map[leaf.Hash]*account{},
		byID:     map[string]*account{},
	}
}

// rotation matches the reason of an entry that gives an account a new credential: its ID, the account's name, and the old credential's ID.
var rotation = regexp.MustCompile(`^credential (\S+) of (\S+) replaces (\S+)$`)

func (as *accounts) event(e check.Entry) {
	l := e.Leaf
	if l.Op != leaf.OpServiceAccount {
		return
	}

	seconds, _ := l.Uint(leaf.TagExpires)
	digest, _ := l.Hash(leaf.TagSubject)
	said := &account{
		name:       as.names[digest.String()],
		roles:      listField(l, leaf.TagRoles),
		grantedBy:  l.Text(leaf.TagRequester),
		granted:    timeOf(l),
		ends:       time.Unix(int64(seconds), 0),
		credential: digest,
	}

	a := as.byDigest[digest]
	if l.Text(leaf.TagState) == "revoked" {
		// The revocation of an account names its newest credential. The revocation of an older credential leaves the account its access.
		if a != nil && a.credential == digest {
			a.revoked = timeOf(l)
			a.entry = e.Index
			a.reason = l.Text(leaf.TagReason)
		}
		return
	}

	rotated := rotation.FindStringSubmatch(l.Text(leaf.TagReason))
	if rotated != nil {
		said.name = rotated[2]
		a = cmp.Or(a, as.byID[rotated[3]], as.firstRotated(said))
	}

	// An account that returns, or gets other roles, begins a new row, so that the earlier row stays visible.
	if a == nil || !a.revoked.IsZero() || a.roles != said.roles {
		a = said
		as.all = append(as.all, a)
	}

	if rotated != nil {
		a.name = said.name
		a.credential = digest
		a.replaced = timeOf(l)
		as.byID[rotated[1]] = a
		as.byID[rotated[3]] = a
	}

	a.ends = said.ends
	a.entry = e.Index
	a.reason = l.Text(leaf.TagReason)
	as.byDigest[digest] = a
}

// firstRotated finds the account whose first credential is replaced. No entry has stated that credential's ID, but the account keeps its
// roles and its expiry. An account with the right name is preferred to an account whose name the server no longer knows.
func (as *accounts) firstRotated(said *account) (found *account) {
	for _, a := range as.all {
		alike := a.replaced.IsZero() && a.revoked.IsZero() && a.roles == said.roles && a.ends.Equal(said.ends)
		if alike && a.name == said.name {
			return a
		}
		if alike && a.name == "" && found == nil {
			found = a
		}
	}
	return found
}

// finish writes the rows. The period begins at from.
func (as *accounts) finish(from time.Time) {
	for _, a := range as.all {
		ended := !a.revoked.IsZero() || a.ends.Before(from)
		if ended && a.entry < as.span.first {
			continue
		}

		as.list.add(a.name, a.roles, a.grantedBy, timeText(a.granted), timeText(a.ends), timeText(a.revoked), timeText(a.replaced),
			number(a.entry), a.reason, a.credential.String())
	}
}
