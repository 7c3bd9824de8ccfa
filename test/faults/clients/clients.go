// Package clients uses every feature of a CA at once, at any of its nodes, and records each call for package model.
//
// A client works in rounds. A round makes an object and tries the promises about it, often with calls that race at several nodes.
// It leaves a revisit behind, which asks again after later faults and at the end of the run.
package clients

import (
	"context"
	"crypto/rsa"
	"crypto/x509"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"chancery/admin"
	"chancery/test/faults/model"
	"chancery/test/kit/await"
)

// CA is what clients know of the CA. It must have the [Keys] and [Policies].
type CA struct {
	URL        string // its public one, which leads to every node
	Nodes      []Addresses
	Root       *x509.Certificate
	Issuer     *x509.Certificate
	AdminToken string
	AppToken   string // of a service account that may encrypt and decrypt
	Officers   [2]*admin.OfficerKey
}

// Addresses are those at which a node listens.
type Addresses struct{ HTTPS, HTTP string }

// Keys has the purpose and the algorithm of each key that clients use, by name.
var Keys = map[string][2]string{
	"data":      {"sealing", "HMAC-256"},
	"responder": {"ocsp", "P-256"},
	"plain":     {"digest", "P-256"},
	"switched":  {"digest", "P-256"},
	"limited":   {"digest", "P-256"},
	"hourly":    {"digest", "P-256"},
}

// Policies are those that clients need, by folder and name.
var Policies = map[string]string{
	"issuers/issuing": `{"ocsp": {"enabled": true, "key": "responder"}}`,
	"provisioners/bound": `{"profile": "tls-server", "external_account_required": true,
		"groups": {"ours": {"names": {"permit": ["example.org"]}, "preapproved": ["example.org"]}}}`,
	"sealing/data":    `{"openers": ["machine:*"], "family": {"names": ["tenant-*"], "creators": ["*"]}}`,
	"signing/limited": fmt.Sprintf(`{"total": %d}`, totalStep),
	"signing/hourly":  fmt.Sprintf(`{"per_hour": %d}`, perHour),
}

// SSHPolicy is that of the SSH CA.
const SSHPolicy = `{"users": {"roles": {"default": {"requesters": ["*"], "principals": ["deploy"]}}},
	"hosts": {"roles": {"default": {"principals": ["dns:**.example.org"]}}}}`

// Clients are all clients of one CA.
type Clients struct {
	ca      CA
	history *model.History
	nodes   []*node
	all     []*client

	stop    context.CancelFunc
	running sync.WaitGroup

	names    atomic.Int64                       // of objects so far
	total    atomic.Int64                       // the highest limit that was asked for the key "limited"
	scepKeys func() [contenders]*rsa.PrivateKey // they are slow to make, and so are used again
}

// client is one kind of client.
type client struct {
	name  string
	round func() (revisit func() error, err error)
	pause time.Duration // between the beginnings of two rounds, on average
	// atOnce is how many rounds may be in progress. With more than one, a paused node does not hold up all load.
	atOnce int

	mu        sync.Mutex
	revisits  []func() error
	succeeded time.Duration // the beginning of the last round that did all that it should
	lastError error
}

// Start starts the clients. They run until [Clients.Finish], or the end of the test.
func Start(t testing.TB, ca CA, history *model.History) *Clients {
	c := &Clients{ca: ca, history: history, scepKeys: sync.OnceValue(newSCEPKeys)}
	c.total.Store(totalStep)
	for i := range ca.Nodes {
		c.nodes = append(c.nodes, newNode(t, ca, i))
	}

	const often, seldom = 500 * time.Millisecond, 1500 * time.Millisecond
	c.all = []*client{
		{name: "certificates", round: c.certificate, pause: often, atOnce: 4},
		{name: "CRLs", round: c.crl, pause: often, atOnce: 2},
		{name: "ACME", round: c.acme, pause: seldom, atOnce: 2},
		{name: "EST", round: c.est, pause: seldom, atOnce: 2},
		{name: "SCEP", round: c.scep, pause: seldom, atOnce: 2},
		{name: "SSH hosts", round: c.sshHost, pause: seldom, atOnce: 2},
		{name: "SSH users", round: c.sshUser, pause: seldom, atOnce: 2},
		{name: "repeated signatures", round: c.repeatedSignature, pause: often, atOnce: 4},
		{name: "a key that is disabled", round: c.switchedKey, pause: often, atOnce: 1},
		{name: "a limit in total", round: c.totalLimit, pause: often, atOnce: 2},
		{name: "a limit per hour", round: c.hourlyLimit, pause: seldom, atOnce: 1},
		{name: "encryption", round: c.encryption, pause: often, atOnce: 4},
		{name: "tenant keys", round: c.tenantKey, pause: seldom, atOnce: 2},
		{name: "tokens", round: c.tokens, pause: seldom, atOnce: 2},
		{name: "officers' requests", round: c.request, pause: seldom, atOnce: 1},
	}

	ctx, stop := context.WithCancel(t.Context())
	c.stop = stop
	for _, one := range c.all {
		for range one.atOnce {
			c.running.Go(func() { one.run(ctx, history) })
		}
	}

	return c
}

