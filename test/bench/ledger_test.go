package bench

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"chancery/acme"
	"chancery/acme/validation"
	"chancery/audit"
	"chancery/ca"
	"chancery/ca/san"
	"chancery/dbstore/tables"
	"chancery/hsmstore/record"
	"chancery/test/kit/meter"
	"chancery/test/kit/pgcluster"
	"chancery/test/kit/site"
)

// BenchmarkLedgerLimit finds where one ledger on PostgreSQL ends. Its writers have no clients, checks or HSM: they commit the
// entries and rows of a certificate, or of a whole ACME order, as fast as the nodes' sequencers take them. The time of the
// inventory, which writes under the same lock, is included.
func BenchmarkLedgerLimit(b *testing.B) {
	r := newLedgerRig(b)
	fmt.Printf("%-6s %5s %8s %12s %10s %18s %12s %8s\n",
		"", "nodes", "writers", "per second", "p99 ms", "PostgreSQL CPU ms", "node CPU ms", "kB")
	for _, way := range []string{"API", "ACME"} {
		for _, load := range []struct{ nodes, writers int }{{1, 32}, {1, 256}, {1, 2048}, {2, 2048}, {4, 2048}} {
			r.measure(way, load.nodes, load.writers)
		}
	}
}

// ledgerRig is a stopped CA whose database the benchmark writes to, as its nodes would.
type ledgerRig struct {
	b       *testing.B
	pg      *pgcluster.Cluster
	site    *site.Site
	db      *tables.Store
	pattern like       // of all certificates
	authz   acme.Authz // pattern of all authorizations
	account acme.Account

	mu       sync.Mutex
	unlisted []ca.InventoryRow
}

func newLedgerRig(b *testing.B) *ledgerRig {
	r := &ledgerRig{b: b, pg: pgcluster.New(b, "shared_buffers=2GB", "max_wal_size=8GB")}
	s := site.NewOn(b, r.pg.Database())
	r.site = s
	s.Start()
	s.OneOrder()
	must1(s.Issue(s.Client(), s.Token(), firstHost+".eu.corp.example"))
	s.Stop()

	ctx := b.Context()
	r.db = s.OpenAsNode()
	b.Cleanup(func() { r.db.Close() })

	ledger, stop := r.node("pattern")
	defer stop()

	r.pattern = *newLike(b, ctx, r.db, ledger)
	r.account = must1(r.db.ACME().ACMEAccounts(ctx, acme.Cursor{}, 1))[0]
	order := must1(r.db.ACME().ACMEOrders(ctx, r.account.ID, acme.Cursor{}, 1))[0]
	r.authz = must1(r.db.ACME().ACMEAuthzs(ctx, order.Authzs...))[0]
	return r
}

// node runs a sequencer with a connection and a journal of its own.
func (r *ledgerRig) node(name string) (ledger *audit.Ledger, stop func()) {
	db := r.site.OpenAsNode()
	journal := must1(audit.OpenJournal(filepath.Join(r.b.TempDir(), "intents")))
	ledger = must1(audit.Open(r.b.Context(), db,
		audit.Options{Node: name, Build: "test", Journal: journal, Log: slog.New(slog.DiscardHandler), Shared: true}))
	running, cancel := context.WithCancel(r.b.Context())
	ended := make(chan error)
	go func() { ended <- ledger.Run(running) }()

	return ledger, func() {
		cancel()
		if err := <-ended; err != nil {
			r.b.Error(err)
		}
		journal.Close()
		db.Close()
	}
}

func (r *ledgerRig) measure(way string, nodes, writers int) {
	ctx := r.b.Context()
	var ledgers []*audit.Ledger
	for i := range nodes {
		ledger, stop := r.node(fmt.Sprint("node", i))
		defer stop()
		ledgers = append(ledgers, ledger)
	}

	accounts := r.accounts(ctx, ledgers[0], writers)
	size := r.size()
	database := meter.Of(r.pg.Postmaster())
	own := meter.Alone(os.Getpid())
	began := time.Now()
	var load meter.Load
	if err := load.Turn(writers, *benchTurn, func(writer int) error {
		host := "h" + strings.ToLower(rand.Text()[:12]) + ".bench.example"
		if way == "ACME" {
			return r.order(ctx, ledgers[writer%nodes], accounts[writer], host)
		}
		r.certificate(ctx, ledgers[writer%nodes], newSerial(), host, ca.RowChanges{})
		return nil
	}); err != nil {
		r.b.Fatal(err)
	}

	r.list(ctx, ledgers[0])
	n := float64(load.Calls())
	rate := n / time.Since(began).Seconds()
	fmt.Printf("%-6s %5d %8d %12.0f %10.0f %18.3f %12.3f %8.1f\n", way, nodes, writers, rate, load.Percentile(99).Seconds()*1e3,
		meter.Of(r.pg.Postmaster()).Since(database).CPU.Seconds()*1e3/n, meter.Alone(os.Getpid()).Since(own).CPU.Seconds()*1e3/n,
		float64(r.size()-size)/1e3/n)
}

