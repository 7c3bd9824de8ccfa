package health

import (
	"cmp"
	"slices"
	"time"

	"chancery/admin"
	"chancery/feature/checkup"
	"chancery/internal/event"
	"chancery/ops/successors"
)

// What keeps programs out.
var (
	HTTPSEnds = &checkup.Kind{
		Name: "https-certificate", Job: checkup.Access, Event: event.ServerProblem, NoticeSubject: "certificate of {node}",
	}
	CredentialEnds = &checkup.Kind{Name: "credential-ends", Job: checkup.Access, Event: event.MachineExpiring}
	Ownerless      = &checkup.Kind{Name: "credential-ownerless", Job: checkup.Access, Event: event.MachineStopped}
	AccountKey     = &checkup.Kind{
		Name: "credential-key", Job: checkup.Access, Event: event.MachineStopped, NoticeSubject: "key of {subject}",
	}
	Superseded = &checkup.Kind{
		Name: "credential-replaced", Job: checkup.Access, Event: event.MachineExpiring, NoticeSubject: "old credential of {subject}",
	}

	ClientCertificate = &checkup.Kind{
		Name: "client-certificate", Job: checkup.Access, Event: event.MachineExpiring, NoticeSubject: "certificate of {subject}",
	}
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
		renewal = cmp.Or(renewal, &checkup.Obstacle{Why: checkup.Say("it ends with its issuer"), Cure: j.successorCure(&j.Issuers[at])})
	}
	if j.NotRenewed != "" {
		cure := checkup.Say("The profile tls-server and an open issuer must permit the server's name: %s", "chancery apply -f DIR")
		renewal = cmp.Or(renewal, &checkup.Obstacle{Why: j.NotRenewed, Cure: cure})
	}

	j.addEnd(checkup.End{Kind: EndOfHTTPS, Name: j.Node, At: c.NotAfter, Renews: !late && renewal == nil})
	if renewal == nil {
		if !late && !j.Now.Before(c.NotBefore) {
			return
		}
		renewal = &checkup.Obstacle{Why: checkup.Say("its successor is overdue, and the server's log says why"), Cure: "chancery doctor"}
	}

	f := checkup.Finding{Kind: HTTPSEnds, Severity: checkup.Warning, Subject: j.Node, Ends: c.NotAfter, Cure: renewal.Cure}
	f.Public = "the certificate of this server is valid from " + checkup.Date(c.NotBefore) + " to " + checkup.Date(c.NotAfter)

	switch {
	case j.Stopgap || j.Now.After(c.NotAfter) || j.Now.Before(c.NotBefore):
		f.Severity = checkup.Broken
		f.Public = "this server has no valid certificate"
		f.Text = checkup.Say("Clients cannot connect, because the server's own certificate is not valid now: %s", renewal.Why)
	case j.within(checkup.Horizon, c.NotAfter):
		f.Text = checkup.Say("Clients cannot connect from %s, when the server's own certificate ends: %s",
			checkup.Date(c.NotAfter), renewal.Why)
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
		if m.Replaced.IsZero() && m.Expires.After(newest[m.Name]) {
			newest[m.Name] = m.Expires
		}
	}

	valid := 0
	for _, m := range j.Machines {
		if m.IsCurrent(j.Now) && j.within(min(checkup.Horizon, m.End().Sub(m.Created)/3), m.End()) { // no new token helps with that
			m.Expires, m.TokenLife = m.End(), 0
		}

		f := checkup.Finding{Kind: CredentialEnds, Severity: checkup.Warning, Subject: m.Name, Ends: m.Expires, Cure: j.credentialCure(m)}
		if !m.Replaced.IsZero() {
			j.superseded(m)
			continue
		}

		if j.Ownerless[m.ID] {
			j.ownerless(m)
			continue
		}
		if m.KeyProblem != "" {
			j.add(keyFinding(m))
			continue
		}

		life := cmp.Or(m.TokenLife, m.Expires.Sub(m.Created))
		if j.Now.Before(m.Expires) {
			valid++
			j.addEnd(checkup.End{Kind: EndOfCredential, Name: m.Name, At: m.End()})
			j.clientCertificate(m)
		}

		switch {
		case m.Expires.Before(newest[m.Name]), m.End().Sub(m.Created) <= day: // replaced, or made for one task
			continue
		case !j.within(min(checkup.Horizon, life/3), m.Expires):
			continue
		case j.Now.Before(m.Expires):
			f.Text = checkup.Say("The program %s loses its access at %s", m.Name, checkup.Date(m.Expires))
			f.Public = "the credential of a program ends within 30 days"
		case m.LastUsed.IsZero() || j.within(-checkup.Horizon, m.Expires):
			continue
		default:
			f.Text = checkup.Say("The program %s lost its access at %s", m.Name, checkup.Date(m.Expires))
		}

		j.add(f)
	}

	j.summarize(checkup.Access, "valid credentials of programs: %d", valid)
}

