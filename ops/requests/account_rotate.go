package requests

import (
	"context"

	"chancery/admin"
	"chancery/feature/request"
	"chancery/internal/phrase"
)

// rotateAccount gives the requester a new API token of a service account.
var rotateAccount = kind[admin.RotateMachineParameters]{
	Name:     admin.RotateAccount,
	Acts:     oneAct(admin.RotateMachineParameters.Act),
	Describe: describeAccountRotation,
	handle: func(s Services) request.Handler[admin.RotateMachineParameters] {
		return request.Handler[admin.RotateMachineParameters]{Check: bounded(s.Accounts.MayRotate), Execute: s.rotateAccount}
	},
}

func describeAccountRotation(p admin.RotateMachineParameters) request.Description {
	return request.Reversible(phrase.Of("get a new API token of the service account %s", p.Name),
		phrase.Of("The requester can then do all that this account may."))
}

func (s Services) rotateAccount(ctx context.Context, g *admin.Grant, p admin.RotateMachineParameters) (any, error) {
	one, err := s.Accounts.Rotate(ctx, g, p)
	if err != nil {
		return nil, err
	}
	return AccountResult{Name: one.Name, Credential: one.ID}, nil
}
