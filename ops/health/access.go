package health

import (
	"cmp"
	"slices"
	"time"

	"chancery/admin"
	"chancery/admin/requesters"
	"chancery/feature/healthcheck"
	"chancery/internal/event"
	"chancery/internal/phrase"
	"chancery/ops/successors"
)

// accessChecks evaluate the credentials and policies with which clients reach the server.
type accessChecks struct{ *evaluation }

// What keeps programs out.
var (
	// HTTPSEnds reports that the server's own TLS certificate is not being renewed. See docs/operating/troubleshooting.md.
	HTTPSEnds = &healthcheck.Kind{
		Name: "https-certificate", Job: healthcheck.Access, Event: event.ServerProblem, NotificationSubject: "certificate of {node}",
	}

	// CredentialEnds reports that a service account expires within 30 days and is in the last third of its lifetime. The state is
	// broken if an account that was in use has expired, or if its credential was lost in a recovery. See
	// docs/operating/service-accounts.md.
	CredentialEnds = &healthcheck.Kind{Name: "credential-ends", Job: healthcheck.Access, Event: event.ServiceAccountExpiring}

	// Ownerless reports that a service account has lost a role, because its owner has left or may no longer grant that role. The state
	// is broken if the account was in use. See docs/operating/service-accounts.md.
	Ownerless = &healthcheck.Kind{Name: "credential-ownerless", Job: healthcheck.Access, Event: event.ServiceAccountStopped}

	// AccountKey reports that the key of a service account is blocked, or one of its client certificates is revoked or on hold. The
	// state is broken if the account was in use. See docs/operating/service-accounts.md.
	AccountKey = &healthcheck.Kind{
		Name: "credential-key", Job: healthcheck.Access, Event: event.ServiceAccountStopped, NotificationSubject: "key of {subject}",
	}

	// Superseded reports that a program has not switched to its new credential. The state is broken once the old credential has
	// expired. The check also reports a program that renews its own token and has not connected since a restore. See
	// docs/operating/service-accounts.md.
	Superseded = &healthcheck.Kind{
		Name: "credential-replaced", Job: healthcheck.Access, Event: event.ServiceAccountExpiring,
		NotificationSubject: "old credential of {subject}",
	}

	// ClientCertificate reports that a service account has not renewed its client certificate, and at most a quarter of the lifetime is
	// left. The state is broken if the account has no valid certificate, for example after a restore. See
	// docs/operating/service-accounts.md.
	ClientCertificate = &healthcheck.Kind{
		Name: "client-certificate", Job: healthcheck.Access, Event: event.ServiceAccountExpiring,
		NotificationSubject: "certificate of {subject}",
	}
)

// https evaluates the server's own certificate, which is renewed when a third of its lifetime is left.
func (e accessChecks) https() {
	c := e.HTTPS
	if c == nil {
		return
	}

	late := e.within(c.NotAfter.Sub(c.NotBefore)/4, c.NotAfter)
	renewal := e.routeObstacle("tls-server", "").ToRenewal(c.NotAfter)
	if at := slices.IndexFunc(e.Issuers, func(i Issuer) bool { return i.Default && i.NotAfter.Equal(c.NotAfter) }); at >= 0 {
		renewal = cmp.Or(renewal, &healthcheck.Obstacle{Why: phrase.Of(
			"it expires together with its issuer"), Remedy: e.successorRemedy(&e.Issuers[at])})
	}
	if e.NotRenewed != nil {
		remedy := phrase.Of("The profile tls-server and an open issuer must permit the server's name: %s", "chancery apply -f DIR")
		renewal = cmp.Or(renewal, &healthcheck.Obstacle{Why: phrase.OfError(e.NotRenewed), Remedy: remedy})
	}

	e.addEnd(healthcheck.End{Kind: EndOfHTTPS, Name: e.Node, At: c.NotAfter, Renews: !late && renewal == nil})
	if renewal == nil {
		if !late && !e.Now.Before(c.NotBefore) {
			return
		}
		renewal = &healthcheck.Obstacle{
			Why: phrase.Of("its renewal is overdue, and the server's log has the cause"), Remedy: phrase.Literal("chancery doctor"),
		}
	}

	f := healthcheck.Finding{Kind: HTTPSEnds, Severity: healthcheck.Warning, Subject: e.Node, Ends: c.NotAfter, Remedy: renewal.Remedy}
	f.Err = renewal.Err
	f.Public = "the certificate of this server is valid from " + healthcheck.Date(c.NotBefore) + " to " + healthcheck.Date(c.NotAfter)

	switch {
	case e.Stopgap || e.Now.After(c.NotAfter) || e.Now.Before(c.NotBefore):
		f.Severity = healthcheck.Broken
		f.Public = "this server has no valid certificate"
		f.Text = phrase.Of("Clients cannot connect, because the server's own certificate is not valid now: %s", renewal.Why)
	case e.within(healthcheck.Horizon, c.NotAfter):
		f.Text = phrase.Of("Clients cannot connect from %s, when the server's own certificate expires: %s",
			healthcheck.Date(c.NotAfter), renewal.Why)
	default:
		return
	}

	e.add(f)
}

