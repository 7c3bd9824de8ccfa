package clients

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http"
	"time"

	"chancery/test/faults/model"
)

// The limits of the keys "limited" and "hourly". Each request to the officers raises the first by a step.
const (
	totalStep = 5
	perHour   = 20
)

type signature struct {
	Value    []byte    `json:"signature"`
	SignedAt time.Time `json:"signed_at"`
}

func (c *Clients) signingRequest(key, text string) request {
	digest := sha256.Sum256([]byte(text))
	return c.asAdmin("/api/v1/sign/digest", members{"key": key, "hash": "sha256", "digest": digest[:]})
}

// repeatedSignature asks for one signature several times under one idempotency key. A second signature would differ, because ECDSA
// is random.
func (c *Clients) repeatedSignature() (revisit func() error, err error) {
	name := c.newName("signature")
	order := c.signingRequest("plain", name)
	order.idempotencyKey = name

	sign := func() error {
		call := model.Call{Kind: "signing: repeat", Object: "idempotency key " + name, Op: model.Spend, Volatile: true}
		return c.do(call, func(n *node, call *model.Call) error {
			var got signature
			err := n.send(order, &got)
			call.Value = fmt.Sprintf("%.16x", got.Value)
			return err
		})
	}
	return sign, race(func(int) error { return sign() })
}

const switchedKey = "key switched"

// switchedKey enables a key, uses it, disables it, and tries it again at once. The key stays disabled until the next round, and so
// through many faults.
func (c *Clients) switchedKey() (revisit func() error, err error) {
	sign := func(int) error {
		return c.ask(model.Call{Kind: "signing: switched key", Object: switchedKey, Op: model.Use}, c.signingRequest("switched", "x"), nil)
	}

	_ = sign(0) // it should still be refused, which the model checks
	if err := c.enableKey(); err != nil {
		return nil, err
	}
	signed := race(sign)

	disable := c.asAdmin("/api/v1/keys/switched/disable", members{"reason": "a test"})
	disabled := c.ask(model.Call{Kind: "key: disable", Object: switchedKey, Op: model.Stop}, disable, nil)
	_ = race(sign) // likewise
	return nil, errors.Join(signed, disabled)
}

func (c *Clients) enableKey() error {
	enable := c.asAdmin("/api/v1/keys/switched/enable", members{"reason": "a test"})
	err := c.ask(model.Call{Kind: "key: enable", Object: switchedKey, Op: model.Start}, enable, nil)
	return ignoring(err, http.StatusConflict) // it is enabled already
}

// totalLimit asks for more signatures than the officers allow.
func (c *Clients) totalLimit() (revisit func() error, err error) {
	return nil, race(func(int) error {
		call := model.Call{Kind: "signing: limit in total", Object: "total of the key limited", Op: model.Count, Volatile: true}
		return c.do(call, func(n *node, call *model.Call) error {
			err := n.send(c.signingRequest("limited", "x"), nil)
			call.Number = c.total.Load()
			return err
		})
	})
}

// hourlyLimit does the same with a limit per hour. The hour is that of the node's clock, which the answer shows.
func (c *Clients) hourlyLimit() (revisit func() error, err error) {
	return nil, race(func(int) error {
		call := model.Call{Kind: "signing: limit per hour", Op: model.Count, Number: perHour, Volatile: true}
		err := c.do(call, func(n *node, call *model.Call) error {
			var got signature
			err := n.send(c.signingRequest("hourly", "x"), &got)
			call.Object = "key hourly in the hour " + got.SignedAt.UTC().Format("2006-01-02T15")
			return err
		})
		return ignoring(err, http.StatusTooManyRequests)
	})
}
