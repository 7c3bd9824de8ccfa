package notifications_test

import (
	"context"
	"crypto/ed25519"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"log/slog"
	"math/big"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"chancery/audit"
	"chancery/ca"
	"chancery/ca/san"
	"chancery/dbstore/tables"
	"chancery/internal/event"
	"chancery/ops/jobs"
	"chancery/ops/notifications"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
	"chancery/test/kit/pgcluster"
)

// database is a new database; the tests run with SQLite first, then with PostgreSQL.
var database func(testing.TB) string

func TestMain(m *testing.M) {
	os.Exit(pgcluster.RunTwice(m, func(ready, _ func(testing.TB) string) { database = ready }))
}

// The signature is that of the specification's own example.
func TestSignature(t *testing.T) {
	got, err := notifications.Sign("whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw", "msg_p5jXN8AQM9LWM0D4loKWxJek", "1614265330",
		[]byte(`{"test": 2432232314}`))
	if want := "v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE="; err != nil || got != want {
		t.Errorf("%s %v, want %s", got, err, want)
	}
	for _, bad := range []string{"", "whsec_", "whsec_c2hvcnQ=", "not base64 at all, but long enough for it"} {
		_, err := notifications.Sign(bad, "", "", nil)
		expect.Error(t, "Sign with the secret "+bad, err, "the secret must be whsec_")
	}
}

func TestOwners(t *testing.T) {
	list := []notifications.Owner{
		{Names: []string{"example.com", "10.1.0.0/16", "@example.com"}, Target: "all"},
		{Names: []string{"pay.example.com", "2001:db8::/32"}, Target: "pay"},
	}
	for names, want := range map[string]string{
		"example.com": "[all]", "a.b.example.com": "[all]", "pay.example.com": "[all pay]", "x.pay.example.com": "[all pay]",
		"notexample.com": "[]", "joe@example.com": "[all]", "joe@pay.example.com": "[]", "spiffe://pay.example.com/till": "[all pay]",
		"com": "[]", "xpay.example.com": "[all]",
		"*.example.com":       "[all pay]", // it can cover pay.example.com
		"*.com":               "[all]",
		"*.x.pay.example.com": "[all pay]",
		"10.1.2.3":            "[all]", "10.2.0.1": "[]", "2001:db8::1": "[pay]", "other.org 10.1.0.1 pay.example.com": "[all pay]",
	} {
		var parsed []san.Name
		for text := range strings.FieldsSeq(names) {
			kind := san.DNS
			switch {
			case strings.Contains(text, "@"):
				kind = san.Email
			case strings.Contains(text, "//"):
				kind = san.URI
			case strings.Contains(text, ":") || strings.HasPrefix(text, "10."):
				kind = san.IP
			}

			parsed = append(parsed, san.Name{Kind: kind, Value: text})
		}

		got, err := notifications.OwnersOf(list, parsed)
		if err != nil || fmt.Sprint(got) != want {
			t.Errorf("%s: %v %v, want %s", names, got, err, want)
		}
	}

	for _, bad := range []string{"", "*.example.com", "10.1.0.0/33", "exa mple.com", "a@b.c"} {
		_, err := notifications.OwnersOf([]notifications.Owner{{Names: []string{bad}}}, nil)
		expect.Error(t, "an owner of the names "+bad, err, "is not a domain")
	}
}

func TestLeads(t *testing.T) {
	const day = 24 * time.Hour
	for lifetime, want := range map[time.Duration]map[string]time.Duration{
		398 * day: {"30": 30 * day, "14": 14 * day, "7": 7 * day, "1": day, "overdue": 30 * day, "expired": 0},
		365 * day: {"30": 30 * day, "14": 14 * day, "7": 7 * day, "1": day, "overdue": 30 * day, "expired": 0},
		73 * day:  {"30": 6 * day, "14": 14 * day / 5, "7": 7 * day / 5, "1": day / 5, "overdue": 73 * day / 4, "expired": 0},
	} {
		if got := notifications.Leads(lifetime); fmt.Sprint(got) != fmt.Sprint(want) {
			t.Errorf("%s: %v, want %v", lifetime, got, want)
		}
	}
}

