package acme_test

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"chancery/acme"
	"chancery/audit"
	"chancery/internal/refusal"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
	"chancery/test/kit/tier"
)

func on[P audit.RowChange](err error) func(audit.RowChange) error {
	return func(p audit.RowChange) error {
		if _, ok := p.(P); ok {
			return err
		}
		return nil
	}
}

// A crash between the intent and the certificate: the order is issued again from the
// stored CSR, under a new serial, and ends valid.
func TestResumeOrder(t *testing.T) {
	t.Parallel()

	for name, arrange := range map[string]func(h *fixture){
		"HSM gone": func(h *fixture) { h.ca.afterIntent.Store(new(func() error { return audit.ErrUnavailable })) },
		"done lost": func(h *fixture) {
			h.ledger.failOn(on[acme.OrderValid](fmt.Errorf("%w: disk full", audit.ErrUnavailable)))
		},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHouse(t)
			c := h.member()
			o := c.ready("a.lab")
			arrange(h)

			a := c.post(o.Finalize, csrFor(t, "a.lab"))
			a.into(t, 200, &o)
			o.mustBe(t, "processing")
			expect.Equal(t, "Retry-After", a.header.Get("Retry-After"), "1")
			expect.Equal(t, "the Location", a.header.Get("Location"), o.url)
			if h.ca.count() != 0 {
				t.Fatal("a certificate was released")
			}
			c.post(o.Finalize, csrFor(t, "a.lab")).wants(t, 403, "orderNotReady")

			h.stop() // or an attempt in the background could have this serial, and succeed once the fault is gone
			first, _ := h.store.ACME().ACMEOrder(t.Context(), o.url[strings.LastIndex(o.url, "/")+1:])
			h.ca.afterIntent.Store(nil)
			h.restart()
			c.until(&o, "valid")
			c.post(o.Certificate, nil).wantStatus(t, 200)

			last, _ := h.store.ACME().ACMEOrder(t.Context(), first.ID)
			if last.Serial == first.Serial || h.ca.count() != 1 {
				t.Errorf("serial %s then %s, and %d certificates; want a new serial and one", first.Serial, last.Serial, h.ca.count())
			}
		})
	}
}

// The same without a restart: the fault clears.
func TestResumeOrderByItself(t *testing.T) {
	t.Parallel()

	h := newHouse(t)
	c := h.member()
	o := c.ready("a.lab")
	var tries atomic.Int64
	h.ca.afterIntent.Store(new(func() error {
		if tries.Add(1) == 1 {
			return audit.ErrBusy
		}
		return nil
	}))

	c.post(o.Finalize, csrFor(t, "a.lab")).into(t, 200, &o)
	c.until(&o, "valid")
	if h.ca.count() != 1 {
		t.Errorf("%d certificates", h.ca.count())
	}
}

// What cannot be resumed becomes invalid.
func TestResumeRefused(t *testing.T) {
	t.Parallel()

	for name, change := range map[string]func(h *fixture, c *client, o order){
		"refusal": func(h *fixture, c *client, o order) {
			h.ca.afterIntent.Store(new(func() error {
				return &refusal.Error{Code: refusal.BadCSR, Field: "csr", Detail: "no longer allowed"}
			}))
		},
		"authorization given up": func(h *fixture, c *client, o order) {
			c.post(o.Authorizations[0], header{"status": "deactivated"}).wantStatus(h.t, 200)
			h.ca.afterIntent.Store(nil)
		},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHouse(t)
			c := h.member()
			o := c.ready("a.lab")
			h.ca.afterIntent.Store(new(func() error { return audit.ErrUnavailable }))
			c.post(o.Finalize, csrFor(t, "a.lab")).into(t, 200, &o)
			h.stop()
			change(h, c, o)
			h.restart()
			c.until(&o, "invalid")
			if o.Error == nil || h.ca.count() != 0 {
				t.Errorf("the order is %+v, and %d certificates were issued; want an error and none", o, h.ca.count())
			}
		})
	}
}

