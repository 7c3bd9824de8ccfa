package dbstore_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"testing"
	"time"

	_ "github.com/mattn/go-sqlite3"

	"chancery/acme"
	"chancery/acme/validation"
	"chancery/audit"
	"chancery/ca/san"
	acmerows "chancery/dbstore/acme"
	"chancery/dbstore/tables"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
	"chancery/test/kit/pgcluster"
)

// ready and database are the setting "database" of a new database, with the schema and without;
// the tests run with SQLite first, then with PostgreSQL.
var ready, database func(testing.TB) string

func TestMain(m *testing.M) {
	os.Exit(pgcluster.RunTwice(m, func(r, empty func(testing.TB) string) { ready, database = r, empty }))
}

// acmeFixture is an open database with a running sequencer and some accounts.
type acmeFixture struct {
	t     *testing.T
	url   string
	store *tables.Store
	led   *audit.Ledger
	now   time.Time
	n     int
}

func newACMERoom(t *testing.T) *acmeFixture {
	t.Helper()

	r := &acmeFixture{t: t, url: ready(t), now: time.Date(2026, 11, 25, 12, 0, 0, 0, time.UTC)}
	var err error
	if r.store, err = tables.Open(t.Context(), r.url); err != nil {
		t.Fatal(err)
	}
	if r.led, err = audit.Open(t.Context(), r.store, audit.Options{Log: slog.New(slog.DiscardHandler)}); err != nil {
		t.Fatal(err)
	}

	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() { defer close(done); _ = r.led.Run(ctx) }()
	t.Cleanup(func() { cancel(); <-done; r.store.Close() })

	return r
}

func (r *acmeFixture) id() string { r.n++; return fmt.Sprintf("id%020d", r.n) }

func (r *acmeFixture) write(want error, p ...audit.RowChange) {
	r.t.Helper()
	if err := r.led.Write(r.t.Context(), p...); !errors.Is(err, want) {
		r.t.Fatalf("%T: got %v, want %v", p[0], err, want)
	}
}

func (r *acmeFixture) account() acme.Account {
	r.t.Helper()
	id := r.id()
	a := acme.Account{
		ID: id, Provisioner: "default", Thumbprint: "tp-" + id, JWK: []byte(`{"kty":"EC"}`), Contact: []string{"mailto:a@b.c"},
		Status: acme.Valid, TermsAgreed: true, Created: r.now,
	}
	r.write(nil, acme.CreateAccount{Account: a})
	return a
}

func (r *acmeFixture) newOrder(account string, reuse []acme.Authz, names ...string) acme.CreateOrder {
	o := acme.Order{
		ID: r.id(), Account: account, Provisioner: "default", Status: acme.Ready, Created: r.now.Add(time.Duration(r.n) * time.Millisecond),
		Expires: r.now.Add(time.Hour),
	}
	p := acme.CreateOrder{}
	for _, a := range reuse {
		o.Names, o.Authzs = append(o.Names, a.Name), append(o.Authzs, a.ID)
	}

	for _, n := range names {
		o.Status = acme.Pending
		a := acme.Authz{
			ID: r.id(), Account: account, Name: san.Name{Kind: san.DNS, Value: n}, Status: acme.Pending, Created: r.now,
			Expires: r.now.Add(time.Hour),
		}
		a.Challenges = []acme.Challenge{
			{ID: r.id(), Authz: a.ID, Type: "http-01", Token: "t", Status: acme.Pending},
			{ID: r.id(), Authz: a.ID, Type: "dns-01", Token: "t", Status: acme.Pending},
		}
		o.Names, o.Authzs, p.New = append(o.Names, a.Name), append(o.Authzs, a.ID), append(p.New, a)
	}

	p.Order = o
	return p
}

func (r *acmeFixture) order(id string) acme.Order {
	r.t.Helper()
	o, err := r.store.ACME().ACMEOrder(r.t.Context(), id)
	if err != nil {
		r.t.Fatal(err)
	}
	return o
}

func (r *acmeFixture) authz(id string) acme.Authz {
	r.t.Helper()
	list, err := r.store.ACME().ACMEAuthzs(r.t.Context(), id)
	if err != nil {
		r.t.Fatal(err)
	}
	return list[0]
}

