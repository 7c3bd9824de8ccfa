package health

import (
	"slices"
	"strings"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/feature/healthcheck"
	"chancery/internal/event"
	"chancery/internal/phrase"
	"chancery/ops/admintoken"
)

// AdminTokenWorks reports that the admin token still works. The finding says when the token expires, and names the service accounts that
// stop with it. See docs/operating/users.md.
var AdminTokenWorks = &healthcheck.Kind{
	Name: "admin-token", Job: healthcheck.Security, Event: event.ServerProblem, NotificationSubject: "admin token",
}

// adminToken reports a token that works. The remedy is the next step towards revoking it without stopping a client.
func (e accessChecks) adminToken() {
	token := e.AdminToken
	if !token.Works {
		return
	}

	f := healthcheck.Finding{Kind: AdminTokenWorks, Severity: healthcheck.Warning, Subject: quorum.AdminToken}
	f.Text = phrase.Of("The admin token has every permission until %s", healthcheck.Date(token.Expires))
	f.Remedy = phrase.Literal(admintoken.RevokeCommand)
	if token.Needed {
		f.Text = phrase.Of("The admin token has every permission, and cannot expire until there is an administrator who does not vote")
		f.Remedy = phrase.Literal("chancery people add NAME --public-key FILE --role administrator")
	}

	accounts := slices.DeleteFunc(slices.Clone(e.ServiceAccounts), func(m admin.ServiceAccount) bool {
		return m.Owner != quorum.AdminToken || m.OfOrganisation() || !m.IsCurrent(e.Now)
	})

	var names []string
	for _, m := range accounts {
		names = append(names, m.Name)
	}
	if len(names) > 0 {
		f.Text = phrase.Of("%s. These service accounts stop with it unless you transfer them: %s", f.Text, strings.Join(names, ", "))
	}
	if at := slices.IndexFunc(accounts, admin.ServiceAccount.IsTransferable); at >= 0 {
		f.Remedy = phrase.Literal("chancery service-account adopt " + accounts[at].Name)
	}

	f.Text = phrase.Of("%s. Its invitations, external account keys and renewal chains stop too; %s lists them", f.Text,
		"chancery trace "+quorum.AdminToken)
	e.add(f)
}