// A validation that a crash interrupted is carried out again.
func TestResumeValidation(t *testing.T) {
	tier.Slow(t)
	t.Parallel()

	t.Run("before it began", func(t *testing.T) {
		h := newHouse(t)
		c := h.member()
		o := c.order("a.lab")
		z := c.authz(o.Authorizations[0])
		c.provision(z.Challenges[0])
		h.stop()

		var ch challenge
		c.post(z.Challenges[0].URL, header{}).into(t, 200, &ch)
		if ch.Status != "processing" {
			t.Fatalf("the challenge is %s, want processing", ch.Status)
		}

		h.restart()
		c.settle(o.Authorizations[0]).mustBe(t, "valid")
	})

	t.Run("result lost", func(t *testing.T) {
		h := newHouse(t)
		c := h.member()
		o := c.order("a.lab")
		z := c.authz(o.Authorizations[0])
		c.provision(z.Challenges[0])

		var tries atomic.Int64
		h.ledger.failOn(func(p audit.RowChange) error {
			if _, ok := p.(acme.ChallengeValid); ok && tries.Add(1) == 1 {
				return audit.ErrUnavailable
			}
			return nil
		})

		c.post(z.Challenges[0].URL, header{})
		if z := c.settle(o.Authorizations[0]); z.Status != "valid" || tries.Load() < 2 {
			t.Fatalf("%+v after %d tries", z, tries.Load())
		}
	})

	t.Run("given up meanwhile", func(t *testing.T) {
		h := newHouse(t)
		c := h.member()
		o := c.order("a.lab")
		z := c.authz(o.Authorizations[0])
		begun, hold := make(chan struct{}), make(chan struct{})
		h.srv.OnDial(func(
			ctx context.Context, next func(context.Context, string, string) (net.Conn, error), addr string,
		) (net.Conn, error) {
			close(begun)
			<-hold
			return next(ctx, "tcp", addr)
		})

		c.provision(z.Challenges[0])
		c.post(z.Challenges[0].URL, header{})
		<-begun
		c.post(o.Authorizations[0], header{"status": "deactivated"}).into(t, 200, &z)
		close(hold)
		h.stop()
		c.get(o.Authorizations[0], &z)
		c.get(o.url, &o)
		z.mustBe(t, "deactivated")
		expect.Equal(t, "the challenge's status", z.Challenges[0].Status, "invalid")
		o.mustBe(t, "invalid")
	})
}

// Nothing can be written or signed: 503 with Retry-After, nothing changed, and the
// same request succeeds later.
func TestUnavailable(t *testing.T) {
	t.Parallel()

	h := newHouse(t)
	c := h.member()
	o := c.ready("a.lab")
	pending := c.order("p.lab")
	ch := c.authz(pending.Authorizations[0]).Challenges[0]

	check := func(a answer) {
		t.Helper()
		a.wants(t, 503, "serverInternal")
		expect.Equal(t, "Retry-After", a.header.Get("Retry-After"), "5")
		if strings.Contains(string(a.body), "secret") {
			t.Errorf("the client is told the internal error: %s", a.body)
		}
	}

	for _, fault := range []error{audit.ErrUnavailable, audit.ErrBusy} {
		h.ledger.failOn(func(audit.RowChange) error { return fmt.Errorf("%w: secret path", fault) })
		check(h.client().post("/acme/new-account", header{}))
		check(c.post("/acme/new-order", dnsNames("b.lab")))
		check(c.post(ch.URL, header{}))
		check(c.post(o.Finalize, csrFor(t, "a.lab")))
		check(c.post(c.kid, header{"status": "deactivated"}))
		check(c.post(o.Authorizations[0], header{"status": "deactivated"}))
	}

	h.ledger.failOn(func(audit.RowChange) error { return nil })
	c.post(o.Finalize, csrFor(t, "a.lab")).into(t, 200, &o)
	o.mustBe(t, "valid")

	c.prove(pending.Authorizations[0])
	c.get(pending.url, &pending)
	pending.mustBe(t, "ready")
}