func (r *acmeFixture) prove(a acme.Authz) {
	r.t.Helper()
	c := a.Challenges[0].ID
	r.write(nil, acme.ChallengeProcessing{ID: c, Authz: a.ID, Now: r.now})
	r.write(nil, acme.ChallengeValid{ID: c, Authz: a.ID, Validated: r.now, Expires: r.now.Add(24 * time.Hour)})
}

func TestACMEAccountRows(t *testing.T) {
	r := newACMERoom(t)
	a, b := r.account(), r.account()
	got, err := r.store.ACME().ACMEAccount(t.Context(), a.ID)
	if err != nil || fmt.Sprint(got) != fmt.Sprint(a) {
		t.Fatalf("%v %v, want %v", got, err, a)
	}
	_, err = r.store.ACME().ACMEAccountByKey(t.Context(), "default", "nobody")
	expect.ErrorIs(t, "ACMEAccountByKey of an unknown key", err, audit.ErrNotFound)

	dup := a
	dup.ID = r.id()
	r.write(audit.ErrExists, acme.CreateAccount{Account: dup})
	r.write(nil, acme.UpdateContact{ID: a.ID, Contact: nil})
	r.write(audit.ErrExists, acme.ChangeAccountKey{ID: a.ID, Old: a.Thumbprint, Thumbprint: b.Thumbprint, JWK: b.JWK})
	r.write(audit.ErrConflict, acme.ChangeAccountKey{ID: a.ID, Old: "other", Thumbprint: "new", JWK: b.JWK})
	r.write(nil, acme.ChangeAccountKey{ID: a.ID, Old: a.Thumbprint, Thumbprint: "new", JWK: b.JWK})
	changed, err := r.store.ACME().ACMEAccountByKey(t.Context(), "default", "new")
	if err != nil {
		t.Fatalf("the account with its new key: %v", err)
	}
	expect.Equal(t, "the account with its new key: ID", changed.ID, a.ID)
	if len(changed.Contact) != 0 {
		t.Errorf("the account with its new key: got the contacts %+v, want none", changed.Contact)
	}

	r.write(nil, acme.DeactivateAccount{ID: a.ID})
	for _, p := range []audit.RowChange{acme.DeactivateAccount{ID: a.ID}, acme.UpdateContact{ID: a.ID}, r.newOrder(a.ID, nil, "a.lab"),
		acme.ChangeAccountKey{ID: a.ID, Old: "new", Thumbprint: "newer", JWK: b.JWK}, r.newOrder("nobody", nil, "a.lab")} {
		r.write(audit.ErrConflict, p)
	}
}

// A bucket refuses a charge that it cannot cover, also in the commit itself, and fills up evenly.
func TestACMERates(t *testing.T) {
	r := newACMERoom(t)
	acct := r.account().ID
	order := func(at time.Time, look, always bool) error {
		p := r.newOrder(acct, nil, "a.lab")
		p.Cost = []acme.Charge{{Bucket: "b", Size: 3, Per: time.Hour, Now: at, CheckOnly: look, Always: always}}
		afford, write := r.store.ACME().ACMEAfford(t.Context(), p.Cost), r.led.Write(t.Context(), p)
		if (afford == nil) != (write == nil) {
			t.Errorf("ACMEAfford = %v but Write = %v, want them to agree", afford, write)
		}
		return write
	}

	for i, c := range []struct {
		after        time.Duration
		look, always bool
		ok           bool
	}{
		{ok: true}, {ok: true}, {look: true, ok: true}, {ok: true}, {}, {look: true}, {always: true, ok: true}, {after: 20 * time.Minute},
		{after: 40 * time.Minute, ok: true}, {after: 41 * time.Minute}, {after: 9 * time.Hour, ok: true},
		// The clock runs a year ahead and comes back. Then the limit holds again, however far it is overdrawn.
		{after: 9000 * time.Hour, ok: true}, {ok: true}, {ok: true}, {ok: true}, {},
		{always: true, ok: true}, {always: true, ok: true}, {always: true, ok: true}, {}, {after: 40 * time.Minute, ok: true},
	} {
		err := order(r.now.Add(c.after), c.look, c.always)
		var limited *acme.Limited
		if (err == nil) != c.ok || err != nil && (!errors.As(err, &limited) || !limited.Until.After(r.now.Add(c.after))) {
			t.Errorf("order %d: got %v, want accepted: %t, and otherwise a limit that ends in the future", i, err, c.ok)
		}
	}
}

