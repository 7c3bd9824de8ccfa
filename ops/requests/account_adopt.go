package requests

import (
	"context"

	"chancery/admin"
	"chancery/feature/request"
	"chancery/internal/phrase"
)

// adoptAccount hands a service account over to the organisation.
var adoptAccount = kind[admin.AdoptServiceAccountParameters]{
	Name:     admin.AdoptAccount,
	Acts:     oneAct(admin.AdoptServiceAccountParameters.Act),
	Describe: describeAccountAdoption,
	handle: func(s Services) request.Handler[admin.AdoptServiceAccountParameters] {
		return request.Handler[admin.AdoptServiceAccountParameters]{Check: bounded(s.Accounts.MayAdopt), Execute: s.adoptAccount}
	},
}

func describeAccountAdoption(p admin.AdoptServiceAccountParameters) request.Description {
	return request.Reversible(phrase.Of("transfer the service account %s to the organisation", p.Name),
		phrase.Of("It keeps its access if its creator leaves, but can no longer submit requests that need approval."))
}

// AccountResult is the result of adopting a service account, or of giving it a token.
type AccountResult struct {
	Name       string `json:"name"`
	Credential string `json:"credential,omitempty"` // the ID of the new token
}

func (s Services) adoptAccount(ctx context.Context, g *admin.Grant, p admin.AdoptServiceAccountParameters) (any, error) {
	if err := s.Accounts.Adopt(ctx, g, p); err != nil {
		return nil, err
	}
	return AccountResult{Name: p.Name}, nil
}
