package pool_test

import (
	"testing"

	"chancery/dbstore/internal/pool"
	"chancery/test/kit/expect"
)

func TestConnectionWhoseSetupFailsIsNotUsed(t *testing.T) {
	db := pool.SQLite(":memory:", "PRAGMA temp_store = MEMORY", "SELECT * FROM missing")
	defer db.Close()

	expect.Error(t, "connecting", db.PingContext(t.Context()), "no such table: missing")
}