// credentials warns of programs that will lose access. A program that lost it while using it stays a finding until it has access again or
// is revoked: a database or an API server that has its key in memory notices nothing until its next start fails.
func (e accessChecks) credentials() {
	accounts := accountsOf(e.ServiceAccounts)

	valid := 0
	for _, m := range e.ServiceAccounts {
		account := accounts[m.AccountID()]
		hasAccess := e.Now.Before(m.Expires)
		switch {
		case !m.Replaced.IsZero() && account.current == nil:
			e.withoutCredential(m, account)
		case !m.Replaced.IsZero():
			e.superseded(m, *account.current)
		case e.Ownerless[m.ID] && hasAccess:
			e.add(ownerlessFinding(m, e.severityOfLoss(m, account)))
		case m.KeyProblem != "":
			e.add(keyFinding(m, e.severityOfLoss(m, account)))
		case hasAccess:
			valid++
			e.addEnd(healthcheck.End{Kind: EndOfCredential, Name: m.Name, At: m.End()})
			e.clientCertificate(m)
			e.restoredToken(m, account)
			e.endingCredential(m, account)
		default:
			e.expiredCredential(m, account)
		}
	}

	e.summarize(healthcheck.Access, "valid credentials of service accounts: %d", valid)
}

// account summarizes what the credentials of a service account show together.
type account struct {
	current  *admin.ServiceAccount // nil if a recovery has lost it
	last     admin.ServiceAccount  // the credential that expires last
	used     bool
	outlived bool // another account of its name expires later
}

func accountsOf(serviceAccounts []admin.ServiceAccount) map[string]*account {
	accounts := map[string]*account{}
	lastEnd := map[string]time.Time{} // of the current credentials, by name
	for i, m := range serviceAccounts {
		a := accounts[m.AccountID()]
		if a == nil {
			a = &account{last: m}
			accounts[m.AccountID()] = a
		}

		a.used = a.used || !m.LastUsed.IsZero() || m.RenewedItself
		if m.Expires.After(a.last.Expires) {
			a.last = m
		}
		if m.Replaced.IsZero() {
			a.current = &serviceAccounts[i]
		}
		if m.Replaced.IsZero() && m.Expires.After(lastEnd[m.Name]) {
			lastEnd[m.Name] = m.Expires
		}
	}

	for _, a := range accounts {
		newest := cmp.Or(a.current, &a.last)
		a.outlived = newest.Expires.Before(lastEnd[newest.Name])
	}
	return accounts
}

// isMeantToEnd reports whether an account has a successor, or was made for one task.
func (a *account) isMeantToEnd(m admin.ServiceAccount) bool {
	return a.outlived || m.End().Sub(m.Created) <= day
}

// isRestored reports whether an account came from a backup, which does not say when it was used.
func (e accessChecks) isRestored(m admin.ServiceAccount) bool {
	return m.Created.Before(e.Begun.Add(-time.Minute))
}

// severityOfLoss is Broken unless no program has ever used the account.
func (e accessChecks) severityOfLoss(m admin.ServiceAccount, a *account) healthcheck.Severity {
	if a.used || e.isRestored(m) {
		return healthcheck.Broken
	}
	return healthcheck.Warning
}

