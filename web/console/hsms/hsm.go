package hsms

import (
	"net/http"
	"slices"

	"chancery/api/rbac"
	"chancery/audit"
	"chancery/web/console/auditlog"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

// hsmKey is a key as one HSM has it.
type hsmKey struct {
	Name    kit.Untrusted
	To      urls.Path
	Purpose string
	State   kit.Badge
	Why     kit.Untrusted
}

// hsmData is what the page of one HSM shows.
type hsmData struct {
	hsmCard
	ID      string // its name, for URLs
	Acts    []kit.ActionLink
	Device  []kit.Untrusted // its profile, a fact a line
	Holds   []hsmKey
	History []auditlog.Row
	More    urls.Path // all entries about it
}

// hsmPage is GET /console/hsm/{name}.
func (h *Handlers) hsmPage(w http.ResponseWriter, r *kit.Request) error {
	return h.showHSM(w, r, "")
}

// hsmLive is GET /console/hsm/{name}/live.
func (h *Handlers) hsmLive(w http.ResponseWriter, r *kit.Request) error {
	return h.showHSM(w, r, "live")
}

func (h *Handlers) showHSM(w http.ResponseWriter, r *kit.Request, block string) error {
	m, err := h.findHSM(r)
	if err != nil {
		return err
	}

	v := r.View("hsm", "member.title", nil)
	v.Title = kit.Sanitize(m.Name, 64)
	d := hsmData{ID: m.Name, More: urls.Ledger.Find(urls.LedgerFilter{HSM: m.Name})}
	for _, card := range h.hsmCards(v) {
		if string(card.Name) == m.Name {
			d.hsmCard = card
		}
	}

	for _, l := range m.Profile.Lines() {
		d.Device = append(d.Device, kit.Untrusted(l.Name+": "+l.Value))
	}
	if m.Replacement != "" {
		d.Device = append(d.Device, kit.Untrusted("replacement_serial: "+m.Replacement))
	}

	for _, a := range availableActs(m) {
		may := rbac.ManageHSM
		if a == "remove" {
			may = rbac.Propose
		}

		if v.MayOn(may, rbac.Resource{}) {
			d.Acts = append(d.Acts, kit.ActionLink{
				Text:   v.Lang.Text(string(a) + "-member.button"),
				To:     urls.HSMs.Act(string(a), m.Name),
				Danger: a.dangerous(),
			})
		}
	}

	for _, k := range h.Cluster.Keys() {
		if slices.Contains(k.Members, m.Name) && v.MayOn(rbac.ReadKeys, rbac.Resource{Key: k.Name}) {
			row := hsmKey{
				Name:    kit.Untrusted(k.Name),
				To:      urls.Keys.Show(k.Name),
				Purpose: v.Label("purpose.", k.Purpose.String()),
				State:   v.Badge("warn", "copy.away"),
				Why:     kit.Untrusted(m.Bad[k.ID]),
			}
			if slices.Contains(k.Ready, m.Name) {
				row.State = v.Badge("ok", "copy.ready")
			} else if row.Why != "" {
				row.State = v.Badge("bad", "copy.bad")
			}

			d.Holds = append(d.Holds, row)
		}
	}

	if v.MayOn(rbac.ReadAuditLog, rbac.Resource{}) {
		if d.History, err = h.Ledger.History(r.Context(), v, audit.Filter{HSM: m.Name}); err != nil {
			return err
		}
	}

	v.SetEquivalent("hsm show", "", m.Name)
	v.Data = d
	return Bundle.ShowBlock(w, http.StatusOK, "member", block, v)
}