// clientCertificate reports a program that has not renewed its certificate, which no vote can do for it.
func (j *judge) clientCertificate(m admin.Machine) {
	if m.Kind != admin.MachineCertificate {
		return
	}

	var ends time.Time
	var profile string
	for c, until := range j.KeyCertificates {
		if c.Key == m.Secret && until.After(ends) {
			ends, profile = until, c.Profile
		}
	}
	if ends.IsZero() { // the database has no unrevoked certificate for its key, so there is no end to announce
		return
	}

	at := slices.IndexFunc(j.Routes, func(r checkup.Route) bool { return r.Profile == profile })
	if at < 0 || !ends.Before(m.Expires) || !j.within(min(checkup.Horizon, j.Routes[at].Validity/4), ends) {
		return
	}

	j.add(checkup.Finding{
		Kind: ClientCertificate, Severity: checkup.Warning, Subject: m.Name, Ends: ends,
		Text: checkup.Say("The program %s has no valid client certificate from %s on", m.Name, checkup.Date(ends)),
		Cure: checkup.Say("Certify its key again: %s", "chancery cert issue NAME --profile "+profile+" --key FILE --out FILE"),
	})
}

// superseded reports a program that has not taken up its new credential. If nobody gave it one, somebody else has renewed its token.
func (j *judge) superseded(old admin.Machine) {
	at := slices.IndexFunc(j.Machines, func(m admin.Machine) bool { return m.AccountID() == old.AccountID() && m.Replaced.IsZero() })
	untouched := at < 0 || j.Machines[at].LastUsed.IsZero()
	halfway := old.Replaced.Add(max(old.Expires.Sub(old.Replaced)/2, time.Minute))
	forgotten := untouched && !old.LastUsed.IsZero() && j.Now.After(halfway)
	if !forgotten && !old.LastUsed.After(halfway) {
		return
	}

	j.add(checkup.Finding{
		Kind: Superseded, Severity: checkup.Warning, Subject: old.Name, Ends: old.Expires,
		Text: checkup.Say("The program %s has not switched to its new credential, and its old one works only until %s",
			old.Name, checkup.Date(old.Expires)),
		Cure: checkup.Say("Switch it, or revoke the account if you did not ask for the new one. After switching: %s",
			"chancery service-account revoke "+old.Name+" --replaced --reason TEXT"),
	})
}

func (j *judge) credentialCure(m admin.Machine) string {
	if m.Expires.Before(m.End()) { // it has not renewed its own token
		return "chancery service-account rotate " + m.Name
	}
	vote := j.waitingRequest(func(n successors.Need) bool { return slices.Contains(n.Machines, m.Name) })
	return cmp.Or(vote, "chancery service-account renew "+m.Name)
}

// ownerless reports a credential that lost its roles when its owner did, until it is revoked or would have ended anyway.
func (j *judge) ownerless(m admin.Machine) {
	if j.Now.Before(m.Expires) {
		j.add(checkup.Finding{
			Kind: Ownerless, Severity: checkup.Warning, Subject: m.Name,
			Text: checkup.Say("The program %s has lost access, because its owner %s may no longer give it", m.Name, m.Owner),
			Cure: checkup.Say("Keep it with %s, or give it a new credential, then: %s",
				"chancery service-account adopt "+m.Name, "chancery service-account revoke "+m.ID+" --reason TEXT"),
		})
	}
}

// keyFinding reports an account whose key is blocked, or whose client certificate was revoked, until it gets another key or is revoked.
func keyFinding(m admin.Machine) checkup.Finding {
	return checkup.Finding{
		Kind: AccountKey, Severity: checkup.Warning, Subject: m.Name,
		Text: checkup.Say("The program %s has lost access: %s", m.Name, m.KeyProblem),
		Cure: checkup.Say("Release the hold or unblock the key, or give it a certificate for a new key with %s, or end it: %s",
			"chancery service-account rotate "+m.Name+" --cert FILE", "chancery service-account revoke "+m.Name+" --reason TEXT"),
	}
}
