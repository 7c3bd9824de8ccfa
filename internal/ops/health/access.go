package health

import (
	"cmp"
	"slices"
	"time"

	"chancery/admin"
	"chancery/internal/ops/notices"
	"chancery/internal/ops/successors"
)

// What keeps programs out.
var (
	HTTPSEnds      = &Kind{Name: "https-certificate", Job: Access, Event: notices.ServerProblem, NoticeSubject: "certificate of {node}"}
	CredentialEnds = &Kind{Name: "credential-ends", Job: Access, Event: notices.MachineExpiring}
	Ownerless      = &Kind{Name: "credential-ownerless", Job: Access, Event: notices.MachineStopped}
)

// https judges the server's own certificate, which is renewed when a third of its lifetime is left.
func (j *judge) https() {
	c := j.HTTPS
	if c == nil {
		return
	}
	late := j.within(c.NotAfter.Sub(c.NotBefore)/4, c.NotAfter)
	renewal := j.routeObstacle("tls-server", "")
	if at := slices.IndexFunc(j.Issuers, func(i Issuer) bool { return i.Default && i.NotAfter.Equal(c.NotAfter) }); at >= 0 {
		renewal = cmp.Or(renewal, &obstacle{why: say("it ends with its issuer"), cure: j.successorCure(&j.Issuers[at])})
	}
	if j.Stopgap != "" {
		renewal = cmp.Or(renewal, &obstacle{why: j.Stopgap, cure: say("Correct the policy: %s", "chancery apply -f DIR")})
		late = true
	}
	j.addEnd(End{Kind: EndOfHTTPS, Name: j.Node, At: c.NotAfter, Renews: !late && renewal == nil})
	if renewal == nil {
		if !late && !j.Now.Before(c.NotBefore) {
			return
		}
		renewal = &obstacle{why: say("its successor is overdue, and the server's log says why"), cure: "chancery doctor"}
	}
	f := Finding{Kind: HTTPSEnds, Severity: Warning, Subject: j.Node, Ends: c.NotAfter, Cure: renewal.cure}
	f.Public = "the certificate of this server is valid from " + date(c.NotBefore) + " to " + date(c.NotAfter)
	switch {
	case j.Stopgap != "" || j.Now.After(c.NotAfter) || j.Now.Before(c.NotBefore):
		f.Severity = Broken
		f.Public = "this server has no valid certificate"
		f.Text = say("Clients cannot connect, because the server's own certificate is not valid now: %s", renewal.why)
	case j.within(Horizon, c.NotAfter):
		f.Text = say("Clients cannot connect from %s, when the server's own certificate ends: %s", date(c.NotAfter), renewal.why)
	default:
		return
	}
	j.add(f)
}

// credentials warns of programs that will lose access, or lost it while they were using it. A database or an API server that
// has its key in memory notices nothing until its next start fails.
func (j *judge) credentials() {
	newest := map[string]time.Time{}
	for _, m := range j.Machines {
		if m.Expires.After(newest[m.Name]) {
			newest[m.Name] = m.Expires
		}
	}
	valid := 0
	for _, m := range j.Machines {
		f := Finding{Kind: CredentialEnds, Severity: Warning, Subject: m.Name, Ends: m.Expires, Cure: j.credentialCure(m)}
		if j.Ownerless[m.ID] {
			j.ownerless(m)
			continue
		}
		life := m.Expires.Sub(m.Created)
		if j.Now.Before(m.Expires) {
			valid++
			j.addEnd(End{Kind: EndOfCredential, Name: m.Name, At: m.Expires})
		}
		switch {
		case m.Expires.Before(newest[m.Name]), life <= day: // replaced, or made for one task
			continue
		case !j.within(min(Horizon, life/3), m.Expires):
			continue
		case j.Now.Before(m.Expires):
			f.Text = say("The program %s loses its access at %s", m.Name, date(m.Expires))
			f.Public = "the credential of a program ends within 30 days"
		case m.LastUsed.IsZero() || j.within(-Horizon, m.Expires):
			continue
		default:
			f.Text = say("The program %s lost its access at %s", m.Name, date(m.Expires))
		}
		j.add(f)
	}
	j.summarize(Access, "valid credentials of programs: %d", valid)
}

func (j *judge) credentialCure(m admin.Machine) string {
	vote := j.waitingRequest(func(n successors.Need) bool { return slices.Contains(n.Machines, m.Name) })
	return cmp.Or(vote, "chancery machine renew "+m.Name)
}

// ownerless reports a credential that lost its roles when its owner did, until it is revoked or would have ended anyway.
func (j *judge) ownerless(m admin.Machine) {
	if j.Now.Before(m.Expires) {
		j.add(Finding{
			Kind: Ownerless, Severity: Warning, Subject: m.Name,
			Text: say("The program %s has lost access, because its owner %s may no longer give it", m.Name, m.Owner),
			Cure: say("Give it a new credential, then: %s", "chancery machine revoke "+m.ID+" --reason TEXT"),
		})
	}
}
