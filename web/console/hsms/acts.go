package hsms

import (
	"net/http"
	"slices"
	"strconv"
	"time"

	"chancery/admin"
	"chancery/api/rbac"
	"chancery/hsmstore"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

// memberAct is an operation on an HSM. Its name appears in the URL.
type memberAct string

func (a memberAct) dangerous() bool { return a == "drain" || a == "fence" || a == "remove" }

// The operations on HSMs, each with the states in which it makes sense.
var memberActs = map[memberAct][]hsmstore.State{
	"drain":      {hsmstore.Up, hsmstore.Starting, hsmstore.Suspect, hsmstore.Down, hsmstore.Inactive},
	"fence":      {hsmstore.Up, hsmstore.Starting, hsmstore.Suspect, hsmstore.Down, hsmstore.Out, hsmstore.Inactive},
	"admit":      {hsmstore.Out, hsmstore.Fenced},
	"activate":   {hsmstore.Inactive},
	"deactivate": {hsmstore.Up}, // of an offline HSM
	"remove":     {hsmstore.Out, hsmstore.Fenced, hsmstore.Absent},
}

// memberActOrder is the order of the buttons.
var memberActOrder = []memberAct{"drain", "admit", "activate", "deactivate", "fence", "remove"}

// availableActs are the operations that make sense for an HSM now.
func availableActs(m hsmstore.MemberStatus) (out []memberAct) {
	for _, a := range memberActOrder {
		if a == "deactivate" && m.Role != hsmstore.RoleOffline {
			continue
		}
		if slices.Contains(memberActs[a], m.State) {
			out = append(out, a)
		}
	}
	return out
}

// findMember finds the HSM that the path names.
func (pg *Pages) findMember(r *kit.Request) (hsmstore.MemberStatus, error) {
	for _, m := range pg.Cluster.Members() {
		if m.Name == r.PathValue("name") {
			return m, nil
		}
	}
	return hsmstore.MemberStatus{}, kit.Failure{Status: http.StatusNotFound, Text: "error.noMember"}
}

// memberActForm is the page that confirms an operation. Removing an HSM drafts a request; the other operations take effect at once.
func (pg *Pages) memberActForm(act memberAct) kit.Form {
	reason := kit.Input{Name: "reason", Label: "revoke.reason", Required: true, MaxLength: 400}
	form := kit.Form{
		Path: "/console/hsm/{name}/" + string(act), Permission: rbac.ManageHSM, StepUp: true, Page: "hsm",
		Title: string(act) + "-member.title", Explanation: string(act) + "-member.means", Danger: act.dangerous(),
		Inputs: []kit.Input{reason}, Submit: pg.memberAct(act),
	}

	switch act {
	case "drain":
		form.Inputs = []kit.Input{reason, {Name: "force", Label: "act.force", Type: kit.Checkbox}}
	case "activate":
		minutes := kit.Input{Name: "minutes", Label: "act.minutes", Type: kit.Number, Required: true, MaxLength: 4}
		minutes.Value = strconv.Itoa(int(hsmstore.DefaultActivation / time.Minute))
		form.Inputs = []kit.Input{minutes, reason}
	case "remove":
		form.Permission = rbac.Propose
		form.StepUp = false
		form.Submit = pg.removeMember
	}

	form.Prepare = func(r *kit.Request, v *kit.View, page *kit.FormPage) error {
		m, err := pg.findMember(r)
		if err != nil {
			return err
		}

		page.Parent = urls.Members.Show(m.Name)
		if !slices.Contains(availableActs(m), act) {
			page.Redirect = page.Parent
			return nil
		}

		page.Breadcrumb = kit.Untrusted(m.Name)
		page.Details = []kit.Detail{{Label: "col.name", Text: kit.Untrusted(m.Name), Bold: true}}
		v.SetEquivalent("hsm "+string(act)+" "+kit.ShellQuote(m.Name)+" --reason maintenance", "")
		return nil
	}
	return form
}

// memberAct is POST /console/hsm/{name}/{act}.
func (pg *Pages) memberAct(act memberAct) kit.Handler {
	return func(w http.ResponseWriter, r *kit.Request) error {
		m, err := pg.findMember(r)
		if err != nil {
			return err
		}

		reason, err := kit.RequiredReason(r)
		if err != nil {
			return err
		}

		ctx, cancel := r.DetachSlow(w)
		defer cancel()

		switch act {
		case "drain":
			err = pg.Membership.Drain(ctx, m.Name, reason, r.Fields.Get("force") == "yes")
		case "fence":
			err = pg.Membership.Fence(ctx, m.Name, reason)
		case "admit":
			err = pg.Membership.Admit(ctx, m.Name, reason)
		case "deactivate":
			err = pg.Custody.Deactivate(ctx, m.Name, reason)
		case "activate":
			minutes, bad := strconv.Atoi(r.Fields.Get("minutes"))
			if most := int(hsmstore.MaxActivation / time.Minute); bad != nil || minutes < 1 || minutes > most {
				return kit.Failure{Status: http.StatusUnprocessableEntity, Text: "error.minutes", Detail: kit.Untrusted(strconv.Itoa(most))}
			}
			_, err = pg.Custody.Activate(ctx, m.Name, reason, time.Duration(minutes)*time.Minute)
		}

		if err != nil {
			return kit.ClusterFailure(err)
		}

		r.Site.Refresh() // open pages need not wait for the next poll
		r.Site.Log.Info("HSM member changed at the console",
			"id", r.ID, "member", m.Name, "act", act, "by", r.Session.Principal.Requester(), "remote", r.Addr())
		return kit.Redirect(w, urls.Members.Show(m.Name))
	}
}

// removeMember is POST /console/hsm/{name}/remove: it drafts the proposal.
func (pg *Pages) removeMember(w http.ResponseWriter, r *kit.Request) error {
	m, err := pg.findMember(r)
	if err != nil {
		return err
	}
	return pg.Drafts.Show(w, r, "hsm", admin.RemoveMember, admin.RemoveParameters{Name: m.Name, Serial: m.Serial})
}

// verifyKeys is POST /console/hsm/verify: every key is checked on every HSM.
func (pg *Pages) verifyKeys(w http.ResponseWriter, r *kit.Request) error {
	ctx, cancel := r.DetachSlow(w)
	defer cancel()
	if _, err := pg.Drift.Verify(ctx); err != nil {
		return kit.ClusterFailure(err)
	}
	r.Site.Refresh()
	return kit.Redirect(w, urls.Members.List())
}
