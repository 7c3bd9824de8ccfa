package requests

import (
	"context"

	"chancery/admin"
)

// Machines renews the access of programs, and looks after the accounts of the organisation.
type Machines struct {
	// Service is made on demand, as it needs the board that this group is a part of.
	Service *admin.Machines
}

// Actions implements [Group].
func (a Machines) Actions() map[string]admin.Action {
	return map[string]admin.Action{
		admin.RenewMachines: {Acts: a.check, Execute: a.renew},
		admin.AdoptAccount:  {Acts: checkedAct(a, (*admin.Machines).MayAdopt), Execute: a.adopt},
		admin.RotateAccount: {Acts: checkedAct(a, (*admin.Machines).MayRotate), Execute: a.rotate},
	}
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
	if err := a.Service.MayRenew(ctx, p); err != nil {
		return nil, err
	}
	return machineActs(parameters)
}

func (a Machines) renew(ctx context.Context, g *admin.Grant, parameters []byte) (any, error) {
	p, err := DecodeParameters[admin.RenewMachinesParameters](parameters)
	if err != nil {
		return nil, err
	}
	return a.Service.Renew(ctx, g, p)
}

// oneAct is the parameters of an action with a single act.
type oneAct interface{ Act() string }

func actOf[P oneAct](parameters []byte) ([]string, error) {
	p, err := DecodeParameters[P](parameters)
	if err != nil {
		return nil, err
	}
	return []string{p.Act()}, nil
}

func checkedAct[P oneAct](a Machines, may func(*admin.Machines, context.Context, P) error) func([]byte) ([]string, error) {
	return func(parameters []byte) ([]string, error) {
		p, err := DecodeParameters[P](parameters)
		if err != nil {
			return nil, err
		}
		ctx, cancel := context.WithTimeout(context.Background(), inspectTime)
		defer cancel()
		if err := may(a.Service, ctx, p); err != nil {
			return nil, err
		}
		return []string{p.Act()}, nil
	}
}

// AccountResult is the result of adopting a service account, or of giving it a token.
type AccountResult struct {
	Name       string `json:"name"`
	Credential string `json:"credential,omitempty"` // the ID of the new token
}

func (a Machines) adopt(ctx context.Context, g *admin.Grant, parameters []byte) (any, error) {
	p, err := DecodeParameters[admin.AdoptMachineParameters](parameters)
	if err != nil {
		return nil, err
	}
	if err := a.Service.Adopt(ctx, g, p); err != nil {
		return nil, err
	}
	return AccountResult{Name: p.Name}, nil
}

func (a Machines) rotate(ctx context.Context, g *admin.Grant, parameters []byte) (any, error) {
	p, err := DecodeParameters[admin.RotateMachineParameters](parameters)
	if err != nil {
		return nil, err
	}
	one, err := a.Service.Rotate(ctx, g, p)
	if err != nil {
		return nil, err
	}
	return AccountResult{Name: one.Name, Credential: one.ID}, nil
}