// inbox is a target that keeps what it gets.
type inbox struct {
	mu  sync.Mutex
	got []string
	ids map[string]int
}

func (i *inbox) Send(_ context.Context, id string, n notifications.Notification) error {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.got = append(i.got, fmt.Sprintf("%s %s %v", n.Type, n.Data.Subject, n.Data.Over))
	i.ids[id]++
	return nil
}

func (i *inbox) take() []string {
	i.mu.Lock()
	defer i.mu.Unlock()
	got := i.got
	i.got = nil
	slices.Sort(got)
	return got
}

// fixture is a database with two nodes that look at the same things.
type fixture struct {
	listed uint64 // done entry of the newest certificate in the inventory
	t      *testing.T
	now    time.Time
	wrong  []notifications.Trouble
	ledger writer
	inbox  *inbox
	nodes  [2]*notifications.Service
	jobs   *jobs.Runner
	serial byte
}

// writer is a ledger that can be unavailable.
type writer struct {
	*audit.Ledger
	unavailable *bool
}

func (w writer) Write(ctx context.Context, p ...audit.RowChange) error {
	if *w.unavailable {
		return audit.ErrUnavailable
	}
	return w.Ledger.Write(ctx, p...)
}

func newRoom(t *testing.T) *fixture {
	t.Helper()

	r := &fixture{t: t, now: time.Date(2026, 12, 1, 12, 0, 0, 0, time.UTC), inbox: &inbox{ids: map[string]int{}}}
	store, err := tables.Open(t.Context(), database(t))
	if err != nil {
		t.Fatal(err)
	}

	quiet := slog.New(slog.DiscardHandler)
	ledger, err := audit.Open(t.Context(), store, audit.Options{Log: quiet})
	if err != nil {
		t.Fatal(err)
	}

	ctx, cancel := context.WithCancel(context.Background())
	var done sync.WaitGroup
	done.Go(func() { _ = ledger.Run(ctx) })
	t.Cleanup(func() { cancel(); done.Wait(); store.Close() })

	if err := ledger.Genesis(t.Context(), audit.Genesis{Domain: "ca.test"}); err != nil {
		t.Fatal(err)
	}

	r.ledger = writer{ledger, new(bool)}
	for i := range r.nodes {
		runner := jobs.New(jobs.Config{
			Ledger: ledger, Storage: store.Jobs(), Node: fmt.Sprint("node-", i), Log: quiet, Poll: 5 * time.Millisecond,
			Now: func() time.Time { return r.now },
		})
		r.nodes[i], err = notifications.New(notifications.Config{
			Targets: []notifications.Target{{Name: "ops", Events: event.Subscribable[1:], Sender: r.inbox}}, Ledger: r.ledger, Jobs: runner,
			Storage: store.Notifications(), Log: quiet, Node: fmt.Sprint("node-", i),
			Now: func() time.Time {
				return r.now
			}, Troubles: func(context.Context) ([]notifications.Trouble, error) { return r.wrong, nil },
			Certificate: func(_ context.Context, serial string) (*ca.Certificate, error) {
				return &ca.Certificate{Serial: serial}, nil
			}})
		if err != nil {
			t.Fatal(err)
		}
		r.jobs = runner
	}

	return r
}

// look lets both nodes check, delivers their notices, and compares them.
func (r *fixture) look(after time.Duration, want ...string) {
	r.t.Helper()

	r.now = r.now.Add(after)
	for _, n := range r.nodes {
		if err := n.PutReminderScan(r.t.Context()); err != nil && !*r.ledger.unavailable {
			r.t.Fatalf("PutReminderScan while the ledger is available: %v", err)
		}
	}

	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() { defer close(done); _ = r.jobs.Run(ctx) }()

	await.Until(r.t, "no job waits", func() bool {
		counts, err := r.jobs.Counts(r.t.Context())
		if err != nil {
			r.t.Fatal(err)
		}
		return len(counts) == 0
	})

	cancel()
	<-done
	slices.Sort(want)
	if got := r.inbox.take(); !slices.Equal(got, want) {
		r.t.Errorf("at %s: got %q, want %q", r.now.Format(time.DateTime), got, want)
	}
}

