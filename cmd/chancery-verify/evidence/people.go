package evidence

import (
	"time"

	"chancery/cmd/chancery-verify/internal/check"
	"chancery/cmd/chancery-verify/internal/folder"
)

// people lists who had which role at some time of the period.
type people struct {
	roles *table

	span span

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

func newPeople(open opener, period span) *people {
	return &people{
		roles: open("roles", "Person", "Role", "From (UTC)", "Until (UTC)", "Given by entry", "Ended by entry"),
		span:  period,
		held:  map[holding]*tenure{},
	}
}

func (p *people) event(e check.Entry) {
	if e.Roster == nil {
		return
	}

	now := timeOf(e.Leaf)
	listed := map[holding]bool{}
	for _, person := range e.Roster.Officers {
		for _, role := range rolesOf(person, e.Roster.Version) {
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

func (p *people) finish() {
	for _, t := range p.tenures {
		switch {
		case t.endedBy == 0:
			p.roles.add(t.person, t.role, timeText(t.from), "", number(t.givenBy), "")
		case t.endedBy >= p.span.first:
			p.roles.add(t.person, t.role, timeText(t.from), timeText(t.until), number(t.givenBy), number(t.endedBy))
		}
	}
}