func (e accessChecks) endingCredential(m admin.ServiceAccount, a *account) {
	// No new token helps when the account itself expires.
	if e.within(min(healthcheck.Horizon, m.End().Sub(m.Created)/3), m.End()) {
		m.Expires = m.End()
		m.TokenLife = 0
	}

	lifetime := cmp.Or(m.TokenLife, m.Expires.Sub(m.Created))
	if a.isMeantToEnd(m) || !e.within(min(healthcheck.Horizon, lifetime/3), m.Expires) {
		return
	}

	e.add(healthcheck.Finding{
		Kind: CredentialEnds, Severity: healthcheck.Warning, Subject: m.Name, Ends: m.Expires,
		Text:   phrase.Of("The service account %s loses access at %s", m.Name, healthcheck.Date(m.Expires)),
		Remedy: e.credentialRemedy(m),
		Public: "the credential of a service account expires within 30 days",
	})
}

func (e accessChecks) expiredCredential(m admin.ServiceAccount, a *account) {
	if a.isMeantToEnd(m) || e.severityOfLoss(m, a) != healthcheck.Broken {
		return
	}

	e.add(healthcheck.Finding{
		Kind: CredentialEnds, Severity: healthcheck.Broken, Subject: m.Name, Ends: m.Expires,
		Text:   phrase.Of("The service account %s lost access at %s", m.Name, healthcheck.Date(m.Expires)),
		Remedy: phrase.Of("Restore its access with %s or, if it is no longer used: %s", e.credentialRemedy(m), revokeCommand(m)),
	})
}

func revokeCommand(m admin.ServiceAccount) string {
	return "chancery service-account revoke " + m.ID + " --reason TEXT"
}

// withoutCredential reports, once for the account, that a recovery has repeated the revocation of its old credential. The new credential
// was not recovered, because only the journal vouched for it.
func (e accessChecks) withoutCredential(m admin.ServiceAccount, a *account) {
	if m.ID != a.last.ID || a.isMeantToEnd(m) {
		return
	}

	e.add(healthcheck.Finding{
		Kind: CredentialEnds, Severity: healthcheck.Broken, Subject: m.Name,
		Text: phrase.Of("The service account %s is locked out, because its newest credential was lost in a recovery", m.Name),
		Remedy: phrase.Of("Restore its access with %s or, if it is no longer used: %s",
			"chancery service-account rotate "+m.Name, revokeCommand(m)),
	})
}

// restoredToken warns of a program that renews its own token, and has not been seen with the token from the backup.
func (e accessChecks) restoredToken(m admin.ServiceAccount, a *account) {
	isFromBackup := e.isRestored(m) && m.Expires.Add(-m.TokenLife).Before(e.Begun)
	if m.TokenLife == 0 || !isFromBackup || !m.LastUsed.IsZero() || a.outlived {
		return
	}

	e.add(healthcheck.Finding{
		Kind: Superseded, Severity: healthcheck.Warning, Subject: m.Name,
		Text: phrase.Of(
			"The service account %s has not been seen since the restore. If it renewed its token after the backup, it is locked out",
			m.Name),
		Remedy: phrase.Literal("chancery service-account rotate " + m.Name),
	})
}

// clientCertificate reports a program that has not renewed its certificate, which no vote can do for it.
func (e accessChecks) clientCertificate(m admin.ServiceAccount) {
	if m.Kind != admin.ServiceAccountCertificate {
		return
	}

	var ends time.Time
	var profile string
	for c, until := range e.KeyCertificates {
		if c.Key == m.Secret && until.After(ends) {
			ends, profile = until, c.Profile
		}
	}

	f := healthcheck.Finding{Kind: ClientCertificate, Severity: healthcheck.Broken, Subject: m.Name, Ends: ends}
	f.Text = phrase.Of("The service account %s has no valid client certificate after %s", m.Name, healthcheck.Date(ends))
	f.Remedy = phrase.Of("Issue a new certificate for its key with %s or, if it is no longer used: %s",
		"chancery cert issue NAME --profile "+cmp.Or(profile, "tls-client")+" --key FILE --out FILE", revokeCommand(m))

	at := slices.IndexFunc(e.Routes, func(r healthcheck.Route) bool { return r.Profile == profile })
	switch {
	case ends.IsZero():
		// A restore has lost them, or they are revoked or archived. A certificate without a record gives no access.
		f.Text = phrase.Of("The service account %s is locked out, because this CA has no record of a valid certificate for its key",
			m.Name)
	case e.Now.After(ends):
	case at >= 0 && ends.Before(m.Expires) && e.within(min(healthcheck.Horizon, e.Routes[at].Validity/4), ends):
		f.Severity = healthcheck.Warning
	default:
		return
	}

	e.add(f)
}

