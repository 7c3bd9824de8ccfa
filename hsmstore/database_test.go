package hsmstore_test

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"chancery/admin"
	"chancery/audit"
	"chancery/ca"
	"chancery/dbstore/tables"
	"chancery/hsmstore"
	"chancery/hsmstore/internal/storetest"
	"chancery/hsmstore/softhsm/softhsmtest"
	"chancery/test/kit/tier"
)

// TestOnDatabase takes the journey of a first start on the real database: genesis,
// a use of a key, a crash that leaves an intent open, and the start after it.
func TestOnDatabase(t *testing.T) {
	tier.Journey(t)
	t.Parallel()
	ctx := t.Context()
	dir := t.TempDir()
	m, err := softhsmtest.New(ctx, dir, "m1")
	must(err)
	file := "sqlite:" + filepath.Join(dir, "chancery.db")

	start := func() (*tables.Store, *audit.Ledger, *hsmstore.Store, func()) {
		t.Helper()

		db, err := tables.Open(ctx, file)
		must(err)
		ledger, err := audit.Open(ctx, db, audit.Options{Node: "n1", Build: "test"})
		must(err)

		run, cancel := context.WithCancel(context.Background())
		ended := make(chan struct{})
		go func() { defer close(ended); _ = ledger.Run(run) }()
		keys, err := db.Cluster().Keys(ctx)
		must(err)
		s, err := hsmstore.Open(ctx, hsmstore.Config{HSMs: []hsmstore.HSMConfig{m}, Ledger: ledger, Keys: keys})
		must(err)
		return db, ledger, s, func() { s.Close(); cancel(); <-ended; db.Close() }
	}

	_, ledger, s, stop := start()
	specs := []hsmstore.KeySpec{issuerSpec}
	acts := s.Bootstrap.GenesisActs(specs...)
	grant, err := admin.Genesis(ledger.Head(), acts)
	must(err)
	if err := s.Bootstrap.Genesis(ctx, grant, audit.Genesis{Random: [32]byte{2}, Dev: true, Domain: "ca.example", Acts: acts},
		specs...); err != nil {
		t.Fatal(err)
	}
	k, err := s.Key("issuing")
	must(err)
	if err := signAndCommit(ctx, k, issue(t, k)); err != nil {
		t.Fatal(err)
	}
	// The process dies between intent and signature.
	req := issue(t, k)
	req.RowChanges = []audit.RowChange{ca.ReserveSerial{Issuer: k.SPKIHash(), Serial: req.Serial, NotAfter: time.Unix(2e9, 0)}}
	if _, err := k.Begin(ctx, req); err != nil {
		t.Fatal(err)
	}
	stop()

	db, ledger, s, stop := start()
	defer stop()
	if n, err := s.Reconcile(ctx); n != 1 || err != nil {
		t.Errorf("reconciled %d: %v", n, err)
	}
	if _, revoked, err := db.CA().Revocations(ctx, k.SPKIHash(), 0, time.Now()); err != nil || len(revoked) != 1 ||
		string(revoked[0].Serial) != string(req.Serial) {
		t.Errorf("Revocations = %v, %v; want only the serial %x", revoked, err, req.Serial)
	}
	if open, err := ledger.OpenIntents(ctx); len(open) != 0 || err != nil {
		t.Errorf("open intents: %v %v", open, err)
	}
	storetest.ResumeGenesis(s)
	if k, err = s.Key("issuing"); err != nil {
		t.Fatal(err)
	}
	if err := signAndCommit(ctx, k, issue(t, k)); err != nil {
		t.Error(err)
	}
	if hsms, err := db.Cluster().HSMs(ctx); err != nil || len(hsms) != 1 || hsms[0].Serial != s.HSMs()[0].Serial {
		t.Errorf("members %v: %v", hsms, err)
	}
	if _, err := os.Stat(m.JournalPath); err != nil {
		t.Error(err)
	}
}