func (c *client) run(ctx context.Context, history *model.History) {
	var took time.Duration
	for {
		// A slow round makes the next pause longer, so that a busy machine gets less load and more faults.
		select {
		case <-ctx.Done():
			return
		case <-time.After(rand.N(2*c.pause*time.Duration(c.atOnce)) + min(2*took, 5*time.Second)):
		}

		began := history.Now()
		revisit, err := c.round()
		if earlier := c.note(began, revisit, err); earlier != nil {
			_ = earlier() // its calls are in the history
		}
		took = history.Now() - began
	}
}

// note keeps what came of a round, and returns the revisit of a recent one, if there is any.
func (c *client) note(began time.Duration, revisit func() error, err error) (earlier func() error) {
	c.mu.Lock()
	defer c.mu.Unlock()

	if err == nil {
		c.succeeded = max(c.succeeded, began)
	} else {
		c.lastError = err
	}

	const recent = 16
	if n := len(c.revisits); n > 0 {
		earlier = c.revisits[n-1-rand.N(min(n, recent))]
	}
	if revisit != nil {
		c.revisits = append(c.revisits, revisit)
	}
	return earlier
}

// Unserved names the clients that have not completed a round that began after a time, with their last errors. Without faults, that
// must end: a CA that refuses everything keeps all models.
func (c *Clients) Unserved(since time.Duration) (err error) {
	for _, one := range c.all {
		one.mu.Lock()
		if one.succeeded <= since {
			err = errors.Join(err, fmt.Errorf("the client of %s is not served: %v", one.name, one.lastError))
		}
		one.mu.Unlock()
	}
	return err
}

// Finish ends the rounds, and revisits every object of the run. It then lifts the limits and enables the key that the clients have
// stopped, so that the CA has nothing to report. No fault may be in effect.
func (c *Clients) Finish() error {
	c.stop()
	c.running.Wait()

	var revisits errgroup.Group
	revisits.SetLimit(8)
	for _, one := range c.all {
		for _, revisit := range one.revisits {
			revisits.Go(func() error { return persist(revisit) })
		}
	}
	if err := revisits.Wait(); err != nil {
		return fmt.Errorf("revisiting an object: %w", err)
	}

	return errors.Join(persist(c.enableKey), persist(c.liftLimits))
}

// persist repeats a step until it succeeds, for as long as a test waits for anything.
func persist(step func() error) error {
	giveUp := time.Now().Add(await.Patience)
	for {
		err := step()
		if err == nil || time.Now().After(giveUp) {
			return err
		}
		time.Sleep(100 * time.Millisecond)
	}
}

// newName returns a name that no other object of the run has.
func (c *Clients) newName(prefix string) string { return fmt.Sprint(prefix, "-", c.names.Add(1)) }

// contenders is how many calls race for one object.
const contenders = 3

// race makes calls at once, and succeeds if any of them does.
func race(call func(contender int) error) error {
	var errs [contenders]error
	var all sync.WaitGroup
	for i := range contenders {
		all.Go(func() { errs[i] = call(i) })
	}
	all.Wait()

	for _, err := range errs {
		if err == nil {
			return nil
		}
	}
	return errors.Join(errs[:]...)
}

// must is for what fails only if the test is wrong.
func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}