// The life of an order, with every step that the state does not allow.
func TestACMEOrderRows(t *testing.T) {
	r := newACMERoom(t)
	acct := r.account().ID
	p := r.newOrder(acct, nil, "a.lab", "b.lab")
	r.write(nil, p)
	o := p.Order
	if got := r.order(o.ID); fmt.Sprint(got) != fmt.Sprint(o) {
		t.Fatalf("%v, want %v", got, o)
	}
	a, b := p.New[0], p.New[1]
	ch, other := a.Challenges[0].ID, a.Challenges[1].ID
	processing := acme.OrderProcessing{ID: o.ID, Account: acct, CSR: []byte("csr"), Serial: "01", Now: r.now}
	bad := &acme.Problem{Type: acme.Connection, Detail: "no"}

	r.write(audit.ErrConflict, processing)
	r.write(audit.ErrConflict, acme.ChallengeValid{ID: ch, Authz: a.ID})
	r.write(audit.ErrConflict, acme.ChallengeInvalid{ID: ch, Authz: a.ID, Error: bad})
	r.write(audit.ErrConflict, acme.ChallengeProcessing{ID: ch, Authz: b.ID, Now: r.now})
	r.write(audit.ErrConflict, acme.ChallengeProcessing{ID: ch, Authz: a.ID, Now: r.now.Add(time.Hour)})
	r.write(nil, acme.ChallengeProcessing{ID: ch, Authz: a.ID, Now: r.now})
	r.write(audit.ErrConflict, acme.ChallengeProcessing{ID: ch, Authz: a.ID, Now: r.now})
	r.write(audit.ErrConflict, acme.ChallengeProcessing{ID: other, Authz: a.ID, Now: r.now}) // one at a time per authorization
	todo, err := r.store.ACME().ACMEProcessingChallenges(t.Context(), 10)
	if err != nil {
		t.Fatalf("ACMEProcessingChallenges: %v", err)
	}
	if len(todo) != 1 {
		t.Fatalf("ACMEProcessingChallenges: got %d challenges, want 1: %+v", len(todo), todo)
	}
	expect.Equal(t, "ACMEProcessingChallenges: Challenge.ID", todo[0].Challenge.ID, ch)
	expect.Equal(t, "ACMEProcessingChallenges: Challenge.Token", todo[0].Challenge.Token, "t")
	expect.Equal(t, "ACMEProcessingChallenges: Account", todo[0].Account, acct)
	expect.Equal(t, "ACMEProcessingChallenges: Thumbprint", todo[0].Thumbprint, "tp-"+acct)
	expect.Equal(t, "ACMEProcessingChallenges: Name", todo[0].Name, a.Name)

	r.write(nil, acme.ChallengeValid{ID: ch, Authz: a.ID, Validated: r.now, Expires: r.now.Add(24 * time.Hour)})
	if r.order(o.ID).Status != acme.Pending {
		t.Fatal("ready with one name of two")
	}

	got := r.authz(a.ID)
	expect.Equal(t, "the validated authorization: Status", got.Status, acme.Valid)
	expect.Equal(t, "the validated authorization: Expires", got.Expires, r.now.Add(24*time.Hour))
	if len(got.Challenges) != 2 {
		t.Fatalf("the validated authorization: got %d challenges, want 2: %+v", len(got.Challenges), got.Challenges)
	}
	expect.Equal(t, "the validated authorization: time of validation", got.Challenges[1].Validated, r.now)

	r.prove(b)
	if r.order(o.ID).Status != acme.Ready {
		t.Fatal("not ready")
	}
	late := processing
	late.Now = r.now.Add(2 * time.Hour)
	r.write(audit.ErrConflict, late)
	foreign := processing
	foreign.Account = r.account().ID
	r.write(audit.ErrConflict, foreign)
	r.write(audit.ErrConflict, acme.OrderValid{ID: o.ID, Serial: "01"})
	r.write(nil, processing)
	r.write(audit.ErrConflict, processing)
	list, err := r.store.ACME().ACMEProcessingOrders(t.Context(), 10)
	if err != nil {
		t.Fatalf("ACMEProcessingOrders: %v", err)
	}
	if len(list) != 1 {
		t.Fatalf("ACMEProcessingOrders: got %d orders, want 1: %+v", len(list), list)
	}
	expect.Equal(t, "ACMEProcessingOrders: CSR", string(list[0].CSR), "csr")
	expect.Equal(t, "ACMEProcessingOrders: Serial", list[0].Serial, "01")

	again := processing
	again.Serial, again.Old = "02", "01"
	again.Now = late.Now // an order in processing does not expire
	r.write(nil, again)
	r.write(audit.ErrConflict, again) // the second one to resume loses
	r.write(audit.ErrConflict, acme.OrderValid{ID: o.ID, Serial: "01"})
	r.write(audit.ErrConflict, acme.OrderInvalid{ID: o.ID, Serial: "01", Error: bad})
	r.write(nil, acme.OrderValid{ID: o.ID, Serial: "02"})
	r.write(audit.ErrConflict, acme.OrderInvalid{ID: o.ID, Serial: "02", Error: bad})
	finished := r.order(o.ID)
	expect.Equal(t, "the finished order: Status", finished.Status, acme.Valid)
	expect.Equal(t, "the finished order: Serial", finished.Serial, "02")
}

