package acme_test

import (
	"log/slog"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"chancery/acme"
	"chancery/audit"
	"chancery/ca/san"
	"chancery/dbstore"
	"chancery/dbstore/tables"
	"chancery/test/kit/expect"
	"chancery/test/kit/readydb"
)

// openProtected returns a protected SQLite database, which has caches, and its running audit log.
func openProtected(t *testing.T) (*tables.Store, *audit.Ledger) {
	store, err := tables.Open(t.Context(), readydb.SQLite(t, filepath.Join(t.TempDir(), "db")))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { store.Close() })

	expect.ErrorIs(t, "Protect", store.Protect(t.Context(), dbstore.Protection{Secret: []byte("a secret")}), nil)
	ledger, err := audit.Open(t.Context(), store, audit.Options{Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}

	var running sync.WaitGroup
	running.Go(func() { _ = ledger.Run(t.Context()) })
	t.Cleanup(running.Wait)

	genesis := audit.Genesis{Random: [32]byte{1}, Dev: true, Domain: "d.example", Acts: []string{"x"}}
	expect.ErrorIs(t, "Genesis", ledger.Genesis(t.Context(), genesis), nil)
	return store, ledger
}

// Beyond 20,000 deactivations, the tenth of an account revokes all its authorizations, and leaves their rows as they are.
func TestRevocationOfAllAuthorizationsReachesTheCache(t *testing.T) {
	store, ledger := openProtected(t)
	now := time.Now()
	write := func(change audit.RowChange) {
		t.Helper()
		if err := ledger.Write(t.Context(), change); err != nil {
			t.Fatalf("writing a %T: %v", change, err)
		}
	}
	status := func(id string) acme.Status {
		t.Helper()
		found, err := store.ACME().ACMEAuthzs(t.Context(), id)
		if err != nil {
			t.Fatal(err)
		}
		return found[0].Status
	}

	write(acme.CreateAccount{Account: acme.Account{ID: "account", JWK: []byte("{}"), Status: acme.Valid}})
	for _, id := range []string{"ninth", "tenth", "other"} {
		name := san.Name{Kind: san.DNS, Value: id + ".example"}
		write(acme.CreateAuthz{Authz: acme.Authz{
			ID: id, Account: "account", Name: name, Status: acme.Valid, Created: now, Expires: now.Add(time.Hour),
		}})
	}

	const earlierDeactivations = `INSERT INTO acme_withdrawal (subject, value, expires)
		WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 20000)
		SELECT iif(i <= 8, 'authz:account/', 'authz:stranger/') || i, 'deactivated', 0 FROM n`
	expect.ErrorIs(t, "adding the earlier deactivations", store.Update(t.Context(), func(tx audit.Tx) error {
		if _, err := tx.Head(); err != nil {
			return err
		}
		return tx.(*dbstore.Tx).Put(earlierDeactivations)
	}), nil)

	write(acme.DeactivateAuthz{ID: "ninth", Account: "account", Now: now, Until: now.Add(time.Hour)})
	expect.Equal(t, "another authorization after the ninth deactivation", status("other"), acme.Valid)

	write(acme.DeactivateAuthz{ID: "tenth", Account: "account", Now: now, Until: now.Add(time.Hour)})
	expect.Equal(t, "that authorization after the tenth", status("other"), acme.Deactivated)
}
