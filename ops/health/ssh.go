package health

import (
	"context"
	"slices"
	"strings"
	"time"

	"chancery/feature/checkup"
	"chancery/internal/event"
	"chancery/sshca"
)

// SSHHostEnds is about hosts that have not renewed their SSH certificates.
var SSHHostEnds = &checkup.Kind{Name: "ssh-host-ends", Job: checkup.Certificates, Event: event.Expiring}

// SSHHost is one that should have renewed.
type SSHHost struct {
	Name string
	Ends time.Time
}

// readSSH adds a route for each signer that officers have put into force, and reads the hosts that are overdue.
func (p *Parts) readSSH(ctx context.Context, s *Stored) error {
	all, err := p.SSH.CAs(ctx)
	if err != nil {
		return err
	}
	for _, c := range all {
		if c.Entry == 0 { // its keys come with their first use
			continue
		}
		if c.Broken != nil {
			s.Routes = append(s.Routes, checkup.Route{Mount: "ssh " + c.Name, Err: c.Broken})
		}
		for _, signer := range c.Signers() {
			r := checkup.Route{Mount: "ssh " + c.Name + " " + string(signer.Type) + "s", KeyAlone: true}
			r.Key, r.Err = p.SSH.Check(ctx, signer)
			s.Routes = append(s.Routes, r)
		}
	}
	overdue, err := p.SSH.Overdue(ctx)
	for _, c := range overdue {
		_, ends := sshca.Validity(c.Certificate)
		s.SSHOverdue = append(s.SSHOverdue, SSHHost{Name: c.ValidPrincipals[0], Ends: ends})
	}
	return err
}

// overdueSSHHosts makes one finding of them all, as one cause often stops many.
func overdueSSHHosts(j *judge) {
	if len(j.SSHOverdue) == 0 {
		return
	}
	hosts := slices.SortedFunc(slices.Values(j.SSHOverdue), func(a, b SSHHost) int { return a.Ends.Compare(b.Ends) })
	var first []string
	for _, h := range hosts[:min(len(hosts), 5)] {
		first = append(first, h.Name)
	}
	j.add(checkup.Finding{
		Kind: SSHHostEnds, Severity: checkup.Warning, Subject: "ssh", Ends: hosts[0].Ends,
		Text: checkup.Say("SSH hosts that have not renewed their certificates: %d. From %s on, these end first: %s",
			len(hosts), checkup.Date(hosts[0].Ends), strings.Join(first, ", ")),
		Cure: checkup.Say("Renew on the hosts, or revoke those that are gone: %s", "chancery ssh list --type host --ends-within 30d"),
	})
}