// superseded reports a program that has not taken up its new credential. If nobody gave it a new credential, somebody else has renewed its
// token.
func (e accessChecks) superseded(old, current admin.ServiceAccount) {
	// Once the new credential has expired too, that is the finding.
	if !e.Now.Before(current.Expires) {
		return
	}

	untouched := current.LastUsed.IsZero()
	halfway := old.Replaced.Add(max(old.Expires.Sub(old.Replaced)/2, time.Minute))
	forgotten := untouched && !old.LastUsed.IsZero() && e.Now.After(halfway)
	if !forgotten && !old.LastUsed.After(halfway) {
		return
	}

	// A program that has renewed its own token may simply not have needed the new token yet.
	hasEnded := !e.Now.Before(old.Expires)
	if hasEnded && untouched && !current.RenewedItself {
		e.add(healthcheck.Finding{
			Kind: Superseded, Severity: healthcheck.Broken, Subject: old.Name, Ends: old.Expires,
			Text: phrase.Of("The service account %s has not switched to its new credential, and the old credential expired at %s",
				old.Name, healthcheck.Date(old.Expires)),
			Remedy: phrase.Of("Switch it to the new credential or, if it is no longer used: %s", revokeCommand(current)),
		})
	}
	if hasEnded {
		return
	}

	e.add(healthcheck.Finding{
		Kind: Superseded, Severity: healthcheck.Warning, Subject: old.Name, Ends: old.Expires,
		Text: phrase.Of("The service account %s has not switched to its new credential, and the old credential works only until %s",
			old.Name, healthcheck.Date(old.Expires)),
		Remedy: phrase.Of(
			"Switch it to the new credential, or revoke the account if you did not request that credential. After switching: %s",
			"chancery service-account revoke "+old.Name+" --replaced --reason TEXT"),
	})
}

func (e accessChecks) credentialRemedy(m admin.ServiceAccount) phrase.Phrase {
	if m.Expires.Before(m.End()) { // the program has not renewed its own token
		return phrase.Literal("chancery service-account rotate " + m.Name)
	}
	vote := e.waitingRequest(func(n successors.Need) bool { return slices.Contains(n.ServiceAccounts, m.Name) })
	return vote.Or(phrase.Literal("chancery service-account renew " + m.Name))
}

// ownerlessFinding reports a credential that lost its roles when its owner did.
func ownerlessFinding(m admin.ServiceAccount, severity healthcheck.Severity) healthcheck.Finding {
	return healthcheck.Finding{
		Kind: Ownerless, Severity: severity, Subject: m.Name,
		Text: phrase.Of("The service account %s has lost access, because its owner %s may no longer grant its roles", m.Name,
			requesters.InWords(m.Owner)),
		Remedy: phrase.Of("Transfer it to the organisation with %s, or give it a new credential, then: %s",
			"chancery service-account adopt "+m.Name, revokeCommand(m)),
	}
}

// keyFinding reports an account whose key is blocked, or whose client certificate was revoked, until it gets another key or is revoked.
func keyFinding(m admin.ServiceAccount, severity healthcheck.Severity) healthcheck.Finding {
	return healthcheck.Finding{
		Kind: AccountKey, Severity: severity, Subject: m.Name,
		Text: phrase.Of("The service account %s has lost access: %s", m.Name, phrase.Message(m.KeyProblem)),
		Remedy: phrase.Of("Release the hold or unblock the key, or give it a certificate for a new key with %s, or revoke it: %s",
			"chancery service-account rotate "+m.Name+" --cert FILE", "chancery service-account revoke "+m.Name+" --reason TEXT"),
	}
}