// A lost authorization invalidates the orders that need it, and no others.
func TestACMELoss(t *testing.T) {
	r := newACMERoom(t)
	acct := r.account().ID
	bad := &acme.Problem{Type: acme.Connection, Detail: "no", Subproblems: []*acme.Problem{{Type: acme.DNS, Detail: "x"}}}
	first := r.newOrder(acct, nil, "a.lab")
	r.write(nil, first)
	a := first.New[0]
	early := r.newOrder(acct, []acme.Authz{a})
	r.write(audit.ErrConflict, early) // reuse of what is not valid
	if _, err := r.store.ACME().ACMEOrder(t.Context(), early.Order.ID); !errors.Is(err, audit.ErrNotFound) {
		t.Fatalf("half an order was stored: %v", err)
	}
	r.prove(a)
	found, err := r.store.ACME().ACMEValidAuthz(t.Context(), acct, a.Name, nil, []validation.Method{validation.HTTP01},
		r.now.Add(time.Hour))
	if err != nil || found.ID != a.ID {
		t.Fatalf("ACMEValidAuthz = %+v, %v; want the authorization %s", found, err, a.ID)
	}
	if _, err := r.store.ACME().ACMEValidAuthz(t.Context(), acct, a.Name, nil, []validation.Method{validation.HTTP01},
		r.now.Add(25*time.Hour)); !errors.Is(err, audit.ErrNotFound) {
		t.Fatalf("ACMEValidAuthz after its expiry = %v, want ErrNotFound", err)
	}
	second := r.newOrder(acct, []acme.Authz{found}, "b.lab")
	third := r.newOrder(acct, []acme.Authz{found})
	stranger := r.newOrder(r.account().ID, []acme.Authz{found})
	r.write(nil, second)
	r.write(nil, third)
	r.write(audit.ErrConflict, stranger)
	r.write(nil, acme.OrderProcessing{ID: third.Order.ID, Account: acct, CSR: []byte("x"), Serial: "01", Now: r.now})

	b := second.New[0]
	r.write(nil, acme.ChallengeProcessing{ID: b.Challenges[0].ID, Authz: b.ID, Now: r.now})
	r.write(nil, acme.ChallengeInvalid{ID: b.Challenges[0].ID, Authz: b.ID, Error: bad})
	got := r.order(second.Order.ID)
	expect.Equal(t, "the order whose challenge failed: Status", got.Status, acme.Invalid)
	if got.Error == nil {
		t.Fatal("the order whose challenge failed: Error is missing")
	}
	expect.Equal(t, "the order whose challenge failed: Error.Detail", got.Error.Detail, "no")
	if len(got.Error.Subproblems) != 1 {
		t.Fatalf("the order whose challenge failed: got %d subproblems, want 1: %+v",
			len(got.Error.Subproblems), got.Error.Subproblems)
	}

	z := r.authz(b.ID)
	expect.Equal(t, "the authorization whose challenge failed: Status", z.Status, acme.Invalid)
	if z.Challenges[1].Error == nil && z.Challenges[0].Error == nil {
		t.Errorf("the authorization whose challenge failed: no challenge has an error: %+v", z.Challenges)
	}

	if r.order(first.Order.ID).Status != acme.Ready {
		t.Fatal("an order that does not need it is lost, too")
	}
	r.write(audit.ErrConflict, acme.DeactivateAuthz{ID: a.ID, Account: "other", Error: bad})
	r.write(nil, acme.DeactivateAuthz{ID: a.ID, Account: acct, Error: bad})
	r.write(audit.ErrConflict, acme.DeactivateAuthz{ID: a.ID, Account: acct, Error: bad})
	if r.order(first.Order.ID).Status != acme.Invalid || r.order(third.Order.ID).Status != acme.Processing {
		t.Fatal("deactivation must end ready orders and leave those in processing")
	}
	r.write(audit.ErrConflict,
		acme.OrderProcessing{ID: third.Order.ID, Account: acct, CSR: []byte("x"), Serial: "02", Old: "01", Now: r.now})
	_, err = r.store.ACME().ACMEAuthzs(t.Context(), a.ID, "nothing")
	expect.ErrorIs(t, "ACMEAuthzs with an unknown ID", err, audit.ErrNotFound)
}

