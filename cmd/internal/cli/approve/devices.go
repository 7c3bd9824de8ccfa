package approve

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"chancery/admin"
	"chancery/audit"
	"chancery/internal/plaintext"
	"chancery/ops/requests"
)

// explainDevices says in words what a pending request for a provisioner of devices does. It reads only what officers sign.
func (a *Proposal) explainDevices(w io.Writer) {
	if a.Action != admin.ConnectProgram || a.State != admin.Pending {
		return
	}
	p, err := requests.DecodeParameters[requests.ConnectParameters](a.Parameters)
	if err != nil || p.Use != requests.Devices {
		return
	}
	say := func(label, format string, args ...any) {
		fmt.Fprintf(w, "%-10s %s\n", label, plaintext.Visible(fmt.Sprintf(format, args...)))
	}
	d, err := p.DeviceProvisioner()
	if err != nil {
		say("warning", "this version cannot read the provisioner: %v", err)
		return
	}
	names := strings.Join(d.Names, ", ")
	if slices.Equal(d.Names, []string{"*"}) {
		names = "any name that the profile allows"
	}
	say("means", "devices get certificates of profile %s by %s for %s", d.Profile, requests.ProtocolNames(d, " and "), names)
	if d.ServiceAccounts != nil {
		say("means", "%s enrol without an invitation", strings.Join(d.ServiceAccounts.Requesters, ", "))
	}
	if len(d.Manufacturers) > 0 {
		say("means", "devices with a certificate of their manufacturer enrol without an invitation")
	}
	if len(p.Generate) > 0 {
		say("means", "key %s is generated for SCEP", p.Key)
	}
	if p.Purpose == audit.PurposeSecret.String() {
		say("warning", "the key that opens SCEP requests is in the server's memory; key %s only encrypts it for storage", p.Key)
	}
	if p.Replaces != 0 && !p.Unchanged {
		say("warning", "it replaces provisioner %s of entry %d, of which no setting is kept", p.Name, p.Replaces)
	}
	for _, warning := range d.Warnings() {
		say("warning", "%s", warning)
	}
}
