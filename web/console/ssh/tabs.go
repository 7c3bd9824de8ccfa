package ssh

import (
	"net/http"
	"slices"

	"chancery/admin/adminapi"
	"chancery/admin/workload"
	"chancery/api/rbac"
	"chancery/enrol/devices"
	"chancery/sshca"
	devicespages "chancery/web/console/devices"
	"chancery/web/console/kit"
	"chancery/web/console/refusals"
	"chancery/web/console/urls"
)

// frame is what the tabs share: the header with its buttons, and the tabs themselves.
type frame struct {
	Acts    []kit.ActionLink
	Tabs    []kit.Tab
	Content any
}

// show renders the template of a tab, which has the tab's name, inside the frame.
func (h *Handlers) show(w http.ResponseWriter, r *kit.Request, v *kit.View, tab string, content any) error {
	cas, err := h.SSH.CAs(r.Context())
	if err != nil {
		return err
	}

	who := v.Session.Principal
	d := frame{Content: content}
	d.Tabs = v.Tabs(tab,
		kit.Tab{Name: "ssh", Text: "nav.certificates", To: urls.SSH.List()},
		kit.Tab{Name: "invitations", Text: "devices.invitations", To: urls.SSH.Invitations(0)},
		kit.Tab{Name: "refusals", Text: "refusals.title", To: urls.SSH.Refusals()}.If(who.May(rbac.ReadCertificates, rbac.Resource{})),
		kit.Tab{Name: "cas", Text: "devices.tab.setup", To: urls.SSH.CAs()})

	if len(hostRoles(v, cas)) > 0 {
		d.Acts = append(d.Acts, kit.ActionLink{ID: "invite-host", Text: "ssh.invite", To: urls.SSH.Invite()})
	}
	if who.MaySome(rbac.Propose) {
		d.Acts = append(d.Acts, kit.ActionLink{ID: "setup", Text: "ssh.setup", To: urls.SSH.Setup()})
	}
	d.Acts = v.Buttons(d.Acts...)

	return bundle.Show(w, http.StatusOK, tab, v.With(d))
}

func (h *Handlers) invitations() devicespages.Invitations {
	return devicespages.Invitations{Book: h.Invitations, ForSSH: true, Page: "ssh", URLs: urls.SSH}
}

// invitationsTab is GET /console/ssh/invitations.
func (h *Handlers) invitationsTab(w http.ResponseWriter, r *kit.Request) error {
	v := r.View("ssh", "nav.ssh", nil)
	list, err := h.invitations().List(r, v)
	if err != nil {
		return err
	}
	return h.show(w, r, v, "invitations", list)
}

// refusals is GET /console/ssh/refusals.
func (h *Handlers) refusals(w http.ResponseWriter, r *kit.Request) error {
	all, err := h.Refusals(r.Context())
	if err != nil {
		return err
	}

	isOfDevice := func(one workload.Refusal) bool { return devices.IsDevicePath(one.Path) }
	ofSSH := slices.DeleteFunc(devices.RefusalsFor(r.Session.Principal, all), isOfDevice)

	v := r.View("ssh", "nav.ssh", nil)
	v.SetEquivalent("enrol refusals", adminapi.ListDeviceRefusals.Path)
	return h.show(w, r, v, "refusals", refusals.Search(r, v, urls.SSH.Refusals(), ofSSH))
}

// caCard says who gets what from one CA.
type caCard struct {
	Name            string
	BuiltIn, Broken bool
	Roles           []roleRow
	Setup           kit.Snippet
	Acts            []kit.ActionLink
}

type roleRow struct {
	Name, Type, Lasts     string
	Key                   kit.Untrusted
	Who, Principals, Deny []kit.Untrusted
}

// cas is GET /console/ssh/cas.
func (h *Handlers) cas(w http.ResponseWriter, r *kit.Request) error {
	all, err := h.SSH.CAs(r.Context())
	if err != nil {
		return err
	}

	v := r.View("ssh", "nav.ssh", nil)
	var cards []caCard
	for _, c := range all {
		cards = append(cards, newCACard(v, c))
	}

	v.SetEquivalent("ssh roles", "")
	return h.show(w, r, v, "cas", cards)
}

func newCACard(v *kit.View, c *sshca.CA) caCard {
	card := caCard{Name: c.Name, BuiltIn: c.Entry == 0, Broken: c.Broken != nil}
	card.Setup = v.Site.Shell.Command("ssh setup --ca " + kit.ShellQuote(c.Name))
	for _, s := range c.Signers() {
		for _, r := range s.SortedRoles() {
			card.Roles = append(card.Roles, newRoleRow(v, r))
		}
	}

	who := v.Session.Principal
	if card.BuiltIn || !who.MaySome(rbac.ReadPolicies) {
		return card
	}

	card.Acts = []kit.ActionLink{{Text: v.Lang.Text("access.policy"), To: urls.Policies.Show(sshca.PolicyKind, c.Name)}}
	if who.MaySome(rbac.WritePolicies) && v.Site.Serves(urls.SSH.Setup()) {
		card.Acts = append(card.Acts, kit.ActionLink{Text: v.Lang.Text("policy.edit"), To: urls.Policies.Edit(sshca.PolicyKind, c.Name)})
	}
	return card
}

func newRoleRow(v *kit.View, r *sshca.Role) roleRow {
	row := roleRow{
		Name: r.Name, Type: v.Lang.Text("ssh.type." + string(r.Signer.Type)), Lasts: r.TTL.String(), Key: kit.Untrusted(r.Signer.Key),
		Who: v.Requesters(r.Requesters), Principals: kit.EachUntrusted(r.Principals...), Deny: kit.EachUntrusted(r.Deny...),
	}
	if r.MaxTTL != r.TTL {
		row.Lasts = v.Lang.Text("ssh.lastsUpTo", r.TTL.String(), r.MaxTTL.String())
	}
	if r.Signer.Type == sshca.Host {
		row.Who = append(row.Who, kit.Untrusted(v.Lang.Text("ssh.invitedHosts")))
	}
	return row
}
