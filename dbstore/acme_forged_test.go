package dbstore_test

import (
	"bytes"
	"context"
	"database/sql"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"chancery/acme"
	"chancery/acme/validation"
	"chancery/audit"
	"chancery/dbstore"
	acmerows "chancery/dbstore/acme"
	"chancery/dbstore/tables"
	"chancery/test/kit/expect"
	"chancery/test/kit/tier"
)

// forgeryRoom is an acmeFixture whose rows a test changes behind the store's back.
type forgeryRoom struct {
	*acmeFixture
	raw  *sql.DB
	stop func()
}

func newForgeryRoom(t *testing.T, protected bool) *forgeryRoom {
	r := &forgeryRoom{acmeFixture: &acmeFixture{t: t, url: ready(t), now: time.Now().UTC().Truncate(time.Second)}}
	r.start(protected)
	r.raw = behind(t, r.url)
	r.succeed(r.led.Genesis(t.Context(), audit.Genesis{Random: [32]byte{1}, Dev: true, Domain: "ca.example", Acts: []string{"x"}}))
	return r
}

func (r *forgeryRoom) succeed(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

func (r *forgeryRoom) start(withSecret bool) {
	store, err := tables.Open(r.t.Context(), r.url)
	r.succeed(err)
	if withSecret {
		r.succeed(store.Protect(r.t.Context(), dbstore.Protection{Secret: bytes.Repeat([]byte{1}, 32)}))
	}
	ledger, err := audit.Open(r.t.Context(), store, audit.Options{Log: slog.New(slog.DiscardHandler)})
	r.succeed(err)

	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { _ = ledger.Run(ctx) })

	r.store = store
	r.led = ledger
	r.stop = sync.OnceFunc(func() {
		cancel()
		running.Wait()
		store.Close()
	})
	r.t.Cleanup(r.stop)
}

func (r *forgeryRoom) restart() {
	r.stop()
	r.start(true)
}

func (r *forgeryRoom) upgrade() {
	r.restart()
	r.succeed(r.store.Adopt(r.t.Context(), r.led, "upgrade"))
}

func (r *forgeryRoom) sql(statements ...string) {
	r.t.Helper()
	for _, statement := range statements {
		_, err := r.raw.Exec(statement)
		r.succeed(err)
	}
}

// keep copies tables, and returns the function that puts the copies back.
func (r *forgeryRoom) keep(names ...string) (putBack func()) {
	suffix := r.id()
	for _, name := range names {
		r.sql("CREATE TABLE " + name + suffix + " AS SELECT * FROM " + name)
	}
	return func() {
		for _, name := range names {
			r.sql("DELETE FROM "+name, "INSERT INTO "+name+" SELECT * FROM "+name+suffix)
		}
	}
}

func (r *forgeryRoom) wantDamaged(want ...string) {
	r.t.Helper()
	got, err := r.store.Damaged(r.t.Context())
	r.succeed(err)
	expect.Equal(r.t, "the damaged tables", strings.Join(got, " "), strings.Join(want, " "))
}

func (r *forgeryRoom) uncached() *acmerows.Reader {
	return acmerows.NewReader(r.store.DB(), acmerows.Cache{})
}

// provedOrder stores a ready order with one authorization.
func (r *forgeryRoom) provedOrder(account, name string) (acme.Order, acme.Authz) {
	p := r.newOrder(account, nil, name)
	r.write(nil, p)
	r.prove(p.New[0])
	return p.Order, p.New[0]
}

func (r *forgeryRoom) wantReused(a acme.Authz, want bool) {
	r.t.Helper()
	found, _ := r.store.ACME().ACMEValidAuthz(r.t.Context(), a.Account, a.Name, nil, []validation.Method{validation.HTTP01}, r.now)
	expect.Equal(r.t, "whether an authorization for "+a.Name.Value+" is reused", found.ID != "", want)
}

func (r *forgeryRoom) wantAccount(id string, want acme.Status) {
	r.t.Helper()
	got, err := r.store.ACME().ACMEAccount(r.t.Context(), id)
	r.succeed(err)
	expect.Equal(r.t, "the status of the account", got.Status, want)
}

