package evidence

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"chancery/verifier/check"
	"chancery/verifier/folder"
)

// users lists who had which role at some time of the period.
type users struct {
	roles   *table
	quorums *table

	span span

	rules   [][]string // the rows of the quorums that were in force in the period so far
	tenures []*tenure
	held    map[holding]*tenure
}

// holding is a person in a role.
type holding struct{ person, role string }

// tenure is the time for which somebody held a role.
type tenure struct {
	holding
	from, until      time.Time
	givenBy, endedBy uint64 // entries; endedBy is 0 while it lasts
}

func newUsers(open opener, period span) *users {
	return &users{
		roles: open("roles", "Person", "Role", "From (UTC)", "Until (UTC)", "Given by entry", "Ended by entry"),
		quorums: open("quorum",
			"From (UTC)", "Entry", "Approvals needed", "People who vote", "Approvals by a CLI key", "Groups that must approve"),
		span: period,
		held: map[holding]*tenure{},
	}
}

func (p *users) event(e check.Entry) {
	if e.UserList == nil {
		return
	}

	now := timeOf(e.Leaf)
	p.noteQuorum(e)

	listed := map[holding]bool{}
	for _, person := range e.UserList.Officers {
		for _, role := range rolesOf(person, e.UserList.Version) {
			h := holding{person.Name, role}
			listed[h] = true
			if p.held[h] == nil {
				p.held[h] = &tenure{holding: h, from: now, givenBy: e.Index}
				p.tenures = append(p.tenures, p.held[h])
			}
		}
	}

	for h, t := range p.held {
		if !listed[h] {
			t.until = now
			t.endedBy = e.Index
			delete(p.held, h)
		}
	}
}

// noteQuorum keeps the rule by which the officers of a user list decide.
func (p *users) noteQuorum(e check.Entry) {
	r := e.UserList

	var voters, groups []string
	for _, person := range r.Officers {
		if slices.Contains(rolesOf(person, r.Version), "crypto-officer") {
			voters = append(voters, person.Name)
		}
	}
	for _, g := range r.Groups {
		groups = append(groups, fmt.Sprintf("%s: %d of %s", g.Name, g.Quorum, list(slices.Sorted(slices.Values(g.Members)))))
	}

	// The digest of a user list does not cover the order in which the export lists its users and groups.
	slices.Sort(voters)
	slices.Sort(groups)

	if e.Index < p.span.first {
		p.rules = nil
	}
	p.rules = append(p.rules, []string{
		timeText(timeOf(e.Leaf)), number(e.Index), strconv.Itoa(r.Quorum), list(voters), strconv.Itoa(r.CLI), strings.Join(groups, " | "),
	})
}

// rolesOf returns a person's roles, each with its limits. All users of version 0 are crypto officers.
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

func (p *users) finish() {
	for _, row := range p.rules {
		p.quorums.add(row...)
	}

	for _, t := range p.tenures {
		switch {
		case t.endedBy == 0:
			p.roles.add(t.person, t.role, timeText(t.from), "", number(t.givenBy), "")
		case t.endedBy >= p.span.first:
			p.roles.add(t.person, t.role, timeText(t.from), timeText(t.until), number(t.givenBy), number(t.endedBy))
		}
	}
}
