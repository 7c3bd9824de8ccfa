package officers

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

// export is GET /console/officers/export: every officer of every user list version, newest first.
func (h *Handlers) export(w http.ResponseWriter, r *kit.Request) error {
	userLists, err := h.Approvals.UserLists(r.Context())
	if err != nil {
		return err
	}

	v := r.View("officers", "officers.report", nil)
	return kit.Export(w, r, v, kit.Sheet{
		URL:  urls.Officers.Export(),
		File: "rosters",
		Columns: []string{
			"tag.125", "officers.since", "officers.approvers", "need.quorum", "col.name", "officer.roles", "officer.votes", "officer.keys",
		},
		Rows: func(ctx context.Context, add func(...string) bool) error {
			for _, c := range slices.Backward(append([]quorum.UserListChange{{UserList: userLists.Base}}, userLists.Changes...)) {
				since, err := h.Ledger.Time(ctx, c.Leaf) // user lists of an earlier audit log count from this log's first entry
				if err != nil {
					return err
				}

				var approvers []string
				for _, vote := range c.SignedApproval.Votes {
					approvers = append(approvers, vote.Officer)
				}

				version := []string{
					fmt.Sprint(c.UserList.Version), kit.SheetTime(since), strings.Join(approvers, ", "), fmt.Sprint(c.UserList.Quorum),
				}
				for _, o := range c.UserList.Officers {
					if !add(slices.Concat(version, officerCells(v, c.UserList, o))...) {
						return nil
					}
				}
			}
			return nil
		},
	})
}

func officerCells(v *kit.View, userList quorum.UserList, o quorum.Officer) []string {
	var roles []string
	for _, a := range admin.PrincipalOf(userList, o).Assignments {
		roles = append(roles, string(v.RoleText(a)))
	}

	votes, keys := "no", v.Lang.Text("officer.passkeys", len(o.Passkeys))
	if userList.Votes(o) {
		votes = "yes"
	}
	if o.SPKI != nil {
		keys += ", " + v.Lang.Text("key.cli")
	}

	return []string{o.Name, strings.Join(roles, " / "), v.Lang.Text(votes), keys}
}