// certificate records one that expires after some time.
func (r *fixture) certificate(name, requester string, lifetime, left time.Duration) []byte {
	r.t.Helper()

	r.serial++
	serial, end := []byte{r.serial}, r.now.Add(left)
	o, err := r.ledger.Begin(r.t.Context(), audit.Intent{Op: audit.OpCertificate}, ca.ReserveSerial{Serial: serial, NotAfter: end})
	if err == nil {
		_, err = r.ledger.Done(r.t.Context(), o, audit.Done{}, ca.PutCertificate{
			Serial: serial, Intent: o.Index, Profile: "tls-server", Requester: requester, Names: []san.Name{{Kind: san.DNS, Value: name}},
			NotBefore: end.Add(-lifetime), NotAfter: end, SPKI: sha256.Sum256(serial), DER: serial,
		})
	}
	if err != nil {
		r.t.Fatal(err)
	}

	return serial
}

// person records a certificate that has only a common name, and expires after some time.
func (r *fixture) person(name, requester string, left time.Duration) {
	r.t.Helper()

	r.serial++
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	x := &x509.Certificate{SerialNumber: big.NewInt(int64(r.serial)), Subject: pkix.Name{CommonName: name}}
	der, err := x509.CreateCertificate(nil, x, x, key.Public(), key)
	serial, end := []byte{r.serial}, r.now.Add(left)
	o, berr := r.ledger.Begin(r.t.Context(), audit.Intent{Op: audit.OpCertificate}, ca.ReserveSerial{Serial: serial, NotAfter: end})
	if err := errors.Join(err, berr); err != nil {
		r.t.Fatal(err)
	}

	done, err := r.ledger.Done(r.t.Context(), o, audit.Done{}, ca.PutCertificate{
		Serial: serial, Intent: o.Index, Profile: "vpn", Requester: requester, NotBefore: end.AddDate(-1, 0, 0), NotAfter: end, DER: der,
	})
	if err == nil {
		row := ca.InventoryRow{Done: done.Index, Serial: serial, CN: name, NotAfter: end, Chain: ca.Lineage("vpn", nil, []byte(name))}
		err = r.ledger.Write(r.t.Context(), ca.PutInventory{After: r.listed, Rows: []ca.InventoryRow{row}})
	}
	if err != nil {
		r.t.Fatal(err)
	}
	r.listed = done.Index
}

// The certificate of a VPN user has only a common name.
func TestRemindersWithoutNames(t *testing.T) {
	const day = 24 * time.Hour
	r := newRoom(t)
	r.person("jane", "api:x", 40*day)
	r.person("joe", "api:x", 40*day)
	r.person("joe", "api:x", 365*day)
	r.person("release", "key:release", 40*day)
	r.look(0)
	r.look(11*day, "certificate.expiring jane false")
}

