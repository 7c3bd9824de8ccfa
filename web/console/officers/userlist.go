package officers

import (
	"bytes"
	"context"
	"encoding/hex"
	"encoding/json/v2"
	"net/http"
	"slices"
	"time"

	"chancery/admin"
	"chancery/admin/adminapi"
	"chancery/admin/quorum"
	"chancery/api/rbac"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

// officersData is what the page of the officers shows.
type officersData struct {
	Version    uint64
	Entry      uint64 // the entry that put the user list into force
	Digest     string
	Quorum     int
	Voters     int
	CLI        int
	RPID       kit.Untrusted
	Groups     []groupRow
	Officers   []officerRow
	Enrolments []enrolmentRow
	Roles      []string // of the matrix
	Matrix     []matrixRow
	MayAsk     bool
}

type groupRow struct {
	Name    kit.Untrusted
	Quorum  int
	Members []kit.Untrusted
}

type officerRow struct {
	Raw      string // for URLs and forms
	Name     kit.Untrusted
	Roles    []kit.Untrusted
	Votes    bool
	CLI      bool
	Passkeys []PasskeyRow
	Few      bool // fewer than two passkeys
	Me       bool
}

type enrolmentRow struct {
	ID       string
	Name     kit.Untrusted
	Roles    []kit.Untrusted
	By       kit.Untrusted
	Expires  kit.Timestamp
	Passkeys int
	State    kit.Badge
	Open     bool
	Done     bool   // and not yet on the user list
	Request  string // ID of the pending request that would add its passkeys
}

type matrixRow struct {
	Permission string
	Text       string
	Allowed    []bool
}

// userListPage is GET /console/officers.
func (h *Handlers) userListPage(w http.ResponseWriter, r *kit.Request) error {
	userLists, err := h.Approvals.UserLists(r.Context())
	if err != nil {
		return err
	}

	all, err := h.Enrolments.List(r.Context())
	if err != nil {
		return err
	}

	v := r.View("officers", "officers.title", nil)
	userList := userLists.Current()
	d := officersData{
		Version: userList.Version,
		Digest:  hex.EncodeToString(digestOf(userList)),
		Quorum:  userList.Quorum,
		CLI:     userList.CLI,
		RPID:    kit.Untrusted(userList.RPID),
		MayAsk:  r.Session.Principal.MaySome(rbac.Propose),
	}
	if n := len(userLists.Changes); n > 0 {
		d.Entry = userLists.Changes[n-1].Leaf
	}

	for _, o := range userList.Officers {
		row := officerRow{
			Raw:      o.Name,
			Name:     kit.Untrusted(o.Name),
			Votes:    userList.Votes(o),
			CLI:      o.SPKI != nil,
			Passkeys: PasskeyRows(o.Passkeys),
			Few:      len(o.Passkeys) < 2,
			Me:       o.Name == r.Session.Officer.Name,
		}
		for _, a := range admin.PrincipalOf(userList, o).Assignments {
			row.Roles = append(row.Roles, v.RoleText(a))
		}

		if row.Votes {
			d.Voters++
		}
		d.Officers = append(d.Officers, row)
	}

	for _, g := range userList.Groups {
		row := groupRow{Name: kit.Untrusted(g.Name), Quorum: g.Quorum}
		for _, m := range g.Members {
			row.Members = append(row.Members, kit.Untrusted(m))
		}
		d.Groups = append(d.Groups, row)
	}

	pending, err := h.Approvals.List(r.Context(), admin.Pending)
	if err != nil {
		return err
	}
	for _, e := range all {
		if row, ok := newEnrolmentRow(v, userLists, e, pending); ok {
			d.Enrolments = append(d.Enrolments, row)
		}
	}

	// Whose vote counts is decided by the user list, not by a permission.
	votes := matrixRow{Text: v.Lang.Text("officers.decide")}
	for _, role := range rbac.Roles {
		d.Roles = append(d.Roles, v.Lang.Text("role."+string(role)))
		votes.Allowed = append(votes.Allowed, quorum.UserList{Version: 1}.Votes(quorum.Officer{Roles: []rbac.Assignment{{Role: role}}}))
	}

	d.Matrix = append(d.Matrix, votes)
	for _, p := range rbac.Permissions() {
		row := matrixRow{Permission: string(p), Text: v.Lang.Text("permission." + string(p))}
		with := kit.RolesWith(p)
		for _, role := range rbac.Roles {
			row.Allowed = append(row.Allowed, slices.Contains(with, role))
		}
		d.Matrix = append(d.Matrix, row)
	}

	v.SetEquivalent("people list", adminapi.ListOfficers.Path)
	v.Data = d
	return Bundle.Show(w, http.StatusOK, "officers", v)
}

func digestOf(r quorum.UserList) []byte { d := r.Digest(); return d[:] }

// newEnrolmentRow is an enrolment that still matters: open, or done and not yet used.
func newEnrolmentRow(v *kit.View, userLists admin.History, e admin.Enrolment, pending []*admin.Approval) (enrolmentRow, bool) {
	row := enrolmentRow{
		ID:       e.ID,
		Name:     kit.Untrusted(e.Name),
		By:       kit.Untrusted(e.By),
		Expires:  v.Timestamp(e.Expires),
		Passkeys: len(e.Passkeys),
	}
	for _, a := range e.Roles {
		row.Roles = append(row.Roles, v.RoleText(a))
	}

	switch {
	case e.State == admin.EnrolmentOpen && e.Expires.After(v.Now):
		row.Open, row.State = true, v.Badge("warn", "enrolment.open")
		return row, true
	case AwaitsUserList(e, userLists, v.Now):
		row.Done, row.State = true, v.Badge("event", "enrolment.done")
		if row.Request = requestFor(e, pending); row.Request != "" {
			row.State = v.Badge("warn", "enrolment.requested")
		}
		return row, true
	}

	return row, false
}

// requestFor returns the ID of the request that would put the passkeys of an enrolment on the user list, or "".
func requestFor(e admin.Enrolment, pending []*admin.Approval) string {
	for _, a := range pending {
		var p admin.UserListParameters
		changesUsers := a.Asked.Action == quorum.ChangeUserList && json.Unmarshal(a.Parameters, &p) == nil
		user, _ := p.UserList.Officer(e.Name)
		hasPasskey := slices.ContainsFunc(user.Passkeys, func(k quorum.Passkey) bool {
			return len(e.Passkeys) > 0 && bytes.Equal(k.ID, e.Passkeys[0].ID)
		})
		if changesUsers && hasPasskey && a.Obsolete.IsZero() {
			return a.ID
		}
	}
	return ""
}

// AwaitsUserList reports whether somebody has recently registered passkeys that are not on the user list yet.
func AwaitsUserList(e admin.Enrolment, userLists admin.History, now time.Time) bool {
	return e.State == admin.EnrolmentDone && now.Sub(e.Created) < 30*24*time.Hour && !e.Used(userLists)
}

// PasskeyRow is a passkey in a list.
type PasskeyRow struct {
	Label kit.Untrusted
	SPKI  string // SHA-256 in hex
}

// PasskeyRows describes passkeys for a list.
func PasskeyRows(ks []quorum.Passkey) (out []PasskeyRow) {
	for _, k := range ks {
		sum := kit.SPKIHash(k.SPKI)
		out = append(out, PasskeyRow{kit.Untrusted(k.Label), hex.EncodeToString(sum[:])})
	}
	return out
}

// findByName finds officers for Ctrl-K.
func (h *Handlers) findByName(ctx context.Context, v *kit.View, q string) (out []kit.Hit, _ error) {
	if !v.MayOn(rbac.ReadOfficers, rbac.Resource{}) {
		return nil, nil
	}

	userLists, err := h.Approvals.UserLists(ctx)
	if err != nil {
		return nil, err
	}

	for _, o := range userLists.Current().Officers {
		if len(out) < kit.MaxHits && kit.Matches(o.Name, q) {
			out = append(out, v.Hit("jump.person", o.Name, urls.Officers.List()))
		}
	}

	return out, nil
}
