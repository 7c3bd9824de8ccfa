package acme_test

import (
	"database/sql"
	"testing"
	"time"

	"chancery/acme"
	acmerows "chancery/dbstore/acme"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
)

// newUncachedHouse reads every row from the database, and some of them early, as a node does on PostgreSQL or after a start.
func newUncachedHouse(t *testing.T) *fixture {
	h := newHouse(t)
	h.cfg.Storage = acmerows.NewReader(h.store.DB(), acmerows.Cache{}).Storage()
	h.cfg.Storage.Remote = true
	h.restart()
	return h
}

// changeRows runs statements behind the server's back.
func (h *fixture) changeRows(statements string) {
	h.t.Helper()

	db, err := sql.Open("sqlite3", h.path)
	if err != nil {
		h.t.Fatal(err)
	}
	defer db.Close()

	if _, err := db.ExecContext(h.t.Context(), statements); err != nil {
		h.t.Fatal(err)
	}
}

func TestRowsMarkedValidGiveNoCertificate(t *testing.T) {
	t.Parallel()

	h := newUncachedHouse(t)
	c := h.member()
	o := c.order("a.lab")

	h.changeRows("UPDATE acme_order SET status = 'ready'; DELETE FROM acme_order_authz")
	c.post(o.Finalize, csrFor(t, "a.lab")).wants(t, 403, "unauthorized")

	h.changeRows("UPDATE acme_authz SET status = 'valid'; UPDATE acme_challenge SET status = 'valid'")
	c.post(o.Finalize, csrFor(t, "a.lab")).wantStatus(t, 503)
	c.order("a.lab").mustBe(t, "pending")
	expect.Equal(t, "the number of certificates", h.ca.count(), 0)
}

func TestAuthorizationPutBackGivesNoCertificate(t *testing.T) {
	t.Parallel()

	h := newUncachedHouse(t)
	c := h.member()
	o := c.ready("a.lab")
	h.changeRows("CREATE TABLE kept AS SELECT * FROM acme_authz")
	c.post(o.Authorizations[0], header{"status": "deactivated"}).wantStatus(t, 200)

	h.changeRows("REPLACE INTO acme_authz SELECT * FROM kept; UPDATE acme_order SET status = 'ready'")
	c.post(o.Finalize, csrFor(t, "a.lab")).wants(t, 403, "unauthorized")
	c.order("a.lab").mustBe(t, "pending")
}

func TestOrderPutBackGivesNoSecondCertificate(t *testing.T) {
	t.Parallel()

	h := newUncachedHouse(t)
	c := h.member()
	o := c.ready("a.lab")
	h.changeRows(`CREATE TABLE kept AS SELECT * FROM acme_order;
		CREATE TRIGGER keep AFTER UPDATE ON acme_order BEGIN INSERT INTO kept SELECT * FROM acme_order; END`)
	c.post(o.Finalize, csrFor(t, "a.lab")).wantStatus(t, 200)

	h.changeRows("REPLACE INTO acme_order SELECT * FROM kept WHERE status = 'ready'")
	c.post(o.Finalize, csrFor(t, "a.lab")).wants(t, 403, "unauthorized")

	// Nor is it resumed. After nine days the authorization is still valid, and the receipt may be gone.
	resume := func() {
		h.stop()
		h.changeRows("REPLACE INTO acme_order SELECT * FROM kept WHERE status = 'processing'")
		h.restart()
		await.Until(t, "the order has failed", func() bool { return h.rows("acme_order WHERE status = 'invalid'") == 1 })
	}
	resume()
	h.clock.advance(9 * 24 * time.Hour)
	resume()

	expect.Equal(t, "the orders that failed for their age", h.rows("acme_order WHERE error LIKE '%has expired%'"), 1)
	expect.Equal(t, "the number of certificates", h.ca.count(), 1)
}

func TestExpiredChallengeIsNotResumed(t *testing.T) {
	t.Parallel()

	h := newUncachedHouse(t)
	c := h.member()
	url := c.order("a.lab").Authorizations[0]
	c.provision(c.authz(url).Challenges[0])

	h.clock.advance(8 * 24 * time.Hour)
	h.changeRows("UPDATE acme_challenge SET status = 'processing' WHERE type = 'http-01'")
	h.restart()
	await.Until(t, "the challenge has a result", func() bool { return h.rows("acme_challenge WHERE status = 'processing'") == 0 })
	c.authz(url).failure(t).wantDetail(t, "expired")
}

func TestBindingWithoutSecretRegistersNothing(t *testing.T) {
	t.Parallel()

	h := newHouse(t, with(printers))
	b := acme.Binding{ID: "AAAAAAAAAAAAAAAAAAAAAA", Provisioner: "default", Key: []byte{}, Expires: h.clock.now().Add(time.Hour)}
	if err := h.ledger.Write(t.Context(), acme.PutBinding{Binding: b}); err != nil {
		t.Fatal(err)
	}

	c := h.client()
	refused := c.post("/acme/new-account", header{"externalAccountBinding": c.bind(b, nil, nil)})
	refused.wants(t, 401, "unauthorized").wantDetail(t, "no such kid")
}
