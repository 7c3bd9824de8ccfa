package requests

import (
	"context"

	"chancery/admin"
	"chancery/feature/request"
	"chancery/internal/phrase"
)

// rotateAccount gives the requester a new API token of a service account.
var rotateAccount = kind[admin.RotateServiceAccountParameters]{
	Name:     admin.RotateAccount,
	Acts:     oneAct(admin.RotateServiceAccountParameters.Act),
	Describe: describeAccountRotation,
	handle: func(s Services) request.Handler[admin.RotateServiceAccountParameters] {
		return request.Handler[admin.RotateServiceAccountParameters]{Check: bounded(s.Accounts.MayRotate), Execute: s.rotateAccount}
	},
}

func describeAccountRotation(p admin.RotateServiceAccountParameters) request.Description {
	return request.Reversible(phrase.Of("get a new API token for the service account %s", p.Name),
		phrase.Of("The requester gains all of this service account’s permissions."))
}

func (s Services) rotateAccount(ctx context.Context, g *admin.Grant, p admin.RotateServiceAccountParameters) (any, error) {
	one, err := s.Accounts.Rotate(ctx, g, p)
	if err != nil {
		return nil, err
	}
	return AccountResult{Name: one.Name, Credential: one.ID}, nil
}
