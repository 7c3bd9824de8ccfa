package officers

import (
	"net/http"
	"slices"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/internal/phrase"
	"chancery/web/console/kit"
)

func (h *Handlers) draftUserList(w http.ResponseWriter, r *kit.Request, parameters []byte) error {
	acts, err := admin.UserListActs(parameters)
	if err != nil {
		return kit.InvalidRequest(err)
	}
	return h.Drafts.ShowEncoded(w, r, "officers", quorum.ChangeUserList, acts, parameters)
}

// draftChange drafts the user list that edit makes of the user list in force.
func (h *Handlers) draftChange(w http.ResponseWriter, r *kit.Request, edit func(next *quorum.UserList) error) error {
	now := r.Session.UserList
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

	return h.draftUserList(w, r, parameters)
}

// removeOfficer is POST /console/officers/remove: it drafts the user list without a user.
func (h *Handlers) removeOfficer(w http.ResponseWriter, r *kit.Request) error {
	return h.draftChange(w, r, func(next *quorum.UserList) error {
		name, n := r.Fields.Get("name"), len(next.Officers)
		next.Officers = slices.DeleteFunc(next.Officers, func(o quorum.Officer) bool { return o.Name == name })
		if len(next.Officers) == n {
			return phrase.Errorf("%q is not among the users", kit.Sanitize(name, 64))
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
func (h *Handlers) rolesPage(w http.ResponseWriter, r *kit.Request) error {
	o, ok := r.Session.UserList.Officer(r.URL.Query().Get("name"))
	if !ok {
		return kit.ErrNotFound
	}

	v := r.View("officers", "roles.title", nil)
	form, err := NewRolesForm(r.Context(), h.Core, v, admin.PrincipalOf(r.Session.UserList, o).Assignments)
	if err != nil {
		return err
	}
	return Bundle.Show(w, http.StatusOK, "roles", v.With(rolesPageData{o.Name, kit.Untrusted(o.Name), form}))
}

// changeRoles is POST /console/officers/roles.
func (h *Handlers) changeRoles(w http.ResponseWriter, r *kit.Request) error {
	return h.draftChange(w, r, func(next *quorum.UserList) error {
		name := r.Fields.Get("name")
		i := slices.IndexFunc(next.Officers, func(o quorum.Officer) bool { return o.Name == name })
		if i < 0 {
			return phrase.Errorf("%q is not among the users", kit.Sanitize(name, 64))
		}
		roles, err := ParseRoles(r)
		next.Officers[i].Roles = roles
		return err
	})
}