func TestACMEChangedRowsAreRefused(t *testing.T) {
	r := newForgeryRoom(t, true)
	ctx := t.Context()
	o, a := r.provedOrder(r.account().ID, "a.lab")
	r.write(nil, acme.OrderProcessing{ID: o.ID, Account: o.Account, CSR: []byte("csr"), Serial: "01", Now: r.now})

	readAll := func() error {
		if _, err := r.uncached().ACMEAccount(ctx, o.Account); err != nil {
			return err
		}
		if _, err := r.uncached().ACMEOrder(ctx, o.ID); err != nil {
			return err
		}
		_, err := r.uncached().ACMEAuthzs(ctx, a.ID)
		return err
	}

	for table, changes := range map[string][]string{
		"acme_account": {"provisioner = 'x'", "binding = 'x'", "grp = 'x'", "thumbprint = 'x'", "jwk = 'x'", "created = 1"},
		"acme_order": {"account = 'x'", "provisioner = 'x'", "names = 'dns:x'", "authzs = 'x'", "expires = 1", "profile = 'x'",
			"not_before = 1", "not_after = 1", "replaces = 'x'", "csr = 'x'", "serial = '02'", "status = 'ready'", "status = 'valid'"},
		"acme_authz": {"account = 'x'", "name = 'dns:x'", "subdomains = TRUE", "granted = TRUE", "expires = expires + 1", "era = 'x'",
			"status = 'pending'", "status = 'deactivated'"},
		"acme_challenge": {"type = 'x'", "token = 'x'", "status = 'valid'", "validated = 1", "attested = '{}'"},
	} {
		putBack := r.keep(table)
		for _, change := range append(changes, "tag = NULL", "proof = NULL", "proof = tag") {
			r.sql("UPDATE " + table + " SET " + change)
			expect.Error(t, "reading after "+change, readAll(), table)
			r.wantDamaged(table)
			putBack()
		}
	}

	r.succeed(readAll())
	r.wantDamaged()
}

func TestACMEListsSkipInsertedRows(t *testing.T) {
	r := newForgeryRoom(t, true)
	o, _ := r.provedOrder(r.account().ID, "a.lab")
	r.sql(`INSERT INTO acme_account (id, provisioner, thumbprint, jwk, contact, status, terms_agreed, created, tag, proof)
			SELECT 'x', provisioner, 'x', jwk, contact, status, terms_agreed, created + 1, tag, proof FROM acme_account`,
		`INSERT INTO acme_order (id, account, status, names, authzs, created, expires, csr, serial, error, tag)
			SELECT 'x', account, 'processing', names, authzs, created + 1, expires, 'csr', '01', '', tag FROM acme_order`)

	accounts, err := r.uncached().ACMEAccounts(t.Context(), acme.Cursor{}, 1)
	r.succeed(err)
	if len(accounts) != 1 || accounts[0].ID != o.Account {
		t.Errorf("ACMEAccounts = %v, want the real account", accounts)
	}

	orders, err := r.uncached().ACMEOrders(t.Context(), o.Account, acme.Cursor{}, 1)
	r.succeed(err)
	if len(orders) != 1 || orders[0].ID != o.ID {
		t.Errorf("ACMEOrders = %v, want the real order", orders)
	}

	orders, err = r.uncached().ACMEProcessingOrders(t.Context(), 9)
	r.succeed(err)
	expect.Equal(t, "the orders to resume", len(orders), 0)
	r.wantDamaged("acme_account", "acme_order")
}

// A result that is stored must not vouch for what was written into the rows during the validation.
func TestACMEValidationOfChangedRows(t *testing.T) {
	r := newForgeryRoom(t, true)
	p := r.newOrder(r.account().ID, nil, "a.lab")
	a := p.New[0]
	r.write(nil, p, acme.ChallengeProcessing{ID: a.Challenges[0].ID, Authz: a.ID, Now: r.now})

	putBack := r.keep("acme_account", "acme_authz", "acme_challenge")
	for _, change := range []string{
		"UPDATE acme_account SET thumbprint = 'x'", "DELETE FROM acme_account", "UPDATE acme_challenge SET token = 'x'",
		"UPDATE acme_authz SET name = 'dns:bank.lab'",
	} {
		putBack()
		r.sql(change)
		todo, err := r.uncached().ACMEProcessingChallenges(t.Context(), 9)
		r.succeed(err)
		expect.Equal(t, "the validations after "+change, len(todo), 0)
	}

	r.write(nil, acme.ChallengeValid{ID: a.Challenges[0].ID, Authz: a.ID, Validated: r.now, Expires: r.now.Add(time.Hour)})
	a.Name.Value = "bank.lab"
	r.wantReused(a, false)
}