func TestACMEOrderPages(t *testing.T) {
	r := newACMERoom(t)
	acct := r.account().ID
	same := r.now
	for i := range 25 {
		p := r.newOrder(acct, nil, "a.lab")
		if i%5 > 0 { // several at the same moment
			p.Order.Created = same
		}
		same = p.Order.Created
		r.write(nil, p)
	}

	seen := map[string]bool{}
	var after acme.Cursor
	for {
		list, err := r.store.ACME().ACMEOrders(t.Context(), acct, after, 7)
		if err != nil {
			t.Fatal(err)
		}

		for _, o := range list {
			if seen[o.ID] {
				t.Fatal("twice")
			}
			seen[o.ID] = true
			after = acme.Cursor{Created: o.Created, ID: o.ID}
		}

		if len(list) < 7 {
			break
		}
	}

	if len(seen) != 25 {
		t.Fatalf("the pages have %d orders, want 25", len(seen))
	}
}

// readsFewRows checks that a burst of orders costs PostgreSQL a fixed number of rows each, although its statistics are those of a
// quiet time.
func (r *acmeFixture) readsFewRows() {
	const orders = 300
	account := r.account().ID
	var steps [4][]audit.RowChange
	for range orders {
		p := r.newOrder(account, nil, "a.lab")
		authz, challenge := p.New[0].ID, p.New[0].Challenges[0].ID
		steps[0] = append(steps[0], p)
		steps[1] = append(steps[1], acme.ChallengeProcessing{ID: challenge, Authz: authz, Now: r.now},
			acme.ChallengeValid{ID: challenge, Authz: authz, Validated: r.now, Expires: r.now.Add(time.Hour)})
		steps[2] = append(steps[2], acme.OrderProcessing{ID: p.Order.ID, Account: account, Serial: p.Order.ID, Now: r.now})
		steps[3] = append(steps[3], acme.OrderValid{ID: p.Order.ID, Serial: p.Order.ID})
	}

	db, err := sql.Open("pgx", r.url)
	if err != nil {
		r.t.Fatal(err)
	}
	defer db.Close()

	for _, step := range steps {
		r.write(nil, step[:len(step)/orders]...)
	}
	if _, err := db.Exec("ANALYZE"); err != nil {
		r.t.Fatal(err)
	}

	for _, step := range steps {
		r.write(nil, step[len(step)/orders:]...)
	}

	var updated, read int
	await.Until(r.t, "the writer has reported its work", func() bool {
		r.account() // it reports at the end of a transaction
		err := db.QueryRow(`SELECT (SELECT n_tup_upd FROM pg_stat_user_tables WHERE relname = 'acme_order'),
			(SELECT sum(pg_stat_get_tuples_returned(oid)) FROM pg_class WHERE relname LIKE 'acme%')`).Scan(&updated, &read)
		if err != nil {
			r.t.Fatal(err)
		}
		return updated == 3*orders
	})

	if read > 50*orders {
		r.t.Errorf("%d rows were read for each order", read/orders)
	}
}

