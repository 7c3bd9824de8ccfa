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

// memberKey is a key as one HSM has it.
type memberKey struct {
	Name    kit.Untrusted
	To      urls.Path
	Purpose string
	State   kit.Badge
	Why     kit.Untrusted
}

// memberData is what the page of one HSM shows.
type memberData struct {
	memberCard
	ID      string // its name, for URLs
	Acts    []kit.ActionLink
	Device  []kit.Untrusted // its profile, a fact a line
	Holds   []memberKey
	History []auditlog.Row
	More    urls.Path // all entries about it
}

// memberPage is GET /console/hsm/{name}.
func (pg *Pages) memberPage(w http.ResponseWriter, r *kit.Request) error {
	return pg.showMember(w, r, "")
}

// memberLive is GET /console/hsm/{name}/live.
func (pg *Pages) memberLive(w http.ResponseWriter, r *kit.Request) error {
	return pg.showMember(w, r, "live")
}

func (pg *Pages) showMember(w http.ResponseWriter, r *kit.Request, block string) error {
	m, err := pg.findMember(r)
	if err != nil {
		return err
	}

	v := r.View("hsm", "member.title", nil)
	v.Title = kit.Sanitize(m.Name, 64)
	d := memberData{ID: m.Name, More: urls.Ledger.Find(urls.LedgerFilter{Member: m.Name})}
	for _, card := range pg.memberCards(v) {
		if string(card.Name) == m.Name {
			d.memberCard = card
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
				To:     urls.Members.Act(string(a), m.Name),
				Danger: a.dangerous(),
			})
		}
	}

	for _, k := range pg.Cluster.Keys() {
		if slices.Contains(k.Members, m.Name) && v.MayOn(rbac.ReadKeys, rbac.Resource{Key: k.Name}) {
			row := memberKey{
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

	if v.MayOn(rbac.ReadLedger, rbac.Resource{}) {
		if d.History, err = pg.Ledger.History(r.Context(), v, audit.Filter{Member: m.Name}); err != nil {
			return err
		}
	}

	v.SetEquivalent("hsm info", "", m.Name)
	v.Data = d
	return Bundle.ShowBlock(w, http.StatusOK, "member", block, v)
}
