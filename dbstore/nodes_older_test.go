package dbstore_test

import (
	"database/sql"
	"testing"

	"chancery/dbstore/tables"
	"chancery/test/kit/pgcluster"
)

func TestOlderNodes(t *testing.T) {
	url, ctx := pgcluster.New(t).Database(), t.Context()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}

	var store *tables.Store
	for _, node := range []string{"other", "this"} {
		s, err := tables.Open(ctx, url)
		check(err)
		defer s.Close()
		check(s.LockNode(ctx, node))
		store = s
	}

	db, err := sql.Open("pgx", url)
	check(err)
	defer db.Close()

	// The classes of these locks are what versions of the program agree on.
	for older, locks := range []string{
		"SELECT 1",
		"SELECT pg_advisory_lock(x'43485259'::int, 1)",                                               // up to 0.2.0
		"SELECT pg_advisory_lock(x'43485259'::int, 2), pg_advisory_lock_shared(x'4348525b'::int, 1)", // it knows one migration
	} {
		node, err := db.Conn(ctx)
		check(err)
		defer node.Close()
		_, err = node.ExecContext(ctx, locks)
		check(err)
		if n, err := store.OlderNodes(ctx); err != nil || n != older {
			t.Errorf("%d older nodes, %v; want %d", n, err, older)
		}
	}
}
