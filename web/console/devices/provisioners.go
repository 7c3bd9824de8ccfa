package devices

import (
	"net/http"
	"path"
	"strings"

	"chancery/api/rbac"
	"chancery/enrol/devices"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

// provisionerCard says how the devices of one provisioner enrol.
type provisionerCard struct {
	Name            string
	BuiltIn, Broken bool
	Profile         kit.Untrusted
	ESTURL, SCEPURL string
	Names           []kit.Untrusted
	Ways            []kit.Fact // each leads to its certificates
	Acts            []kit.ActionLink
}

// provisioners is GET /console/devices/provisioners.
func (h *Handlers) provisioners(w http.ResponseWriter, r *kit.Request) error {
	all, err := h.Devices.Provisioners(r.Context())
	if err != nil {
		return err
	}

	v := r.View("devices", "nav.devices", nil)
	var cards []provisionerCard
	for _, p := range all {
		cards = append(cards, h.newCard(v, p))
	}

	v.SetEquivalent("enrol list", "")
	return h.show(w, r, v, "provisioners", cards)
}

func (h *Handlers) newCard(v *kit.View, p *devices.Provisioner) provisionerCard {
	card := provisionerCard{
		Name: p.Name, BuiltIn: p.Entry == 0, Broken: p.Broken != nil, Profile: kit.Untrusted(p.Profile),
		Names:  kit.EachUntrusted(p.Names...),
		ESTURL: h.Devices.URL(p, devices.EST), SCEPURL: h.Devices.URL(p, devices.SCEP),
	}

	addWay := func(requester, way, detail string) {
		text := v.Lang.Text("devices.way."+way, detail)
		card.Ways = append(card.Ways, kit.Fact{Text: kit.Untrusted(text), To: urls.Devices.Certificates(requester)})
	}
	for _, requester := range p.Requesters() {
		protocol, _, _ := strings.Cut(requester, ":")
		addWay(requester, path.Base(requester), strings.ToUpper(protocol))
	}
	if p.ServiceAccounts != nil {
		for _, pattern := range p.ServiceAccounts.Requesters {
			addWay(pattern, "account", string(v.Requester(pattern)))
		}
	}

	if card.BuiltIn {
		return card
	}

	card.Acts = []kit.ActionLink{{Text: v.Lang.Text("access.policy"), To: urls.Policies.Show(devices.PolicyKind, p.Name)}}
	if v.Session.Principal.MaySome(rbac.WritePolicies) && v.Site.Serves(urls.Devices.Setup()) {
		card.Acts = append(card.Acts, kit.ActionLink{Text: v.Lang.Text("policy.edit"), To: urls.Policies.Edit(devices.PolicyKind, p.Name)})
	}
	return card
}
