package acts

import (
	"context"

	"chancery/admin"
)

// Machines renews the access of programs.
type Machines struct {
	// Service is made on demand, as it needs the board that this group is a part of.
	Service func() *admin.Machines
}

// Actions implements [Group].
func (a Machines) Actions() map[string]admin.Action {
	return map[string]admin.Action{admin.RenewMachines: {Acts: a.check, Execute: a.renew}}
}

func machineActs(parameters []byte) (list []string, err error) {
	p, err := DecodeParameters[admin.RenewMachinesParameters](parameters)
	for _, m := range p.Machines {
		list = append(list, admin.RenewMachineAct(m.ID, m.Name, p.Until))
	}
	return list, err
}

func (a Machines) check(parameters []byte) ([]string, error) {
	p, err := DecodeParameters[admin.RenewMachinesParameters](parameters)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(context.Background(), inspectTime)
	defer cancel()
	if err := a.Service().MayRenew(ctx, p); err != nil {
		return nil, err
	}
	return machineActs(parameters)
}

func (a Machines) renew(ctx context.Context, g *admin.Grant, parameters []byte) (any, error) {
	p, err := DecodeParameters[admin.RenewMachinesParameters](parameters)
	if err != nil {
		return nil, err
	}
	return a.Service().Renew(ctx, g, p)
}