func TestACMERevocationsOutlastOldRows(t *testing.T) {
	r := newForgeryRoom(t, true)
	left := r.account()
	rekeyed := r.account()
	_, a := r.provedOrder(r.account().ID, "a.lab")
	r.wantReused(a, true)
	putBack := r.keep("acme_account", "acme_authz")

	r.write(nil, acme.DeactivateAccount{ID: left.ID},
		acme.ChangeAccountKey{ID: rekeyed.ID, Old: rekeyed.Thumbprint, Thumbprint: "new", JWK: []byte("{}")},
		acme.DeactivateAuthz{ID: a.ID, Account: a.Account, Now: r.now, Until: r.now.Add(48 * time.Hour)},
		acme.PurgeOrders{Now: r.now.Add(47 * time.Hour)})
	r.wantAccount(rekeyed.ID, acme.Valid)
	r.wantDamaged()
	putBack()
	r.wantDamaged("acme_account", "acme_authz")

	r.sql("DELETE FROM acme_withdrawal")
	for range 2 {
		r.wantAccount(left.ID, acme.Deactivated)
		_, err := r.uncached().ACMEAccountByKey(t.Context(), "default", rekeyed.Thumbprint)
		expect.Error(t, "the account of a replaced key", err, "acme_account")
		r.write(audit.ErrConflict, acme.ChangeAccountKey{ID: rekeyed.ID, Old: rekeyed.Thumbprint, Thumbprint: "x", JWK: []byte("{}")})
		r.wantReused(a, false)
		expect.Equal(t, "the status of the authorization", r.authz(a.ID).Status, acme.Deactivated)
		r.wantDamaged("acme_withdrawal")
		r.restart()
	}

	r.write(nil, acme.PurgeOrders{Now: r.now.Add(49 * time.Hour)})
	expect.Equal(t, "the withdrawals after that of the authorization has expired", r.revocations(), 2)
}

// finalize commits the two steps of an order's certificate with an entry, and then other row changes.
func (r *forgeryRoom) finalize(o acme.Order, then ...audit.RowChange) error {
	steps := []audit.RowChange{
		acme.OrderProcessing{ID: o.ID, Account: o.Account, Serial: o.ID, Now: r.now, Authzs: o.Authzs, Deadline: o.Expires},
		acme.OrderValid{ID: o.ID, Serial: o.ID, Deadline: o.Expires},
	}
	_, err := r.led.Append(r.t.Context(), audit.Event(audit.OpConfig, nil), append(steps, then...)...)
	return err
}

func TestACMEOrderThatIsPutBackStaysUsed(t *testing.T) {
	r := newForgeryRoom(t, true)
	_, a := r.provedOrder(r.account().ID, "a.lab")

	// They fill one group of receipts, and leave some in the head row. The first has the latest deadline.
	orders := make([]acme.Order, 35)
	for i := range orders {
		p := r.newOrder(a.Account, []acme.Authz{a})
		p.Order.Expires = p.Order.Expires.Add(-time.Duration(i) * time.Minute)
		r.write(nil, p)
		orders[i] = p.Order
	}
	putBack := r.keep("acme_order")

	for _, o := range orders {
		expect.ErrorIs(t, "a finalization that fails at its end", r.finalize(o, acme.RevokeBinding{ID: "none"}), audit.ErrConflict)
		r.succeed(r.finalize(o))
	}
	r.write(nil, acme.PurgeOrders{Now: orders[0].Expires.Add(24 * time.Hour)})
	r.wantDamaged()

	putBack()
	r.sql("DELETE FROM receipts")
	for range 2 {
		for _, o := range orders {
			expect.Error(t, "a second finalization", r.finalize(o), "was used before")
		}
		r.wantDamaged("receipts")
		r.restart()
	}

	// The node now deletes the same row, so the table is as it should be.
	r.write(nil, acme.PurgeOrders{Now: orders[0].Expires.Add(25 * time.Hour)})
	r.wantDamaged()
}

func TestACMEOrderFromBeforeTheUpgradeStaysUsed(t *testing.T) {
	r := newForgeryRoom(t, false)
	o, _ := r.provedOrder(r.account().ID, "a.lab")
	r.succeed(r.finalize(o))
	r.upgrade()

	r.sql("UPDATE acme_order SET status = 'ready', serial = ''")
	_, err := r.uncached().ACMEOrder(t.Context(), o.ID)
	expect.Error(t, "an order that was made ready again", err, "acme_order")
}

