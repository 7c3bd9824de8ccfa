package requests

import (
	"context"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/feature/request"
	"chancery/internal/phrase"
)

// renewServiceAccounts extends the access of service accounts.
var renewServiceAccounts = kind[admin.RenewServiceAccountsParameters]{
	Name:     admin.RenewServiceAccounts,
	Acts:     renewalActs,
	Describe: describeRenewal,
	handle: func(s Services) request.Handler[admin.RenewServiceAccountsParameters] {
		return request.Handler[admin.RenewServiceAccountsParameters]{Check: bounded(s.Accounts.MayRenew), Execute: s.renewAccounts}
	},
}

func renewalActs(p admin.RenewServiceAccountsParameters) (acts []string, _ error) {
	for _, m := range p.ServiceAccounts {
		acts = append(acts, quorum.RenewServiceAccountAct(m.ID, m.Name, p.Until))
	}
	return acts, nil
}

func describeRenewal(p admin.RenewServiceAccountsParameters) request.Description {
	var names []string
	for _, m := range p.ServiceAccounts {
		names = append(names, m.Name)
	}

	return request.Reversible(phrase.Of("extend access for the service accounts %s", phrase.List(names)),
		phrase.Of("They keep their credentials and roles until %s.", p.Until.UTC().Format("2006-01-02")))
}

func (s Services) renewAccounts(ctx context.Context, g *admin.Grant, p admin.RenewServiceAccountsParameters) (any, error) {
	return s.Accounts.Renew(ctx, g, p)
}
