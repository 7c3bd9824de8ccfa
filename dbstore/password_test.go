package dbstore_test

import (
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	"chancery/dbstore"
	"chancery/test/kit/expect"
)

func TestAStartDoesNotWaitWithAWrongPassword(t *testing.T) {
	for _, c := range []struct {
		refusal *pgconn.PgError
		isWrong bool
	}{
		{&pgconn.PgError{Code: "28P01"}, true},
		{&pgconn.PgError{Code: "08P01", Message: "SASL authentication failed"}, true},
		{&pgconn.PgError{Code: "08P01", Message: `password authentication failed for user "chancery"`}, true},
		{&pgconn.PgError{Code: "08P01", Message: "query_wait_timeout"}, false},
	} {
		expect.Equal(t, "IsWrongPassword of "+c.refusal.Error(), dbstore.IsWrongPassword(c.refusal), c.isWrong)
		expect.Equal(t, "IsTransient of "+c.refusal.Error(), dbstore.IsTransient(c.refusal), !c.isWrong)
	}
}