// Each reminder comes once, whichever node checks; none comes for a certificate that has a successor, is revoked, or is too
// short-lived.
func TestLadder(t *testing.T) {
	const day, year = 24 * time.Hour, 365 * 24 * time.Hour
	r := newRoom(t)
	r.certificate("old.test", "api:x", year, 40*day)
	r.certificate("renewed.test", "api:x", year, 40*day)
	r.certificate("auto.test", "acme:1", 88*day, 24*day)
	r.certificate("short.test", "api:x", time.Hour, time.Hour)

	gone := r.certificate("revoked.test", "api:x", year, 40*day)
	if _, err := r.ledger.Append(t.Context(), audit.Entry{Kind: audit.KindEvent, Op: audit.OpRevoke, Closes: audit.NoIndex},
		ca.RevokeSerial{Serial: gone, At: r.now}); err != nil {
		t.Fatal(err)
	}

	r.look(0)
	r.look(3*day, "certificate.renewal-overdue auto.test false") // 21 days of 88 are left
	r.certificate("renewed.test", "api:x", year, year)
	r.look(8*day, "certificate.expiring old.test false")
	r.look(time.Hour)
	r.certificate("auto.test", "acme:1", 88*day, 88*day)
	r.look(20*day, "certificate.expiring old.test false") // nobody checked for a long time: the newest reminder is enough
	r.look(time.Hour)
	r.look(8*day+12*time.Hour, "certificate.expiring old.test false")
	r.look(2*day, "certificate.expired old.test false")
	r.look(day)

	for id, n := range r.inbox.ids {
		if n != 1 {
			t.Errorf("notice %s came %d times", id, n)
		}
	}
}

// A trouble is reported once across all nodes, after it has lasted a while, and so is its end. A fatal one is reported
// immediately, bypassing a ledger that accepts no writes.
func TestTroubles(t *testing.T) {
	r := newRoom(t)
	r.wrong = []notifications.Trouble{{Event: event.HSMMember, Subject: "alpha", Text: "alpha is down"}}
	r.look(0)
	r.look(time.Minute, "hsm.member-down alpha false")
	r.look(time.Hour)
	r.wrong = nil
	r.look(time.Minute, "hsm.member-down alpha true") // the node that saw it last says so
	r.look(time.Minute)
	r.wrong = []notifications.Trouble{{Event: event.HSMMember, Subject: "alpha", Text: "alpha is down"}}
	r.look(time.Second)
	r.wrong = nil
	r.look(time.Minute)

	*r.ledger.unavailable = true
	r.wrong = []notifications.Trouble{{Event: event.LedgerAlarm, Subject: "P9", Text: "closed", Fatal: true}}
	_, err := r.nodes[0].Try(t.Context(), "nobody")
	expect.Error(t, "Try of an unknown target", err, `notices.targets names no "nobody"`)
	for range 2 {
		if err := r.nodes[0].PutReminderScan(t.Context()); !errors.Is(err, audit.ErrUnavailable) && err != nil {
			t.Fatalf("PutReminderScan = %v, want nil or ErrUnavailable", err)
		}
	}
	r.nodes[0].Wait()
	if got := r.inbox.take(); !slices.Equal(got, []string{"ledger.alarm P9 false"}) {
		t.Errorf("past the ledger: %q", got)
	}
	*r.ledger.unavailable, r.wrong = false, nil
	r.look(time.Minute, "ledger.alarm P9 true")
	r.look(time.Minute)
}

func TestAConsequenceIsReportedOnlyIfItOutlastsItsCause(t *testing.T) {
	r := newRoom(t)
	r.wrong = []notifications.Trouble{
		{Event: event.ServerProblem, Subject: "HSMs"},
		{Event: event.HSMMember, Subject: "alpha", Cause: event.ServerProblem},
	}
	r.look(0)
	r.look(time.Minute, "server.problem HSMs false")
	r.look(time.Minute)

	r.wrong = []notifications.Trouble{{Event: event.HSMMember, Subject: "alpha"}}
	r.look(time.Second, "server.problem HSMs true")
	r.look(time.Minute, "hsm.member-down alpha false")

	// A trouble that becomes a consequence is not over.
	r.wrong[0].Cause = event.ServerProblem
	r.look(time.Minute)
}

func TestATargetThatMissesTheCauseGetsTheConsequence(t *testing.T) {
	r := newRoom(t)
	unsubscribed := event.Subscribable[0]
	r.wrong = []notifications.Trouble{{Event: event.HSMMember, Subject: "alpha", Cause: unsubscribed}}
	r.look(0)
	r.look(time.Minute, "hsm.member-down alpha false")
}
