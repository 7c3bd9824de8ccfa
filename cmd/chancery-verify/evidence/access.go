package evidence

import (
	"encoding/hex"
	"time"

	"chancery/cmd/chancery-verify/internal/check"
	"chancery/cmd/chancery-verify/internal/folder"
	"chancery/cmd/chancery-verify/internal/leaf"
)

// access lists who had which role at some time of the period: people, and the credentials of service accounts.
type access struct {
	roles    *table
	accounts *table

	span  span
	names map[string]string // of service accounts, as the server states them

	tenures []*tenure
	held    map[holding]*tenure

	credentials []*credential
	byDigest    map[leaf.Hash]*credential
}

// holding is a person in a role.
type holding struct{ person, role string }

// tenure is the time for which somebody held a role.
type tenure struct {
	holding
	from, until      time.Time
	givenBy, endedBy uint64 // entries; endedBy is 0 while it lasts
}

// credential is an API token or a certificate of a service account.
type credential struct {
	digest    leaf.Hash
	roles     string
	grantedBy string
	granted   time.Time
	expires   time.Time
	revoked   time.Time
	entry     uint64 // of its last change
}

func newAccess(open opener, period span, names map[string]string) *access {
	return &access{
		roles: open("roles", "Person", "Role", "From (UTC)", "Until (UTC)", "Given by entry", "Ended by entry"),
		accounts: open("service-accounts", "Name (stated by the server)", "Roles", "Granted by", "From (UTC)", "Expires (UTC)",
			"Revoked (UTC)", "Last entry", "Digest of the credential"),
		span:     period,
		names:    names,
		held:     map[holding]*tenure{},
		byDigest: map[leaf.Hash]*credential{},
	}
}

func (a *access) event(e check.Entry) {
	if e.Roster != nil {
		a.changeRoster(e)
	}
	if e.Leaf.Op == leaf.OpMachine {
		a.changeCredential(e)
	}
}

func (a *access) changeRoster(e check.Entry) {
	now := timeOf(e.Leaf)
	listed := map[holding]bool{}
	for _, person := range e.Roster.Officers {
		for _, role := range rolesOf(person, e.Roster.Version) {
			h := holding{person.Name, role}
			listed[h] = true
			if a.held[h] == nil {
				a.held[h] = &tenure{holding: h, from: now, givenBy: e.Index}
				a.tenures = append(a.tenures, a.held[h])
			}
		}
	}

	for h, t := range a.held {
		if !listed[h] {
			t.until = now
			t.endedBy = e.Index
			delete(a.held, h)
		}
	}
}

// rolesOf returns a person's roles, each with its limits. All people of version 0 are crypto officers.
func rolesOf(person folder.Officer, version uint64) []string {
	if version == 0 {
		return []string{"crypto-officer"}
	}
	if len(person.Roles) == 0 {
		return []string{"none"}
	}

	var roles []string
	for _, r := range person.Roles {
		role := r.Role
		if limits := labelled("CA", r.Issuer, "profile", r.Profile, "key", r.Key); limits != "" {
			role += " (" + limits + ")"
		}
		roles = append(roles, role)
	}
	return roles
}

func (a *access) changeCredential(e check.Entry) {
	l := e.Leaf
	digest, _ := l.Hash(leaf.TagSubject)
	roles := listField(l, leaf.TagRoles)
	revokes := l.Text(leaf.TagState) == "revoked"

	// A credential that returns, or gets other roles, begins a new row, so that the earlier ones stay visible.
	c := a.byDigest[digest]
	if c == nil || !revokes && (!c.revoked.IsZero() || c.roles != roles) {
		if c != nil && c.expires.After(timeOf(l)) {
			c.expires = timeOf(l)
		}

		c = &credential{digest: digest, roles: roles, grantedBy: l.Text(leaf.TagRequester), granted: timeOf(l)}
		a.byDigest[digest] = c
		a.credentials = append(a.credentials, c)
	}

	expires, _ := l.Uint(leaf.TagExpires)
	c.expires = time.Unix(int64(expires), 0)
	c.entry = e.Index
	if revokes {
		c.revoked = timeOf(l)
	}
}

// finish writes the rows. The period begins at from.
func (a *access) finish(from time.Time) {
	for _, t := range a.tenures {
		switch {
		case t.endedBy == 0:
			a.roles.add(t.person, t.role, timeText(t.from), "", number(t.givenBy), "")
		case t.endedBy >= a.span.first:
			a.roles.add(t.person, t.role, timeText(t.from), timeText(t.until), number(t.givenBy), number(t.endedBy))
		}
	}

	for _, c := range a.credentials {
		ended := !c.revoked.IsZero() || c.expires.Before(from)
		if ended && c.entry < a.span.first {
			continue
		}

		digest := hex.EncodeToString(c.digest[:])
		a.accounts.add(a.names[digest], c.roles, c.grantedBy, timeText(c.granted), timeText(c.expires), timeText(c.revoked),
			number(c.entry), digest)
	}
}
