package clients

import (
	"errors"

	"chancery/admin/adminapi"
	"chancery/test/faults/model"
)

// tokens creates a service account, which logs in twice by Vault's AppRole. One short token is revoked, and then the account,
// which ends the other short token and its own.
func (c *Clients) tokens() (revisit func() error, err error) {
	const year = 365 * 86400
	name := c.newName("program")
	var account adminapi.ServiceAccount
	create := c.asAdmin("/api/v1/machines", adminapi.ServiceAccountRequest{Name: name, Roles: []string{"encrypt"}, Lifetime: year})
	if err := c.ask(model.Call{Kind: "service account: create"}, create, &account); err != nil {
		return nil, err
	}

	var logins [2]struct {
		Auth struct {
			Token string `json:"client_token"`
		}
	}
	for i := range logins {
		login := request{path: "/v1/auth/approle/login", body: members{"role_id": name, "secret_id": account.Token}}
		if err := c.ask(model.Call{Kind: "Vault: log in"}, login, &logins[i]); err != nil {
			return nil, err
		}
	}

	revisitToken, tokenErr := c.revokeToken("short token of "+name, logins[0].Auth.Token)

	object := "service account " + name
	tokens := []string{account.Token, logins[1].Auth.Token}
	use := func(contender int) error { return c.encryptByVault(object, tokens[contender%len(tokens)]) }
	revoke := c.asAdmin("/api/v1/machines/"+account.ID+"/revoke", adminapi.ServiceAccountRevocation{Reason: "a test"})
	revisitAccount, accountErr := useAndStop(use, func() error {
		return c.ask(model.Call{Kind: "service account: revoke", Object: object, Op: model.Stop}, revoke, nil)
	})

	return func() error { return errors.Join(revisitToken(), revisitAccount()) }, errors.Join(tokenErr, accountErr)
}

func (c *Clients) revokeToken(object, token string) (revisit func() error, err error) {
	revoke := request{path: "/v1/auth/token/revoke-self", token: token, body: members{}}
	return useAndStop(
		func(int) error { return c.encryptByVault(object, token) },
		func() error {
			return c.ask(model.Call{Kind: "Vault: revoke a token", Object: object, Op: model.Stop}, revoke, nil)
		})
}

func (c *Clients) encryptByVault(object, token string) error {
	encrypt := request{path: "/v1/transit/encrypt/data", token: token, body: members{"plaintext": []byte("x")}}
	return c.ask(model.Call{Kind: "Vault: encrypt", Object: object, Op: model.Use}, encrypt, nil)
}