func TestACMERevocationsHoldOnAnotherNodeAtOnce(t *testing.T) {
	first := newProtectedNode(t, nodeSecret)
	if !first.store.Shared() {
		t.Skip("SQLite has one node")
	}
	here := first.acmeRoom()
	there := first.peer().acmeRoom()

	ofEndedAccount, _ := here.provedOrder(here.account().ID, "a.lab")
	ofEndedAuthz, a := here.provedOrder(here.account().ID, "b.lab")
	untouched, _ := here.provedOrder(a.Account, "c.lab")
	putBack := here.keep("acme_account", "acme_authz", "acme_order")

	here.write(nil, acme.DeactivateAccount{ID: ofEndedAccount.Account})
	there.wantAccount(ofEndedAccount.Account, acme.Deactivated)
	here.write(nil, acme.DeactivateAuthz{ID: a.ID, Account: a.Account, Now: here.now})
	here.succeed(here.finalize(untouched))

	putBack()
	expect.Error(t, "the order of an ended account", there.finalize(ofEndedAccount), "has ended")
	expect.Error(t, "the order of an ended authorization", there.finalize(ofEndedAuthz), "has ended")
	expect.Error(t, "the order that has a certificate", there.finalize(untouched), "was used before")
}

// processing returns the first step of an order's certificate, as a node would take it that has read the rows earlier.
func (r *forgeryRoom) processing(o acme.Order, a acme.Authz, signer string) acme.OrderProcessing {
	return acme.OrderProcessing{
		ID: o.ID, Account: o.Account, Serial: o.ID, Now: r.now, Deadline: o.Expires,
		Authzs: o.Authzs, OldestAuthz: a.Created, Signer: signer,
	}
}

func TestACMEReplacedKeyFinalizesNothingOnAnotherNode(t *testing.T) {
	first := newProtectedNode(t, nodeSecret)
	if !first.store.Shared() {
		t.Skip("SQLite has one node")
	}
	here := first.acmeRoom()
	there := first.peer().acmeRoom()

	account := here.account()
	order, authz := here.provedOrder(account.ID, "a.lab")
	here.write(nil, acme.ChangeAccountKey{ID: account.ID, Old: account.Thumbprint, Thumbprint: "new", JWK: []byte("{}")})

	there.write(audit.ErrConflict, there.processing(order, authz, account.Thumbprint))
	there.write(nil, there.processing(order, authz, "new"))
}

// A request may wait for CAA records between the check of its signature and its commit.
func TestACMEKeyThatIsReplacedDuringARequestFinalizesNothing(t *testing.T) {
	r := newForgeryRoom(t, true)
	account := r.account()
	order, authz := r.provedOrder(account.ID, "a.lab")
	r.write(nil, acme.ChangeAccountKey{ID: account.ID, Old: account.Thumbprint, Thumbprint: "new", JWK: []byte("{}")})

	r.write(audit.ErrConflict, r.processing(order, authz, account.Thumbprint))
	r.write(nil, r.processing(order, authz, "new"))
}

func (r *forgeryRoom) revocations() (n int) {
	r.succeed(r.store.DB().Protected().One(r.t.Context(), []any{&n}, "SELECT count(*) FROM acme_withdrawal"))
	return n
}

func TestACMEAccountEndsWithoutItsRow(t *testing.T) {
	r := newForgeryRoom(t, true)
	a := r.account()
	putBack := r.keep("acme_account")
	r.sql("DELETE FROM acme_account")
	r.write(nil, acme.DeactivateAccount{ID: a.ID})
	putBack()
	r.wantAccount(a.ID, acme.Deactivated)
}

func TestACMERestoredAccountStaysDeactivated(t *testing.T) {
	r := newForgeryRoom(t, true)
	r.write(nil, acme.CreateAccount{Account: acme.Account{ID: "a", JWK: []byte("{}"), Status: acme.Deactivated}})
	r.wantDamaged()
	r.sql("UPDATE acme_account SET status = 'valid'")
	r.wantAccount("a", acme.Deactivated)
}

func TestACMERecoveryEndsOldAuthorizations(t *testing.T) {
	r := newForgeryRoom(t, true)
	_, before := r.provedOrder(r.account().ID, "a.lab")
	putBack := r.keep("acme_authz")

	_, err := r.led.Append(t.Context(), audit.Event(audit.OpRecovery, audit.Fields{}), audit.PutRecovery{})
	r.succeed(err)
	_, after := r.provedOrder(before.Account, "b.lab")
	r.wantReused(after, true)
	r.wantDamaged()

	putBack()
	r.wantReused(before, false)
	r.wantDamaged("acme_authz")
}