// Every statement of the hot path uses an index, however much data there is.
func TestACMEPlans(t *testing.T) {
	r := newACMERoom(t)
	path, ok := strings.CutPrefix(r.url, "sqlite:")
	if !ok {
		r.readsFewRows() // the plans of a small table in PostgreSQL say nothing
		return
	}

	db, err := sql.Open("sqlite3", path)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()

	for _, q := range []string{
		"SELECT * FROM acme_authz WHERE account = ? AND name = ? AND expires > ? AND status = 'valid' ORDER BY expires DESC LIMIT 1",
		"SELECT * FROM acme_order WHERE account = ? AND status <> 'invalid' AND created <= ? AND (created < ? OR id < ?) ORDER BY " +
			"created DESC, id DESC LIMIT 100",
		"SELECT * FROM acme_order WHERE status = 'processing' ORDER BY created LIMIT 100",
		"SELECT expires, length(authzs) FROM acme_order WHERE account = ? AND status IN ('pending', 'ready') AND expires > ? " +
			"ORDER BY expires LIMIT ?",
		"SELECT id FROM acme_order WHERE " + acmerows.Unissued + " AND created < ? AND expires < ? ORDER BY created LIMIT ?",
		"DELETE FROM acme_authz WHERE id IN (SELECT a.id FROM acme_order_authz oa JOIN acme_authz a ON a.id = oa.authz WHERE oa.order_id " +
			"= ? AND a.expires < ? AND NOT EXISTS (SELECT 1 FROM acme_order_authz other WHERE other.authz = oa.authz AND " +
			"other.order_id <> oa.order_id))",
		"SELECT acme_challenge.* FROM acme_challenge JOIN acme_authz ON acme_authz.id = acme_challenge.authz JOIN acme_account ON " +
			"acme_account.id = acme_authz.account WHERE acme_challenge.status = 'processing' ORDER BY acme_challenge.id LIMIT 1",
		"SELECT * FROM acme_challenge WHERE authz IN (?, ?)",
		"SELECT 1 FROM acme_order WHERE " + acmerows.Successor + " LIMIT 1",
		"SELECT count(*), coalesce(min(expires), 0) FROM acme_authz WHERE alone AND account = ? AND expires > ?",
		"DELETE FROM acme_incident WHERE at < ?",
		"DELETE FROM rate_bucket WHERE full_at < ?",
		`UPDATE acme_order SET status = 'ready' WHERE id IN (SELECT order_id FROM acme_order_authz WHERE authz = ?) AND status = 'pending'
			AND NOT EXISTS (SELECT 1 FROM acme_order_authz oa JOIN acme_authz a ON a.id = oa.authz WHERE oa.order_id = acme_order.id
			AND a.status <> 'valid')`,
	} {
		args := make([]any, strings.Count(q, "?"))
		for i := range args {
			args[i] = "x"
		}

		rows, err := db.Query("EXPLAIN QUERY PLAN "+q, args...)
		if err != nil {
			t.Fatal(err)
		}

		var plan []string
		for rows.Next() {
			var a, b, c int
			var detail string
			if err := rows.Scan(&a, &b, &c, &detail); err != nil {
				t.Fatal(err)
			}
			plan = append(plan, detail)
		}
		if err := rows.Err(); err != nil {
			t.Fatal(err)
		}

		rows.Close()
		if strings.Contains(q, "length(authzs)") && !strings.Contains(plan[0], "COVERING INDEX acme_order_open") ||
			strings.Contains(q, acmerows.Unissued) && !strings.Contains(plan[0], "acme_order_failed") {
			t.Errorf("the query does not use the index that was made for it:\n%s\nplan: %s", q, plan)
		}

		for _, line := range plan {
			if strings.HasPrefix(line, "SCAN") && !strings.Contains(line, "_processing") || strings.Contains(line, "TEMP B-TREE") {
				t.Errorf("the query scans or sorts, want it to use an index:\n%s\nplan:\n%s", q, strings.Join(plan, "\n"))
				break
			}
		}
	}
}