// size returns the bytes of all tables and indexes.
func (r *ledgerRig) size() uint64 {
	return site.MustUint(r.b, r.pg.SQL("postgres", "SELECT sum(pg_database_size(oid)) FROM pg_database"))
}

func (r *ledgerRig) accounts(ctx context.Context, ledger *audit.Ledger, n int) (ids []string) {
	var rows []audit.RowChange
	for range n {
		account := r.account
		account.ID = timedID()
		account.Thumbprint = rand.Text()
		ids = append(ids, account.ID)
		rows = append(rows, acme.CreateAccount{Account: account})
	}

	if err := ledger.Write(ctx, rows...); err != nil {
		r.b.Fatal(err)
	}

	return ids
}

// timedID sorts by time, as those of package acme do.
func timedID() string { return fmt.Sprintf("%012x%s", time.Now().UnixMilli(), rand.Text()[:10]) }

// order makes the four commits of an order with one name, with a rate limit for its account.
func (r *ledgerRig) order(ctx context.Context, ledger *audit.Ledger, account, host string) error {
	now := time.Now()
	authz := acme.Authz{ID: timedID(), Account: account, Name: san.Name{Kind: san.DNS, Value: host}, Status: acme.Pending, Created: now,
		Expires: now.Add(time.Hour)}
	var steps []validation.Step
	for _, c := range r.authz.Challenges {
		steps = append(steps, c.Steps...)
		authz.Challenges = append(authz.Challenges,
			acme.Challenge{ID: timedID(), Authz: authz.ID, Type: c.Type, Token: c.Token, Status: acme.Pending})
	}

	order := acme.Order{ID: timedID(), Account: account, Provisioner: r.account.Provisioner, Status: acme.Pending,
		Names: []san.Name{authz.Name}, Authzs: []string{authz.ID}, Created: now, Expires: authz.Expires}
	limit := []acme.Charge{{Bucket: account, Size: 1e6, Per: time.Hour, Now: now}}
	if err := ledger.Write(ctx, acme.CreateOrder{Order: order, New: []acme.Authz{authz}, MaxOpen: 1000, Cost: limit}); err != nil {
		return err
	}

	started := acme.ChallengeProcessing{ID: authz.Challenges[0].ID, Authz: authz.ID, Now: now}
	valid := acme.ChallengeValid{ID: started.ID, Authz: authz.ID, Steps: steps, Validated: now, Expires: authz.Expires}
	if err := ledger.Write(ctx, started, valid); err != nil {
		return err
	}

	serial := newSerial()
	text := hex.EncodeToString(serial)
	const csrSize = 250
	processing := acme.OrderProcessing{
		ID: order.ID, Account: account, CSR: r.pattern.DER[:csrSize], Serial: text, Now: now, Authzs: order.Authzs, Deadline: order.Expires,
	}
	r.certificate(ctx, ledger, serial, host, ca.RowChanges{
		Intent: []audit.RowChange{processing},
		Done:   []audit.RowChange{acme.OrderValid{ID: order.ID, Serial: text, Deadline: order.Expires}},
	})
	return nil
}

// certificate makes the two commits of a certificate, with a nonce and the hash of a key that are as random as real ones.
func (r *ledgerRig) certificate(ctx context.Context, ledger *audit.Ledger, serial []byte, host string, with ca.RowChanges) {
	l := r.pattern
	l.ledger = ledger
	row := l.PutCertificate
	row.Serial = serial
	row.DER = bytes.Replace(l.DER, l.Serial, serial, 1)
	row.SPKI = sha256.Sum256(serial)
	row.Names = []san.Name{{Kind: san.DNS, Value: host}}
	with.Done = append(with.Done, record.SeenNonce{Key: l.Issuer, R: sha256.Sum256(row.SPKI[:]), Message: row.SPKI})
	listed := l.commit(ctx, row, nil, with)

	r.mu.Lock()
	defer r.mu.Unlock()

	r.unlisted = append(r.unlisted, listed)
}

// list brings the inventory up to date, in batches as large as the server's.
func (r *ledgerRig) list(ctx context.Context, ledger *audit.Ledger) {
	slices.SortFunc(r.unlisted, func(x, y ca.InventoryRow) int { return cmp.Compare(x.Done, y.Done) })
	mark := must1(r.db.Inventory().InventoryMark(ctx))
	for rows := range slices.Chunk(r.unlisted, 200) {
		if err := ledger.Write(ctx, ca.PutInventory{After: mark, Rows: rows}); err != nil {
			r.b.Fatal(err)
		}
		mark = rows[len(rows)-1].Done
	}
	r.unlisted = nil
}