func TestACMEDeactivationsAreBounded(t *testing.T) {
	tier.Slow(t)

	r := newForgeryRoom(t, false)
	_, first := r.provedOrder(r.account().ID, "a.lab")
	early, second := r.provedOrder(first.Account, "b.lab")
	_, other := r.provedOrder(r.account().ID, "c.lab")
	r.sql(`WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 20000)
		INSERT INTO acme_withdrawal SELECT 'authz:` + first.Account + `/' || i, 'deactivated', 0 FROM n`)
	r.upgrade()

	putBack := r.keep("acme_authz")
	r.write(nil, acme.DeactivateAuthz{ID: first.ID, Account: first.Account, Now: r.now})
	expect.Equal(t, "the number of withdrawals", r.revocations(), 1)
	r.wantDamaged()

	putBack()
	r.wantReused(first, false)
	r.wantReused(second, false)
	r.wantReused(other, true)

	r.now = r.now.Add(time.Second)
	late, again := r.provedOrder(first.Account, "b.lab")
	r.wantReused(again, true)

	if r.store.Shared() { // where a node may have read the authorization before another one ended it
		r.write(audit.ErrConflict, r.processing(early, second, ""))
		r.write(nil, r.processing(late, again, ""))
	}
}

func TestACMEBindingsAreProtected(t *testing.T) {
	r := newForgeryRoom(t, true)
	for id, key := range map[string]string{"used": "secret", "revoked": "secret", "lost": ""} {
		r.write(nil, acme.PutBinding{ID: id, Key: []byte(key), Created: r.now, Expires: r.now.Add(time.Hour)})
	}
	register := func(want error, binding string) {
		t.Helper()
		a := acme.Account{ID: r.id(), Thumbprint: r.id(), JWK: []byte("{}"), Status: acme.Valid, Created: r.now, Binding: binding}
		r.write(want, acme.CreateAccount{Account: a})
	}

	putBack := r.keep("acme_binding")
	register(nil, "used")
	r.write(nil, acme.RevokeBinding{ID: "revoked", At: r.now})
	var stored int
	r.succeed(r.raw.QueryRow("SELECT sum(length(mac)) FROM acme_binding").Scan(&stored))
	expect.Equal(t, "the bytes of secrets in the table", stored, 0)
	r.wantDamaged()

	putBack()
	r.sql("UPDATE acme_binding SET mac = 'mine', reusable = TRUE", "UPDATE acme_binding SET id = 'new' WHERE id = 'lost'")
	r.restart()
	for _, id := range []string{"used", "revoked", "lost", "new"} {
		register(audit.ErrConflict, id)
	}

	b, err := r.store.ACME().ACMEBinding(t.Context(), "used")
	r.succeed(err)
	expect.Equal(t, "the secret", string(b.Key), "secret")
	r.wantDamaged("acme_binding")

	listed, err := r.store.ACME().ACMEBindings(t.Context(), acme.Cursor{}, 10)
	r.succeed(err)
	expect.Equal(t, "the number of keys", len(listed), 3)
	for _, b := range listed {
		expect.Equal(t, "whether the key "+b.ID+" is listed as expired", !b.Expires.After(r.now), b.ID == "lost")
	}
}

func TestACMEAdoption(t *testing.T) {
	r := newForgeryRoom(t, false)
	account := r.account().ID
	left := r.account().ID
	r.write(nil, acme.DeactivateAccount{ID: left})
	live, liveAuthz := r.provedOrder(account, "live.lab")

	// These have more challenges than one page of the adoption.
	var names []string
	for i := range 501 {
		names = append(names, fmt.Sprintf("n%d.lab", i))
	}
	r.write(nil, r.newOrder(account, nil, names...))

	r.now = r.now.AddDate(-1, 0, 0)
	old, oldAuthz := r.provedOrder(account, "old.lab")
	r.write(nil, acme.OrderProcessing{ID: old.ID, Account: account, Serial: "01", Now: r.now}, acme.OrderValid{ID: old.ID, Serial: "01"})

	r.upgrade()
	r.wantDamaged()
	r.wantAccount(account, acme.Valid)
	r.wantAccount(left, acme.Deactivated)
	r.wantReused(liveAuthz, true)
	expect.Equal(t, "the status of the live order", r.order(live.ID).Status, acme.Ready)
	expect.Equal(t, "the status of the old order", r.order(old.ID).Status, acme.Valid)
	expect.Equal(t, "the status of its authorization", r.authz(oldAuthz.ID).Status, acme.Expired)

	// What has no tag gives nothing, although the fixture's clock is still a year behind.
	r.wantReused(oldAuthz, false)
	r.sql("UPDATE acme_order SET status = 'ready' WHERE tag IS NULL")
	expect.Equal(t, "the status of an untagged order that claims to be ready", r.order(old.ID).Status, acme.Invalid)
	r.sql("UPDATE acme_order SET status = 'processing' WHERE tag IS NULL")
	_, err := r.uncached().ACMEOrder(t.Context(), old.ID)
	expect.Error(t, "an untagged order in processing", err, "acme_order")
	r.wantDamaged("acme_order")
}
