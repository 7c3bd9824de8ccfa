package webtest

import (
	"context"
	"encoding/json/v2"

	"chancery/admin"
	"chancery/admin/oidc"
	"chancery/admin/workload"
)

// ExchangeGrant is the grant type of RFC 8693.
const ExchangeGrant = "urn:ietf:params:oauth:grant-type:token-exchange"

// ExchangeBody returns the JSON request that exchanges a workload's token.
func ExchangeBody(token string) string {
	return string(Must(json.Marshal(map[string]string{
		"grant_type": ExchangeGrant, "subject_token": token, "subject_token_type": "urn:ietf:params:oauth:token-type:jwt",
	})))
}

// fakeWorkloads exchanges the token "good".
type fakeWorkloads struct{}

func (fakeWorkloads) Exchange(_ context.Context, token, _ string) (*workload.Token, error) {
	switch token {
	case "good":
		return &workload.Token{Text: "chw_x", TTL: workload.JobLifetime}, nil
	case "away":
		return nil, oidc.ErrUnavailable
	}
	return nil, &oidc.TokenError{Claim: "ref", Detail: "ref is wrong"}
}

func (fakeWorkloads) Record(context.Context, workload.Refusal) (bool, error) { return false, nil }

func (fakeWorkloads) Principal(context.Context, string) (admin.Principal, error) {
	return admin.Principal{}, &workload.Denial{Told: "the token was not issued by this CA"}
}
