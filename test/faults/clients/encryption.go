package clients

import (
	"errors"
	"math/rand/v2"
	"net/http"

	"chancery/kms"
	"chancery/kms/kmsapi"
	"chancery/test/faults/model"
)

func (c *Clients) asApp(path string, body any) request {
	return request{path: "/api/v1/sealing/" + path, token: c.ca.AppToken, body: body}
}

// encryption encrypts with the key that is rotated.
func (c *Clients) encryption() (revisit func() error, err error) { return c.encryptAndDecrypt("data") }

// encryptAndDecrypt makes a ciphertext, which must decrypt for good: not even a recovery may lose its key (P12).
func (c *Clients) encryptAndDecrypt(key string) (decrypt func() error, err error) {
	plaintext := c.newName("secret")
	object := "ciphertext of " + plaintext

	var sealed kmsapi.Result
	encrypt := c.asApp("seal", kmsapi.Request{Key: key, Plaintext: []byte(plaintext)})
	call := model.Call{Kind: "encryption: encrypt", Object: object, Op: model.Store, Value: plaintext}
	if err := c.ask(call, encrypt, &sealed); err != nil {
		return nil, err
	}

	decrypt = func() error {
		return c.do(model.Call{Kind: "encryption: decrypt", Object: object, Op: model.Load}, func(n *node, call *model.Call) error {
			var opened kmsapi.Result
			err := n.send(c.asApp("open", kmsapi.Request{Key: key, Ciphertext: sealed.Ciphertext}), &opened)
			if statusOf(err) == http.StatusBadRequest { // the server denies that the ciphertext is its own
				return loaded(call, model.Missing, nil)
			}
			return loaded(call, string(opened.Plaintext), err)
		})
	}
	return decrypt, decrypt()
}

// tenantKey creates a tenant key. Half of them keep a ciphertext through a rotation, and the others are disabled.
func (c *Clients) tenantKey() (revisit func() error, err error) {
	name := c.newName("tenant")
	create := c.asApp("tenant-keys/create", kms.TenantRequest{Key: name, Family: "data"})
	if err := c.ask(model.Call{Kind: "tenant key: create"}, create, nil); err != nil {
		return nil, err
	}

	if rand.N(2) == 0 {
		decrypt, err := c.encryptAndDecrypt(name)
		rotate := c.asApp("tenant-keys/rotate", kms.TenantRequest{Key: name})
		return decrypt, errors.Join(err, c.ask(model.Call{Kind: "tenant key: rotate"}, rotate, nil))
	}

	object := "key " + name
	use := func(int) error {
		encrypt := c.asApp("seal", kmsapi.Request{Key: name, Plaintext: []byte("x")})
		return c.ask(model.Call{Kind: "tenant key: encrypt", Object: object, Op: model.Use}, encrypt, nil)
	}
	disable := c.asAdmin("/api/v1/sealing/tenant-keys/disable", kms.TenantRequest{Key: name, Reason: "a test"})
	return useAndStop(use, func() error {
		return c.ask(model.Call{Kind: "tenant key: disable", Object: object, Op: model.Stop}, disable, nil)
	})
}

// useAndStop uses something at several nodes, which fills their caches. Then it stops it, and tries again at once.
func useAndStop(use func(contender int) error, stop func() error) (revisit func() error, err error) {
	used := race(use)
	stopped := stop()
	_ = race(use) // the model checks that all are refused
	return func() error { return answered(use(0)) }, errors.Join(used, stopped)
}