// The limit on open orders is exact, names when a slot becomes free, and what expired or ended takes none.
func TestACMEOpenOrders(t *testing.T) {
	r := newACMERoom(t)
	a := r.account()
	add := func(fits bool, lifetime time.Duration) acme.CreateOrder {
		t.Helper()

		p := r.newOrder(a.ID, nil, "a.lab")
		p.Order.Expires, p.MaxOpen = r.now.Add(lifetime), 3
		err := r.led.Write(t.Context(), p)
		var many *acme.TooManyOrders
		if fits && err != nil || !fits && !errors.As(err, &many) {
			t.Fatalf("a new order: got %v; want it to fit: %t, and otherwise TooManyOrders", err, fits)
		}
		if many != nil && !many.Until.Equal(r.now.Add(time.Hour)) {
			t.Fatalf("the limit ends at %s, want it to end in an hour", many.Until)
		}

		return p
	}

	first := add(true, 2*time.Hour)
	add(true, 3*time.Hour)
	add(true, time.Minute)
	r.now = r.now.Add(2 * time.Minute) // the third has expired
	add(true, time.Hour)
	add(false, time.Hour)
	r.write(nil, acme.DeactivateAuthz{ID: first.New[0].ID, Account: a.ID})
	add(true, 4*time.Hour)
	add(false, time.Hour)

	other := r.account().ID
	names := func(n int) (out []string) {
		for i := range n {
			out = append(out, fmt.Sprintf("n%d.lab", i))
		}
		return out
	}

	for i, n := range []int{20, 11, 10, 1} {
		p := r.newOrder(other, nil, names(n)...)
		p.MaxOpen = 3
		err := r.led.Write(t.Context(), p)
		var many *acme.TooManyOrders
		if full := errors.As(err, &many); full != (i%2 == 1) || !full && err != nil {
			t.Errorf("order %d with %d names: %v", i, n, err)
		}
	}
}

// An order whose intent is open is in progress, here or on another node: nobody else takes it. When the intent is closed
// without a certificate it is available to any node.
func TestProcessingOrdersOfOthers(t *testing.T) {
	r := newACMERoom(t)
	if err := r.led.Genesis(t.Context(),
		audit.Genesis{Random: [32]byte{1}, Domain: "ca.example", CheckpointKeys: [][]byte{{1}}, Acts: []string{"x"}}); err != nil {
		t.Fatal(err)
	}

	acct := r.account().ID
	create := r.newOrder(acct, nil, "a.example")
	r.write(nil, create)
	r.prove(create.New[0])

	o := create.Order
	listed := func() int {
		t.Helper()
		list, err := r.store.ACME().ACMEProcessingOrders(t.Context(), 10)
		if err != nil {
			t.Fatal(err)
		}
		return len(list)
	}

	serial := []byte{0x5e, 0x01}
	in := audit.Intent{
		Op: audit.OpCertificate, Key: [32]byte{1}, Purpose: audit.PurposeIssuer, Serial: serial, Issuer: [32]byte{2}, TBSHash: [32]byte{3},
	}
	op, err := r.led.Begin(t.Context(), in, acme.OrderProcessing{ID: o.ID, Account: acct, CSR: []byte("csr"), Serial: "5e01", Now: r.now})
	if err != nil {
		t.Fatal(err)
	}

	if n := listed(); n != 0 {
		t.Errorf("%d orders are listed although the intent is open", n)
	}
	if _, err := r.led.Failed(t.Context(), op, "test", nil); err != nil {
		t.Fatal(err)
	}
	if n := listed(); n != 1 {
		t.Errorf("%d orders are listed after the intent was closed, want 1", n)
	}
}
