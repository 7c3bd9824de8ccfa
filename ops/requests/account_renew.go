package requests

import (
	"context"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/feature/request"
	"chancery/internal/phrase"
)

// renewMachines extends the access of service accounts.
var renewMachines = kind[admin.RenewMachinesParameters]{
	Name:     admin.RenewMachines,
	Acts:     renewalActs,
	Describe: describeRenewal,
	handle: func(s Services) request.Handler[admin.RenewMachinesParameters] {
		return request.Handler[admin.RenewMachinesParameters]{Check: bounded(s.Accounts.MayRenew), Execute: s.renewAccounts}
	},
}

func renewalActs(p admin.RenewMachinesParameters) (acts []string, _ error) {
	for _, m := range p.Machines {
		acts = append(acts, quorum.RenewMachineAct(m.ID, m.Name, p.Until))
	}
	return acts, nil
}

func describeRenewal(p admin.RenewMachinesParameters) request.Description {
	var names []string
	for _, m := range p.Machines {
		names = append(names, m.Name)
	}

	return request.Reversible(phrase.Of("renew the access of the service accounts %s", phrase.List(names)),
		phrase.Of("They keep their credentials and roles until %s.", p.Until.UTC().Format("2006-01-02")))
}

func (s Services) renewAccounts(ctx context.Context, g *admin.Grant, p admin.RenewMachinesParameters) (any, error) {
	return s.Accounts.Renew(ctx, g, p)
}