// A client that hangs up does not abort its certificate.
func TestClientHangsUp(t *testing.T) {
	t.Parallel()

	h := newHouse(t)
	c := h.member()
	o := c.ready("a.lab")
	begun, hold := make(chan struct{}), make(chan struct{})
	h.ca.afterIntent.Store(new(func() error { close(begun); <-hold; return nil }))
	ctx, cancel := context.WithCancel(t.Context())
	req, _ := http.NewRequestWithContext(ctx, "POST", o.Finalize,
		strings.NewReader(string(body(sign(c.key, c.header(o.Finalize), body(csrFor(t, "a.lab")))))))
	req.Header.Set("Content-Type", "application/jose+json")

	gone := make(chan struct{})
	go func() { defer close(gone); _, _ = await.Client.Do(req) }()
	<-begun
	cancel()
	<-gone
	close(hold)
	c.until(&o, "valid")
}

// Looking for what was left behind does not touch what is in progress.
func TestResumeLeavesRunningAlone(t *testing.T) {
	tier.Slow(t)
	t.Parallel()

	h := newHouse(t)
	c, other := h.member(), h.member()
	h.dns.Set("slow.lab", "10.0.0.1")

	var slow atomic.Int64
	begun, hold := make(chan struct{}), make(chan struct{})
	h.srv.OnDial(func(ctx context.Context, next func(context.Context, string, string) (net.Conn, error), addr string) (net.Conn, error) {
		if !strings.HasPrefix(addr, "10.") {
			return next(ctx, "tcp", addr)
		}
		if slow.Add(1) == 1 {
			close(begun)
		}
		<-hold
		return nil, errInjected
	})

	o := c.order("slow.lab")
	ch := c.authz(o.Authorizations[0]).Challenges[0]
	c.post(ch.URL, header{})
	<-begun

	var tries atomic.Int64
	h.ledger.failOn(func(p audit.RowChange) error {
		if _, ok := p.(acme.ChallengeValid); ok && tries.Add(1) == 1 {
			return audit.ErrUnavailable
		}
		return nil
	})

	other.ready("quick.lab") // its first result is lost, so Run looks through all
	close(hold)
	if z := c.settle(o.Authorizations[0]); z.Status != "invalid" || slow.Load() != 3 || tries.Load() != 2 {
		t.Errorf("%+v, %d connections; one validation tries three times", z, slow.Load())
	}
}

// An order that another node has taken up meanwhile is left to that node, until its attempt
// has ended.
func TestResumeLeavesOtherNodesAlone(t *testing.T) {
	tier.Slow(t)
	t.Parallel()

	h := newHouse(t)
	c := h.member()
	o := c.ready("a.lab")
	var tries atomic.Int64
	fails := func() error { tries.Add(1); return audit.ErrBusy }
	h.ca.afterIntent.Store(&fails)
	c.post(o.Finalize, csrFor(t, "a.lab")).into(t, 200, &o)

	id := o.url[strings.LastIndex(o.url, "/")+1:]
	left, err := h.store.ACME().ACMEOrder(t.Context(), id)
	if err != nil || left.Status != acme.Processing {
		t.Fatalf("the stored order is %+v, %v; want it processing", left, err)
	}

	await.Until(t, "this node means to finish the order", func() bool { return h.srv.Leftovers() == 1 })
	for { // whatever this node tries meanwhile
		if left, err = h.store.ACME().ACMEOrder(t.Context(), id); err != nil {
			t.Fatal(err)
		}
		err = h.ledger.Write(t.Context(),
			acme.OrderProcessing{ID: id, Account: left.Account, CSR: left.CSR, Serial: "77", Old: left.Serial, Now: time.Now()})
		if err == nil {
			break
		}
	}

	h.ca.afterIntent.Store(nil)
	before := tries.Load()
	await.Until(t, "this node gives the order up", func() bool { return h.srv.Leftovers() == 0 })
	if now, err := h.store.ACME().ACMEOrder(t.Context(), id); err != nil || now.Status != acme.Processing || now.Serial != "77" ||
		h.ca.count() != 0 {
		t.Errorf("after %d tries: order is %s with serial %s, %d certificates, %v", before, now.Status, now.Serial, h.ca.count(), err)
	}
}
