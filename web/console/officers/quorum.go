package officers

import (
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"chancery/admin/quorum"
	"chancery/internal/phrase"
	"chancery/web/console/kit"
)

// quorumFields are the single fields of the form.
var quorumFields = []string{"quorum", "cli", "group.*.name", "group.*.need", "group.*.remove", "reason"}

// quorumData is the page that changes the quorum and groups.
type quorumData struct {
	Quorum, CLI int
	Voters      int
	Groups      []groupForm
	New         groupForm
}

// groupForm is the part of the form for one group.
type groupForm struct {
	Prefix  string // of its fields
	Name    string
	Need    int
	Members kit.Picker
}

func groupPrefix(place int) string { return "group." + strconv.Itoa(place) + "." }

func newGroupForm(v *kit.View, place int, g quorum.Group, voters []string) groupForm {
	prefix := groupPrefix(place)
	others := slices.DeleteFunc(slices.Clone(g.Members), func(name string) bool { return slices.Contains(voters, name) })
	members := kit.Picker{
		Field: prefix + "members", Label: v.Lang.Text("quorum.group.officers"),
		Choices: kit.Choices(slices.Concat(voters, others), g.Members...),
	}
	return groupForm{Prefix: prefix, Name: g.Name, Need: g.Quorum, Members: members}
}

// quorumPage is GET /console/officers/quorum.
func (h *Handlers) quorumPage(w http.ResponseWriter, r *kit.Request) error {
	userList := r.Session.UserList
	var voters []string
	for _, o := range userList.Officers {
		if userList.Votes(o) {
			voters = append(voters, o.Name)
		}
	}

	v := r.View("officers", "quorum.title", nil)
	d := quorumData{Quorum: userList.Quorum, CLI: userList.CLI, Voters: len(voters)}
	for place, g := range userList.Groups {
		d.Groups = append(d.Groups, newGroupForm(v, place, g, voters))
	}
	d.New = newGroupForm(v, len(userList.Groups), quorum.Group{Quorum: 1}, voters)

	return Bundle.Show(w, http.StatusOK, "quorum", v.With(d))
}

// changeQuorum is POST /console/officers/quorum.
func (h *Handlers) changeQuorum(w http.ResponseWriter, r *kit.Request) error {
	return h.draftChange(w, r, func(next *quorum.UserList) error {
		votes, badVotes := strconv.Atoi(strings.TrimSpace(r.Fields.Get("quorum")))
		cliVotes, badCLIVotes := strconv.Atoi(strings.TrimSpace(r.Fields.Get("cli")))
		if badVotes != nil || badCLIVotes != nil {
			return errors.New("quorum and cli_votes must be numbers")
		}

		picked, err := pickedGroups(r.Fields)
		if err != nil {
			return err
		}

		next.Quorum = votes
		next.CLI = cliVotes
		next.Groups = picked
		return nil
	})
}

// pickedGroups reads the parts of the form that are a [groupForm].
func pickedGroups(fields url.Values) (groups []quorum.Group, err error) {
	for place := 0; fields.Has(groupPrefix(place) + "name"); place++ {
		prefix := groupPrefix(place)
		g := quorum.Group{Name: strings.TrimSpace(fields.Get(prefix + "name")), Members: fields[prefix+"members"]}
		isBlank := g.Name == "" && len(g.Members) == 0
		if isBlank || fields.Has(prefix+"remove") {
			continue
		}

		need := strings.TrimSpace(fields.Get(prefix + "need"))
		if g.Quorum, err = strconv.Atoi(need); err != nil {
			return nil, phrase.Errorf("group %s: %q is not a number", kit.Sanitize(g.Name, 64), kit.Sanitize(need, 20))
		}
		groups = append(groups, g)
	}

	return groups, nil
}
