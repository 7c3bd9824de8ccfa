package webtest

import (
	"context"

	"chancery/admin"
	"chancery/admin/oidc"
)

// fakeWorkloads exchanges the token "good".
type fakeWorkloads struct{}

func (fakeWorkloads) Exchange(_ context.Context, token string) (string, error) {
	switch token {
	case "good":
		return "chw_x", nil
	case "away":
		return "", oidc.ErrAway
	}
	return "", &oidc.TokenError{Claim: "ref", Detail: "ref is wrong"}
}

func (fakeWorkloads) Principal(string) (admin.Principal, error) {
	return admin.Principal{}, admin.ErrUnknownMachine
}
