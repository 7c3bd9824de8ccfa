package bench

import (
	"bytes"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/crypto/acme"

	"chancery/test/fake/hsmfault"
	"chancery/test/fake/nameserver"
	"chancery/test/kit/pgcluster"
	"chancery/test/kit/ports"
	"chancery/test/kit/site"
)

// cost is what the server spends on one request of a lone client, before it answers.
type cost struct {
	allocations int // of the server, without its workers
	statements  int // sent to the database, with BEGIN and COMMIT
	syncs       int // of the server and its workers; so the commits of SQLite, but not those of PostgreSQL
	hsmCalls    int
	roundTrips  int // to PostgreSQL, in a row
}

func (c cost) within(budget cost) bool {
	return c.allocations <= budget.allocations && c.statements <= budget.statements && c.syncs <= budget.syncs &&
		c.hsmCalls <= budget.hsmCalls && c.roundTrips <= budget.roundTrips
}

// budgets are the most that a request may cost, by database. Allocations have a tenth to spare, and the rest is exact. If you must raise
// one, say in the commit what the new cost buys.
var budgets = map[string]map[string]cost{
	"sqlite": {
		"certificate": {allocations: 2420, statements: 17, syncs: 4, hsmCalls: 2},
		"order":       {allocations: 5470, statements: 49, syncs: 6, hsmCalls: 2},
		"signature":   {allocations: 900, statements: 19, syncs: 4, hsmCalls: 2},
		"encryption":  {allocations: 640, statements: 15, syncs: 4, hsmCalls: 4},
	},
	"postgres": {
		"certificate": {allocations: 2500, statements: 15, syncs: 2, hsmCalls: 2, roundTrips: 4},
		"order":       {allocations: 7400, statements: 55, syncs: 2, hsmCalls: 2, roundTrips: 14},
		"signature":   {allocations: 1100, statements: 16, syncs: 2, hsmCalls: 2, roundTrips: 3},
		"encryption":  {allocations: 800, statements: 12, syncs: 2, hsmCalls: 4, roundTrips: 3},
	},
}

// TestBudget keeps what the benchmarks have gained. It counts and measures no time, so it holds on any machine.
func TestBudget(t *testing.T) {
	t.Run("sqlite", func(t *testing.T) { newAccounted(t, nil).check(budgets["sqlite"]) })
	t.Run("postgres", func(t *testing.T) { newAccounted(t, pgcluster.New(t)).check(budgets["postgres"]) })
}

// accounted is a CA whose costs are counted.
type accounted struct {
	*site.Counted
	t       *testing.T
	host    *site.Responder
	distant *pgcluster.Distant // nil on SQLite
	socket  string             // see cmd/chancery/counts.go
	trace   string             // has a line for each sync
}

func newAccounted(t *testing.T, pg *pgcluster.Cluster) *accounted {
	port := ports.Free(t)
	settings := validationSettings(port, nameserver.New(t).Addr) + "sealing:\n  timeout: 30s\n"

	var distant *pgcluster.Distant
	var database string
	if pg != nil {
		distant = pg.Distant(t)
		database = distant.URL(pg.Database())
		settings += "database: " + database + "\n"
	}

	dir := t.TempDir()
	a := &accounted{
		Counted: site.NewCounted(t, settings, func(string) string { return "" }),
		t:       t,
		distant: distant,
		host:    site.NewResponder(t, port),
		socket:  filepath.Join(dir, "counts"),
		trace:   filepath.Join(dir, "syncs"),
	}
	if database != "" {
		a.DatabaseURL = database
	}

	if _, err := exec.LookPath("strace"); err != nil {
		t.Skip("strace is not installed")
	}

	// With -D the server stays our child, and gets our signals (strace(1)).
	a.Env = []string{"CHANCERY_COUNTS=" + a.socket}
	a.Under = []string{"strace", "-D", "-f", "-qq", "--seccomp-bpf", "-e", "trace=fsync,fdatasync", "-e", "signal=none", "-o", a.trace}
	a.Start()
	return a
}

// spent returns the costs since the start.
func (a *accounted) spent() (c cost) {
	conn := must1(net.Dial("unix", a.socket))
	defer conn.Close()
	must1(fmt.Fscan(conn, &c.allocations, &c.statements))

	c.syncs = bytes.Count(must1(os.ReadFile(a.trace)), []byte("sync("))
	for _, member := range a.Controls {
		c.hsmCalls += int(member.Count(hsmfault.Any))
	}
	return c
}

// least returns the smallest counts among many requests. What the server does in the background, and a first request, only add to them.
// On a busy machine few requests are free of that, so it tries longer while it is above the budget.
func (a *accounted) least(request func() error, budget cost) (least cost, trips *pgcluster.Recording) {
	const enough, most = 20, 500

	for i := 0; i < enough || i < most && !least.within(budget); i++ {
		before := a.spent()
		recorded := a.record(request)
		after := a.spent()

		one := cost{
			allocations: after.allocations - before.allocations,
			statements:  after.statements - before.statements,
			syncs:       after.syncs - before.syncs,
			hsmCalls:    after.hsmCalls - before.hsmCalls,
			roundTrips:  recorded.InRow,
		}
		if i == 0 {
			least = one
		}
		if one.roundTrips <= least.roundTrips {
			trips = recorded
		}

		least.allocations = min(least.allocations, one.allocations)
		least.statements = min(least.statements, one.statements)
		least.syncs = min(least.syncs, one.syncs)
		least.hsmCalls = min(least.hsmCalls, one.hsmCalls)
		least.roundTrips = min(least.roundTrips, one.roundTrips)
	}
	return least, trips
}

// record makes a request, and returns its round trips to PostgreSQL.
func (a *accounted) record(request func() error) *pgcluster.Recording {
	mustSucceed := func() {
		if err := request(); err != nil {
			a.t.Fatal(err)
		}
	}

	if a.distant == nil {
		mustSucceed()
		return &pgcluster.Recording{}
	}
	return a.distant.Record(mustSucceed)
}

// requests returns a way to make each kind of request.
func (a *accounted) requests() map[string]func() error {
	client, token := a.Client(), a.Token()
	a.Decided("key", "create", "files", "--purpose", "document", "--algorithm", "P-256")

	kms := &site.KMS{Site: a.Site}
	kms.Generate("orders", "sealing", "HMAC-256")

	account := &acme.Client{Key: newP256(), DirectoryURL: a.URL("/acme/directory"), HTTPClient: client}
	must1(account.Register(a.t.Context(), &acme.Account{}, acme.AcceptTOS))

	return map[string]func() error{
		"certificate": func() error {
			_, err := a.Issue(client, token, newHostName())
			return err
		},
		"order":      func() error { return a.host.Order(account, newHostName()) },
		"signature":  func() error { return signDigest(a.Site, client, token, "files") },
		"encryption": caller(kms.Machine("app", "sealer"), "Encrypt", site.ToEncrypt),
	}
}

func (a *accounted) check(budgets map[string]cost) {
	requests := a.requests()
	if a.distant != nil {
		a.distant.SetDelay(5 * time.Millisecond) // otherwise one of two concurrent reads may end before the other begins
	}

	for kind, request := range requests {
		got, trips := a.least(request, budgets[kind])
		a.t.Logf("%s: %+v", kind, got)

		if min(got.allocations, got.statements, got.syncs, got.hsmCalls) == 0 {
			a.t.Errorf("%s: something was not counted", kind)
		}
		if !got.within(budgets[kind]) {
			a.t.Errorf("%s costs %+v, above the budget of %+v\n%s", kind, got, budgets[kind], trips)
		}
	}
}
