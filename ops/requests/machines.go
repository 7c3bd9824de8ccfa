package requests

import (
	"context"

	"chancery/admin"
	"chancery/feature/request"
)

// Machines renews the access of programs, and looks after the accounts of the organisation.
type Machines struct {
	// Service is made on demand, as it needs the board that this group is a part of.
	Service *admin.Machines
}

// Actions implements [Group].
func (a Machines) Actions() map[string]admin.Action {
	return map[string]admin.Action{
		admin.RenewMachines: renewMachines.Bind(request.Handler[admin.RenewMachinesParameters]{
			Check: bounded(a.Service.MayRenew), Execute: a.renew,
		}),
		admin.AdoptAccount: adoptAccount.Bind(request.Handler[admin.AdoptMachineParameters]{
			Check: bounded(a.Service.MayAdopt), Execute: a.adopt,
		}),
		admin.RotateAccount: rotateAccount.Bind(request.Handler[admin.RotateMachineParameters]{
			Check: bounded(a.Service.MayRotate), Execute: a.rotate,
		}),
	}
}

func (a Machines) renew(ctx context.Context, g *admin.Grant, p admin.RenewMachinesParameters) (any, error) {
	return a.Service.Renew(ctx, g, p)
}

// AccountResult is the result of adopting a service account, or of giving it a token.
type AccountResult struct {
	Name       string `json:"name"`
	Credential string `json:"credential,omitempty"` // the ID of the new token
}

func (a Machines) adopt(ctx context.Context, g *admin.Grant, p admin.AdoptMachineParameters) (any, error) {
	if err := a.Service.Adopt(ctx, g, p); err != nil {
		return nil, err
	}
	return AccountResult{Name: p.Name}, nil
}

func (a Machines) rotate(ctx context.Context, g *admin.Grant, p admin.RotateMachineParameters) (any, error) {
	one, err := a.Service.Rotate(ctx, g, p)
	if err != nil {
		return nil, err
	}
	return AccountResult{Name: one.Name, Credential: one.ID}, nil
}
