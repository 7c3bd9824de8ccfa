package officers

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/web/console/kit"
)

func (pg *Pages) draftRoster(w http.ResponseWriter, r *kit.Request, parameters []byte) error {
	acts, err := admin.RosterActs(parameters)
	if err != nil {
		return kit.InvalidRequest(err)
	}
	return pg.Drafts.ShowEncoded(w, r, "officers", quorum.ChangeRoster, acts, parameters)
}

// draftChange drafts the roster that edit makes of the one in force.
func (pg *Pages) draftChange(w http.ResponseWriter, r *kit.Request, edit func(next *quorum.Roster) error) error {
	now := r.Session.Roster
	next := now.Successor()
	err := edit(&next)
	if err == nil {
		err = next.Check()
	}
	if err != nil {
		return kit.InvalidRequest(err)
	}

	parameters, err := admin.ChangeParameters(now, next)
	if err != nil {
		return err
	}

	return pg.draftRoster(w, r, parameters)
}

// removeOfficer is POST /console/officers/remove: it drafts the roster without somebody.
func (pg *Pages) removeOfficer(w http.ResponseWriter, r *kit.Request) error {
	return pg.draftChange(w, r, func(next *quorum.Roster) error {
		name, n := r.Fields.Get("name"), len(next.Officers)
		next.Officers = slices.DeleteFunc(next.Officers, func(o quorum.Officer) bool { return o.Name == name })
		if len(next.Officers) == n {
			return fmt.Errorf("%q is not on the roster", kit.Sanitize(name, 64))
		}
		for i := range next.Groups {
			next.Groups[i].Members = slices.DeleteFunc(next.Groups[i].Members, func(m string) bool { return m == name })
		}
		return nil
	})
}

// rolesPageData is the page that changes an officer's roles.
type rolesPageData struct {
	Raw   string
	Name  kit.Untrusted
	Roles RolesForm
}

// rolesPage is GET /console/officers/roles.
func (pg *Pages) rolesPage(w http.ResponseWriter, r *kit.Request) error {
	o, ok := r.Session.Roster.Officer(r.URL.Query().Get("name"))
	if !ok {
		return kit.ErrNotFound
	}
	v := r.View("officers", "roles.title", nil)
	v.Data = rolesPageData{o.Name, kit.Untrusted(o.Name), NewRolesForm(v, admin.PrincipalOf(r.Session.Roster, o).Assignments)}
	return Bundle.Show(w, http.StatusOK, "roles", v)
}

// changeRoles is POST /console/officers/roles.
func (pg *Pages) changeRoles(w http.ResponseWriter, r *kit.Request) error {
	return pg.draftChange(w, r, func(next *quorum.Roster) error {
		name := r.Fields.Get("name")
		i := slices.IndexFunc(next.Officers, func(o quorum.Officer) bool { return o.Name == name })
		if i < 0 {
			return fmt.Errorf("%q is not on the roster", kit.Sanitize(name, 64))
		}
		roles, err := ParseRoles(r)
		next.Officers[i].Roles = roles
		return err
	})
}

// quorumData is the page that changes the quorum and groups.
type quorumData struct {
	Quorum, CLI int
	Voters      int
	Groups      string // "NAME M: a, b" a line
}

// quorumPage is GET /console/officers/quorum.
func (pg *Pages) quorumPage(w http.ResponseWriter, r *kit.Request) error {
	roster := r.Session.Roster
	d := quorumData{Quorum: roster.Quorum, CLI: roster.CLI}
	for _, o := range roster.Officers {
		if roster.Votes(o) {
			d.Voters++
		}
	}

	var lines []string
	for _, g := range roster.Groups {
		lines = append(lines, fmt.Sprintf("%s %d: %s", g.Name, g.Quorum, strings.Join(g.Members, ", ")))
	}

	d.Groups = strings.Join(lines, "\n")
	return Bundle.Show(w, http.StatusOK, "quorum", r.View("officers", "quorum.title", d))
}

// changeQuorum is POST /console/officers/quorum.
func (pg *Pages) changeQuorum(w http.ResponseWriter, r *kit.Request) error {
	return pg.draftChange(w, r, func(next *quorum.Roster) (err error) {
		var err2 error
		next.Quorum, err = strconv.Atoi(strings.TrimSpace(r.Fields.Get("quorum")))
		next.CLI, err2 = strconv.Atoi(strings.TrimSpace(r.Fields.Get("cli")))
		if errors.Join(err, err2) != nil {
			return errors.New("quorum and cli_votes must be numbers")
		}
		next.Groups, err = parseGroups(r.Fields.Get("groups"))
		return err
	})
}

// parseGroups reads groups, one a line: "NAME M: member, member".
func parseGroups(text string) (out []quorum.Group, err error) {
	for line := range strings.Lines(text) {
		if line = strings.TrimSpace(line); line == "" {
			continue
		}

		head, members, ok := strings.Cut(line, ":")
		words := strings.Fields(head)
		if !ok || len(words) != 2 {
			return nil, fmt.Errorf("%q is not a group; write one per line as NAME M: member, member", kit.Sanitize(line, 100))
		}

		g := quorum.Group{Name: words[0]}
		if g.Quorum, err = strconv.Atoi(words[1]); err != nil {
			return nil, fmt.Errorf("group %s: %q is not a number", kit.Sanitize(words[0], 64), kit.Sanitize(words[1], 20))
		}

		for m := range strings.SplitSeq(members, ",") {
			g.Members = append(g.Members, strings.TrimSpace(m))
		}
		out = append(out, g)
	}

	return out, nil
}
