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

// hsmAct is an operation on an HSM. Its name appears in the URL.
type hsmAct string

func (a hsmAct) dangerous() bool { return a == "drain" || a == "fence" || a == "remove" }

// The operations on HSMs, each with the states in which it makes sense.
var hsmActs = map[hsmAct][]hsmstore.State{
	"drain":      {hsmstore.Up, hsmstore.Starting, hsmstore.Suspect, hsmstore.Down, hsmstore.Inactive},
	"fence":      {hsmstore.Up, hsmstore.Starting, hsmstore.Suspect, hsmstore.Down, hsmstore.Out, hsmstore.Inactive},
	"admit":      {hsmstore.Out, hsmstore.Fenced},
	"activate":   {hsmstore.Inactive},
	"deactivate": {hsmstore.Up}, // of an offline HSM
	"remove":     {hsmstore.Out, hsmstore.Fenced, hsmstore.Absent},
}

// hsmActOrder is the order of the buttons.
var hsmActOrder = []hsmAct{"drain", "admit", "activate", "deactivate", "fence", "remove"}

// availableActs are the operations that make sense for an HSM now.
func availableActs(m hsmstore.HSMStatus) (out []hsmAct) {
	for _, a := range hsmActOrder {
		if a == "deactivate" && m.Role != hsmstore.RoleOffline {
			continue
		}
		if slices.Contains(hsmActs[a], m.State) {
			out = append(out, a)
		}
	}
	return out
}

// findHSM finds the HSM that the path names.
func (h *Handlers) findHSM(r *kit.Request) (hsmstore.HSMStatus, error) {
	for _, m := range h.Cluster.HSMs() {
		if m.Name == r.PathValue("name") {
			return m, nil
		}
	}
	return hsmstore.HSMStatus{}, kit.Failure{Status: http.StatusNotFound, Text: "error.noMember"}
}

// hsmActForm is the page that confirms an operation. Removing an HSM drafts a request; the other operations take effect at once.
func (h *Handlers) hsmActForm(act hsmAct) kit.Form {
	reason := kit.Input{Name: "reason", Label: "revoke.reason", Required: true, MaxLength: 400}
	form := kit.Form{
		Path: "/console/hsm/{name}/" + string(act), Permission: rbac.ManageHSM, StepUp: true, Page: "hsm",
		Title: string(act) + "-member.title", Explanation: string(act) + "-member.means", Danger: act.dangerous(),
		Inputs: []kit.Input{reason}, Submit: h.hsmAct(act),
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
		form.Submit = h.removeHSM
	}

	form.Prepare = func(r *kit.Request, v *kit.View, page *kit.FormPage) error {
		m, err := h.findHSM(r)
		if err != nil {
			return err
		}

		page.Parent = urls.HSMs.Show(m.Name)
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

// hsmAct is POST /console/hsm/{name}/{act}.
func (h *Handlers) hsmAct(act hsmAct) kit.Handler {
	return func(w http.ResponseWriter, r *kit.Request) error {
		m, err := h.findHSM(r)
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
			err = h.Membership.Drain(ctx, m.Name, reason, r.Fields.Get("force") == "yes")
		case "fence":
			err = h.Membership.Fence(ctx, m.Name, reason)
		case "admit":
			err = h.Membership.Admit(ctx, m.Name, reason)
		case "deactivate":
			err = h.Custody.Deactivate(ctx, m.Name, reason)
		case "activate":
			minutes, bad := strconv.Atoi(r.Fields.Get("minutes"))
			if most := int(hsmstore.MaxActivation / time.Minute); bad != nil || minutes < 1 || minutes > most {
				return kit.Failure{Status: http.StatusUnprocessableEntity, Text: "error.minutes", Detail: kit.Untrusted(strconv.Itoa(most))}
			}
			_, err = h.Custody.Activate(ctx, m.Name, reason, time.Duration(minutes)*time.Minute)
		}

		if err != nil {
			return kit.ClusterFailure(err)
		}

		r.Site.Refresh() // open pages need not wait for the next poll
		r.Site.Log.Info("HSM changed at the console",
			"id", r.ID, "hsm", m.Name, "act", act, "by", r.Session.Principal.Requester(), "remote", r.Addr())
		return kit.Redirect(w, urls.HSMs.Show(m.Name))
	}
}

// removeHSM is POST /console/hsm/{name}/remove: it drafts the proposal.
func (h *Handlers) removeHSM(w http.ResponseWriter, r *kit.Request) error {
	m, err := h.findHSM(r)
	if err != nil {
		return err
	}
	return h.Drafts.Show(w, r, "hsm", admin.RemoveHSM, admin.RemoveParameters{Name: m.Name, Serial: m.Serial})
}

// verifyKeys is POST /console/hsm/verify: every key is checked on every HSM.
func (h *Handlers) verifyKeys(w http.ResponseWriter, r *kit.Request) error {
	ctx, cancel := r.DetachSlow(w)
	defer cancel()
	if _, err := h.Drift.Verify(ctx); err != nil {
		return kit.ClusterFailure(err)
	}
	r.Site.Refresh()
	return kit.Redirect(w, urls.HSMs.List())
}
