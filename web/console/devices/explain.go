package devices

import (
	"slices"
	"strings"

	"chancery/audit"
	"chancery/enrol/devices"
	"chancery/feature/connect"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

// explainSetup tells the officers what devices get from a provisioner.
func explainSetup(v *kit.View, p connect.Parameters) kit.Explanation {
	e := kit.Explanation{Title: v.Lang.Text("connect.devices.get", kit.Sanitize(p.Name, 64))}
	warn := func(text string) { e.Affects = append(e.Affects, kit.Verbatim(text)) }
	d, err := devices.Read(p.Name, p.Provisioner)
	if err != nil {
		warn(v.Lang.Message(err.Error()))
		return e
	}

	names := strings.Join(d.Names, ", ")
	if slices.Equal(d.Names, []string{"*"}) {
		names = v.Lang.Text("connect.devices.anyName")
	}
	v.AddRows(&e, "devices.protocols", d.ProtocolNames(", "), "devices.names", names, "col.profile", d.Profile,
		"devices.issuer", d.Issuer)

	if d.ServiceAccounts != nil {
		v.AddRows(&e, "connect.devices.uninvited", v.RequesterList(d.ServiceAccounts.Requesters))
	}
	if len(d.Manufacturers) > 0 {
		v.AddRows(&e, "connect.devices.uninvited", v.Lang.Text("connect.devices.manufacturers"))
	}

	if len(p.Generate) > 0 {
		v.AddRows(&e, "connect.key", v.Lang.Text("connect.newKey", p.Key, p.Algorithm))
	} else if p.Key != "" {
		v.AddRows(&e, "connect.key", v.Lang.Text("connect.existingKey", p.Key, p.Algorithm))
	}

	if p.Purpose == audit.PurposeSecret.String() {
		warn(v.Lang.Text("connect.devices.softwareKey", p.Key))
	}
	if p.ReplacesProvisioner() {
		warn(v.Lang.Text("connect.devices.replaces", p.Name))
	}

	for _, warning := range d.Warnings() {
		warn(v.Lang.Message(warning))
	}

	return e
}

func reportSetup(v *kit.View, p connect.Parameters) kit.Outcome {
	return kit.Outcome{
		Text:  v.Lang.Text("connect.devices.done", kit.Untrusted(p.Name)),
		Links: []kit.ActionLink{{Text: v.Lang.Text("connect.devices.urls"), To: urls.Devices.Provisioners(), Main: true}},
	}
}
