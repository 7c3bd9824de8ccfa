package clients

import (
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/base64"
	"net/http"
	"time"

	"golang.org/x/crypto/acme"

	"chancery/test/fake/device"
	"chancery/test/faults/model"
	"chancery/test/kit/await"
)

func newKey() *ecdsa.PrivateKey { return must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader)) }

// acmeClient returns a client that repeats nothing, so that the history has every attempt. account may be "".
func (n *node) acmeClient(key crypto.Signer, account string) *acme.Client {
	return &acme.Client{
		Key: key, KID: acme.KeyID(account), DirectoryURL: n.url + "/acme/bound/directory", HTTPClient: n.web,
		RetryBackoff: func(int, *http.Request, *http.Response) time.Duration { return 0 },
	}
}

// acme has several keys race for one external account key. The winner places an order, and finalizes it with several CSRs.
func (c *Clients) acme() (revisit func() error, err error) {
	var external struct {
		KID string
		Key string `json:"hmac_key"`
	}
	create := c.asAdmin("/api/v1/acme/eab", members{"provisioner": "bound", "group": "ours", "lifetime": 86400})
	if err := c.ask(model.Call{Kind: "ACME: external account key"}, create, &external); err != nil {
		return nil, err
	}
	binding := &acme.ExternalAccountBinding{KID: external.KID, Key: must(base64.RawURLEncoding.DecodeString(external.Key))}

	accounts := make(chan acmeAccount, contenders)
	err = race(func(int) error {
		account, err := c.register(binding)
		if err == nil {
			accounts <- account
		}
		return err
	})
	revisit = func() error {
		_, err := c.register(binding)
		return answered(err)
	}
	if err != nil {
		return revisit, err
	}

	return revisit, c.order(<-accounts)
}

type acmeAccount struct {
	key crypto.Signer
	url string
}

func (c *Clients) register(binding *acme.ExternalAccountBinding) (acmeAccount, error) {
	account := acmeAccount{key: newKey()}
	call := model.Call{Kind: "ACME: register", Object: "external account key " + binding.KID, Op: model.Spend, Volatile: true}
	err := c.do(call, func(n *node, call *model.Call) error {
		wanted := &acme.Account{ExternalAccountBinding: binding}
		made, err := n.acmeClient(account.key, "").Register(context.Background(), wanted, acme.AcceptTOS)
		if err != nil {
			return err
		}
		account.url = made.URI
		call.Value = made.URI
		return nil
	})
	return account, err
}

func (c *Clients) order(account acmeAccount) error {
	// A client waits while its order is processing. If a node has died with it, another node or the next start must end that.
	ctx, cancel := context.WithTimeout(context.Background(), await.Patience)
	defer cancel()

	host := c.newName("acme") + ".example.org"
	var order *acme.Order
	err := c.do(model.Call{Kind: "ACME: order"}, func(n *node, _ *model.Call) (err error) {
		order, err = n.acmeClient(account.key, account.url).AuthorizeOrder(ctx, acme.DomainIDs(host))
		return err
	})
	if err != nil {
		return err
	}

	return race(func(int) error {
		call := model.Call{Kind: "ACME: finalize", Object: "order " + order.URI, Op: model.Spend, Volatile: true}
		return c.do(call, func(n *node, call *model.Call) error {
			csr := device.CSR(newKey(), device.Named(host, host), "")
			chain, _, err := n.acmeClient(account.key, account.url).CreateOrderCert(ctx, order.FinalizeURL, csr, false)
			if err != nil {
				return err
			}
			c.gotCertificate(call, must(x509.ParseCertificate(chain[0])))
			return nil
		})
	})
}
